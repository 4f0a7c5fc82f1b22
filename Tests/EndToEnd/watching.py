"""The page of a site that has problems, in a real browser. With PICTURES=FOLDER it also saves how the page looks."""

import json
import os
import re

from crashes import copied_since
from emulated_site import wait_until
from fixture import ballast, counter, remove, where
from seat import alert_receiver, browse, page_get

APPS = {
    "notes": counter(9031, load=4, volumes=["notes:/data"], labels={"poise.protect": "30s"}),
    "photos": {**ballast(60, 9032, load=8), "volumes": ["photos:/data"], "labels": {"poise.protect": "off"}},
    "weather": counter(9033, load=12, labels={"poise.url": "https://weather.example.org/now"}),
    "radio": counter(9034),
    "camera": {"image": "poise/demo:dev", "entrypoint": ["sh", "-c", "echo 'no camera at <b>/dev/video0</b>'; sleep 1; exit 3"], "restart": "always"},
}
ROWS = """const rows = Object.fromEntries([...document.querySelectorAll("[data-app]")].map(row => [row.dataset.app, {
    text: row.innerText, link: row.querySelector("a")?.href}]));
return /snapshot on/.test(rows.notes?.text) && /\\d+ MB/.test(rows.photos.text) && /restarting/.test(rows.camera.text) && /stopped/.test(rows.radio.text)
    && rows"""
CHART = 'document.querySelector("#devices time-chart")'


def screen(width, height, is_phone=False):
    return {"chromium": ["Emulation.setDeviceMetricsOverride", {"width": width, "height": height, "deviceScaleFactor": 1, "mobile": is_phone}]}


def picture(name):
    return {"picture": os.path.join(os.environ["PICTURES"], f"{name}.png") if "PICTURES" in os.environ else os.devnull}


def touch(kind, *points):
    return {"chromium": ["Input.dispatchTouchEvent", {"type": kind, "touchPoints": [{"x": x, "y": y} for x, y in points]}]}


def page_link(device, *options):
    # The command waits until the link is opened.
    command = f"setsid poise web {' '.join(options)} --address {device.address}"
    device.exec("sh", "-c", f"{command} >/tmp/link 2>&1 </dev/null &")
    return wait_until("a link is printed", lambda: re.search(r"https:\S+", device.exec("cat", "/tmp/link").stdout))[0]


def page_with_problems(site):
    """The page and the metrics show the problems of doctor, and each app with its state, link, memory and data, also on a phone"""
    device = site.devices[0]
    project = json.dumps({"services": APPS, "volumes": {"notes": None, "photos": None}})
    site.submit(device, project)
    wait_until("the crashes are a problem", lambda: "camera keeps crashing" in device.poise("doctor", check=False).stdout)
    link = page_link(device, "--act", "stop", "--name", "looks")
    seen = browse(
        site.devices[-1], screen(1280, 900), {"open": link}, {"click": "radio"}, {"click": "Stop"}, {"click": "✕"}, {"until": ROWS},
        {"until": "return document.querySelector('#problems').innerText"},
        {"until": f"return {CHART}?.querySelector('path') && {CHART}.textContent"}, picture("wide"),
        {"click": "camera"}, {"until": "return document.querySelector('#details pre')?.innerText"}, picture("app"), {"click": "✕"},
        {"chromium": ["Emulation.setEmulatedMedia", {"features": [{"name": "prefers-color-scheme", "value": "dark"}]}]}, screen(390, 844, True), picture("phone"),
        {"until": f"{CHART}.scrollIntoView(); return Math.abs({CHART}.getBoundingClientRect().top) < 2 && [document.documentElement.scrollWidth]"},
        touch("touchStart", (300, 40)), touch("touchEnd"), {"until": "return document.querySelector('.values')?.innerText"}, picture("touched"),
        {"until": "return localStorage.getItem('poise')"})
    rows, problems, chart, output, width, values, secret = (seen[step] for step in (5, 6, 7, 10, 16, 19, 21))
    assert "camera keeps crashing" in problems and "exit code 3" in problems and "sudo poise logs camera" in problems, problems
    assert "no standby" in rows["photos"]["text"] and "radio" not in problems, rows
    assert [rows[app].get("link") for app in ("notes", "weather", "camera")] == [f"http://{device.address}:9031/", "https://weather.example.org/now", None], rows
    assert "boot" in site.devices[-1].exec("curl", "-sf", "--max-time", "30", rows["notes"]["link"]).stdout
    assert all(word in chart for word in ("%", ":", "CPU", "Memory")), chart
    assert "no camera at <b>/dev/video0</b>" in output, output
    assert width == [390] and "CPU: " in values, (width, values)
    metrics = page_get(site, device, "/metrics", secret)[1]
    assert 'poise_problem{kind="restarting",subject="camera"} 1' in metrics and 'poise_app_state{app="radio",state="stopped"} 1' in metrics, metrics
    device.poise("web", "--revoke", "looks")
    remove(site, *APPS)


def loss_is_shown(site):
    """An alert and the page tell of lost writes, until the operator has decided about all volumes of the app"""
    device, lost = site["pi1"], site["pi3"]
    labels = {"poise.protect": "volumes 1h", "poise.failover": "0s", "poise.move": "cold"}
    app = counter(9035, labels=labels, volumes=["texts:/texts", "scans:/scans"])
    site.submit(device, json.dumps({"services": {"papers": app}, "volumes": {"texts": {}, "scans": {}}}), on=lost.name)
    copied_since(site, "papers", 0)
    lost.exec("docker", "exec", "poise-app-papers", "touch", "/texts/late", "/scans/late")
    told = ("papers lacks any writes from", "on the disk of pi3", "accept-loss papers", "once pi3 is back")
    with alert_receiver(site["pi4"]) as (address, messages):
        def alerts(*words):
            return [text for text in map(json.dumps, messages()) if all(word in text for word in words)]

        device.poise("alerts", "add", address)
        site.lab("cut", lost.name)
        try:
            wait_until("the operator is told", lambda: alerts(*told))
            assert where(site, "papers") != lost.name
            seen = browse(
                site["pi4"], screen(1280, 900), {"open": page_link(device, "--name", "loss")},
                {"until": "return document.querySelector('#problems').innerText"}, picture("loss"))
            assert all(word in seen[2] for word in told), seen[2]
            refusal = device.poise("volumes", "bring-back", "papers", "--on", lost.name, "--yes", check=False).stderr
            assert "when it is back" in refusal, refusal
        finally:
            site.lab("heal")
        wait_until("pi3 lists its states", lambda: device.poise("volumes").stdout.count("set aside (left)") == 2)
        assert "may still lack" in device.poise("volumes", "remove", "--set-aside", "texts", "--yes").stderr
        assert told[0] in device.poise("doctor", check=False).stdout
        device.poise("volumes", "remove", "--set-aside", "scans", "--yes")
        wait_until("the operator is told that it is over", lambda: alerts("papers had lost writes"))
        assert len(alerts(told[0])) == 1, messages()
        device.poise("alerts", "remove", address)
    device.poise("web", "--revoke", "loss")
    remove(site, "papers")
