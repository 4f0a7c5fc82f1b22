"""Images that update themselves and go back, jobs on a schedule, devices that restart in turn, upgrades, and a witness."""

import contextlib
import functools
import json
import os
import subprocess
import sys
import tempfile
import threading
import time

import install
from emulated_site import LAB, SERVICES, images_archive, wait_until
from installer_file import OTHER_ARCHITECTURE
from restic_backups import POSTGRES, fails, inside, up
from site_address import IMAGE, cut_power, load, set_address, switch_on, with_outside_host

#: By version: what the app does before it runs. Versions 2 and 4 convert its data.
VERSIONS = {
    1: "test -e /data/format || echo 1 >/data/format; grep -x 1 /data/format",
    2: "echo 2 >/data/format; sleep 12; exit 1",
    3: "exit 1",
    4: "echo 4 >/data/format"}
#: Port 5000 redirects to port 5001, which limits the requests. Each wants a token of its own, and refuses the other's.
LIMITING_REGISTRY = """
import http.server, threading
class Limit(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.end_headers()
        self.wfile.write(b'{"token": "%d"}' % self.server.server_port)
    def do_HEAD(self):
        host, port = self.headers["Host"].split(":")
        statuses = {None: 401, f"Bearer {port}": 307 if port == "5000" else 429}
        self.send_response(statuses.get(self.headers["Authorization"], 400))
        self.send_header("WWW-Authenticate", f'Bearer realm="http://{host}:{port}/token"')
        self.send_header("Location", f"http://{host}:5001{self.path}")
        self.end_headers()
threading.Thread(target=http.server.HTTPServer(("", 5001), Limit).serve_forever).start()
http.server.HTTPServer(("", 5000), Limit).serve_forever()
"""
#: Dates the registry's image as a reproducible build does.
DATE_1970 = """
import hashlib, json, urllib.request
base, kind = "http://localhost:5000/v2/wiki/", "application/vnd.docker.distribution.manifest.v2+json"
def call(method, url, data=None, kind="application/octet-stream"):
    headers = {"Accept": kind, "Content-Type": kind}
    return urllib.request.urlopen(urllib.request.Request(url, data, headers, method=method))
answer = call("GET", base + "manifests/latest", kind=kind + ",application/vnd.oci.image.manifest.v1+json")
manifest = json.load(answer)
config = json.load(call("GET", base + "blobs/" + manifest["config"]["digest"]))
config = json.dumps({**config, "created": "1970-01-01T00:00:00Z"}).encode()
digest = "sha256:" + hashlib.sha256(config).hexdigest()
call("PUT", call("POST", base + "blobs/uploads/").headers["Location"] + "&digest=" + digest, config)
manifest["config"].update(digest=digest, size=len(config))
call("PUT", base + "manifests/latest", json.dumps(manifest).encode(), answer.headers["Content-Type"])
"""


def close_window(site):
    """The usual window is open at night. A device would then update by itself before a test is ready, and not again that day."""
    hour = (time.gmtime().tm_hour + 12) % 24
    site["pi1"].poise("configure", "--window", f"{hour:02}:00-{hour:02}:01")


def open_window(site):
    site["pi1"].poise("configure", "--window", "00:00-00:00")


