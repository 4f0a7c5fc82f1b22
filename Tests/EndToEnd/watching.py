"""The page of a site that has problems, in a real browser. With PICTURES=FOLDER it also saves how the page looks."""

import json
import os
import re

from emulated_site import wait_until
from fixture import ballast, counter, remove
from seat import browse, page_get

APPS = {
    "notes": counter(9031, load=4, volumes=["notes:/data"], labels={"poise.protect": "30s"}),
    "photos": {**ballast(60, 9032, load=8), "volumes": ["photos:/data"]},
    "weather": counter(9033, load=12, labels={"poise.url": "https://weather.example.org/now"}),
    "radio": counter(9034),
    "camera": {"image": "poise/demo:dev", "entrypoint": ["sh", "-c", "echo 'no camera at <b>/dev/video0</b>'; sleep 1; exit 3"], "restart": "always"},
}
ROWS = """const rows = Object.fromEntries([...document.querySelectorAll("[data-app]")].map(row => [row.dataset.app, {
    text: row.innerText, link: row.querySelector("a")?.href}]));
return /copy on/.test(rows.notes?.text) && /\\d+ MB/.test(rows.photos.text) && /restarting/.test(rows.camera.text) && /stopped/.test(rows.radio.text)
    && rows"""
CHART = 'document.querySelector("#devices time-chart")'


def screen(width, height, is_phone=False):
    return {"chromium": ["Emulation.setDeviceMetricsOverride", {"width": width, "height": height, "deviceScaleFactor": 1, "mobile": is_phone}]}


def picture(name):
    return {"picture": os.path.join(os.environ["PICTURES"], f"{name}.png") if "PICTURES" in os.environ else os.devnull}


def touch(kind, *points):
    return {"chromium": ["Input.dispatchTouchEvent", {"type": kind, "touchPoints": [{"x": x, "y": y} for x, y in points]}]}


def page_with_problems(site):
    """The page and the metrics show the problems of doctor, and each app with its state, link, memory and data, also on a phone"""
    device = site.devices[0]
    project = json.dumps({"services": APPS, "volumes": {"notes": None, "photos": None}})
    device.operator("submit", "-", "--no-wait", stdin=project)
    wait_until("the crashes are a problem", lambda: "camera keeps crashing" in device.poise("doctor", check=False).stdout)
    # The command waits until the link is opened.
    device.exec("sh", "-c", f"setsid poise web --act stop --name looks --address {device.address} >/tmp/looks 2>&1 </dev/null &")
    link = wait_until("the link is printed", lambda: re.search(r"https://\S+", device.exec("cat", "/tmp/looks").stdout))[0]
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
    assert "no copy" in rows["photos"]["text"] and "radio" not in problems, rows
    assert [rows[app].get("link") for app in ("notes", "weather", "camera")] == [f"http://{device.address}:9031/", "https://weather.example.org/now", None], rows
    assert "boot" in site.devices[-1].exec("curl", "-sf", "--max-time", "30", rows["notes"]["link"]).stdout
    assert all(word in chart for word in ("%", ":", "Processor", "Memory")), chart
    assert "no camera at <b>/dev/video0</b>" in output, output
    assert width == [390] and "Processor: " in values, (width, values)
    metrics = page_get(site, device, "/metrics", secret)[1]
    assert 'poise_problem{kind="restarting",subject="camera"} 1' in metrics and 'poise_app_state{app="radio",state="stopped"} 1' in metrics, metrics
    device.poise("web", "--revoke", "looks")
    remove(site, *APPS)
