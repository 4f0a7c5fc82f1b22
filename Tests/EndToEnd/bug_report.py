"""`poise doctor --report`."""

import re

from emulated_site import wait_until
from fixture import compose, remove

PASSWORD = "tulip*42[x]"
TOPIC = "my-private-topic"
RECEIVER = f"ntfy+http://:{TOPIC}-token@127.0.0.1:9/{TOPIC}"


def bug_report(site):
    """One file describes a device and its problems, without passwords or keys, also while planner is away"""
    device = site["pi1"]
    # Docker's error quotes the command, which has the password here.
    app = {"image": "poise/demo:dev", "command": [f"/missing/{PASSWORD}"], "environment": {"DB_PASS": PASSWORD}}
    crashing = {**app, "command": ["sh", "-c", "printenv DB_PASS; exit 1"], "restart": "always"}
    site.submit(device, compose(leaky=app, talkative=crashing), on=device.name)
    device.poise("alerts", "add", RECEIVER)
    device.poise("alerts", "test", check=False)
    device.exec("sh", "-c", f"echo POISE_MQTT=mqtt://user:{TOPIC}@localhost >>/etc/poise/.env")
    wait_until("the apps are problems", lambda: "talkative keeps" in device.poise("doctor", check=False).stdout)
    assert PASSWORD in device.exec("sh", "-c", "poise ps; poise doctor; docker logs poise-migrator 2>&1").stdout
    told = device.exec("sh", "-c", "cd /root && poise doctor --report").stdout
    path = "/root/" + re.search(r"poise-report-pi1-\S+\.txt", told)[0]
    report = device.exec("cat", path).stdout
    for line in (r"kernel +\d", r"memory +MemTotal", r"checkpoint +ok", r"write +[\d.]+ .B/s", r"read +[\d.]+ .B/s",
                 r"synced writes +100 of 4 KiB in \d", r"aes-128-gcm +\d+ MB/s", r"chacha20-poly1305 +\d+ MB/s",
                 "POISE_MQTT is set", r".*leaky has failed", r"pi4 +\w+ +present"):
        assert re.search(f"^{line}", report, re.MULTILINE), f"no line {line}:\n{report}"
    for secret in (PASSWORD, TOPIC, device.exec("cat", "/etc/poise/operator/key").stdout.split()[-1]):
        assert secret not in report, f"{secret} is in the report:\n{report}"
    assert device.exec("stat", "-c", "%a", path).stdout == "600\n"
    assert "exists already" in device.poise("doctor", "--report", path, check=False).stderr
    assert "no folder" in device.poise("doctor", "--report", "/missing/report", check=False).stderr
    device.exec("docker", "stop", "poise-planner")
    try:
        report = device.poise("doctor", "--report", "-").stdout
    finally:
        device.exec("docker", "start", "poise-planner")
    assert "the service planner doesn't run" in report and "Recent errors of the kernel" in report, report
    device.exec("sed", "-i", "/^POISE_MQTT=/d", "/etc/poise/.env")
    wait_until("alerts go nowhere", lambda: device.poise("alerts", "remove", RECEIVER))
    remove(site, "leaky", "talkative")
