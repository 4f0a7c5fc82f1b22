FROM programs/base
RUN install -d -o 1000 /data /app /app/views
COPY server.js /app/
USER 1000
WORKDIR /app
HEALTHCHECK --start-period=10s --start-interval=1s CMD node -e "fetch('http://localhost:1880')"
CMD ["tini", "--", "node", "server.js"]
