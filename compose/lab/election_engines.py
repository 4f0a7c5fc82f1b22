"""Changes how an emulated site elects its leader, and watches who leads. For the tests and the benchmark of elections."""

import concurrent.futures
import contextlib
import json
from collections.abc import Callable, Iterator

from emulated_site import ETCD, SERVICES, Device, Site, run, wait_until
from etcd_server import Etcd
from leadership_watcher import LeadershipWatcher, socket_on

#: Engines whose leader changes with each block.
PER_BLOCK = ("poet", "rotation")


def set_engine(site: Site, engine: str, server: Etcd | None = None) -> None:
    """Sets the election engine on all devices. Only consensus is restarted."""
    before = pids(site)
    on_all(site.devices, lambda device: install(device, engine, server))
    after = pids(site)
    kept = [service for service in SERVICES if service != "consensus"]
    for name in before:
        assert all(after[name][s] == before[name][s] for s in kept), \
            f"on {name} more than consensus was replaced: {before[name]} became {after[name]}"


def install(device: Device, engine: str, server: Etcd | None = None) -> None:
    settings = {"POISE_ELECTION": engine}
    if server:
        settings["POISE_ETCD_ENDPOINTS"] = server.client
    device.install(device.site.count, extra_files=[ETCD] if engine == "etcd" else [], **settings)


def pids(site: Site) -> dict[str, dict[str, int]]:
    return {device.name: {service: device.pid(f"poise-{service}") for service in SERVICES} for device in site.devices}


def on_all(devices: list[Device], do: Callable[[Device], None]) -> None:
    with concurrent.futures.ThreadPoolExecutor(len(devices)) as pool:
        list(pool.map(do, devices))


def watch_leaderships(devices: list[Device]) -> LeadershipWatcher:
    return LeadershipWatcher({device.name: lambda device=device: socket_on(device) for device in devices})


def node_of(device: Device) -> str:
    return json.loads(device.get("gossip", "/node"))["id"]


@contextlib.contextmanager
def etcd(site: Site) -> Iterator[Etcd]:
    """Runs an etcd that the devices can reach through the lab's switch."""
    switch = str(site.switch_pid())
    address = f"{site.network}.251"
    inside = ["nsenter", f"--net=/proc/{switch}/ns/net"]
    # Without a fixed hardware address the bridge takes one of its ports', which changes when a device dies.
    run(*inside, "ip", "link", "set", "br0", "address", "02:00:00:00:02:51")
    run(*inside, "ip", "address", "replace", f"{address}/24", "dev", "br0")
    server = Etcd("site", f"http://{address}:2379", {"site": f"http://{address}:2380"}, network=switch)
    try:
        server.start()
        wait_until("etcd answers", lambda: site.devices[0].exec(
            "curl", "-sf", "--max-time", "2", f"{server.client}/health"))
        yield server
    finally:
        server.remove()
        run(*inside, "ip", "address", "delete", f"{address}/24", "dev", "br0", check=False)
