ARG BASE=python:3-slim
FROM ${BASE}
LABEL poise.service=monitor
COPY compose/example-monitor/monitor /usr/local/bin/monitor
COPY Sources/monitor/openapi.yaml /usr/local/share/poise/openapi.yaml
# Root may open Docker's socket. As a member of 7700 it needs no capability to give its own socket to that group.
USER 0:7700
ENTRYPOINT ["monitor"]
CMD ["run"]
