"""Data never has two writers, and no app starts without its data."""

import json

import fixture
from emulated_site import wait_until

IDLE = {"image": "poise/demo:dev", "init": True, "command": "sleep infinity", "stop_signal": "SIGKILL"}
DATABASE = IDLE | {"restart": "always", "volumes": ["data:/data"]}

three_devices = fixture.cluster(count=3)


class Project:
    """A folder with a Compose file on one device."""

    def __init__(self, device, name, volumes=None, **services):
        self.device, self.name = device, name
        self.write(volumes, **services)

    def write(self, volumes=None, **services):
        self.run("cat >compose.yaml", stdin=json.dumps({"services": services, "volumes": volumes or {"data": {}}}))

    def run(self, script, **options):
        return self.device.exec("sh", "-ec", f"mkdir -p /root/{self.name}; cd /root/{self.name}; {script}", **options)

    def refuses(self, command, *words):
        done = self.run(f"poise {command} </dev/null", check=False)
        assert done.returncode == 1 and all(word in done.stderr for word in words), (command, done)
        return done.stderr


def states(device, project):
    """It changes if a container of Docker Compose is stopped, or loses its restart policy."""
    form = "{{.Name}} {{.State.Running}} {{.State.StartedAt}} {{.HostConfig.RestartPolicy.Name}}"
    listed = f"docker ps -aq --filter label=com.docker.compose.project={project}"
    return device.exec("sh", "-ec", f"docker inspect -f '{form}' $({listed}) | sort").stdout


def is_running(device, container):
    return device.exec("docker", "inspect", "-f", "{{.State.Running}}", container).stdout.strip() == "true"


@three_devices
def no_second_writer(site):
    """No command and no restart gives data a second writer beside a container of plain Docker"""
    pi1, pi2, _ = site.devices
    shop, afar = Project(pi2, "shop", db=DATABASE), Project(pi1, "shop", db=DATABASE)
    shop.run("docker compose up -d; docker compose exec -T db sh -c 'echo precious >/data/row'")
    for command in ("up", "up --dry-run", "up --on pi1"):
        afar.refuses(command, "shop-db-1 on pi2 writes to shop_data", "poise adopt shop")
    shop.run("docker compose stop")
    afar.refuses("up", "docker update --restart=no shop-db-1")
    assert not site.apps()
    shop.run("docker update --restart=no shop-db-1")
    assert afar.run("poise up >&2; poise exec -T db cat /data/row").stdout == "precious\n"

    shop.run("docker compose start", check=False)
    wait_until("the second database is killed", lambda: not is_running(pi2, "shop-db-1"))
    wait_until("doctor says so", lambda: "shop-db-1 was killed" in pi2.poise("doctor", check=False).stdout)

    shop.run(f"docker run -d --name shell -v shop_data:/data --entrypoint sleep {IDLE['image']} infinity")
    wait_until("doctor names it", lambda: "docker stop shell" in pi2.poise("doctor", check=False).stdout)
    afar.refuses("restart", "docker stop shell")
    afar.refuses("run -T db true", "docker stop shell")
    shop.run("docker kill poise-app-db.shop")
    wait_until("its restart is refused", lambda: "retrying db.shop: the container shell" in pi2.poise("doctor", check=False).stdout)
    assert not is_running(pi2, "poise-app-db.shop")
    afar.write(db=DATABASE | {"labels": {"poise.data": "shared"}})
    afar.run("poise up")
    assert is_running(pi2, "shell")

    bound = {"data": {"driver_opts": {"type": "none", "o": "bind", "device": "/root/bound"}}}
    for name, mount, volumes, words in (("folder", "./data:/data", None, "/root/folder/data"),
                                        ("file", "./app.db:/app.db", None, "/root/file/app.db"),
                                        ("path", "data:/data", bound, "/root/bound"),
                                        ("anonymous", "/data", None, "--start-empty")):
        project = Project(pi1, name, volumes, db=IDLE | {"volumes": [mount]})
        project.run("mkdir -p data /root/bound; touch app.db; docker compose up -d")
        project.run("docker compose exec -T db sh -c 'mkdir -p /data; touch /data/row'")
        project.refuses("up --on pi1", words, f"poise adopt {name}")


