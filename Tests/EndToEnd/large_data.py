"""Large data on SD cards. Moves are judged by the bytes that are sent and written, and by content, never by time."""

import functools
import json
import re
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import card_site
import fixture
from card_site import MB, Recorder, logged, path_on, received, set_speed, written
from emulated_site import CommandFailed, run, wait_until

SIZE = 100 * MB
#: What a move may cost besides its data: the app's memory, a container, the chain's blocks, and the changed rows.
OVERHEAD = 35 * MB
#: The database then takes long enough for a line of progress, and for a fault in its middle.
SLOW_NETWORK = "40mbit"
PROGRESS = r"\d \w+ of .*\d \w+/s.* left"


def on_cards(test):
    @fixture.cluster(**card_site.differences("ext4:8g"))
    @functools.wraps(test)
    def whole(site):
        test(card_site.settle(site))

    return whole


@contextmanager
def costs(what, target, data=0):
    """The target may receive and write so many bytes of data meanwhile."""
    card = written(target)
    network = received(target)
    yield
    card = written(target) - card
    network = received(target) - network
    text = f"{what}: {network // MB} MB sent, {card // MB} MB written"
    print(f"  {text}", file=sys.stderr, flush=True)
    assert max(card, network) < data + OVERHEAD, text


@contextmanager
def slow_network(device, rate=SLOW_NETWORK):
    device.limit_network(rate)
    try:
        yield
    finally:
        device.limit_network(None)


def move(app, what, data=0):
    """To the other device. The app must keep its memory and all its rows."""
    before = app.check()
    target = app.devices()[1]
    with costs(what, target, data):
        output = app.move(target)
    after = app.check()
    assert app.devices()[0] is target and (after["boot"], after["rows"]) == (before["boot"], before["rows"]), after
    return output


def restart_migrator(device):
    old = device.kill_service("migrator")
    wait_until("migrator is back", lambda: device.pid("poise-migrator") != old and device.get("migrator", "/network"))
    card_site.wait_until_ready(device.site)


def fail_move(app, after):
    """Pulls the target's cable when it has received so many bytes, until the site has given the move up."""
    source, target = app.devices()
    start = received(target)
    with slow_network(source), ThreadPoolExecutor(1) as pool:
        moving = pool.submit(app.move, target)
        wait_until("the move is under way", lambda: moving.done() or received(target) - start > after, every=0.2)
        assert not moving.done(), moving.result()
        app.site.lab("cut", target.name)
        try:
            assert isinstance(moving.exception(), CommandFailed), "the move has not failed"
        finally:
            app.site.lab("heal")
    card_site.wait_until_ready(app.site)
    assert app.devices()[0] is source


def fail_over(app, source, saved):
    """Cuts the power of its device. It must go on at the other one, with no less than it had when it told `saved`."""
    app.site.lab("kill", source.name)
    wait_until("the app goes on from its standby", lambda: app.devices()[0] is not source)
    after = app.check()
    assert after["rows"] >= saved["rows"] and after["count"] >= saved["count"], (saved, after)
    app.site.lab("boot", source.name)
    wait_until("the device is back", lambda: source.get("migrator", "/network"))
    card_site.wait_until_ready(app.site)


