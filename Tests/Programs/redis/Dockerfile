FROM programs/base
RUN install -d -o redis -g redis /data
VOLUME /data
WORKDIR /data
CMD ["gosu", "redis", "redis-server", "--protected-mode", "no", "--appendonly", "yes"]
