"""SD cards that lose files: a device rebuilds them, and neither votes twice nor runs an app twice."""

import contextlib
import glob
import json
import os
import re
import time

import fixture
from emulated_site import lab_folder, wait_until
from fixture import cluster, single_copy, where

#: Adds numbers to a set, and prints those that Redis has confirmed.
WRITER = """
import itertools, redis, time
server = redis.Redis("127.0.0.1", socket_timeout=5, socket_connect_timeout=1)
for number in itertools.count():
    try:
        server.sadd("numbers", number)
        print(number, flush=True)
    except redis.RedisError:
        pass
    time.sleep(0.2)
"""
DATABASE = {"image": "poise/demo:dev", "restart": "always", "ports": ["6379:6379"], "volumes": ["db:/data"],
            "environment": {"SECRET": "in the chain"}, "labels": {"poise.move": "never"},
            "command": "redis-server --dir /data --appendonly yes --appendfsync always --protected-mode no"}
JOB = {"image": "poise/demo:dev", "restart": "no", "volumes": ["runs:/runs"], "command": ["sh", "-c", "echo run >>/runs/log"]}
NOTES = {"image": "poise/demo:dev", "restart": "always", "volumes": ["notes:/data"], "stop_signal": "SIGKILL",
         # So the standby stays on its device, however long that is away.
         "deploy": {"placement": {"constraints": ["node.hostname != pi2"]}},
         "labels": {"poise.protect": "volumes 10s", "poise.move": "never", "poise.failover": "10s"},
         "command": ["sh", "-c", "[ -e /data/text ] || seq 5000 >/data/text; exec sleep infinity"]}
#: The folders of images' layers, in either image store.
LAYERS = ("overlay2/*/diff", "containerd/daemon/*/snapshots/*/fs", "../upper/var/lib/containerd/*/snapshots/*/fs")
TEXT = "".join(f"{number}\n" for number in range(1, 5001))


def zero(path):
    with open(path, "r+b") as file:
        file.write(bytes(min(4096, os.path.getsize(path))))


