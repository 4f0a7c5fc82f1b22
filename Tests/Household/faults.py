"""What happens to a household. Each fault is a context manager that takes the house and a device, and is repaired at its end."""

import contextlib
import json
import time

from checker import Finding
from emulated_site import SERVICES, wait_until
from house import BROKER
from kernel_state import break_restores, mend_restores

#: One long stall, and short ones as cheap cards have them.
STALL_SECONDS = (30, 7, 7)


def apps_on(device):
    """Also those that are paused, or are just arriving."""
    return device.exec("docker", "ps", "-a", "--format", '{{.Label "poise.app"}}').stdout.split()


@contextlib.contextmanager
def power_cut(house, *devices):
    """Yields a time at which the devices were off."""
    names = [device.name for device in devices]
    for device in devices:
        device.wait_for_fence()
        house.allow_restart(*apps_on(device))
    house.away.update(names)
    house.site.lab("down", "--keep", *names)
    cut = time.monotonic()
    if len(devices) == 1:
        house.check_outage()
    yield cut
    house.site.lab("up", str(house.site.count))
    house.away.clear()


def blackout(house, _):
    return power_cut(house, *house.devices)


@contextlib.contextmanager
def pulled_cable(house, *devices):
    """Yields a time at which the devices were cut off."""
    for device in devices:
        device.wait_for_fence()
    for device in devices:
        house.allow_restart(*apps_on(device))
        house.away.add(device.name)
        house.site.lab("cut", device.name)
    cut = time.monotonic()
    if len(devices) == 1:
        house.check_outage()
    yield cut
    house.site.lab("heal")
    house.away.clear()


@contextlib.contextmanager
def stalling_card(house, device):
    """The device must be shown as slow, and never as absent. No app may restart."""
    seat = next(other for other in house.devices if other is not device)
    states = set()
    for seconds in STALL_SECONDS:
        house.site.lab("card", device.name, "stall")
        end = time.monotonic() + seconds
        while time.monotonic() < end:
            node = next(row for row in json.loads(seat.get("planner", "/nodes")) if row["name"] == device.name)
            states.update(["absent"] if node["absent"] else node.get("slow", []))
            time.sleep(1)
        house.site.lab("card", device.name, "resume")
        time.sleep(1)
    if "absent" in states or "disk" not in states:
        raise Finding(f"while its card stalled, {device.name} was shown as {sorted(states) or 'well'}")
    yield


@contextlib.contextmanager
def full_card(house, device):
    # PostgreSQL ends when it can't write. Mosquitto would confirm messages that it can't save.
    house.allow_restart(*apps_on(device))
    with house.writers[BROKER].may_write:
        house.site.lab("card", device.name, "fill")
        yield
        house.site.lab("card", device.name, "free")


@contextlib.contextmanager
def docker_crash(house, device):
    house.allow_restart(*apps_on(device))
    device.exec("sh", "-c", "kill -9 $(cat /run/docker.pid)")
    yield
    wait_until("Docker runs the services again", lambda: services_are_healthy(device), every=2)


def services_are_healthy(device):
    fields = "{{.State.Status}} {{.State.Health.Status}}"
    states = device.exec("docker", "inspect", "-f", fields, *(f"poise-{name}" for name in SERVICES)).stdout
    return set(states.splitlines()) == {"running healthy"}


def service_crash(service):
    @contextlib.contextmanager
    def crash(house, device):
        house.crash = (device, apps_on(device), time.time())
        device.kill_service(service)
        yield
    return crash


@contextlib.contextmanager
def failing_criu(_, device):
    break_restores(device)
    yield
    mend_restores(device)


FAULTS = {
    "power-cut": power_cut,
    "blackout": blackout,
    "pulled-cable": pulled_cable,
    "stalling-card": stalling_card,
    "full-card": full_card,
    "docker-crash": docker_crash,
    "failing-criu": failing_criu,
    **{f"{service}-crash": service_crash(service) for service in SERVICES},
}
