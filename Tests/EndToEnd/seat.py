"""What the operator has: a page in the browser, alerts, and the site for other programs."""

import concurrent.futures
import contextlib
import json
import os
import re
import subprocess
import sys
import tempfile
import urllib.parse

import yaml

import connections
from emulated_site import ROOT, run, wait_until
from fixture import ask, counter, move_and_compare, remove, where

HERE = os.path.dirname(os.path.abspath(__file__))


def on(device):
    """Words in front of a command of this computer that let it run in a device's network."""
    return ["nsenter", f"--net=/proc/{device.status()['pid']}/ns/net"]


def browse(device, *steps):
    """What Chromium has found on a device."""
    return json.loads(run(*on(device), sys.executable, os.path.join(HERE, "browser.py"), stdin=json.dumps(steps)).stdout)


def page_get(site, device, path, secret):
    """Status and body of a request to a device's page, from another device."""
    body, status = site["pi4"].exec("curl", "-sk", "--max-time", "10", "-w", "\n%{http_code}", "-H", f"Authorization: Bearer {secret}",
                                    f"https://{device.address}:7703{path}").stdout.rsplit("\n", 1)
    return int(status), body


def page(site):
    """A browser sees the site on the page of each device, moves and updates an app with a key of its own, and is shut out again"""
    app, device = "shown", site["pi1"]
    device.exec("docker", "tag", "poise/demo:dev", "shown:1")
    site.submit(device, json.dumps({"services": {app: counter(9017, image="shown:1")}}), on="pi1")
    # From now on the name stands for another image.
    device.exec("sh", "-c", "docker create --name next shown:1 && docker commit --change 'ENV NEXT=1' next shown:1 && docker rm next")
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        file = "/tmp/web-link"
        command = pool.submit(device.operator, "web", "--act", "move,update", "--name", "phone", "--address", device.address, to=file)
        link = wait_until("the link is printed", lambda: re.search(r"https://\S+", device.exec("cat", file).stdout))[0]
        asked = f"return [...document.querySelectorAll('[data-app={app}]')].map(each => each.dataset.id).join() === '{app}@%s'"
        seen = browse(
            # As in a chat or a mail program: browsers treat a click on another site differently from a typed address.
            site["pi4"], {"open": "data:text/html," + urllib.parse.quote(f'<a href="{link}">the link</a>')}, {"click": "the link"},
            {"until": asked % "pi1"}, {"click": app},
            {"until": "return document.querySelectorAll('#why tr').length === 4 && document.querySelector('#details').innerText"},
            {"click": "Move to pi3"}, {"click": "✕"}, {"until": asked % "pi3"}, {"click": app}, {"click": "Update"},
            {"until": f"return document.querySelector('#events').textContent.includes('update the image of {app}')"},
            {"click": "✕"}, {"click": "Blocks"}, {"click": "only reports"},
            {"until": "return document.querySelector('#details p').textContent.startsWith('✓') && document.querySelector('#details').innerText"},
            {"until": "return localStorage.getItem('poise')"})
        command.result()
    assert "runs it" in seen[4], seen[4]
    assert "checked the signatures of" in seen[-2], seen[-2]
    assert where(site, app) == "pi3"
    wait_until("the new image runs", lambda: "NEXT=1" in site["pi3"].exec("docker", "inspect", "-f", "{{.Config.Env}}", f"poise-app-{app}").stdout)
    # The same browser is let in everywhere, and nobody else.
    secret = seen[-1]
    for other in site.devices:
        status, body = page_get(site, other, "/site", secret)
        assert status == 200 and json.loads(body)["here"] == other.name, body
        assert page_get(site, other, "/site", "0" * 32)[0] == page_get(site, other, "/metrics", "")[0] == 401
    wait_until("the move is in the history", lambda: any(
        event["subject"] == app and "has moved from pi1 to pi3" in event["text"]
        for event in json.loads(page_get(site, device, "/history?span=day", secret)[1])["events"]))
    assert link.rsplit("#", 1)[1] not in page_get(site, device, "/", "")[1]
    opened = site["pi4"].exec("curl", "-sk", "-d", json.dumps({"link": link.rsplit("#", 1)[1]}), f"https://{device.address}:7703/session").stdout
    assert "opened before" in opened, opened
    assert [each["name"] for each in json.loads(device.get("planner", "/delegations"))] == ["phone"]
    device.poise("web", "--revoke", "phone")
    assert json.loads(device.get("planner", "/delegations")) == []
    wait_until("the browser is shut out", lambda: all(page_get(site, other, "/site", secret)[0] == 401 for other in site.devices))
    revoke_unopened_link(site, device)
    remove(site, app)


