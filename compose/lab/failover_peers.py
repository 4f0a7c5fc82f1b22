"""Poise and its peers, each at its defaults, with one app that may run on pi1 or pi2. The client is on pi3."""

import json

import card_site
import cluster
import fixture
from counting_client import CountingClient, PostgreSQLClient, redis
from emulated_site import LAB, ROOT, Device, Site, images_archive, run, wait_until

CARD = "ext4:8g"
POSTGRESQL = "postgresql:17"
REDIS_PORT = 6379
POSTGRESQL_PORT = 5432
NOT_ON_SEAT = "node.hostname != pi3"
POSTGRESQL_SERVER = """
export PATH=$$PATH:/usr/lib/postgresql/17/bin
install -d -o postgres -m 700 /data/pg /run/postgresql
if [ -n "$$PRIMARY" ]; then
    until gosu postgres pg_basebackup -h $$PRIMARY -D /data/pg --write-recovery-conf --checkpoint fast; do sleep 1; done
elif [ ! -e /data/pg/PG_VERSION ]; then
    gosu postgres initdb --data-checksums /data/pg
    printf 'host all all all trust\\nhost replication all all trust\\n' >>/data/pg/pg_hba.conf
fi
exec gosu postgres postgres -D /data/pg -h '*' -c jit=off -c "synchronous_standby_names=$$STANDBYS"
"""


def feed(site: Site, file_system: str, *command: str) -> None:
    """Runs a command on each device, with the archive of one of the programs' file systems as its input."""
    archive = run(f"{ROOT}/Tests/Programs/file-system", file_system, timeout=3600).stdout.strip()
    for device in site.devices:
        run("sh", "-c", '"$@" <"$0"', archive, LAB, "exec", device.name, *command)


def import_postgresql(site: Site, file_system: str = "household") -> None:
    feed(site, file_system, "docker", "import", "-c", "ENV PATH=/usr/sbin:/usr/bin", "-", POSTGRESQL)


def postgresql(port: int | None, volume: str, **environment: str) -> dict:
    """A service of a Compose file. PRIMARY makes it a replica, and STANDBYS names those for which it waits."""
    return {"image": POSTGRESQL, "command": ["sh", "-ec", POSTGRESQL_SERVER], "stop_signal": "SIGINT",
            "restart": "always", "environment": environment, "volumes": [f"{volume}:/data"],
            "ports": [f"{port}:5432"] if port else []}


class Peer:
    """What keeps an app running."""

    name: str
    app = "Redis"
    #: Whether each device leads to the app. Otherwise the client tries both workers in turn.
    has_routing = False

    def __init__(self) -> None:
        self.site = self.start_devices()
        self.seat = self.site["pi3"]
        self.workers = self.site.devices[:2]

    def start_devices(self) -> Site:
        site = cluster.describe(3, {"LAB_CARD": CARD})
        site.lab("down")
        cluster.switch_on(site)
        site.lab("load", images_archive("demo"))
        return site

    def install(self) -> None:
        raise NotImplementedError

    def host(self) -> Device | None:
        """The device that has the app, once the other one could take over."""
        raise NotImplementedError

    def boot(self, device: Device) -> None:
        self.site.lab("boot", device.name)

    def client(self, key: str) -> CountingClient:
        kind, port = (CountingClient, REDIS_PORT) if self.app == "Redis" else (PostgreSQLClient, POSTGRESQL_PORT)
        client = kind(self.seat, port, answer_timeout=1)
        client.key = key
        if not self.has_routing:
            client.addresses = [device.address for device in self.workers]
        return client

    def create_table(self, device: Device) -> None:
        psql = ["/usr/lib/postgresql/17/bin/psql", "-h", device.address, "-U", "postgres", "-c", PostgreSQLClient.TABLE]
        wait_until("PostgreSQL has the table",
                   lambda: self.seat.exec("docker", "run", "--rm", "--network", "host", POSTGRESQL, *psql), every=2)

    def only_container(self, name: str) -> Device | None:
        """The worker on which a container with this name runs, unless both or neither have one."""
        hosts = [each for each in self.workers if each.exec("docker", "ps", "-q", "--filter", f"name={name}").stdout]
        return hosts[0] if len(hosts) == 1 else None


