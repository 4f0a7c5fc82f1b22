"""Backups and updates beside a media library: the room that they take, and files that change at a bad moment."""

import functools

import fixture
from emulated_site import wait_until
from restic_backups import chores, in_background, signal_restic, wait_until_idle
from volumes import inside, poise, up

DISK = "/srv/apps"


def with_devices(count):
    def decorate(test):
        @fixture.cluster(count=count, POISE_DATA=DISK)
        @functools.wraps(test)
        def whole(site):
            test(site, site["pi1"])

        return whole

    return decorate


def in_data(device, script):
    return device.exec("sh", "-ec", f"mkdir -p {DISK}/media; cd {DISK}/media; {script}").stdout.strip()


def run_version(site, version, *mounts):
    up(site, "home", media={"volumes": [f"{DISK}/media:/data", *mounts], "environment": {"VERSION": str(version)},
                            "labels": {"poise.backup.exclude": "/data/films, /data/new/cache"}})


def begin_backups(site, device):
    device.exec("mkdir", "-p", "/mnt/usb")
    poise(device, "backups", "add", "pi1:/mnt/usb")
    wait_until("it has a backup", lambda: chores(site)["backup", "media.home"]["doneAt"])
    wait_until_idle(site)


def doctor(device):
    return " ".join(device.poise("doctor", check=False).stdout.split())


@with_devices(1)
def copies_never_fill_a_disk(site, device):
    """Excluded films and resting photos are on the disk once, and copies give way to an app that writes 100 MB/s"""
    def used():
        return int(in_data(device, "df -m --output=used .").split()[-1])

    device.exec("sh", "-ec", f"mkdir -p {DISK}; mount -t tmpfs -o size=2000m disk {DISK}")
    in_data(device, "mkdir films; yes | head -c 600M >films/one")
    in_data(device, "yes | head -c 200M | split -b 4M --additional-suffix .jpg")
    run_version(site, 1)
    begin_backups(site, device)
    run_version(site, 2)
    assert used() < 810, used()

    in_data(device, "yes | head -c 200M >library.db")
    poise(device, "backups", "now", "media")
    run_version(site, 3)
    assert 1400 <= used() < 1410, used()
    write = "for n in $(seq {}); do head -c 10M /dev/zero >>films/two; sleep 0.1; done"
    in_data(device, write.format(50))
    wait_until("only the mirror has given way", lambda: 1700 <= used() < 1710)
    assert "set aside (updated" in poise(device, "volumes")
    in_data(device, write.format(45))
    wait_until("doctor tells of the lost way back", lambda: "can't be rolled back with its data" in doctor(device))
    told = device.poise("rollback", "media", "--yes", check=False)
    assert told.returncode != 0 and "is not there" in told.stderr, told

    in_data(device, "echo full >note")
    poise(device, "backups", "now", "media")
    assert device.poise("restore", "media", "--file", "/data/note").stdout == "full\n"
    assert "no such file" in device.poise("restore", "media", "--file", "/data/films/one", check=False).stderr


def change_during_backups(device):
    def saved():
        return [device.poise("restore", "media", "--file", f"/data/{name}").stdout for name in ("1.jpg", "index.db")]

    def back_up_during(script):
        backup = in_background("backups", "now", "media")
        in_data(device, f"{script}; kill -CONT {signal_restic(device, 'STOP', 'backup .*app:media.home')}")
        assert backup.wait(400) == 0

    # The photo and the index always change together.
    back_up_during("rm 2.jpg; echo >unsaved")
    assert device.poise("restore", "media", "--file", "/data/2.jpg").stdout == "old\n"
    back_up_during("echo new | tee 1.jpg >index.db")
    assert saved() in (["new\n", "new\n"], ["old\n", "old\n"]), saved()
    assert device.poise("restore", "media", "--file", "/single.db").stdout == "old\n"


