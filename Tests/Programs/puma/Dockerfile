FROM programs/more
COPY config.ru /app/
WORKDIR /app
USER 1000:1000
CMD ["puma", "--environment", "production", "--workers", "2", "--preload", "--bind", "tcp://0.0.0.0:3000", "--control-url", "unix:///tmp/control", "--control-token", "test"]