class Poise(Peer):
    name = "Poise"
    has_routing = True

    def start_devices(self) -> Site:
        return card_site.settle(fixture.start(**card_site.differences(CARD)))

    def submit(self, service: dict) -> None:
        service["deploy"] = {"placement": {"constraints": [NOT_ON_SEAT]}}
        project = {"name": "bench", "services": {"app": service}, "volumes": {"data": {}}}
        self.seat.poise("up", "-", stdin=json.dumps(project))

    def install(self) -> None:
        self.submit(redis(REDIS_PORT, "data"))

    def host(self) -> Device | None:
        app = self.site.apps(self.seat)["app.bench"]
        is_in_sync = app["phase"] == "running" and any(copy["isCurrent"] for copy in app["copies"])
        return self.site[app["node"]] if is_in_sync else None


class PoiseOnCables(Poise):
    """With the shortest silence that `poise configure` allows."""

    name = "Poise 3 s"

    def install(self) -> None:
        self.seat.poise("configure", "--absent-after-ms", "3000", "--idle-interval-ms", "2000")
        super().install()


class PoiseWithPostgreSQL(Poise):
    app = "PostgreSQL"

    def install(self) -> None:
        import_postgresql(self.site)
        self.submit(postgresql(POSTGRESQL_PORT, "data"))
        self.create_table(self.seat)


class Swarm(Peer):
    name = "Swarm"

    def install(self) -> None:
        self.seat.exec("docker", "swarm", "init", "--advertise-addr", self.seat.address)
        token = self.seat.exec("docker", "swarm", "join-token", "-q", "manager").stdout.strip()
        for device in self.workers:
            device.exec("docker", "swarm", "join", "--token", token, f"{self.seat.address}:2377")
        service = redis(REDIS_PORT, "data")
        self.seat.exec("docker", "service", "create", "--name", "app", "--no-resolve-image", "--network", "host",
                       "--constraint", NOT_ON_SEAT, "--mount", "src=data,dst=/data", service["image"], *service["command"])

    def host(self) -> Device | None:
        states = self.seat.exec("docker", "node", "ls", "--format", "{{.Status}} {{.ManagerStatus}}").stdout
        is_whole = states.count("Ready") == self.site.count and "Unreachable" not in states
        return self.only_container("app") if is_whole else None


class Nomad(Peer):
    name = "Nomad"
    PROGRAM = "/opt/nomad/bin/nomad"

    def install(self) -> None:
        feed(self.site, "nomad", "tar", "-xC", "/")
        for device in self.site.devices:
            device.exec("sh", "-c", "cat >/etc/nomad.json; sync /etc/nomad.json -f", stdin=json.dumps(self.settings(device)))
            self.start_agent(device)
        service = redis(REDIS_PORT, "data")
        task = {"Name": "app", "Driver": "docker", "Config": {
            "image": service["image"], "args": service["command"], "network_mode": "host",
            "mount": [{"type": "volume", "source": "data", "target": "/data"}]}}
        job = {"ID": "app", "Constraints": [{"LTarget": "${node.unique.name}", "Operand": "!=", "RTarget": "pi3"}],
               "TaskGroups": [{"Name": "app", "Tasks": [task]}]}
        wait_until("Nomad takes the job", lambda: self.nomad("job", "run", "-json", "-", stdin=json.dumps(job)), every=2)

    def settings(self, device: Device) -> dict:
        """Apart from the cluster's addresses, they say that there is no cloud, no registry and no route out."""
        join = {"retry_join": [each.address for each in self.site.devices], "retry_interval": "2s"}
        clouds = {"fingerprint.denylist": "env_aws,env_gce,env_azure,env_digitalocean"}
        return {"data_dir": "/srv/nomad", "disable_update_check": True,
                "advertise": dict.fromkeys(("http", "rpc", "serf"), device.address),
                "server": {"enabled": True, "bootstrap_expect": self.site.count, "server_join": join},
                "client": {"enabled": True, "network_interface": "eth0", "options": clouds},
                "plugin": [{"docker": [{"config": [{"gc": [{"image": False}], "volumes": [{"enabled": True}]}]}]}]}

    def start_agent(self, device: Device) -> None:
        device.exec("sh", "-c", f"setsid {self.PROGRAM} agent -config /etc/nomad.json >>/var/log/nomad.log 2>&1 &")

    def nomad(self, *arguments: str, stdin: str | None = None) -> str:
        return self.seat.exec(self.PROGRAM, *arguments, stdin=stdin).stdout

    def boot(self, device: Device) -> None:
        super().boot(device)
        self.start_agent(device)

    def host(self) -> Device | None:
        nodes = json.loads(self.nomad("node", "status", "-json"))
        voters = self.nomad("operator", "raft", "list-peers").count(" true ")
        is_whole = sum(node["Status"] == "ready" for node in nodes) == voters == self.site.count
        return self.only_container("app") if is_whole else None