def cut_short(path):
    os.truncate(path, os.path.getsize(path) // 2)


DAMAGES = (zero, cut_short, os.remove)
#: Files that are damaged together. Each file is in one of these, whatever its name.
BATCHES = (
    lambda name: not name.endswith(".spare") and not name.startswith("chain.sqlite"),
    lambda name: name.endswith(".spare") or name == "chain.sqlite",
    # Nothing on the device remembers its last votes, or how old its chain is.
    lambda name: name.startswith("chain.sqlite-") or name in ("signed", "journal.json"),
)


def disk(device):
    return os.path.join(lab_folder(), device.name, "docker")


def files(device, *patterns):
    found = [path for pattern in patterns for path in glob.glob(f"{disk(device)}/{pattern}", recursive=True)]
    return [path for path in found if os.path.isfile(path) and "/damaged/" not in path]


def read(path):
    with open(path, errors="replace") as file:
        return file.read()


def standby_text(device):
    return [read(path) for path in files(device, "poise-copies/notes/volume-*/text")]


@contextlib.contextmanager
def without_power(site, device):
    device.go_dark()
    device.down = True
    yield
    site.lab("boot", device.name)
    device.down = False


def doctor(device):
    done = device.poise("doctor", check=False)
    return done.returncode, done.stdout


def is_well(device):
    status, told = doctor(device)
    assert status == 0, told
    return told


def run_notes(site):
    """Returns the device with its standby."""
    site.submit(site["pi1"], json.dumps({"services": {"notes": NOTES}, "volumes": {"notes": {}}}), on="pi1")
    standby = site[wait_until("notes has a standby", lambda: site.apps()["notes"]["copies"])[0]["node"]]
    wait_until("the standby has the text", lambda: standby_text(standby) == [TEXT])
    return standby


def confirmed(device):
    return device.exec("docker", "logs", "writer").stdout.split()


@cluster(count=3)
def damaged_state(site):
    """Each file of each service is zeroed, cut short and removed. The device mends it, and no confirmed write is lost"""
    client, victim = site["pi1"], run_notes(site)
    project = {"services": {"db": DATABASE, "job": JOB}, "volumes": {"db": {}, "runs": {}}}
    site.submit(client, json.dumps(project), on=victim.name)
    wait_until("the job is done", lambda: site.apps()["job"]["phase"] == "completed")
    assert where(site, "db") == victim.name
    client.exec("docker", "run", "-d", "--name", "writer", "--network", "host", "poise/demo:dev", "python3", "-c", WRITER)
    keys = {node["id"] for node in client.nodes()}
    for damage in DAMAGES:
        for batch in BATCHES:
            damage_and_mend(site, victim, damage, batch)
            assert {node["id"] for node in client.nodes()} == keys, "a double vote has removed a member"
    assert "wearing out" in is_well(victim)
    for device in site.devices:
        assert "voted twice" not in device.exec("sh", "-c", "docker logs poise-planner 2>&1").stdout
    client.exec("docker", "kill", "writer")
    stored = victim.exec("docker", "exec", "poise-app-db", "redis-cli", "smembers", "numbers").stdout.split()
    assert not set(confirmed(client)) - set(stored), "confirmed writes are lost"
    assert [read(path) for path in files(victim, "volumes/*runs/_data/log")] == ["run\n"]
    what_doctor_asks_for(site, victim)


def damage_and_mend(site, victim, damage, batch):
    client = site["pi1"]
    # So the power fails while a block is being decided.
    client.ask_for_block()
    with without_power(site, victim):
        state = files(victim, "volumes/poise_*/_data/**", "poise-copies/**")
        chosen = [path for path in state if batch(os.path.basename(path))]
        assert chosen
        for path in chosen:
            damage(path)
    began = time.monotonic()
    before = len(confirmed(client))
    wait_until("the database confirms writes again", lambda: len(confirmed(client)) > before, 240)
    wait_until("the standby is whole again", lambda: standby_text(victim) == [TEXT], 240)
    wait_until("doctor finds nothing wrong", lambda: is_well(victim), 240, every=3)
    single_copy(site, "db")
    single_copy(site, "notes")
    site.common_head()
    names = " ".join(sorted({os.path.basename(path)[:24] for path in chosen}))
    print(f"  {damage.__name__}, mended after {time.monotonic() - began:.0f} s: {names}", flush=True)


def what_doctor_asks_for(site, victim):
    """What no device can know needs a command."""
    client = site["pi1"]
    third = next(device for device in site.devices if device not in (client, victim))
    with without_power(site, third):
        # The site needs the victim's votes now.
        client.wait_for_blocks("the mended device votes", 2)
        with without_power(site, victim):
            os.remove(*files(victim, "volumes/poise_gossip/_data/signed"))
        wait_until("doctor names the command", lambda: "sudo poise claim-key" in doctor(victim)[1], every=3)
        victim.poise("claim-key")
        client.wait_for_blocks("the site goes on", 2)
    wait_until("all devices are back", site.common_head)
    single_copy(site, "db")
    with without_power(site, victim):
        for path in files(victim, "volumes/poise_gossip/_data/identity*"):
            zero(path)
    wait_until("doctor names the command", lambda: f"sudo poise invite {victim.name} --replace" in doctor(victim)[1], every=3)
    assert files(victim, "volumes/*db/_data/**/*.aof")


@cluster(count=3)
def damaged_standby(site):
    """An app doesn't start from a damaged standby, and goes on when its own device is back"""
    home, standby = site["pi1"], run_notes(site)

    def has_checksum():
        [parts] = [json.loads(read(path))["parts"] for path in files(standby, "poise-copies/notes/complete.json")]
        known = [json.loads(read(path)) for path in files(standby, "poise-copies/notes/checksums.json")]
        return known and all(known[0][part]["state"] == state for part, state in parts.items())

    wait_until("the standby has a checksum", has_checksum)
    with without_power(site, home):
        zero(*files(standby, "poise-copies/notes/volume-*/text"))
        wait_until("the damage is told", lambda: "standby is damaged" in standby.poise("ps").stdout, 240)
        assert not any(device.running_apps() for device in site.devices if device is not home)
        assert files(standby, "poise-damaged-notes-*/volume-*/text")
    single_copy(site, "notes")
    assert site[where(site, "notes")].exec("docker", "exec", "poise-app-notes", "cat", "/data/text").stdout == TEXT


@cluster(count=3)
def damaged_image(site):
    """A power cut has left files of an image empty, zeroed or missing, with either image store. They are fetched again"""
    dockerfile = """FROM poise/demo:dev
        RUN mkdir /app && echo 'echo first' >/app/empty && echo 'echo second' >/app/zeroed && echo 'echo third' >/app/missing
        CMD ["sh", "-c", "[ \\"$(cat /app/* | sh)\\" = \\"$(printf 'first\\\\nthird\\\\nsecond')\\" ] && exec sleep infinity; exit 1"]"""
    site["pi3"].exec("docker", "build", "--network", "none", "-t", "fragile:1", "-", stdin=dockerfile)
    for device in site.devices[:2]:
        app = {"image": "fragile:1", "restart": "always", "stop_signal": "SIGKILL", "labels": {"poise.pin": device.name}}
        site.submit(site["pi3"], fixture.compose(**{f"on-{device.name}": app}))
        where(site, f"on-{device.name}")
    for device in site.devices[:2]:
        with without_power(site, device):
            [folder] = [os.path.dirname(path) for path in files(device, *(f"{layer}/app/empty" for layer in LAYERS))]
            os.truncate(f"{folder}/empty", 0)
            zero(f"{folder}/zeroed")
            os.remove(f"{folder}/missing")
        wait_until("the image is mended", lambda d=device: "image fragile:1" in doctor(d)[1], every=5)
        device.exec("docker", "run", "--rm", "--network", "none", "fragile:1", "grep", "-q", "third", "/app/missing")
        wait_until("doctor finds nothing wrong", lambda d=device: is_well(d), every=5)
        single_copy(site, f"on-{device.name}")


@cluster(count=3)
def damaged_image_of_files(site):
    """A power cut has damaged the image with an app's large files, with or without its archive. The next update has them whole"""
    hashed = "[0-9a-f]" * 64
    for device in site.devices[:2]:
        device.exec("sh", "-ec", "mkdir -p /root/shop/pictures; head -c 300000 /dev/urandom >/root/shop/pictures/logo; sync")
        expected = device.exec("md5sum", "/root/shop/pictures/logo").stdout.split()[0]

        def update(version, device=device, expected=expected):
            app = {"image": "poise/demo:dev", "command": "sleep infinity", "stop_signal": "SIGKILL", "restart": "always",
                   "environment": {"VERSION": version}, "volumes": ["./pictures:/pictures:ro"], "labels": {"poise.pin": device.name}}
            device.exec("tee", "/root/shop/compose.yaml", stdin=fixture.compose(web=app))
            device.exec("env", "-C", "/root/shop", "poise", "up")
            seen = device.exec("docker", "exec", "poise-app-web.shop", "sh", "-c", "echo $VERSION; md5sum /pictures/logo").stdout
            assert seen.split()[:2] == [version, expected], seen

        update("first")
        for damage, loses_archive in ((cut_short, False), (os.remove, True)):
            # As if the power had failed while migrator read from it.
            [image] = device.exec("docker", "images", "-q", "poise-files").stdout.split()[:1]
            device.exec("docker", "create", image, "-")
            with without_power(site, device):
                damaged = files(device, *(f"{layer}/{hashed}" for layer in LAYERS))
                assert damaged
                for path in damaged:
                    damage(path)
                for path in files(device, "volumes/poise_migrator/_data/images/*") if loses_archive else ():
                    os.remove(path)
            single_copy(site, "web.shop")
            update(damage.__name__)
        device.poise("down", "-p", "shop")


@cluster(count=1)
def only_device_loses_its_chain(site):
    """The only device of a site loses its chain. After the command that doctor names, an app goes on with its data"""
    device = site["pi1"]
    notes = {key: NOTES[key] for key in ("image", "restart", "volumes", "stop_signal", "command")}
    project = json.dumps({"name": "home", "services": {"notes": notes}, "volumes": {"notes": {}}})
    device.poise("up", "-", stdin=project)
    device.poise("exec", "-T", "notes", "sh", "-c", "echo mine >/data/text; sync /data/text")
    with without_power(site, device):
        for path in files(device, "volumes/poise_planner/_data/chain.sqlite*"):
            os.remove(path)
    advice = wait_until("doctor names the command", lambda: re.search(r"sudo docker.* up -d", doctor(device)[1]))
    device.exec("sh", "-ec", advice[0].replace("sudo ", ""))
    wait_until("the app is submitted again", lambda: device.poise("up", "-", stdin=project), every=3)
    single_copy(site, "notes.home")
    assert device.poise("exec", "-T", "notes", "cat", "/data/text").stdout == "mine\n"


TESTS = [damaged_state, damaged_standby, damaged_image, damaged_image_of_files, only_device_loses_its_chain]