@with_outside_host
def images_update_themselves(site, outside):
    """An app gets a newer image from Debian's registry. If that fails, image and data go back together when the operator says so"""
    first, image = site["pi1"], f"{outside.address}:5000/wiki:latest"
    load(site, "servers", "servers:1", outside.name)
    settings = "version: 0.1\nstorage: {filesystem: {rootdirectory: /images}}\nhttp: {addr: ':5000'}"
    outside.exec("docker", "run", "-d", "--name", "registry", "--network", "host", "servers:1", "sh", "-c", f'echo "{settings}" >/c; exec docker-registry serve /c')
    site.lab("load", images_archive("demo"), outside.name)
    for device in site.devices:
        device.exec("sh", "-ec", f"""f=/etc/docker/daemon.json; sed -i '0,/{{/s//{{"insecure-registries": ["{outside.address}:5000"],/' $f
                    kill -HUP $(cat /run/docker.pid)""")

    def publish(version):
        command = json.dumps(["sh", "-ec", f"{VERSIONS[version]}; echo {version} >/version; exec sleep 9999"])
        made = outside.exec("docker", "create", IMAGE).stdout.strip()
        outside.exec("docker", "commit", "-c", f"CMD {command}", made, "localhost:5000/wiki:latest")
        outside.exec("docker", "push", "localhost:5000/wiki:latest")

    def has(version, data):
        wait_until(f"version {version} runs on its data", lambda: site.apps()["wiki.home"]["state"] == "running"
                   and inside(site, "wiki", "cat /version /data/format /data/page").split() == [str(version), str(version), data])

    def is_told(words):
        wait_until("doctor says so", lambda: words in first.poise("doctor", check=False).stdout)

    close_window(site)
    publish(1)
    up(site, "--on", "pi2", wiki={"image": image, "init": True, "restart": "always", "volumes": ["data:/data"], "labels": {"poise.update": "nightly"}})
    inside(site, "wiki", "echo first >/data/page")
    assert "it has the newest image" in first.poise("update").stdout
    requests = outside.exec("sh", "-c", "docker logs registry 2>&1 | tail -n 2").stdout
    assert "HEAD" in requests and "GET" not in requests, requests
    publish(2)
    assert "not 72 hours old yet" in first.poise("update", "wiki").stdout
    outside.exec("docker", "run", "--rm", "--network", "host", IMAGE, "python3", "-c", DATE_1970)
    assert "not 72 hours old yet" in first.poise("update", "wiki").stdout
    first.poise("configure", "--image-age", "0")
    first.poise("update")
    is_told("It stays, because it may have confirmed writes")
    first.poise("rollback", "wiki", "--yes")
    has(1, "first")
    assert "has failed before" in first.poise("update").stdout
    publish(3)
    first.poise("update")
    is_told("the update failed, and the earlier version is back")
    has(1, "first")

    # The device loses its power while the new version is on trial.
    publish(4)
    home = site[site.apps()["wiki.home"]["node"]]
    home.exec("sync")
    first.poise("update")
    wait_until("it has converted its data", lambda: home.exec("cat", "/var/lib/docker/volumes/home_data/_data/format").stdout == "4\n", every=0.05)
    cut_power(site, home)
    wait_until("the site has noticed", lambda: site.apps()["wiki.home"]["phase"] == "pending")
    switch_on(site, home)
    has(4, "first")
    first.poise("rollback", "wiki", "--yes")
    has(1, "first")

    up(site, "--pull", wiki={"image": image, "init": True, "restart": "always", "volumes": ["data:/data"], "labels": {"poise.update": "nightly"}})
    inside(site, "wiki", "echo second >/data/page")
    first.poise("move", "wiki", "pi3")
    first.poise("rollback", "wiki", "--yes")
    has(1, "first")
    first.poise("rollback", "wiki", "--yes")
    has(4, "second")

    outside.exec("docker", "rm", "-f", "registry")
    outside.exec("docker", "run", "-d", "--network", "host", IMAGE, "python3", "-c", LIMITING_REGISTRY)
    wait_until("it is named", lambda: "limits the requests" in first.poise("update", check=False).stdout)
    has(4, "second")