def change_during_export(device):
    in_data(device, "yes | head -c 100M >long.mkv; echo old >index.db; touch -d 2020-01-01 long.mkv")
    export = in_background("backup", "/root/file")
    stop = "until pid=$(pgrep -f '^/usr/bin/tar .*folders/_srv_apps_media'); do sleep 0.01; done; kill -STOP $pid"
    in_data(device, f"{stop}; echo new | tee -a long.mkv >index.db; kill -CONT $pid")
    assert export.wait(400) == 0
    last_line = "tar -xOf /root/file folders/_srv_apps_media/$name | tail -n 1"
    ends = in_data(device, f"for name in long.mkv index.db; do {last_line}; done")
    assert ends.split() in (["new", "new"], ["y", "old"]), ends


@with_devices(1)
def resting_files_that_change(site, device):
    """A resting file that changes tears no backup. A rollback brings a resting database back beside excluded films"""
    single = f"{DISK}/single.db:/single.db"
    in_data(device, "mkdir films; echo old | tee 1.jpg 2.jpg 3.jpg 4.jpg index.db ../single.db >films/one")
    digest = in_data(device, "head -c 30000001 /dev/urandom | tee tables | sha256sum; touch -d 2020-01-01 *")
    run_version(site, 1, single)
    begin_backups(site, device)
    change_during_backups(device)
    change_during_export(device)

    run_version(site, 2, single)
    in_data(device, "mkdir -p new/cache; echo new | tee 3.jpg films/two new/cache/a ../single.db 1<>tables; rm 4.jpg")
    told = poise(device, "rollback", "media", "--yes")
    assert in_data(device, "sha256sum <tables") == digest
    assert in_data(device, "cat 4.jpg ../single.db films/* new/cache/a").split() == ["old", "old", "old", "new", "new"]
    # With reflinks the photo goes back, too.
    if in_data(device, "cat 3.jpg") == "new":
        assert "were changed in place" in told and "media/3.jpg" in doctor(device), told
    assert "changed in place" not in poise(device, "rollback", "media", "--yes")
    assert in_data(device, "head -n 1 tables; cat films/*").split() == ["new", "old", "new"]
    assert "exchanged" not in poise(device, "volumes")


@with_devices(2)
def lack_of_room_is_told(site, device):
    """Doctor names what a rollback has set aside, and a drain fails if a stopped app's data finds no room"""
    for each, size in zip(site.devices, ("1000m", "20m")):
        each.exec("sh", "-ec", f"mkdir -p {DISK}; mount -t tmpfs -o size={size} disk {DISK}")
    in_data(device, "head -c 60M /dev/urandom >library.db")
    run_version(site, 1)
    run_version(site, 2)
    poise(device, "rollback", "media", "--yes")
    remedy = "poise volumes remove --set-aside --on pi1"
    wait_until("another device's doctor names it", lambda: remedy in doctor(site["pi2"]))
    device.exec(*remedy.split(), "--yes")
    wait_until("the warning has ended", lambda: remedy not in doctor(device))

    poise(device, "stop", "media")
    told = device.poise("drain", "pi1", check=False)
    assert told.returncode == 1 and "this data stays on pi1" in told.stdout, told
    assert in_data(device, "stat -c %s library.db") == str(60 << 20)


@with_devices(2)
def linked_files_move(site, device):
    """An app moves live with a deleted photo open, whose only name is in the snapshot of its backups"""
    in_data(device, "echo kept >1.jpg; echo deleted >2.jpg; touch -d 2020-01-01 *")
    viewer = ["sh", "-c", "exec sleep 9999 3</data/1.jpg 4</data/2.jpg"]
    media = {"entrypoint": [""], "command": viewer, "volumes": [f"{DISK}/media:/data"]}
    up(site, "home", options=["--on", "pi1"], media=media)
    begin_backups(site, device)
    in_data(device, "rm 2.jpg")
    for target in "pi2", "pi1":
        poise(device, "move", "media", target)
        seen = inside(site, "media.home", "sh", "-c", "cat /proc/1/fd/3 /proc/1/fd/4; ls -A /data")
        assert seen.split() == ["kept", "deleted", "1.jpg"], seen
        poise(device, "backups", "now", "media")


TESTS = [copies_never_fill_a_disk, resting_files_that_change, lack_of_room_is_told, linked_files_move]
