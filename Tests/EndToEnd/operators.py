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
    for device in (first, second):
        device.install_command()
    let_in(first, "tablet")
    first.exec("poise", "web", "--revoke", "tablet")
    assert rights(first) == []

    let_in(first, "laptop")
    wait_until("pi2 knows the rights", lambda: rights(second) == ["laptop"])
    second.exec("mv", KEY, "/root/key")
    done = second.exec("poise", "web", "--revoke", "laptop", check=False)
    second.exec("mv", "/root/key", KEY)
    assert done.returncode != 0 and "can still give orders" in done.stderr, done
    second.exec("poise", "web", "--revoke", "laptop")
    assert rights(second) == []