@with_outside_host
def rollback_of_shared_data(site, _):
    """An app goes back with a volume that another app writes to, and that one starts anew with it"""
    def service(script, **labels):
        return {"image": IMAGE, "init": True, "command": ["sh", "-c", script], "volumes": ["data:/data"], "labels": labels}

    cron = service("cp /data/format /tmp/seen; while sleep 0.01; do echo >>/data/first; echo >>/data/second; done")
    up(site, cloud=service("test -e /data/format || echo 1 >/data/format; sleep 9999"), cron={**cron, "depends_on": ["cloud"]})
    up(site, cloud=service("echo 2 >/data/format; sleep 9999"), cron={**cron, "depends_on": ["cloud"]})
    assert inside(site, "cron", "cat /data/format; touch /data/later") == "2"
    fails(site, "nothing was changed", "rollback", "cloud", stdin="")
    site["pi1"].poise("rollback", "cloud", "--yes")
    assert inside(site, "cloud", "cat /data/format; test ! -e /data/later") == inside(site, "cron", "cat /data/format; test ! -e /data/later") == "1"
    assert inside(site, "cron", "cat /tmp/seen") == "1"
    assert [app["state"] for app in site.apps().values()] == ["running", "running"]
    problems = json.loads(site["pi1"].get("planner", "/problems"))
    assert not [problem for problem in problems if "cron" in problem["text"] and not problem.get("isWarning")], problems
    up(site, cloud=service("echo 3 >/data/format; sleep 9999", **{"poise.rollback": "version"}), cron={**cron, "depends_on": ["cloud"]})
    site["pi1"].poise("rollback", "cloud")
    assert inside(site, "cloud", "cat /data/format") == "3"
    rollback_of_single_file(site)


def rollback_of_single_file(site):
    """An app's own copy of a file goes back, too, and no state that the app has written is lost."""
    def update(version, given="given", check=True):
        script = "test $$V != bad || exit 1; trap 'grep -q running /etc/file && echo stopped >>/etc/file; exit 0' TERM; sleep 9999 & wait"
        service = {"image": IMAGE, "command": ["sh", "-c", script], "environment": {"V": version}, "volumes": ["./file:/etc/file"],
                   "labels": {"poise.pin": "pi2", "poise.restart": "fresh"}}
        return site["pi1"].exec("sh", "-ec", f"mkdir -p /root/own; cd /root/own; echo {given} >file; cat >compose.yaml; poise up",
                                stdin=json.dumps({"services": {"single": service}}), check=check)

    update("1")
    inside(site, "single", "echo old >/etc/file")
    update("2")
    assert inside(site, "single", "cat /etc/file; echo converted >/etc/file") == "old"
    site["pi1"].poise("rollback", "single", "--yes")
    assert inside(site, "single", "echo $V $(cat /etc/file); echo later >/etc/file") == "1 old"
    update("3", given="edited")
    assert inside(site, "single", "cat /etc/file") == "edited"
    kept = site["pi2"].exec("sh", "-c", "cat /var/lib/docker/poise-replaced-files/single.own/etc/* /var/lib/docker/poise-replaced-volumes/single*/*/etc/file").stdout.split()
    assert {"converted", "later"} <= set(kept), kept

    # What the earlier version writes when it stops reaches the new one.
    update("4", given="edited")
    inside(site, "single", "echo running >/etc/file")
    update("5", given="edited")
    assert inside(site, "single", "cat /etc/file") == "running\nstopped"

    # The file comes from the version that went on, not from one that has failed.
    assert update("bad", given="edited", check=False).returncode
    wait_until("the earlier version runs again", lambda: inside(site, "single", "test $V = 5; echo after | tee /etc/file", check=False))
    update("6", given="edited")
    assert inside(site, "single", "cat /etc/file") == "after"

    # Both versions run at once, and only then the earlier one changes the file.
    update("7", given="running")
    update("8", given="running")
    assert inside(site, "single", "echo $V; cat /etc/file") == "8\nrunning\nstopped"

    site["pi1"].exec("sh", "-c", "cd /root/own; poise down")
    update("8", given="running")
    assert inside(site, "single", "cat /etc/file") == "running\nstopped\nstopped"


