"""The commands that delete: never more than Docker Compose, and from every device."""

import json

import fixture
from compose_judge import judge, write
from compose_keys import IMAGE, shell
from emulated_site import wait_until
from site_address import cut_power, switch_on
from verbs import IDLE, out, refused, sh


def add_image(site):
    out(site, "", f"docker create --name base {IMAGE} true; docker commit -c 'VOLUME /of-image' base with-volume:1; docker rm base")


@fixture.cluster(count=3)
def down_as_docker_compose(site):
    """`down`, `rm` and `up` leave other files, profiles and projects alone, and never delete a folder or file beside the file"""
    add_image(site)
    mounts = ["db:/named", "/anonymous", "./db/data:/data", "./photos:/photos", "./note:/note", "shared:/shared"]
    shared = {"shared": {"name": "${PORT}-shared"}}
    write(site, "home", {"db": shell(IDLE, image="with-volume:1", volumes=mounts), "tool": shell(IDLE, profiles=["tool"], volumes=["tool:/named"])},
          volumes={"db": None, "tool": None, **shared})
    trial = {"services": {"trial": shell(IDLE, volumes=["trial:/named", "shared:/shared"])}, "volumes": {"trial": None, **shared}}
    # Each has a folder of its own, because Docker Compose writes to what lies beside the file.
    out(site, "home", "cat >trial.yaml; touch note; mkdir ../judged; cp * ../judged", stdin=json.dumps(trial))
    fill = "X exec -T db sh -c 'for f in /named /anonymous /of-image /data /photos /shared; do touch $f/old; done; echo old >/note' </dev/null"
    files = "X exec -T db sh -c 'find /named /anonymous /of-image /data /photos /shared -name old; cat /note' </dev/null"
    others = "for s in tool trial; do X -f compose.yaml -f trial.yaml --profile tool exec -T $s %s </dev/null; done"
    everything = "X -f compose.yaml -f trial.yaml --profile tool"
    running = f"{everything} ps --services --status running | sort | xargs"
    lines = [
        f"quietly {everything} up -d; {fill}; {others % 'touch /named/old'}",
        f"quietly X -f trial.yaml rm -fsv; {running}; quietly X -f trial.yaml up -d; {others % 'ls /named'}",
        f"quietly X -f trial.yaml down -v; {running}; {files}",
        f"quietly X -f trial.yaml up -d; {others % 'ls /named'}; {others % 'touch /named/old'}",
        f"quietly X rm -fsv; {running}; quietly X up -d; {files}; {fill}",
        f"quietly X down -v --remove-orphans; {running}; quietly {everything} up -d; {files}; {others % 'ls /named'}; {fill}",
        f"quietly X up -d --remove-orphans; {running}",
    ]
    # With -p, Docker Compose would not read the file.
    by_file = 'cd ../judged; X() { COMPOSE_PROJECT_NAME=judge-home docker compose "$@"; }'
    judge(site, "home", [f"test $PORT = 9901 || {{ {by_file}; }}; {line}" for line in lines])

    write(site, "other", {"mail": shell(IDLE)})
    refused(site, "other", "poise down -v db", "did you mean db.home")
    sh(site, "", "docker compose -p judge-home down -t 0")
    out(site, "home", "poise -p home down -v; poise volumes remove --yes; PORT=9901 poise up")
    assert out(site, "home", files.replace("X ", "poise ")).split() == ["/data/old", "/photos/old", "old"]


@fixture.cluster(count=3)
def deletion_reaches_every_device(site):
    """Deleted data leaves its standby, its earlier states and a device that was off, and new data of its name stays"""
    add_image(site)

    def up(version, *options):
        service = shell(IDLE, image="with-volume:1", volumes=["data:/data", "/anonymous", "./photos:/photos"],
                        environment={"VERSION": version}, labels={"poise.protect": "volumes 10s", "poise.move": "cold"})
        write(site, "shop", {"db": service}, volumes={"data": None})
        out(site, "shop", f"poise up {' '.join(options)}")

    def holders(name):
        return [device.name for device in site.devices
                if not getattr(device, "down", False) and device.exec("find", "/var/lib/docker", "-name", name, check=False).stdout]

    def fill(name):
        out(site, "shop", f"poise exec -T db touch /data/{name} /anonymous/{name} /of-image/{name} /photos/wedding </dev/null")
        wait_until("the standby has it", lambda: len(holders(name)) > 1)

    up("1", "--on", "pi3")
    fill("secret")
    up("2")
    out(site, "shop", "poise move db pi2")
    wait_until("the app has a standby", lambda: site.apps()["db.shop"]["copies"])
    assert "pi3" in holders("secret") and "set aside" in out(site, "", "poise volumes")
    out(site, "shop", "mkdir -p /mnt/usb; poise backups add pi1:/mnt/usb </dev/null; poise backups now db")
    cut_power(site, site["pi3"])
    wait_until("pi3 is absent", lambda: any(node["absent"] for node in site["pi1"].nodes()))
    assert "removed shop_data" in out(site, "shop", "poise down -v")
    wait_until("no device that is on has it", lambda: not holders("secret"), every=3)
    out(site, "", "poise restore db.shop --file /data/secret")
    up("2")
    assert out(site, "shop", "poise exec -T db find /data /anonymous /of-image /photos -type f -name '[sw]*' </dev/null") == "/photos/wedding\n"
    fill("later")
    switch_on(site, site["pi3"])
    wait_until("the device that was off has deleted it", lambda: not holders("secret"), every=3)
    assert out(site, "shop", "poise exec -T db ls /data /of-image </dev/null").count("later") == 2

    told = out(site, "shop", "poise down; poise down -v")
    assert "removed shop_data" in told and "set aside shop.db.anonymous" in told, told
    out(site, "shop", "poise volumes remove --yes db.shop")
    wait_until("nothing of the app is left", lambda: not holders("later") + holders("wedding"), every=3)


@fixture.cluster(count=3)
def up_and_down_at_once(site):
    """Whichever of `up` and `down` comes last, the project runs whole or is gone, and the other command says that it has lost"""
    names = [f"app{number}" for number in range(4)]
    write(site, "race", {name: shell(IDLE, init=True, volumes=[f"{name}:/data"]) for name in names}, volumes=dict.fromkeys(names))
    for delay in (0, 0.3, 0.6, 1, 2):
        out(site, "race", "poise up")
        line = f"(poise up --force-recreate >/tmp/up 2>&1; echo up $?) & sleep {delay}; poise down >/tmp/down 2>&1; echo down $?; wait"
        statuses = dict(map(str.split, out(site, "race", line).splitlines()))
        told = {verb: out(site, "race", f"cat /tmp/{verb}") for verb in statuses}
        left = [app["state"] for app in site.apps().values()]
        assert left in ([], ["running"] * len(names)), (delay, left, told)
        assert statuses["up" if left else "down"] == "0", (delay, told)
        # One that has ended before the other's change has succeeded, too.
        loser = "down" if left else "up"
        assert statuses[loser] == "0" or "another command has" in told[loser], (delay, told)
        assert "did not start within" not in told["up"] and "has not stopped" not in told["down"], (delay, told)


TESTS = [down_as_docker_compose, deletion_reaches_every_device, up_and_down_at_once]
