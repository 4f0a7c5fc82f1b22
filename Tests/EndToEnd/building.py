"""Runs compose/examples/building with its files unchanged. The readers' logs say what the chart must have.

The devices reach no registry, so the images that the example names are made here, with Debian's programs.
With PICTURES=FOLDER the test `building` saves the picture of docs/building.md.
"""

import contextlib
import json
import os
import pathlib
import time
from typing import NamedTuple

import cluster
import program_site
import pytest
from emulated_site import LAB, ROOT, lab_folder, run, wait_until
from seat import browse
from watching import picture, screen


class Model(NamedTuple):
    cores: float
    memory: str
    has_sensor: bool


#: pi1, pi2 and so on. The commands are typed on pi1, and the apps start on pi2.
MODELS = [Model(2, "4g", False), Model(0.5, "1g", True), Model(0.5, "1g", True), Model(1, "2g", True),
          Model(0.5, "1g", True), Model(1, "1g", False), Model(1, "2g", True), Model(1.5, "2g", False)]
FIRST_HOME = "pi2"
SENSOR_LABEL = "sensor=temperature"
#: The example's `.env`: more readings than by default, and a small load that comes sooner.
SETTINGS = {"READING_SECONDS": 2, "ANALYSIS_REST_SECONDS": 60, "ANALYSIS_WORK_SECONDS": 120, "ANALYSIS_CPUS": 0.25}
FOLDER = "/root/building"
DATA = "http://127.0.0.1:8080/data"
DB, ANALYSIS = "db.building", "analysis.building"
BASE = "debian:trixie-slim"
#: The folders of the stand-ins, by the names that the example uses.
IMAGES = {"eclipse-mosquitto:2": "tutorial-images/mosquitto", "influxdb:1.8": "building-images/influxdb",
          "nginx:alpine": "building-images/nginx"}
#: So many readings show that a reader works.
SOME_READINGS = 10
PUBLISH = "import sys, paho.mqtt.publish as mqtt; mqtt.single(*sys.argv[1:], qos=1, hostname='mqtt')"
#: Runs in the browser, and returns each reading that the upper chart has.
DRAWN = """
const graph = graphs.temperature, found = [];
for (let row = 0; row < graph?.numRows(); row++) graph.getLabels().forEach((label, column) => {
  const value = graph.getValue(row, column);
  if (column && Number.isFinite(value) && !label.includes("forecast"))
    found.push([label.split(" ")[0], graph.getValue(row, 0), value]);
});
return found.length && found"""


def pipe_folder(folder, device, *command):
    run("bash", "-o", "pipefail", "-c", 'tar -cC "$0" --owner 0 --group 0 . | "$@"', os.path.join(ROOT, folder),
        LAB, "exec", device.name, *command)


def add_example(device, settings):
    program_site.add_image(device, "building", program_site.file_system("building"), BASE)
    for image, folder in IMAGES.items():
        pipe_folder(f"Tests/EndToEnd/{folder}", device, "docker", "build", f"--build-arg=BASE={BASE}", "-t", image, "-")
    pipe_folder("compose/examples/building", device, "tar", "-x", f"--one-top-level={FOLDER}")
    device.exec("tee", f"{FOLDER}/.env", stdin="".join(f"{name}={value}\n" for name, value in settings.items()))


def in_folder(device, *command):
    done = device.exec("env", "-C", FOLDER, *command, timeout=1200)
    return done.stdout + done.stderr


def chart_data(device, url=DATA):
    """The series of the readings, the forecasts and the load, as the chart's server returns them."""
    results = json.loads(device.exec("curl", "-fsS", "--max-time", "30", url).stdout)["results"]
    assert len(results) == 3, results
    return [result.get("series", []) for result in results]


def served_readings(device):
    return {(series["tags"]["room"], *point) for series in chart_data(device)[0] for point in series["values"]}


def drawn_readings(device, *more_steps):
    page = DATA.removesuffix("data")
    found = browse(device, screen(900, 580), {"open": page}, {"until": DRAWN}, *more_steps)[2]
    assert isinstance(found, list), found
    return {tuple(reading) for reading in found}


def logged(room, lines, word):
    """The readings that a reader has logged as `read` or `confirmed`."""
    messages = [json.loads(line.removeprefix(word)) for line in lines if line.startswith(f"{word} {{")]
    return {(room, message["time"], message["celsius"]) for message in messages}


def reader_log(device):
    """From the device's disk, which can also be read when the device is dead."""
    lines = []
    for config in pathlib.Path(lab_folder(), device.name).glob("docker/*/containers/*/config.v2.json"):
        # Containers come and go, and the last line may be half written.
        with contextlib.suppress(FileNotFoundError):
            if json.loads(config.read_text())["Name"] == f"/poise-app-reader-{device.name}.building":
                entries = config.with_name(f"{config.parent.name}-json.log").read_text().split("\n")[:-1]
                lines += [json.loads(entry)["log"] for entry in entries]
    return lines