@with_outside_host
def jobs_on_a_schedule(site, _):
    """A job runs once at each of its times in the site's time zone, and its result is in `ps`, the history and doctor"""
    first = site["pi1"]
    first.exec("ln", "-sf", "/usr/share/zoneinfo/Asia/Kolkata", "/etc/localtime")
    local = time.gmtime(time.time() + 5.5 * 3600 + 100)

    def job(times, script):
        return {"image": IMAGE, "command": ["sh", "-c", script], "volumes": [f"{len(times)}runs:/runs"], "labels": {"poise.schedule": times}}

    fails(site, "as for cron", "up", "-", stdin=json.dumps({"services": {"job": job("0 3 30 2 *", "true")}}))
    told = up(site, each=job("* * * * *", "date +%H:%M >>/runs/log; cat /runs/log | xargs"), once=job(f"{local.tm_min} {local.tm_hour} * * *", "exit 3")).stdout
    assert f"next at {time.strftime('%Y-%m-%d %H:%M', local)}" in told and "it has not run yet" in told, told
    wait_until("doctor names the failed job", lambda: "once.home has failed" in first.poise("doctor", check=False).stdout)
    runs = wait_until("it has run twice", lambda: len(last := first.poise("logs", "each", "--tail", "1").stdout.split()) >= 2 and last)
    assert len(runs) == len(set(runs)), runs
    wait_until("ps shows its last run", lambda: "completed at" in first.poise("ps", "each").stdout)
    assert "once.home has failed on" in first.poise("events", "--since", "10m", "--until", "0s").stdout


#: Both print `lost` if their connection ends, and the longest time without an answer after each answer.
CLIENTS = {
    IMAGE: ["python3", "-uc", """
import sys, time, paho.mqtt.client as mqtt
client, last, longest = mqtt.Client(mqtt.CallbackAPIVersion.VERSION2), None, 0
client.connect(sys.argv[1])
while (sent := client.publish("t", qos=1)).rc == 0:
    while not sent.is_published():
        assert client.loop(1) == 0, "lost"
    longest, last = max(longest, time.monotonic() - (last or time.monotonic())), time.monotonic()
    print(f"{longest:.2f}")
    time.sleep(0.05)
print("lost")
"""],
    "database:1": ["sh", "-c", """while sleep 0.05; do echo 'select extract(epoch from clock_timestamp());'; done |
        psql -h $0 -U postgres -qtA -v ON_ERROR_STOP=1 | awk -W interactive 'last && $1 - last > longest { longest = $1 - last } { last = $1; print longest }'; echo lost"""]}


@contextlib.contextmanager
def rebooting(site, *stay_off):
    """Gives the devices a `reboot`, and switches them on again as their firmware would. Yields their names, in the order of their restarts."""
    restarted, is_over = [], threading.Event()
    for device in site.devices:
        device.exec("sh", "-c", "printf '#!/bin/sh\\nkill -TERM 1\\n' >/usr/local/sbin/reboot; chmod 755 /usr/local/sbin/reboot")

    def switch():
        while not is_over.wait(1):
            for device in site.devices:
                if device.status()["state"] != "up" and not getattr(device, "down", False):
                    restarted.append(device.name)
                    device.down = device in stay_off
                    if not device.down:
                        site.lab("boot", device.name, check=False)

    thread = threading.Thread(target=switch)
    thread.start()
    try:
        yield restarted
    finally:
        is_over.set()
        thread.join()


def is_calm(site):
    return "No device is being" in site["pi1"].poise("reboot").stdout


@contextlib.contextmanager
def lasting_clients(site, outside, address):
    """Starts Mosquitto on pi3 and PostgreSQL on pi2, each with a client outside whose connection must last."""
    first = site["pi1"]
    for device in (first, outside):
        load(site, "database", "database:1", device.name)
    site.lab("load", images_archive("demo"), outside.name)
    broker = {"image": IMAGE, "ports": ["1883:1883"], "command": ["sh", "-c", "printf 'listener 1883\\nallow_anonymous true\\n' >/c; exec mosquitto -c /c"]}
    up(site, "--on", "pi1", db=POSTGRES, broker=broker)
    first.poise("move", "db", "pi2")
    first.poise("move", "broker", "pi3")
    clients = [outside.exec("docker", "run", "-d", "--network", "host", "--userns", "host", image, *command, address).stdout.strip()
               for image, command in CLIENTS.items()]
    yield
    for name, client in zip(("Mosquitto", "PostgreSQL"), clients):
        said = outside.exec("sh", "-c", f"docker logs {client} 2>&1 | tail -n 3").stdout
        assert "lost" not in said and outside.pid(client), said
        print(f"the client of {name} has waited {float(said.split()[-1]):.1f} s at most", file=sys.stderr, flush=True)


