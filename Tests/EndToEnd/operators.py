"""Who may give orders: browsers that lose their rights, and a second device with the operator's key."""

import concurrent.futures
import json
import re

from emulated_site import wait_until

#: The public key of RFC 8032's first example. It stands for the key that a browser makes.
BROWSER = "d75a980182b10ab7d54bfed3c964073a0ee172f3daa62325af021a68f707511a"
KEY = "/etc/poise/operator/key"


def rights(device):
    return [each["name"] for each in json.loads(device.get("planner", "/delegations"))]


def let_in(device, name):
    """Gives a browser all rights."""
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        command = pool.submit(device.exec, "sh", "-c", f"poise web --act all --name {name} >/tmp/link-{name}")
        link = wait_until("the link is printed", lambda: re.search(r"#(\S+)", device.exec("cat", f"/tmp/link-{name}").stdout))[1]
        device.exec("curl", "-skf", "-d", json.dumps({"link": link, "key": BROWSER}), f"https://{device.address}:7703/session")
        command.result()
    assert rights(device) == [name]


def revoked_browser(site):
    """`poise web --revoke` takes a browser's rights away, and fails on a device that can't"""
    first, second = site["pi1"], site["pi2"]
    let_in(first, "tablet")
    first.poise("web", "--revoke", "tablet")
    assert rights(first) == []

    let_in(first, "laptop")
    wait_until("pi2 knows the rights", lambda: rights(second) == ["laptop"])
    second.exec("mv", KEY, "/root/key")
    done = second.poise("web", "--revoke", "laptop", check=False)
    second.exec("mv", "/root/key", KEY)
    assert done.returncode != 0 and "can still give orders" in done.stderr, done
    assert "laptop can't see the cluster, but still has rights" in second.poise("web", "--list").stderr
    second.poise("web", "--revoke", "laptop")
    assert rights(second) == []


def operators(device):
    return [row["name"] for row in json.loads(device.poise("operator", "list", "--json").stdout)]


def refused(device, *command):
    """What `poise` says of a command that must fail."""
    done = device.poise(*command, check=False)
    assert done.returncode != 0, done
    return done.stderr


def warnings(device):
    return [each["text"] for each in json.loads(device.get("planner", "/problems")) if each["id"].startswith("operator/")]


def switch_off(site, device):
    site.lab("down", "--keep", device.name)
    device.down = True


def first_device_lost(site):
    """After `poise operator add`, a second device runs apps, saves data, dismisses, recovers and invites without the first"""
    first, second, third, *rest = site.devices
    wait_until("all devices have told the site of their key", lambda: len(operators(first)) == len(site.devices), seconds=120)
    for device in (second, third, *rest):
        first.poise("operator", "remove", device.name)
        assert device.exec("test", "-e", KEY, check=False).returncode == 1
    wait_until("pi2 knows who has the key", lambda: operators(second) == ["pi1"])
    assert "only pi1" in warnings(first)[0]
    assert "poise operator add" in first.poise("doctor", check=False).stdout
    assert "would have the key" in refused(first, "operator", "remove", "pi1")
    assert "pi9" in refused(first, "operator", "add", "pi9")
    assert "key" in refused(second, "operator", "add", "pi2")

    for _ in range(2):
        first.poise("operator", "add", "pi2")
    assert operators(first) == ["pi1", "pi2"] and warnings(first) == []
    assert second.exec("stat", "-c", "%a %u", KEY).stdout.split() == ["600", "7700"]
    assert second.exec("docker", "ps", "-aq", "--filter", "label=poise.service=operator-key").stdout == ""
    app = {"image": "poise/demo:dev", "command": ["counter"], "environment": {"WORD": "spring"}, "volumes": ["data:/data"],
           "labels": {"poise.pin": "pi3"}, "stop_signal": "SIGKILL"}
    project = json.dumps({"name": "shop", "services": {"db": app}, "volumes": {"data": {}}})
    first.poise("up", "-", stdin=project)
    third.exec("docker", "exec", "poise-app-db.shop", "sh", "-c", "echo precious >/data/table")

    switch_off(site, first)
    assert "pi1 doesn't answer" in refused(second, "operator", "add", "pi1")
    assert "would have the key" in refused(second, "operator", "remove", "pi2")
    second.poise("up", "-", stdin=project.replace("spring", "autumn"))
    assert third.exec("docker", "exec", "poise-app-db.shop", "printenv", "WORD").stdout == "autumn\n"
    second.poise("backup", "/root/site.backup")
    assert second.exec("tar", "-xOf", "/root/site.backup", "volumes/shop_data/table").stdout == "precious\n"
    second.poise("dismiss", "pi1")
    assert "only pi2" in warnings(second)[0]

    for device in (third, *rest):
        switch_off(site, device)
    lost = ",".join(device.name for device in (third, *rest))
    wait_until("the site is recovered", lambda: second.poise("recover", "--without", lost, "--yes"), every=3)
    assert "| sudo sh" in second.poise("invite", "attic").stdout
