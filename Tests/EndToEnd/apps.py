"""What users submit: good and bad Compose files, constraints, and a service that is replaced meanwhile."""

import json

import fixture
from card_site import log_of
from emulated_site import SERVICES, CommandFailed, wait_until
from fixture import ask, balance_small_loads, compose, counter, move_and_compare, move_of, remove, single_copy, where


def completed_app(site):
    """An app that exits with 0 is completed"""
    site.submit(site.devices[0], compose(brief={"image": "poise/demo:dev", "command": ["true"]}))
    wait_until("the app is completed", lambda: site.apps()["brief"]["phase"] == "completed")
    remove(site, "brief")


def bad_submissions(site):
    """A bad Compose file and an unknown image are refused with a clear error"""
    device = site.devices[0]
    height = site.common_head()[0]
    cases = {
        "unsupported key": ({"services": {"web": {"image": "x", "runtime": "runc"}}}, "runtime"),
        "label out of range": ({"services": {"web": {"image": "x", "labels": {"poise.move": "sometimes"}}}}, "poise.move"),
        "no services": ({"services": {}}, "services"),
    }
    for what, (document, named) in cases.items():
        try:
            site.submit(device, json.dumps(document))
        except CommandFailed as error:
            assert named in error.output, f"{what}: the error doesn't name {named}: {error.output}"
        else:
            raise AssertionError(f"{what} was accepted")
    site.submit(device, compose(twin=counter(9501)))
    where(site, "twin")
    try:
        site.submit(device, compose(other=counter(9501)))
    except CommandFailed as error:
        assert "twin" in error.output
    else:
        raise AssertionError("a port was published twice")
    try:
        site.submit(device, compose(ghost={"image": "nowhere/ghost:1"}))
    except CommandFailed as error:
        assert "no device has the image nowhere/ghost:1" in error.output, error.output
    else:
        raise AssertionError("an app without an image was accepted")
    single_copy(site, "twin")
    assert site.common_head()[0] > height
    remove(site, "twin")


def chosen_image(site):
    """An app runs only with the image that its name meant when it was submitted"""
    name = "poise/chosen:1"
    for device, text in (("pi1", "right"), ("pi2", "wrong")):
        site[device].exec("sh", "-c", f"docker create --name draft poise/demo:dev && echo {text} >/root/text && "
                                      f"docker cp /root/text draft:/text && docker commit draft {name} && docker rm draft")
    site.submit(site["pi1"], compose(chosen={**counter(9951), "image": name}), on="pi1")
    where(site, "chosen")
    for target in ("pi2", "pi3"):
        move_and_compare(site, "chosen", target)
        text = site[target].exec("docker", "exec", "poise-app-chosen", "cat", "/text").stdout
        assert text == "right\n", f"on {target} runs the {text} image"
    # pi4 gets the image without a move.
    site.submit(site["pi1"], compose(other={**counter(9952), "image": name}), on="pi4")
    where(site, "other")
    assert site["pi4"].exec("docker", "exec", "poise-app-other", "cat", "/text").stdout == "right\n"
    own = site["pi2"].exec("docker", "run", "--rm", name, "cat", "/text").stdout
    assert own == "wrong\n", "the name means another image on pi2 now"
    remove(site, "chosen", "other")


def image_of_late_device(site):
    """An app starts where it was placed, although the only device with its image gets that block late"""
    name, builder = "poise/late:1", site["pi3"]
    builder.exec("sh", "-ec", f"docker run --name draft poise/demo:dev touch /late; docker commit draft {name}; docker rm draft")
    builder.exec("docker", "pause", "poise-planner")
    try:
        site.submit(site["pi1"], compose(late={**counter(9953), "image": name}), on="pi2")
        wait_until("the builder is asked for the image", lambda: f"asks for the image {name}" in log_of(builder))
    finally:
        builder.exec("docker", "unpause", "poise-planner")
    assert where(site, "late") == "pi2"
    assert "can't be found" not in log_of(site["pi2"])
    remove(site, "late")


