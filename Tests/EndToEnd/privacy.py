"""What a host that is no member of the site can do, and a member that lies."""

import json
import os
import sys
import tempfile

from emulated_site import ROOT, run, wait_until
from fixture import ask, assert_same_container, cluster, container, count_to, counter, remove, where

#: The last number of an address that no device has.
ADDRESS = 99


def strangers(site):
    """A stranger in the network learns nothing, and doesn't stop the site with thousands of connections"""
    device, other = site["pi1"], site["pi4"]
    network = f"--net=/proc/{other.status()['pid']}/ns/net"
    program = os.path.join(os.path.dirname(os.path.abspath(__file__)), "stranger.py")
    # The stranger must not share an address with a member.
    address = f"{site.network}.{ADDRESS}"
    other.exec("ip", "address", "add", f"{address}/24", "dev", "eth0")
    try:
        with tempfile.TemporaryDirectory() as directory:
            key, certificate = (os.path.join(directory, name) for name in ("key", "certificate"))
            run("openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-subj", "/CN=poise", "-keyout", key,
                "-out", certificate)
            command = ["nsenter", network, sys.executable, program, address, device.address, certificate, key]
            got = json.loads(run(*command).stdout)
    finally:
        other.exec("ip", "address", "delete", f"{address}/24", "dev", "eth0", check=False)
    answered = {request: answer[:500] for request, answer in got["answers"].items() if answer}
    assert not answered, f"a stranger got answers: {answered}"
    assert not got["plain"].startswith("HTTP"), got["plain"]
    assert got["open"] <= 128, f"{got['open']} connections of one stranger are open"
    device.wait_for_blocks("the site goes on", 2)
    wait_until("all members are connected",
               lambda: all(peer["connected"] for peer in json.loads(device.get("gossip", "/peers"))))


@cluster(count=3)
def settings_are_sealed(site):
    """What a witness stores has no password of a command, a health check or a label, and the app still gets them"""
    first = site["pi1"]
    cache = {
        "image": "poise/demo:dev", "entrypoint": ["env", "A=hidden-1"],
        "command": ["redis-server", "--requirepass", "hidden-2"],
        "healthcheck": {"test": ["CMD", "redis-cli", "-a", "hidden-2", "ping"], "interval": "1s"},
        "labels": {"widget.key": "hidden-3"}, "environment": {"hidden-4": "hidden-5"},
        "working_dir": "/hidden-6", "extra_hosts": ["hidden-7:10.0.0.7"],
    }
    viewer = counter(9001, volumes=["/var/run/docker.sock:/var/run/docker.sock:ro"])
    project = json.dumps({"name": "shop", "services": {"cache": cache, "viewer": viewer}})
    first.poise("up", "--on", "pi1", "-", stdin=project)
    assert {app["change"] for app in json.loads(first.poise("diff", "--json", "-", stdin=project).stdout)} == {"unchanged"}
    changes = json.loads(first.poise("diff", "--json", "-", stdin=project.replace("hidden-3", "other")).stdout)
    assert [app["details"] for app in changes if app["name"] == "cache.shop"] == [["labels"]], changes
    first.poise("move", "cache", "pi2")
    made = site[where(site, "cache.shop")].exec("docker", "inspect", "poise-app-cache.shop").stdout
    assert all(f"hidden-{number}" in made for number in range(1, 8)), made
    view = "import socket; s = socket.socket(1); s.connect('/var/run/docker.sock'); " \
           "s.sendall(b'GET /containers/json HTTP/1.1\\r\\nHost: d\\r\\nConnection: close\\r\\n\\r\\n'); print(s.makefile().read())"
    wait_until("a proxy sees the label", lambda: "hidden-3" in first.poise("exec", "viewer", "python3", "-c", view).stdout)
    for device in site.devices:
        found = device.exec("sh", "-c", "grep -rl hidden- /var/lib/docker/volumes/poise_*", check=False)
        assert found.returncode == 1, found


def monitor_only_reads(site):
    """monitor can't use Docker's socket, only read containers through a filter"""
    device = site["pi1"]
    users = device.exec("docker", "exec", "poise-monitor", "sh", "-c",
                        "for p in /proc/[0-9]*; do echo $(grep -E '^(Uid|CapEff)' $p/status | cut -f2) "
                        "$(tr '\\0' ' ' <$p/cmdline); done").stdout
    service = [line for line in users.splitlines() if "monitor run" in line or "exe run" in line]
    assert any(line.startswith("7700 0000000000000000") for line in service), users
    refused = device.exec("docker", "exec", "--user", "7700", "poise-monitor", "test", "-w", "/var/run/docker.sock", check=False)
    assert refused.returncode == 1, refused
    assert device.json("monitor", "sample")["device"]["cpu"] is not None


#: The counter with a second thread. The kernel removes a killed process only when nobody traces its threads any more.
TWO_THREADS = """
import sys, threading
sys.path.append("/usr/local/lib/demo")
import app
threading.Thread(target=threading.Event().wait, daemon=True).start()
app.App().run()
"""