@three_devices
def adoption_checks_first(site):
    """A refused adoption stops nothing, and Poise neither offers nor takes its own services"""
    pi1 = site["pi1"]
    Project(pi1, "web", web=IDLE | {"ports": ["9730:80"], "labels": {"poise.pin": "pi2"}}).run("poise up")
    cases = {
        "films": ({"volumes": ["/srv/films:/films"]}, "POISE_PATHS"),
        "port": ({"ports": ["9730:80"], "profiles": ["late"]}, "--profile"),
        "label": ({"labels": {"poise.move": "sideways"}}, "sideways"),
    }
    for name, (keys, words) in cases.items():
        project = Project(pi1, name, app=IDLE | {"restart": "always"} | {key: keys[key] for key in keys if key != "ports"})
        project.run("docker compose --profile late up -d")
        project.write(app=IDLE | {"restart": "always"} | keys)
        before = states(pi1, name)
        project.refuses(f"adopt {name} --yes", words)
        if name == "port":
            project.refuses("adopt port --yes --profile=late", "can't publish port 9730")
            project.refuses("--profile late up --dry-run", "can't publish port 9730")
        assert states(pi1, name) == before

    before = states(pi1, "poise")
    assert ": films label port (" in project.refuses("adopt")
    project.refuses("adopt poise --yes", "services of Poise itself")
    assert states(pi1, "poise") == before

    shop = Project(pi1, "shop", db=DATABASE | {"volumes": ["data:/data", "./notes:/notes", "/own"]})
    shop.run("docker compose up -d; docker compose exec -T db sh -c 'echo x | tee /data/x /notes/x /own/x'")
    before = states(pi1, "shop")
    shop.run("poise adopt shop --yes --dry-run")
    assert states(pi1, "shop") == before
    assert shop.run("poise adopt shop --yes >&2; poise exec -T db cat /data/x /notes/x /own/x").stdout == "x\n" * 3
    shop.run("poise adopt --back shop")
    assert is_running(pi1, "shop-db-1")


@three_devices
def no_empty_start(site):
    """An app waits for a volume that is missing, was replaced, or was on a dismissed device"""
    pi1, pi2, pi3 = site.devices
    photos = Project(pi1, "photos", {"data": {"external": True, "name": "photos"}}, db=DATABASE)
    for command in ("up", "up --dry-run"):
        photos.refuses(command, "no device has the external volume photos")
    pi2.exec("docker", "volume", "create", "photos")
    photos.run("poise up; poise exec -T db touch /data/photo")
    assert fixture.where(site, "db.photos") == "pi2"

    photos.run("poise stop")
    pi2.exec("sh", "-ec", "cd /var/lib/docker/volumes/photos; rm -r _data; mkdir _data")
    photos.refuses("start", "poise volumes start-empty photos")
    photos.run("poise volumes start-empty photos --yes")
    assert photos.run("poise exec -T db ls /data").stdout == ""

    shop = Project(pi1, "shop", {"data": {}, "cache": {}}, db=DATABASE,
                   cache=DATABASE | {"volumes": ["cache:/data"], "labels": {"poise.restart": "fresh"}})
    shop.run("poise up --on pi3; poise exec -T db touch /data/row")
    pi3.go_dark()
    pi3.down = True
    assert "db.shop will wait" in pi1.poise("dismiss", "pi3").stderr
    wait_until("the cache starts anew", lambda: (app := site.apps()["cache.shop"])["phase"] == "running" and app["node"] in ("pi1", "pi2"))
    wait_until("the database waits", lambda: "`poise volumes start-empty db.shop`" in site.apps()["db.shop"]["reason"])
    assert site.apps()["db.shop"]["phase"] == "pending"
    shop.run("poise volumes start-empty db.shop --yes")
    assert shop.run("poise exec -T db ls /data").stdout == ""


@three_devices
def data_after_boot_and_recovery(site):
    """A container that Docker revives holds back an app and its restore, and a recovery lets no app start empty"""
    pi1, pi2, pi3 = site.devices
    shop = Project(pi1, "shop", db=DATABASE)
    shop.run("poise up --on pi2; poise exec -T db sh -c 'echo precious >/data/row'; poise backup /root/all")
    for policy in ("always", "on-failure", "unless-stopped"):
        pi2.exec("sh", "-ec", f"docker run -d --name {policy} --restart {policy} -v shop_data:/data --entrypoint sleep "
                              f"{IDLE['image']} infinity; docker stop -t 0 {policy}")
    pi2.restart(lambda: None)
    wait_until("the app waits", lambda: "retrying db.shop: the container" in pi2.poise("doctor", check=False).stdout)
    assert not is_running(pi2, "poise-app-db.shop")
    assert [is_running(pi2, name) for name in ("always", "on-failure", "unless-stopped")] == [True, True, False]
    shop.refuses("restore /root/all --replace db --yes", "uses shop_data here")
    pi2.exec("docker", "rm", "-f", "always", "on-failure")
    assert wait_until("it runs again", lambda: shop.run("poise exec -T db cat /data/row").stdout) == "precious\n"

    for device in (pi2, pi3):
        device.go_dark()
        device.down = True
    told = wait_until("the cluster is recovered", lambda: pi1.poise("recover", "--without", "pi2,pi3", "--yes"), every=3)
    assert "db.shop will wait" in told.stderr, told
    wait_until("the app waits", lambda: "`poise volumes start-empty db.shop`" in site.apps()["db.shop"]["reason"])
    assert shop.run("poise restore /root/all --yes >&2; poise exec -T db cat /data/row").stdout == "precious\n"


TESTS = [no_second_writer, adoption_checks_first, no_empty_start, data_after_boot_and_recovery]