def readings(devices, word):
    return {reading for device in devices for reading in logged(device.name, reader_log(device), word)}


def model_of(name):
    return MODELS[int(name.removeprefix("pi")) - 1]


def sensors(site):
    return [device for device in site.devices if model_of(device.name).has_sensor]


def fit_hardware(site, device):
    """Docker reports the cores of the whole machine, so monitor is told the device's limit."""
    model = model_of(device.name)
    site.lab("limit", device.name, str(model.cores), model.memory)
    device.exec("sh", "-c", "mkdir -p /etc/poise && cat >>/etc/poise/settings.env",
                stdin=f"POISE_CPU_MILLICORES={int(model.cores * 1000)}\n")


def label_sensor(device):
    device.exec("sh", "-ec", f"echo POISE_LABELS={SENSOR_LABEL} >>/etc/poise/.env; "
                             "docker compose -f /etc/poise/device.yaml up -d")


def install():
    # On some machines CRIU can save the process of another user than root only in a user namespace.
    memory = ",".join(model.memory for model in MODELS)
    site = cluster.describe(len(MODELS), {"LAB_MEMORY": memory, "LAB_STORE": "overlay2+userns"})
    site.lab("down")
    cluster.switch_on(site)
    for device in site.devices:
        fit_hardware(site, device)
    cluster.found(site)
    cluster.join_others(site)
    for device in sensors(site):
        label_sensor(device)
    cluster.wait_until_ready(site)
    return site


def wait_for_new_readings(devices):
    """Until the database has confirmed some readings of each device that are taken from now on."""
    now = time.time() * 1000
    for device in devices:
        wait_until(f"the database confirms new readings of {device.name}", lambda device=device: sum(
            moment > now for _, moment, _ in readings([device], "confirmed")) >= SOME_READINGS, every=2)


def start_example(site):
    add_example(site["pi1"], SETTINGS)
    in_folder(site["pi1"], "poise", "up", "--on", FIRST_HOME, "--timeout", "900")
    wait_for_new_readings(sensors(site))
    readers = {row["node"] for name, row in site.apps().items() if name.startswith("reader-")}
    assert readers == {device.name for device in sensors(site)}


def moves_of(devices):
    """The finished moves that have left these devices."""
    rows = [row for device in devices for row in json.loads(device.get("migrator", "/moves"))]
    return [row for row in rows if row["direction"] == "outgoing" and row["outcome"] == "done"]


def check_balance(site):
    """With its default settings, the cluster takes the analysis to a stronger device, and the same process goes on."""
    def has_more_cores():
        row = site.apps()[ANALYSIS]
        return row["phase"] == "running" and model_of(row["node"]).cores > model_of(FIRST_HOME).cores

    def load_has_come_and_gone():
        load = [cores for series in chart_data(site["pi1"])[2] for _, cores in series["values"]]
        return load and max(load) > SETTINGS["ANALYSIS_CPUS"] / 2 and load[-1] < SETTINGS["ANALYSIS_CPUS"] / 10

    wait_until("the analysis is on a stronger device", has_more_cores, every=2)
    causes = wait_until("its move is listed", lambda: {
        move["cause"] for move in moves_of(site.devices) if move["app"] == ANALYSIS})
    assert causes == {"balance"}, causes
    wait_until("the load has come and gone", load_has_come_and_gone, every=5)
    wait_until("each room has a forecast", lambda: len(chart_data(site["pi1"])[1]) == len(sensors(site)), every=5)
    log = site["pi1"].poise("logs", ANALYSIS).stdout
    assert log.count("started") == 1, log


def kill_database_device(site):
    """Returns the device, which also has a sensor, and the moves that only it knows."""
    def home_in_sync():
        row = site.apps()[DB]
        if row["phase"] == "running" and not model_of(row["node"]).has_sensor:
            site["pi1"].poise("move", DB, FIRST_HOME)
            return None
        return row["phase"] == "running" and any(copy.get("isCurrent") for copy in row["copies"]) and row["node"]

    victim = site[wait_until("the database is beside a sensor, and its standby is in sync", home_in_sync)]
    print(site["pi1"].poise("ps").stdout, site["pi1"].poise("nodes").stdout, sep="\n")
    moves = moves_of([victim])
    victim.go_dark()
    died = time.time()
    others = [device for device in sensors(site) if device is not victim]
    wait_until("the chart has a reading from after the power cut", lambda: any(
        moment > died * 1000 for _, moment, _ in served_readings(site["pi1"])))
    print(f"The chart had new readings {time.time() - died:.0f} s after the power cut of {victim.name}.")
    wait_for_new_readings(others)
    return victim, moves


