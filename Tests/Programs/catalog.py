"""The programs that are tested. docs/internals/program-tests.md says how to add one."""

from dataclasses import dataclass, field


@dataclass(eq=False)
class Program:
    #: Also that of its Compose project.
    name: str
    title: str
    #: A class of clients.py.
    client: str
    #: The Debian package whose version is shown, or a command that prints the version.
    version: str
    #: The file systems that its image needs. The client runs in the first.
    file_systems: tuple = ("base",)
    #: By default its name.
    folder: str = ""
    #: For its Compose file.
    variables: dict = field(default_factory=dict)
    #: The published port. By default it gets one that no other program has.
    port: int = 0
    #: A part of the reason for which Poise must refuse to move it after its client's `hold`.
    refusal: str = ""


MORE = ("more",)
OTHERS = ("others",)
PYTHON = ("python",)

# Those that take long are first, so that none of them runs alone at the end.
PROGRAMS = [
    Program("homeassistant", "Home Assistant under s6", "HomeAssistant", "/opt/hass/bin/python -m homeassistant --version", ("base", "hass")),
    Program("rabbitmq", "RabbitMQ", "RabbitMQ", "rabbitmq-server", MORE),
    Program("tomcat", "Tomcat", "Tomcat", "tomcat10"),
    Program("postgres", "PostgreSQL under pgbench", "PostgreSQL", "postgresql-17"),
    Program("mariadb", "MariaDB", "MariaDB", "mariadb-server", MORE),
    Program("apache", "Apache with PHP", "PHP", "apache2"),
    Program("bind", "BIND", "Names", "bind9", OTHERS),
    Program("caddy", "Caddy with three volumes", "Page", "caddy", MORE),
    Program("celery", "Django with a Celery worker", "Counter", "celery", PYTHON),
    Program("checked", "Redis with a health check", "Redis", "redis-server"),
    Program("dnsmasq", "dnsmasq", "Names", "dnsmasq-base"),
    Program("haproxy", "HAProxy with a master and a worker", "Counter", "haproxy", OTHERS),
    Program("healthcheck", "Redis whose health check always runs", "Redis", "redis-server"),
    Program("influxdb", "InfluxDB", "InfluxDB", "influxdb"),
    Program("jupyter", "Jupyter with a kernel", "Jupyter", "jupyter-server", PYTHON),
    Program("mosquitto", "Mosquitto with two volumes", "MQTT", "mosquitto"),
    Program("mosquitto-root", "Mosquitto as root, with two volumes", "MQTT", "mosquitto", folder="mosquitto",
            variables={"CONFIGURATION": "as-root.conf"}),
    Program("musl", "A server with threads and a timer, built with musl", "Counter", "musl", OTHERS),
    Program("nested", "Redis with a volume inside another", "Redis", "redis-server"),
    Program("nginx", "nginx", "ConnectionCounter", "nginx"),
    Program("node", "Node.js that watches a volume", "WebSocket", "nodejs"),
    Program("node-views", "Node.js that watches its image's files", "WebSocket", "nodejs", folder="node", variables={"WATCHED": "/app/views"}),
    Program("openldap", "OpenLDAP with LMDB", "LDAP", "slapd", OTHERS),
    Program("openssh", "OpenSSH under runit, with a session", "SSH", "openssh-server", MORE),
    Program("ping", "Node.js that runs ping", "Counter", "nodejs"),
    Program("prometheus", "Prometheus", "Prometheus", "prometheus"),
    Program("prosody", "Prosody", "XMPP", "prosody", OTHERS),
    Program("puma", "Puma with two workers", "ConnectionCounter", "puma", MORE),
    Program("redis", "Redis", "Redis", "redis-server"),
    Program("samba", "Samba with a session, and no open file", "SMB", "samba", MORE, port=445, refusal="a client has a file open"),
    Program("sqlite", "SQLite in WAL mode, with a second reader", "Counter", "libsqlite3-0"),
    Program("supervisord", "supervisord with nginx, PHP-FPM and cron", "PHP", "supervisor"),
    Program("syncthing", "Syncthing", "Syncthing", "syncthing"),
    Program("terminal", "Redis with a terminal", "Redis", "redis-server"),
    Program("traefik", "Traefik", "Page", "traefik version", ("base", "traefik")),
    Program("unbound", "Unbound", "Names", "unbound"),
]

for number, program in enumerate(PROGRAMS):
    program.folder = program.folder or program.name
    program.port = program.port or 21000 + number

BY_NAME = {program.name: program for program in PROGRAMS}