class Patroni(Peer):
    name = "Patroni"
    app = "PostgreSQL"

    def install(self) -> None:
        import_postgresql(self.site, "patroni")
        members = ",".join(f"{device.name}=http://{device.address}:2380" for device in self.site.devices)
        for device in self.site.devices:
            own = f"http://{device.address}"
            self.start(device, "etcd", "etcd", "--name", device.name, "--data-dir", "/data", "--initial-cluster", members,
                       "--listen-peer-urls", f"{own}:2380", "--initial-advertise-peer-urls", f"{own}:2380",
                       "--listen-client-urls", f"{own}:2379", "--advertise-client-urls", f"{own}:2379")
        script = 'install -d -o postgres -m 700 /data/pg /run/postgresql; PATRONI_CONFIGURATION=$0 exec gosu postgres patroni'
        for device in self.workers:
            self.start(device, "patroni", "sh", "-ec", script, json.dumps(self.settings(device)))
        self.create_table(wait_until("Patroni has a primary and a replica", self.host, every=2))

    def start(self, device: Device, name: str, *command: str) -> None:
        device.exec("docker", "run", "--detach", "--init", "--name", name, "--restart", "always", "--network", "host",
                    "--volume", f"{name}:/data", POSTGRESQL, *command)

    def settings(self, device: Device) -> dict:
        """With `use_pg_rewind`, a former primary becomes a replica although it has writes that the new one lacks."""
        def listening(port: int) -> dict[str, str]:
            return {"listen": f"0.0.0.0:{port}", "connect_address": f"{device.address}:{port}"}
        return {"scope": "bench", "name": device.name, "restapi": listening(8008),
                "etcd3": {"hosts": [f"{each.address}:2379" for each in self.site.devices]},
                "bootstrap": {"dcs": {"postgresql": {"use_pg_rewind": True}}, "initdb": ["data-checksums"]},
                "postgresql": listening(POSTGRESQL_PORT) | {
                    "data_dir": "/data/pg", "bin_dir": "/usr/lib/postgresql/17/bin", "pgpass": "/tmp/pgpass",
                    "authentication": {"superuser": {"username": "postgres"}, "replication": {"username": "postgres"}},
                    "pg_hba": ["local all all trust", "host all all all trust", "host replication all all trust"]}}

    def host(self) -> Device | None:
        answer = self.seat.exec("curl", "-sf", "--max-time", "5", f"http://{self.workers[0].address}:8008/cluster").stdout
        members = json.loads(answer)["members"]
        has_replica = any(member["state"] == "streaming" for member in members)
        return next((self.site[each["name"]] for each in members if each["role"] == "leader" and has_replica), None)


PEERS = {"poise": Poise, "poise-3s": PoiseOnCables, "poise-postgresql": PoiseWithPostgreSQL, "swarm": Swarm, "nomad": Nomad, "patroni": Patroni}