def replace(site, device):
    """An empty device gets the name and the label of the dead one. Nobody runs `poise up` again."""
    site.lab("down", device.name)
    site.lab("up", str(site.count))
    fit_hardware(site, device)
    assert not device.has_installer() and not reader_log(device)
    told = site["pi1"].poise("invite", device.name, "--replace").stdout
    device.join(told.strip().splitlines()[-1])
    label_sensor(device)
    wait_for_new_readings([device])
    wait_until("the database has a standby again", lambda: any(
        copy.get("isCurrent") for copy in site.apps()[DB]["copies"]), every=2)
    wait_until("doctor finds nothing wrong", lambda: site["pi1"].poise("doctor"), every=5)


def judge(site, taken_by_dead, confirmed_to_dead):
    """Only a reading that was still unconfirmed when its own device died may be missing."""
    taken = readings(sensors(site), "read")
    wait_until("all readings so far are confirmed", lambda: taken <= readings(sensors(site), "confirmed"), every=2)
    confirmed = readings(sensors(site), "confirmed") | confirmed_to_dead
    served = wait_until("the chart's server answers", lambda: served_readings(site["pi1"]))
    print(f"{len(confirmed)} readings were confirmed, and {len(confirmed - served)} of them are lost. "
          f"{len(taken_by_dead - confirmed_to_dead - served)} unconfirmed ones were lost with their device.")
    assert not confirmed - served, sorted(confirmed - served)
    invented = served - taken_by_dead - readings(sensors(site), "read")
    assert not invented, sorted(invented)
    undrawn = confirmed - drawn_readings(site["pi1"], picture("building"))
    assert not undrawn, sorted(undrawn)


@pytest.mark.timeout(3000)
def building(_):
    """On eight unequal devices the analysis is balanced, a dead device is replaced, and no confirmed reading is lost"""
    site = install()
    start_example(site)
    check_balance(site)
    victim, moves = kill_database_device(site)
    taken, confirmed = readings([victim], "read"), readings([victim], "confirmed")
    assert confirmed
    replace(site, victim)
    judge(site, taken, confirmed)
    for move in sorted(moves + moves_of(site.devices), key=lambda move: move["startedAt"]):
        began = time.strftime("%X", time.localtime(move["startedAt"] / 1000))
        print(f"{began} {move['app']} left {move['from']} ({move['cause']}), paused for {move.get('downtimeMs')} ms")
    print(site["pi1"].poise("ps").stdout)


def building_by_compose(_):
    """Without Poise the example runs on one device, reads a sensor's file, and withstands wrong requests"""
    def compose(*arguments):
        return in_folder(device, "docker", "compose", *arguments)

    def wait_for_rooms(*rooms):
        wait_until(f"the chart has {rooms}", lambda: {room for room, _, _ in served_readings(device)} == set(rooms))

    site = cluster.describe(1, {"LAB_MEMORY": "1g"})
    site.lab("down")
    cluster.switch_on(site)
    device = site["pi1"]
    add_example(device, {"READING_SECONDS": 1})
    compose("up", "-d")
    wait_for_rooms("room")

    for topic, message in (("a b", '{"time": 1, "celsius": 1}'), ("a", '{"time": 1, "celsius": NaN}'), ("a", "[")):
        compose("exec", "-T", "reader", "python3", "-c", PUBLISH, f"readings/{topic}", message)
    wait_until("the recorder has ignored them", lambda: compose("logs", "recorder").count("ignored") == 3)
    device.exec("curl", "-s", "--data", "q=DROP DATABASE building", DATA)
    assert chart_data(device, f"{DATA}?q=DROP+DATABASE+building")[0]

    # What the kernel's driver shows of a DS18B20.
    device.exec("sh", "-ec", "mkdir -p /root/bus/w1/devices/28-01; echo -1250 >/root/bus/w1/devices/28-01/temperature")
    device.exec("docker", "run", "-d", "--network", "building_default", "--hostname", "reader-roof",
                "-e", "READING_SECONDS=1", "-v", "/root/bus:/sys/bus:ro", "building-reader", "python3", "reader.py")
    wait_for_rooms("room", "roof")
    series = {each["tags"]["room"]: each for each in chart_data(device)[0]}
    assert [series[room]["tags"]["simulated"] for room in ("room", "roof")] == ["true", "false"]
    assert {celsius for _, celsius in series["roof"]["values"]} == {-1.25}

    compose("stop", "db")
    wait_until("the recorder misses the database", lambda: "can't store" in compose("logs", "--tail", "1", "recorder"))
    taken = logged("room", compose("logs", "--no-log-prefix", "reader").splitlines(), "read")
    compose("start", "db")
    wait_until("the chart has the readings of that time, too", lambda: taken <= served_readings(device))
    assert taken <= drawn_readings(device)