def revoke_unopened_link(site, device):
    secret = json.loads(device.poise("web", "--name", "mislaid", "--json").stdout)["secret"]
    assert re.search(r"mislaid +\d+ minutes", device.poise("web", "--list").stdout)
    assert page_get(site, device, "/site", secret)[0] == 401
    device.poise("web", "--revoke", "mislaid")
    opened = site["pi4"].exec("curl", "-sk", "-d", json.dumps({"link": secret}), f"https://{device.address}:7703/session").stdout
    assert "link-over" in opened, opened


def alerts(site):
    """The operator gets one message when a device loses its power, and one when it is back"""
    receiver = site.devices[-1]
    # The device that would send the message is the one that fails.
    members = json.loads(receiver.get("planner", "/chain/head"))["members"]
    lost = next(site[member["name"]] for member in members if member["name"] != receiver.name)
    first = next(device for device in site.devices if device not in (lost, receiver))
    with alert_receiver(receiver) as (address, messages):
        tell_of_power_cut(site, lost, first, address, messages)


@contextlib.contextmanager
def alert_receiver(device):
    """The address of a webhook on the device, and a function that returns what it has got."""
    with tempfile.TemporaryFile("w+") as output:
        def messages():
            output.seek(0)
            return [json.loads(line) for line in output.read().splitlines()]

        server = subprocess.Popen([*on(device), sys.executable, "-c", RECEIVER], stdout=output)
        try:
            yield f"http://{device.address}:9018/hook", messages
        finally:
            server.terminate()
            server.wait()


def wrong_receiver(site):
    """A receiver that takes no alerts is named until it is removed"""
    device, host = site["pi1"], "http://127.0.0.1:9"

    def complains():
        return f"alerts don't reach {host}" in device.service("planner", "health", check=False).stdout

    for path in ("one", "other"):
        device.poise("alerts", "add", f"{host}/{path}")
    assert device.poise("alerts", "test", check=False).returncode == 1
    assert complains()
    assert "2 addresses" in device.poise("alerts", "remove", host).stdout
    wait_until("the complaint is gone", lambda: not complains())


def tell_of_power_cut(site, lost, first, address, all_messages):
    def messages():
        """The lab starts from saved disks, which may be told as an outage."""
        return [each for each in all_messages() if "the cluster was down" not in each["text"].lower() or "silent" in each["text"]]

    first.poise("alerts", "add", address)
    wait_until("a test arrives", lambda: first.poise("alerts", "test"))
    assert [message["state"] for message in messages()] == ["over"], messages()
    site.lab("kill", lost.name)
    lost.down = True
    wait_until("the operator is told", lambda: len(messages()) >= 2)
    site.lab("boot", lost.name)
    lost.down = False
    wait_until("the operator is told that it is over", lambda: any(message["state"] == "over" for message in messages()[1:]))
    told = messages()[1:]
    assert len(told) == 2 and f"{lost.name} is silent" in told[0]["text"] and f"{lost.name} was silent" in told[1]["text"], told
    first.poise("alerts", "remove", address)


RECEIVER = """
import http.server, sys

class Receiver(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        print(self.rfile.read(int(self.headers["Content-Length"])).decode(), flush=True)
        self.send_response(204)
        self.end_headers()

    def log_message(self, *_):
        pass

http.server.HTTPServer(("", 9018), Receiver).serve_forever()
"""


def home_assistant(site):
    """Home Assistant finds devices and apps at a broker that is itself an app, and restarts an app after it has moved"""
    connections.start(site, "broker", connections.BROKER, 1883)
    site.submit(site["pi1"], json.dumps({"services": {"lamp": counter(9019)}}), on="pi1")
    for device in site.devices:
        device.install(site.count, POISE_MQTT="mqtt://localhost")
    client = on(site["pi2"])

    def topics():
        """What the broker keeps, by topic."""
        lines = run(*client, "mosquitto_sub", "-t", "#", "-F", "%t %p", "--retained-only", "-W", "2", check=False).stdout.splitlines()
        return dict(line.split(" ", 1) for line in lines)

    def entities():
        found = [json.loads(text) for topic, text in topics().items() if topic.endswith("/config")]
        return {(each["device"]["name"], each["name"]): each for each in found}

    def state(name):
        return json.loads(topics()[f"poise/poise/{name}"])

    wait_until("all devices have told what they are", lambda: all((device.name, "Processor") in entities() for device in site.devices))
    before = wait_until("the app is there", lambda: entities().get(("lamp", "State")))
    assert state("apps/lamp")["device"] == "pi1" and state("pi1")["disk"] > 0, topics()
    move_and_compare(site, "lamp", "pi3")
    wait_until("the app's new device is told", lambda: state("apps/lamp")["device"] == "pi3")
    assert entities()[("lamp", "State")]["unique_id"] == before["unique_id"]
    boot = ask(site, "lamp", 9019)["boot"]
    assert ("lamp", "Restart") not in entities()
    site["pi1"].poise("programs", "restart")
    button = wait_until("there is a button", lambda: entities().get(("lamp", "Restart")))
    run(*client, "mosquitto_pub", "-t", button["command_topic"], "-m", button["payload_press"])
    wait_until("the app was started anew", lambda: ask(site, "lamp", 9019)["boot"] != boot)
    site["pi1"].poise("programs", "none")
    remove(site, "lamp")
    wait_until("the removed app is gone", lambda: ("lamp", "State") not in entities())
    remove(site, "broker")