@fixture.cluster(POISE_PATHS="/srv/only-here,/srv/only-here/disk,/srv/only-here/wiki")
def late_disk(site):
    """An app waits for a disk that is mounted late after a restart of its device, and writes nothing into the folder beneath it"""
    device, folder = site["pi4"], "/srv/only-here/disk"
    device.exec("sh", "-ec", f"mkdir -p {folder}; echo 'tmpfs {folder} tmpfs defaults 0 0' >>/etc/fstab; mount {folder}")
    archive = counter(9971, volumes=[f"{folder}:/archive"], deploy={"placement": {"constraints": ["node.hostname==pi4"]}})
    site.submit(site.devices[0], compose(archive=archive))
    where(site, "archive")
    device.restart(lambda: None)
    wait_until("migrator says what the app waits for",
               lambda: f"{folder}, and nothing is mounted there" in device.service("migrator", "health", check=False).stdout)
    assert device.exec("ls", "-A", folder).stdout == "" and "archive" not in device.running_apps()
    device.exec("mount", folder)
    single_copy(site, "archive")
    remove(site, "archive")
    device.exec("sh", "-ec", f"umount {folder}; sed -i '/only-here/d' /etc/fstab")


def constrained(site):
    """Apps run only where their constraints, pins and devices allow it, and else wait with a reason"""
    first, upstairs = site.devices[0], site["pi3"]
    upstairs.install(site.count, POISE_LABELS="floor=2,camera=", POISE_PATHS="/dev/fuse")
    where_to = {"placement": {"constraints": ["node.labels.floor == 2"]}}
    bound = {
        "labelled": counter(9901, load=25, deploy=where_to),
        "pinned": counter(9902, load=25, labels={"poise.pin": "pi3"}),
        # Containers have no access to this device unless it is listed.
        "fitted": counter(9903, load=25, devices=["/dev/fuse:/dev/fuse-here:r"]),
    }
    roof = {"placement": {"constraints": ["node.labels.roof==yes"]}}
    site.submit(first, compose(**bound, lost=counter(9904, deploy=roof)))
    for app in bound:
        assert where(site, app) == "pi3", f"{app} runs on {where(site, app)}"
    ask(site, "fitted", 9903)
    upstairs.exec("docker", "exec", "poise-app-fitted", "test", "-c", "/dev/fuse-here")
    # pi3 is overloaded, so the only app there without a constraint moves away.
    site.submit(first, compose(free=counter(9905, load=25)), on="pi3")
    before = {app: ask(site, app, port) for app, port in zip(bound, range(9901, 9904))}
    balance_small_loads(site)
    assert move_of(site, ("free",))["from"] == "pi3"
    first.wait_for_blocks("the site has had the time to move more", 7)
    assert not [move for move in site.moves() if move["app"] in bound], site.moves()
    for (app, known), port in zip(before.items(), range(9901, 9904)):
        single_copy(site, app)
        assert where(site, app) == "pi3" and ask(site, app, port) == known
    row = site.apps()["lost"]
    assert row["phase"] == "pending" and "no present device may run it: pi" in row["reason"], row
    assert "it has no label roof" in row["reason"], row
    waiting = compose(lost=counter(9904, deploy=roof), later=counter(9907, depends_on=["lost"]))
    told = first.poise("up", "-", "--timeout", "3600", stdin=waiting, check=False)
    assert told.returncode == 1 and "no device may run lost" in told.stderr and "later can't start" in told.stderr, told
    try:
        site.submit(first, compose(elsewhere=counter(9906, labels={"poise.pin": "pi3"})), on="pi1")
    except CommandFailed as error:
        assert "its name is pi1, not pi3" in error.output, error.output
    else:
        raise AssertionError("a first device that contradicts the pin was accepted")
    remove(site, *bound, "later", "lost", "free")
    upstairs.install(site.count)


def replaced_service(site):
    """One service is replaced while the other four and the apps go on"""
    site.submit(site.devices[0], compose(witness=counter(9401)), on="pi2")
    where(site, "witness")
    boot = ask(site, "witness", 9401)["boot"]
    device = site["pi2"]
    pids = {service: device.pid(f"poise-{service}") for service in SERVICES}
    device.exec("docker", "tag", "poise/planner:dev", "poise/planner:next")
    device.install(site.count, tags={"planner": "next"})
    wait_until("the new planner commits blocks with the others", site.common_head)
    now = {service: device.pid(f"poise-{service}") for service in SERVICES}
    assert now["planner"] != pids["planner"], "planner was not replaced"
    same = [service for service in SERVICES if service != "planner"]
    assert {s: now[s] for s in same} == {s: pids[s] for s in same}, f"others were restarted: {pids} became {now}"
    single_copy(site, "witness")
    assert ask(site, "witness", 9401)["boot"] == boot
    remove(site, "witness")