def moves_send_only_changes(app):
    app.up()
    app.grow(SIZE)
    with slow_network(app.devices()[0]):
        output = move(app, "the first move", SIZE)
    assert re.search(PROGRESS, output), output
    move(app, "a move back")
    for index, role in enumerate(("source", "target")):
        restart_migrator(app.devices()[index])
        move(app, f"a move after a restart of the {role}'s migrator")
    app.grow(SIZE)
    fail_move(app, after=SIZE * 3 // 4)
    move(app, "a move after one that failed at three quarters", SIZE // 4)


def standby_gets_only_changes(app):
    source, target = app.devices()
    app.up(source.name, protect="10s")
    app.wait_for_standby()

    def updates():
        return len(logged(source, rf"copy {app.name}/(\d+) to \S+: done"))

    for device in source, target:
        with costs(f"a standby after a restart of migrator on {device.name}", target):
            restart_migrator(device)
            wanted = updates() + 1
            wait_until("the standby is updated", lambda wanted=wanted: updates() >= wanted, every=2)


def standby_outlasts_moves(app):
    source = app.devices()[0]
    # With this interval only moves send anything after the first update.
    app.up(source.name, protect="1h")
    incarnation = app.status()["incarnation"]
    wait_until("the standby is updated", lambda: logged(source, rf"copy {app.name}/({incarnation}) to \S+: done"))
    app.wait_for_standby()
    with ThreadPoolExecutor(1) as pool:
        moving = pool.submit(move, app, "a move to the standby")
        seen = []
        wait_until("the move ends", lambda: seen.append(app.status()) or moving.done(), every=0.1)
        moving.result()
    assert any(status["phase"] == "moving" for status in seen)
    for status in seen:
        assert status["copies"] or status["node"] != source.name, f"the app has no standby: {status}"

    # The device that it leaves tells the chain of its standby a moment after the move, without the other one's help.
    app.wait_for_standby()
    saved = app.check()
    app.move(source)
    fail_over(app, source, saved)

    app.wait_for_standby()
    app.grow(SIZE)
    fail_move(app, after=SIZE // 3)
    fail_over(app, app.devices()[0], saved)


def move_to_busy_card(app):
    before = app.check()
    target = app.devices()[1]
    set_speed([target], card_site.CARD_SPEED)
    film = "while [ ! -e /run/enough ]; do dd if=/dev/zero of=/var/lib/docker/film bs=1M count=600; done"
    with ThreadPoolExecutor(1) as pool:
        writing = pool.submit(target.exec, "sh", "-ec", film, timeout=3600)
        try:
            wait_until("the card is busy",
                       lambda: target.exec("find", "/var/lib/docker/film", "-size", "+99M").stdout)
            app.move(target)
        finally:
            set_speed([target], 0)
            target.exec("touch", "/run/enough")
        writing.result()
    assert app.devices()[0] is target and app.check()["boot"] == before["boot"]


@on_cards
def large_database(site):
    """A large SQLite file that changes is sent once, whatever fails, and has a standby throughout its moves"""
    app = Recorder(site, "volume")
    moves_send_only_changes(app)
    standby_gets_only_changes(app)
    standby_outlasts_moves(app)


@on_cards
def large_database_in_folder(site):
    """A large SQLite file below POISE_DATA is sent once, too, and has a standby throughout its moves"""
    app = Recorder(site, "folder", in_folder=True)
    moves_send_only_changes(app)
    standby_gets_only_changes(app)
    standby_outlasts_moves(app)


@on_cards
def busy_card(site):
    """A large SQLite file moves to a card that another program keeps busy"""
    app = Recorder(site, "busy")
    app.up()
    app.grow(SIZE)
    move_to_busy_card(app)


#: It doesn't stop while /tmp/hold exists.
NOTES = {
    "image": "poise/demo:dev", "restart": "always", "stop_grace_period": "10m",
    "volumes": ["first:/first", "second:/second", f"{card_site.DATA_FOLDER}/third:/third"],
    "command": ["sh", "-c",
                "trap 'touch /tmp/stopping' TERM; until [ -e /tmp/stopping -a ! -e /tmp/hold ]; do sleep 0.3; done"]}
JOB = {"image": "poise/demo:dev", "command": ["true"], "labels": {"poise.schedule": "0 3 1 1 *"}}
NOTE_FILES = "/first/note /second/note /third/note"


@on_cards
def interrupted_restore(site):
    """A restore exchanges all data of an app or none and starts it, also if its command, services or device die"""
    device = site["pi1"]
    seat = site["pi3"]

    def inside(script):
        return device.exec("docker", "exec", "poise-app-notes.home", "sh", "-ec", script).stdout

    def expect_notes(text):
        wait_until("the app runs", lambda: site.apps(seat)["notes.home"]["phase"] == "running")
        assert inside(f"cat {NOTE_FILES}").split() == [text] * 3

    def kill_midway(*command):
        inside("touch /tmp/hold")
        with ThreadPoolExecutor(1) as pool:
            running = pool.submit(seat.exec, "sh", "-c", 'echo $$ >/root/pid; exec poise "$@" --yes', "sh", *command)
            wait_until("the app is stopping", lambda: running.done() or inside("ls /tmp/stopping"))
            assert not running.done(), running.result()
            if command[0] == "restore":
                assert "is under way" in seat.poise(*command[:2], "--yes", check=False).stderr
            names = seat.exec("docker", "ps", "--filter", "ancestor=poise/planner:dev", "--format", "{{.Names}}").stdout
            seat.exec("sh", "-c", "kill -KILL $(cat /root/pid)")
            # Only some commands start a container.
            for name in set(names.split()) - {"poise-planner"}:
                seat.exec("docker", "rm", "--force", name, check=False)
            assert isinstance(running.exception(), CommandFailed)

    project = {"name": "home", "services": {"notes": NOTES, "job": JOB}, "volumes": {"first": {}, "second": {}}}
    seat.poise("up", "-", "--on", "pi1", stdin=json.dumps(project))
    inside(f"echo saved | tee {NOTE_FILES}; head -c 30M /dev/urandom >/first/large")
    seat.poise("backup", "/root/site.backup")
    inside(f"echo later | tee {NOTE_FILES}")
    restore = ["restore", "/root/site.backup", "--replace", "notes"]

    # The last piece can't be set aside, so the others must go back.
    last = str(path_on(device, "/var/lib/docker/volumes/home_second/_data"))
    run("chattr", "+i", last)
    assert "could not be restored" in seat.poise(*restore, "--yes", check=False).stderr
    run("chattr", "-i", last)
    expect_notes("later")

    kill_midway(*restore)
    device.kill_service("planner")
    restart_migrator(device)
    inside("rm /tmp/hold")
    expect_notes("saved")

    kill_midway("volumes", "bring-back", "notes")
    site.lab("kill", device.name)
    site.lab("boot", device.name)
    expect_notes("later")

    seat.poise("down", "job")
    seat.poise("restore", "/root/site.backup", "--yes")
    assert site.apps(seat)["job.home"]["state"] == "scheduled"

    seat.exec("mkdir", "-p", "/mnt/usb")
    seat.poise("backups", "add", "pi3:/mnt/usb")
    seat.poise("backups", "now", "notes")
    # restic counts a restore in whole packs of about 17 MB, and fetches two at once. So a speed needs more than two.
    inside("head -c 90M /dev/urandom >/first/large")
    with slow_network(device, "30mbit"):
        output = seat.poise("backups", "now", "notes").stderr
    assert re.search(r"notes.home: \d+ \w+ of \d+ MB, \d+ \w+/s", output), output
    inside(f"echo last | tee {NOTE_FILES}")
    with slow_network(seat, "30mbit"):
        output = seat.poise("restore", "notes", "--yes").stderr
    assert re.search(PROGRESS, output), output
    expect_notes("later")


TESTS = [large_database, large_database_in_folder, busy_card, interrupted_restore]
