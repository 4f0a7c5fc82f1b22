"""A device with an operator key is stolen. Its disk is then tried against the site."""

import json
import shlex
from concurrent.futures import ThreadPoolExecutor

import fixture
from emulated_site import wait_until
from installer_file import kept_installer
from operators import KEY, let_in, operators, refused, rights
from restic_backups import chores
from site_address import IMAGE, cut_power, set_address, up, with_outside_host
from web_names import status, web

SECRET = "/var/lib/docker/volumes/poise_migrator/_data/site-secret"


def with_key(device, key, *command, **options):
    """Gives an order with another key than the device's own."""
    device.exec("sh", "-c", f"cat >{KEY}.other", stdin=key)
    return device.poise(*command, "--operator-key", f"{KEY}.other", check=False, **options)


def project(password):
    notes = {"image": IMAGE, "command": ["sleep", "infinity"], "stop_signal": "SIGKILL", "restart": "always",
             "volumes": ["notes:/data"], "environment": {"PASSWORD": password}}
    return json.dumps({"name": "home", "services": {"notes": notes}, "volumes": {"notes": {}}})


def in_notes(site, script):
    return site[fixture.where(site, "notes.home")].exec("docker", "exec", "poise-app-notes.home", "sh", "-c", script).stdout.strip()


def can_read(device, line, repository):
    """Whether restic opens the repository with the password of that line."""
    password = dict(word.split("=", 1) for word in shlex.split(line))["RESTIC_PASSWORD"]
    return device.exec("docker", "exec", "-e", f"RESTIC_PASSWORD={password}", "poise-migrator", "restic", "--no-cache",
                       "--no-lock", "-r", f"/host/root{repository}", "snapshots", check=False).returncode == 0


def revoked_keys(site):
    first, second, third = site.devices
    wait_until("all devices have told the site of their key", lambda: len(operators(first)) == 3)
    revoked = third.exec("cat", KEY).stdout
    first.poise("operator", "remove", "pi3")
    assert operators(first) == ["pi1", "pi2"]
    assert "is revoked" in with_key(first, revoked, "drain", "pi2").stderr
    second.poise("undrain", "pi3")
    wait_until("the history names the key", lambda: "undrain pi3, with the key of pi2" in first.get("planner", "/events"))
    with ThreadPoolExecutor() as pool:
        list(pool.map(lambda pair: pair[0].poise("operator", "remove", pair[1].name, check=False), [(first, second), (second, first)]))
    left = site[wait_until("one key is left", lambda: len(found := operators(third)) == 1 and found[0])]
    assert "would have the key" in refused(left, "operator", "remove", left.name)
    for device in site.devices:
        left.poise("operator", "add", device.name)


def power_cut_during_the_answer(site):
    """The command's device loses its power as soon as the keys are revoked."""
    first, second = site["pi1"], site["pi2"]
    with ThreadPoolExecutor(1) as pool:
        pool.submit(first.poise, "dismiss", "pi3", "--stolen", "--yes", check=False)
        wait_until("the theft is known", lambda: "theft/site" in second.get("planner", "/problems"), every=0.05)
        cut_power(site, first)
    site.lab("boot", first.name)
    first.down = False
    wait_until("the doctor says what is left", lambda: "dismiss pi3 --stolen" in first.poise("doctor", check=False).stdout)


@with_outside_host
def stolen_device(site, outside):
    """After `poise dismiss --stolen`, nothing on the device's disk gives access to the site or to new secrets and backups"""
    first, second, stolen = site.devices
    first.poise("configure", "--margin-ppm", "1000000")
    revoked_keys(site)
    address = set_address(site)
    up(site, "web", "--on", "pi2", page=web({"poise.web": "8080"}))
    first.poise("up", "-", "--on", "pi3", stdin=project("spring"))
    in_notes(site, "echo precious >/data/note")
    second.exec("mkdir", "-p", "/mnt/usb")
    old_line = stolen.poise("backups", "add", "pi2:/mnt/usb").stdout.strip()
    wait_until("it has a backup", lambda: chores(site)["backup", "notes.home"]["doneAt"])
    let_in(stolen, "tablet")
    stolen.poise("programs", "restart")
    key, secret = stolen.exec("cat", KEY).stdout, stolen.exec("sha256sum", SECRET).stdout
    authority, page = first.poise("trust", "--later-names").stdout, second.pid("poise-app-page.web")
    cut_power(site, stolen)

    power_cut_during_the_answer(site)
    told = first.poise("dismiss", "pi3", "--stolen", "--yes").stdout
    assert "notes.home" in told and "PASSWORD" in told and "spring" not in told, told
    assert "theft/site" not in first.get("planner", "/problems")
    assert second.pid("poise-app-page.web") == page and rights(first) == []
    assert "is revoked" in with_key(first, key, "drain", "pi2").stderr
    assert first.poise("trust", "--later-names").stdout != authority
    wait_until("the proxy serves again", lambda: status(outside, outside.address, address, "page-poise.local") == "200")

    first.poise("restore", "notes", "--yes")
    assert in_notes(site, "cat /data/note; echo $PASSWORD") == "precious\nspring"
    assert operators(first) == ["pi1"]
    first.poise("operator", "add", "pi2")
    second.poise("up", "-", stdin=project("autumn"))
    second.poise("backups", "now")
    new_line = second.poise("backups", "line").stdout.strip()
    place = json.loads(second.poise("backups", "status", "--json").stdout)["target"].split(":")[1]
    assert can_read(second, new_line, place) and not can_read(second, old_line, place)
    assert can_read(second, old_line, "/mnt/usb/poise-backups")

    thief_gets_nothing(site, stolen, key, secret)
    recovery_and_new_site(site, new_line)


def thief_gets_nothing(site, stolen, key, secret):
    """The device is switched on in the same network."""
    site.lab("boot", stolen.name)
    wait_until("it has deleted its key", lambda: stolen.exec("test", "!", "-e", KEY))
    wait_until("it refuses a copy of that", lambda: "is revoked" in with_key(stolen, key, "drain", "pi2").stderr)
    assert stolen.exec("sha256sum", SECRET).stdout == secret != site["pi1"].exec("sha256sum", SECRET).stdout
    assert stolen.poise("exec", "--operator-key", f"{KEY}.other", "notes.home", "true", check=False).returncode != 0
    cut_power(site, stolen)


def recovery_and_new_site(site, line):
    """The new keys and secrets are enough for both."""
    second = site["pi2"]
    second.poise("backup", "/root/site.backup")
    cut_power(site, site["pi1"])
    wait_until("the site is recovered", lambda: second.poise("recover", "--without", "pi1", "--yes"), every=3)
    for restore in (["--site"], ["/root/site.backup"]):
        second.exec("sh", "-c", "cd /etc/poise && docker compose -f device.yaml down --volumes && docker rm -f $(docker ps -aq); "
                    "docker volume rm -f home_notes poise_proxy; rm -r .env operator")
        site.devices = [second]
        second.exec("sh", kept_installer(), "--yes")
        wait_until("the new site runs", lambda: second.nodes()[0]["present"])
        second.poise("restore", *restore, "--yes", stdin=line + "\n")
        assert in_notes(site, "cat /data/note; echo $PASSWORD") == "precious\nautumn"