# PostgreSQL runs as its own user. On some machines CRIU can save that only in a user namespace.
@functools.partial(with_outside_host, store="overlay2+userns")
def devices_restart_in_turn(site, outside):
    """Clients of Mosquitto and PostgreSQL keep their connections while every device restarts"""
    first = site["pi1"]
    with lasting_clients(site, outside, set_address(site)), rebooting(site) as restarted:
        up(site, fixed={"image": IMAGE, "init": True, "command": ["sleep", "9999"], "restart": "unless-stopped",
                        "labels": {"poise.pin": "pi2"}})
        first.poise("reboot", "--all", check=False, timeout=1500)
        wait_until("all have restarted", lambda: len(restarted) == 3 and is_calm(site))
    assert restarted == ["pi2", "pi3", "pi1"]
    assert all(node["present"] for node in first.nodes())
    wait_until("the pinned app runs", lambda: site.apps()["fixed.home"]["state"] == "running")

    with rebooting(site), subprocess.Popen([LAB, "exec", "pi1", "poise", "reboot", "--all"], stdin=subprocess.DEVNULL,
                                           stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as command:
        wait_until("the restarts have begun", lambda: not is_calm(site))
        first.poise("reboot", "--cancel")
        said = command.communicate(timeout=300)[0]
    assert command.returncode != 0 and "was cancelled" in said, said


PACKAGES = r"""
mkdir -p /repository; cd /repository
for name in harmless docker-pretended; do for version in 1 2; do
    mkdir -p $name-$version/DEBIAN
    printf 'Package: %s\nVersion: %s\nArchitecture: all\nMaintainer: none\nDescription: test\n' $name $version >$name-$version/DEBIAN/control
    printf '#!/bin/sh\n/usr/local/bin/poise nodes | grep ^$(hostname) >/%s\n' $name >$name-$version/DEBIAN/postinst
    chmod 755 $name-$version/DEBIAN/postinst
    dpkg-deb --build $name-$version
done
dpkg -i $name-1.deb
{ cat $name-2/DEBIAN/control; printf 'Filename: %s\nSize: %s\nSHA256: %.64s\n\n' $name-2.deb $(stat -c %s $name-2.deb) "$(sha256sum $name-2.deb)"; } >>Packages
done
rm -f /etc/apt/sources.list.d/*; echo 'deb [trusted=yes] file:/repository ./' >/etc/apt/sources.list
echo POISE_MAINTENANCE=yes >>/etc/poise/.env
"""


@with_outside_host
def systems_update_themselves(site, _):
    """A device installs its updates, those of Docker only while it is drained. One that does not come back stops all, with a problem"""
    first, device = site["pi1"], site["pi2"]
    close_window(site)
    device.exec("sh", "-ec", PACKAGES)
    device.install(3, POISE_MAINTENANCE="yes")
    with rebooting(site) as restarted:
        open_window(site)
        wait_until("it has restarted", lambda: restarted == ["pi2"] and is_calm(site))
    assert device.exec("dpkg-query", "-Wf", "${Version}", "harmless", "docker-pretended").stdout == "22"
    assert "present" in device.exec("cat", "/harmless").stdout and "drained" in device.exec("cat", "/docker-pretended").stdout

    with rebooting(site, device) as restarted:
        with subprocess.Popen([LAB, "exec", "pi1", "poise", "reboot", "--all"], stdin=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True) as command:
            assert "has not come back" in command.communicate(timeout=1200)[1]
        assert restarted == ["pi2"]
    assert "has stopped at pi2" in first.poise("doctor", check=False).stdout
    fails(site, "pi2 is silent", "reboot", "--all")
    first.poise("reboot", "--cancel")
    assert "has stopped at" not in first.poise("doctor", check=False).stdout


def witness_and_upgrade(_):
    """Two devices with a witness can lose one, and one command updates Poise on both"""
    poise, sh, lab = install.poise, install.sh, install.lab
    archive = images_archive()
    lab("down")
    try:
        lab("up", "3")
        with tempfile.TemporaryDirectory(dir="/var/tmp") as folder:
            install.write_run_file(os.path.join(folder, "poise.run"), "dev", archive)
            install.copy_to("pi1", os.path.join(folder, "poise.run"), "/root/poise.run")
            install.copy_to("pi3", os.path.join(folder, "poise.run"), "/root/own.run")
            sh("pi1", "/root/poise.run --yes")
            # Both invitations are open at once.
            lines = [poise("pi1", "invite", *words).splitlines()[-1].replace("| sudo sh", "| sh -s -- --yes") for words in (["cellar"], ["--witness", "nas"])]
            sh("pi2", lines[0])
            assert "has two devices, and can't lose one" in poise("pi1", "doctor", check=False)
            assert "no quorum while a device restarts" in sh("pi1", "poise reboot --all 2>&1 || true")
            sh("pi3", "rm -f /usr/sbin/criu; " + lines[1].replace("--yes", "--installer /root/own.run --yes"))
            check_witness()
            count = install.run_app()
            assert "nas" not in poise("pi1", "logs", "counter") + poise("pi1", "volumes")
            install.copy_to("pi1", install.next_version(folder), "/root/next.run")
        sh("pi1", f"sed '2s/poise-next.run/poise-next-{OTHER_ARCHITECTURE}.run/' /root/next.run >/root/other.run")
        assert "no file is for the CPU of cellar" in sh("pi1", "poise upgrade /root/other.run 2>&1 || true")
        assert "is no installer" in sh("pi1", "poise upgrade /etc/hosts 2>&1 || true")
        assert "All devices are done" in poise("pi1", "upgrade", "/root/other.run", "/root/next.run", timeout=900)
        for device in ("pi1", "pi2"):
            assert set(json.loads(poise(device, "version", "--json"))["services"].values()) == {"next"}
        assert json.loads(sh("pi1", "curl -sf http://127.0.0.1:8000"))["count"] == count
        lab("kill", "pi2")
        wait_until("the app runs on the other device", lambda: [(app["node"], app["phase"]) for app in json.loads(poise("pi1", "ps", "--json"))] == [("pi1", "running")])
        lab("boot", "pi2")
        wait_until("it is back", lambda: not any(node["absent"] for node in json.loads(poise("pi1", "nodes", "--json"))))
        poise("pi3", "uninstall", "--yes")
        assert not sh("pi3", "docker ps -aq; docker volume ls -q")
    finally:
        if "POISE_KEEP" not in os.environ:
            lab("down", check=False)


def check_witness():
    containers = json.loads(install.sh("pi3", "docker inspect $(docker ps -q)"))
    assert len(containers) == len(SERVICES) - 1
    for container in containers:
        assert container["Config"]["User"] == "7700:7700" and {mount["Type"] for mount in container["Mounts"]} == {"volume"}, container
    assert "witness" in install.poise("pi1", "nodes")
    for device in ("pi1", "pi3"):
        wait_until("doctor finds nothing wrong", lambda device=device: "two devices" not in install.poise(device, "doctor"))
    assert "runs no apps" in install.sh("pi1", "poise up --image poise/demo:dev --name x --on nas 2>&1 || true")
TESTS = [images_update_themselves, rollback_of_shared_data, jobs_on_a_schedule, devices_restart_in_turn, systems_update_themselves, witness_and_upgrade]
