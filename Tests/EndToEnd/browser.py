"""Lets a real browser, Chromium, follow steps. It reads them as JSON from standard input and prints what each has found:

    {"open": URL}              opens a page
    {"until": SCRIPT}          waits until the JavaScript returns something true, and prints that
    {"click": TEXT}            clicks the first button or label that contains the text
    {"picture": FILE}          saves a picture of the page
    {"size": [WIDTH, HEIGHT]}  changes the window
    {"chromium": [COMMAND, PARAMETERS]}  a command of Chromium's DevTools protocol, such as one that touches the screen

    browser.py [dark]
"""

import base64
import json
import subprocess
import sys
import tempfile
import time
import urllib.error
import urllib.request

PORT = 9515
PATIENCE = 120


def send(method, path, body=None):
    """A request to chromedriver, which speaks the W3C's WebDriver protocol."""
    request = urllib.request.Request(f"http://127.0.0.1:{PORT}{path}", method=method, data=None if body is None else json.dumps(body).encode())
    try:
        with urllib.request.urlopen(request, timeout=PATIENCE) as answer:
            return json.load(answer)["value"]
    except urllib.error.HTTPError as error:
        raise RuntimeError(json.load(error)["value"]["message"]) from error


def wait(attempt):
    deadline = time.monotonic() + PATIENCE
    while True:
        try:
            if found := attempt():
                return found
        except (OSError, RuntimeError) as error:
            if time.monotonic() > deadline:
                raise error
        if time.monotonic() > deadline:
            return None
        time.sleep(0.2)


CLICK = """const found = [...document.querySelectorAll("button, label, a")].find(each => !each.disabled && each.textContent.includes(arguments[0]));
found?.click(); return Boolean(found)"""


def follow(session, step):
    (kind, value), = step.items()
    script = lambda text, *arguments: send("POST", f"{session}/execute/sync", {"script": text, "args": list(arguments)})
    if kind == "open":
        return send("POST", f"{session}/url", {"url": value})
    if kind == "until":
        return wait(lambda: script(value)) or "not true: " + script("return document.body.innerText")
    if kind == "click":
        assert wait(lambda: script(CLICK, value)), f"there is nothing to click with the text {value}: {script('return document.body.innerText')}"
        return None
    if kind == "chromium":
        return send("POST", f"{session}/goog/cdp/execute", {"cmd": value[0], "params": value[1]})
    if kind == "size":
        return send("POST", f"{session}/window/rect", {"width": value[0], "height": value[1]})
    with open(value, "wb") as file:
        file.write(base64.b64decode(send("GET", f"{session}/screenshot")))
    return value


def main(arguments):
    driver = subprocess.Popen(["chromedriver", f"--port={PORT}"], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    try:
        with tempfile.TemporaryDirectory() as profile:
            options = ["--headless=new", "--no-sandbox", "--disable-dev-shm-usage", "--disable-gpu", "--window-size=1280,1000", f"--user-data-dir={profile}"]
            if "dark" in arguments:
                options.append("--blink-settings=preferredColorScheme=0")
            wanted = {"alwaysMatch": {"acceptInsecureCerts": True, "goog:chromeOptions": {"args": options}}}
            session = "/session/" + wait(lambda: send("POST", "/session", {"capabilities": wanted}))["sessionId"]
            results = [follow(session, step) for step in json.load(sys.stdin)]
            send("DELETE", session)
        print(json.dumps(results))
    finally:
        driver.terminate()
        driver.wait()


if __name__ == "__main__":
    main(sys.argv[1:])