#: How a lying device changes a checkpoint, and why the other device refuses it.
FORGERIES = [
    ("perl /root/forge.pl writable /proc/sys", "through /proc/sys"),
    ("perl /root/forge.pl writable /rules", "may only read: /rules"),
    ("perl /root/forge.pl show /proc/keys", "Docker hides: /proc/keys"),
    ("perl /root/forge.pl root /srv", "doesn't see all mounts"),
    ("perl /root/forge.pl new_rights", "get new rights"),
    ("perl /root/forge.pl memory", "mm-1.img, the app would get access to the device"),
    ("perl /root/forge.pl vdso", "mm-1.img, the app would get access to the device"),
    # The process has 32 capabilities instead of Docker's 14.
    (r"perl -0777 -pi -e 's/\xfb\xcb\x90\xc0\x0a/\xff\xff\xff\xff\x0f/g' core-1.img", "capabilities"),
    # The process has the device's own mounts. The numbers of both are now the same.
    (r"""export own=$(ls mountpoints-*.img | tr -dc 0-9)
         perl -0777 -pi -e 's/(\x40.\x48)./$1 . chr($ENV{own})/e' inventory.img""", "access to the device"),
    # A file system with folders of the device, as if it were the app's own.
    ("perl /root/forge.pl overlay CRIU:EXTERNAL_DEV", "access to the device"),
    ("perl /root/forge.pl cover", "the mount at /proc/sys is covered"),
    # CRIU would delete a file of the device. /out is a link to /root.
    ("perl /root/forge.pl remove /out/forged", "Couldn't unlink"),
    # The same through the root folder of another process of the device.
    ("perl /root/forge.pl remove /processes/$(cat /root/victim)/root/tmp/forged", "Couldn't unlink"),
    ("perl /root/forge.pl watch", "files.img, the app would get access to the device"),
    # CRIU would make a control group and write its properties, one of which is a file of the device. And the app would see a file that
    # Docker hides. This time the app is restored, but neither happens.
    (r"""perl /root/forge.pl unmount /proc/keys
         perl -0777 -pi -e 'sub field { chr($_[0] << 3 | 2) . chr(length $_[1]) . $_[1] }
         $property = field(1, "../" x 20 . "root/forged") . field(2, "1");
         $group = field(2, field(1, "cpu") . field(2, field(1, "new") . field(3, $property)));
         substr($_, 8, 4) = pack "V", length($_) - 12 + length $group;
         $_ .= $group' cgroup.img""", None),
]


def forged_checkpoint(site):
    """A checkpoint can't change the device that restores it: most forged ones are refused, and the app goes on at its own device"""
    liar = site["pi1"]
    app = counter(9841, volumes=["rules:/rules:ro"], security_opt=["no-new-privileges:true"])
    app["command"] = ["python3", "-c", TWO_THREADS]
    site.submit(liar, json.dumps({"services": {"forged": app}, "volumes": {"rules": {}}}), on="pi1")
    count_to(site, "forged", 9841, 4)
    before, made = ask(site, "forged", 9841), container(site, "forged")
    # runc starts this program to save a container. It waits for the runtime, and then starts the second `criu` in PATH.
    saver = "/usr/local/lib/poise/save/criu"
    liar.exec("sh", "-c", f"mv {saver} {saver}.true && cat >{saver} && chmod 755 {saver}", stdin=f"""#!/bin/sh
        PATH=${{PATH%%:*}}:/root:${{PATH#*:}} {saver}.true "$@" || exit
        [ ! -e "$folder/inventory.img" ] || sh /root/forge >/dev/null 2>&1
        """)
    # Without its links to /dev/null, the runtime leaves all pages to CRIU, so that they can be forged.
    liar.exec("sh", "-c", "cat >/root/criu && chmod 755 /root/criu", stdin="""#!/bin/sh
        find "$folder" -type l -delete
        PATH=${PATH#*:} exec criu "$@"
        """)
    with open(os.path.join(ROOT, "Tests", "EndToEnd", "clients", "forge.pl")) as script:
        liar.exec("sh", "-c", "cat >/root/forge.pl", stdin=script.read())
    liar.exec("docker", "exec", "poise-app-forged", "sh", "-c", "ln -s /root /out; ln -s /proc /processes")
    # Under the container's own mounts.
    liar.exec("sh", "-c", "mkdir -p $(docker inspect -f '{{.GraphDriver.Data.UpperDir}}' poise-app-forged)/proc/sys")
    site["pi2"].exec("sh", "-c", "echo 0 >/root/forged; docker exec poise-migrator touch /tmp/forged")
    victim = site["pi2"].exec("docker", "inspect", "-f", "{{.State.Pid}}", "poise-migrator").stdout
    liar.exec("sh", "-c", "cat >/root/victim", stdin=victim)
    for change, reason in FORGERIES:
        liar.exec("sh", "-c", "cat >/root/forge", stdin=f"cd $folder\n{change}\n")
        done = site["pi3"].poise("move", "forged", "pi2", check=False)
        output = done.stdout + done.stderr
        assert done.returncode == 0 if reason is None else reason in output, f"{reason}: {output}"
        assert ask(site, "forged", 9841) == before, "the app has lost its memory"
    assert_same_container(made, container(site, "forged"))
    assert site["pi2"].exec("cat", "/root/forged").stdout == "0\n", "CRIU has written to a file of the device"
    site["pi2"].exec("docker", "exec", "poise-migrator", "test", "-e", "/tmp/forged")
    liar.exec("mv", f"{saver}.true", saver)
    site["pi3"].poise("move", "forged", "pi3")
    assert ask(site, "forged", 9841) == before, "the true checkpoint was not restored"
    remove(site, "forged")