def things(site):
    """A client of the Web of Things finds what an app offers, hears what happens to it, and restarts it; its old certificate is a problem"""
    device, client = site["pi1"], site["pi4"]
    with tempfile.TemporaryDirectory() as folder:
        run("faketime", "80 days ago", "openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-days", "90",
            "-subj", "/CN=door", "-keyout", f"{folder}/key", "-out", f"{folder}/certificate")
        pem = "".join(open(f"{folder}/{name}").read() for name in ("key", "certificate"))
    offer = {"@type": "saref:DoorSwitch", "properties": {"open": {"type": "boolean", "forms": [{"href": "/open"}]}}}
    site.submit(device, json.dumps({"services": {"door": {
        "image": connections.IMAGE, "command": ["python3", "-c", TLS_SERVER], "environment": {"PEM": pem}, "ports": ["9443:443"],
        "labels": {"poise.thing": json.dumps(offer)}}}}), on="pi1")
    token = device.poise("web", "--token", "--name", "things").stdout.strip()

    def door():
        return next(each for each in json.loads(page_get(site, device, "/things", token)[1]) if each["title"] == "door")

    thing = wait_until("the app is described", door)
    assert thing["properties"]["open"]["forms"][0]["href"] == f"http://{device.address}:9443/open" and "saref:DoorSwitch" in thing["@type"], thing
    wait_until("the certificate is a problem", lambda: "the certificate of door runs out in 9 days" in device.get("planner", "/problems"))
    assert "actions" not in thing
    device.poise("programs", "restart")
    action = wait_until("it can be restarted", lambda: door().get("actions"))["restart"]["forms"][0]["href"]
    request = ["curl", "-sSkN", "-H", f"Authorization: Bearer {token}"]
    event = thing["events"]["happened"]["forms"][0]["href"]
    with subprocess.Popen([*on(client), *request, "--max-time", "300", event], stdout=subprocess.PIPE, text=True) as listener:
        # The first line comes at once.
        assert listener.stdout.readline() == ":\n"
        client.exec(*request, "-f", "-X", "POST", action)
        line = next(line for line in listener.stdout if line.startswith("data: "))
        assert json.loads(line[6:])["subject"] == "door", line
        listener.kill()
    device.poise("programs", "none")
    remove(site, "door")


TLS_SERVER = """
import os, socket, ssl

open("/tmp/pem", "w").write(os.environ["PEM"])
context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
context.load_cert_chain("/tmp/pem")
server = socket.create_server(("", 443))
while True:
    try:
        context.wrap_socket(server.accept()[0], server_side=True).close()
    except OSError:
        pass
"""


def observed(site):
    """Prometheus runs as an app, finds all devices by itself, and has data for each chart of the dashboard"""
    image = connections.load(site, "metrics", "pi1")
    device = site["pi1"]
    token = device.poise("web", "--token", "--name", "prometheus").stdout.strip()
    with open(os.path.join(ROOT, "compose", "observe.yaml")) as file:
        project = yaml.safe_load(file)
    project["services"] = {"prometheus": {
        **project["services"]["prometheus"], "image": image, "ports": ["9090:9090"], "volumes": [],
        "command": ["prometheus", "--config.file=/etc/prometheus/prometheus.yml", "--storage.tsdb.path=/tmp/data"]}}
    project["configs"] = {"prometheus": project["configs"]["prometheus"]}
    values = {"POISE_TOKEN": token, "POISE_DEVICE": device.address}
    text = re.sub(r"\$\{(\w+)(:\?[^}]*)?\}", lambda match: values[match[1]], json.dumps(project)).replace("15s", "2s")
    site.submit(device, text, on="pi1")

    def ask_for(expression):
        answer = site["pi2"].exec("curl", "-sf", "--max-time", "10", "-G", "--data-urlencode", f"query={expression}",
                                  "http://localhost:9090/api/v1/query", check=False).stdout
        return json.loads(answer)["data"]["result"] if answer else []

    wait_until("all services of all devices are seen", lambda: len(ask_for("poise_up == 1")) == 5 * len(site.devices))
    with open(os.path.join(ROOT, "compose", "observe", "dashboard.json")) as file:
        panels = json.load(file)["panels"]
    # The lab's computer may have no sensor, and all services answer.
    for panel in panels:
        if panel["title"] not in ("Temperature", "Services that don't answer"):
            wait_until(f"the chart {panel['title']} has data", lambda: ask_for(panel["targets"][0]["expr"]))
    remove(site, "prometheus.observe")
