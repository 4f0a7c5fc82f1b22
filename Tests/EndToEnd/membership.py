"""Devices that join, leave or are lost for good, and the chain that records it."""

import json
import random
import re
import threading
import time
from concurrent.futures import ThreadPoolExecutor

from emulated_site import wait_until
from fixture import ask, compose, count_to, counter, quorum_warning, remove, single_copy, where


def leave_and_join(site):
    """A device leaves after its apps have moved away, and joins again with an invitation"""
    first, last = site["pi1"], site["pi4"]
    site.submit(first, compose(lodger=counter(9911)), on="pi4")
    assert where(site, "lodger") == "pi4"
    count_to(site, "lodger", 9911, 7)
    before = ask(site, "lodger", 9911)
    last.poise("leave")
    # The other devices may commit the block a moment later.
    wait_until("the others are without it",
               lambda: {node["name"] for node in first.nodes()} == {"pi1", "pi2", "pi3"})
    single_copy(site, "lodger")
    assert where(site, "lodger") != "pi4" and ask(site, "lodger", 9911) == before
    health = last.service("planner", "health", check=False).stdout
    assert "not a member of the cluster" in health, health
    # A device that is no member can't submit orders, and another key than the operator's can't either.
    for command in (("down", "lodger"), ("leave",)):
        refused = last.poise(*command, check=False)
        assert refused.returncode != 0 and "no member of the cluster" in refused.stdout + refused.stderr, refused
    other = "/etc/poise/operator/other"
    first.poise("operator", "create", "--operator-key", other)
    refused = first.poise("dismiss", "pi3", "--operator-key", other, check=False)
    assert refused.returncode != 0 and "not the operator's key" in refused.stdout + refused.stderr, refused
    refuses_invitation_without_port(first)
    join_again(site, last, first)
    wait_until("all four hold the same chain again", site.common_head)
    site.submit(first, compose(guest=counter(9912)), on="pi4")
    assert where(site, "guest") == "pi4"
    told = first.poise("explain", "guest").stdout
    assert "guest is running on pi4" in told and "pi2" in told, told
    height = json.loads(first.get("planner", "/chain/head"))["height"]
    remove(site, "lodger", "guest")
    told = first.poise("explain", "guest", "--height", str(height)).stdout
    assert "guest is running on pi4" in told, told
    gone = first.poise("explain", "guest", check=False)
    assert gone.returncode != 0 and "there is no app" in gone.stdout + gone.stderr, gone


def refuses_invitation_without_port(device):
    """Each open invitation serves the installer on a port of its own."""
    occupy = "import socket, signal; held = [socket.create_server(('', port)) for port in (7702, *range(7705, 7712))]; signal.pause()"
    device.exec("sh", "-c", "docker ps -qf name=poise-invitation | xargs -r docker rm -f")
    device.exec("docker", "run", "-d", "--name", "busy", "--network", "host", "poise/demo:dev", "python3", "-c", occupy)
    wait_until("the ports are in use", lambda: device.exec("bash", "-c", ": </dev/tcp/127.0.0.1/7711"))
    refused = device.poise("invite", "attic", check=False)
    assert refused.returncode != 0 and "all ports for invitations are in use" in refused.stderr, refused
    device.exec("docker", "rm", "-f", "busy")


def moves_by_hand(site):
    """The operator moves an app to a device, and drains that device; the app keeps its memory"""
    first = site["pi1"]
    site.submit(first, compose(guest=counter(9941), fixed=counter(9942, labels={"poise.move": "never"})), on="pi2")
    for app in ("guest", "fixed"):
        where(site, app)
    count_to(site, "guest", 9941, 5)
    before = ask(site, "guest", 9941)
    # The site may have moved it meanwhile, to balance the load.
    target = "pi3" if where(site, "guest") != "pi3" else "pi4"
    told = json.loads(first.poise("move", "guest", target, "--json").stdout)
    assert told["moved"] and told["node"] == target, told
    assert ask(site, "guest", 9941) == before
    refused = first.poise("move", "fixed", check=False)
    assert refused.returncode != 0 and "poise.move" in refused.stdout + refused.stderr, refused
    first.poise("drain", target)
    assert where(site, "guest") != target and ask(site, "guest", 9941) == before
    stays = first.poise("drain", "pi2", check=False)
    assert stays.returncode == 1 and "fixed: it may not be moved" in stays.stdout, stays
    nodes = {node["name"]: node for node in first.nodes()}
    assert nodes[target]["drained"] and not nodes[target]["apps"], nodes
    for name in ("pi2", target):
        first.poise("undrain", name)
    causes = {move["cause"] for move in site.moves() if move["app"] == "guest"}
    assert {"by-hand", "drain"} <= causes, causes
    remove(site, "guest", "fixed")


def join_again(site, device, member):
    """Deletes the state of a device's services, with its key, and lets it join again."""
    device.exec("sh", "-c", "docker ps -aq --filter label=com.docker.compose.project=poise | xargs docker rm -f && "
                "docker volume ls -q --filter label=com.docker.compose.project=poise | xargs docker volume rm")
    token = member.poise("invite", device.name, "--token", "--hours", "1").stdout.strip()
    # The device that has founded the cluster has no peers in its settings.
    device.install(site.count, POISE_INVITATION=token, POISE_PEERS=member.address)
    wait_until(f"{device.name} is a member again",
               lambda: device.name in {node["name"] for node in member.nodes()})


def chain_verifies(site):
    """The chain verifies on every device and after an export, and parameters change on all devices at the same block"""
    for device in site.devices:
        device.poise("chain", "verify")
    first = site.devices[0]
    first.poise("chain", "export", "/tmp/chain")
    result = json.loads(first.poise("chain", "verify", "--json", "--from", "/tmp/chain").stdout)
    assert result["height"] >= 1 and result["from"] == 1, result
    first.exec("sh", "-c", """
        printf damaged | dd of=/tmp/chain bs=1 conv=notrunc seek=$(($(stat -c %s /tmp/chain) / 2))""")
    damaged = first.poise("chain", "verify", "--from", "/tmp/chain", check=False)
    assert damaged.returncode != 0 and "is damaged in record" in damaged.stderr, damaged
    first.exec("rm", "/tmp/chain")
    height = json.loads(first.get("planner", "/chain/head"))["height"] + 15
    first.poise("configure", "--margin-ppm", "70000", "--from", str(height))
    told = first.poise("configure", "--cool-down-ms", "61000").stderr
    first_height, height = height, int(re.search(r"takes effect at block (\d+)", told)[1])
    assert height >= first_height, (first_height, told)
    seen = []
    # The head shows the parameters of the next block.
    wait_until("the parameters hold on all devices", lambda: (seen.extend(site.heads().values()), all(
        head["height"] >= height for head in seen[-len(site.devices):]))[1])
    for head in seen:
        parameters = head["parameters"]
        changed = [parameters["margin"] == 70_000, parameters["coolDown"] == 61_000]
        assert changed == [head["height"] + 1 >= height] * 2, head


def recovery_without_quorum(site):
    """Two of four devices are lost for good: `poise recover` lets the other two go on"""
    first, last = site["pi1"], site["pi4"]
    still = {"poise.move": "never"}
    site.submit(first, compose(kept=counter(9921, labels=still)), on="pi1")
    site.submit(first, compose(lost=counter(9922, labels=still)), on="pi4")
    for app in ("kept", "lost"):
        where(site, app)
    count_to(site, "kept", 9921, 5)
    before = ask(site, "kept", 9921)
    recover = ("recover", "--without", "pi3,pi4", "--yes")
    refused = first.poise(*recover, check=False)
    assert refused.returncode != 0 and "so it is not lost" in refused.stdout + refused.stderr, refused
    for name in ("pi3", "pi4"):
        site.lab("kill", name)
        site[name].down = True

    def named():
        health = quorum_warning(first) or ""
        return "pi3" in health and "recover --help" in health
    wait_until("health says who is missing and what to do", named)
    height = json.loads(first.get("planner", "/chain/head"))["height"]
    # It needs the operator's key.
    refused = first.poise(*recover, "--operator-key", "/tmp/nobody", check=False)
    assert refused.returncode != 0, refused
    # planner is killed during the recovery. If it has not applied it yet, the command is repeated.
    asked = threading.Thread(target=first.poise, args=recover, kwargs={"check": False, "timeout": 150})
    asked.start()
    time.sleep(random.uniform(0.2, 0.8))
    first.kill_service("planner")
    asked.join()

    def recovered():
        if {node["name"] for node in first.nodes()} == {"pi1", "pi2"}:
            return True
        first.poise(*recover, check=False)
        return False
    wait_until("those left go on", recovered)
    wait_until("what was lost runs again",
               lambda: (lambda row: row["phase"] == "running" and row["node"] != "pi4")(site.apps(first)["lost"]))
    assert where(site, "kept") == "pi1" and ask(site, "kept", 9921) == before
    for name in ("pi1", "pi2"):
        told = site[name].poise("chain", "verify").stdout
        assert f"After block {height} the operator recovered the cluster with pi1, pi2" in told, told
    for device in (site["pi3"], last):
        site.lab("boot", device.name)
        device.down = False
    # A device that had already stored another next block has stopped for good.
    words = ("not a member of the cluster", "has recovered the chain after", "has recovered the cluster without")
    for device in (site["pi3"], last):
        wait_until(f"{device.name} knows that it is no member", lambda: any(
            word in device.service("planner", "health", check=False).stdout for word in words))
    single_copy(site, "lost")
    last.poise("chain", "verify")
    remove(site, "kept", "lost")


def competing_recoveries(site):
    """Two competing recoveries: when the halves of the site meet again, one of them stops"""
    members = sorted(node["name"] for node in site["pi1"].nodes())
    half = len(members) // 2
    halves = members[:half], members[half:]
    heads = [site[names[0]] for names in halves]
    still = {"poise.move": "never"}
    apps = {"upper": (heads[0], 9931), "lower": (heads[1], 9932)}
    for app, (device, port) in apps.items():
        site.submit(heads[0], compose(**{app: counter(port, labels=still)}), on=device.name)
        where(site, app)
        count_to(site, app, port, 5)
    # Devices that are no members relay messages too, so they are cut off as well.
    for a in halves[0]:
        for device in site.devices:
            if device.name not in halves[0]:
                site.lab("cut", a, device.name)
    for device, lost in zip(heads, reversed(halves)):
        wait_until(f"{device.name} has no quorum", lambda: quorum_warning(device))
        # It is refused while a lost device may still answer.
        wait_until(f"{device.name} recovers", lambda: device.poise(
            "recover", "--without", ",".join(lost), "--yes"))
    for device in heads:
        device.wait_for_blocks(f"{device.name} goes on", 3)
    site.lab("heal")

    def stopped():
        told = [["others have gone on with" in site[name].service("planner", "health", check=False).stdout for name in names]
                for names in halves]
        return [all(side) for side in told] if all(told[0]) != all(told[1]) else None
    loser = wait_until("one half stops", stopped).index(True)

    def warned():
        health = json.loads(heads[1 - loser].get("planner", "/health"))["checks"].get("recovery", {})
        return health.get("status") == "warn" and "another recovery by the operator" in health["output"]
    wait_until("the other half names it", warned)
    app, (device, _) = list(apps.items())[loser]

    def kept():
        rows = device.exec("docker", "ps", "-a", "--filter", f"label=poise.app={app}", "--format", "{{.Names}} {{.State}}")
        return [row for row in rows.stdout.splitlines() if "superseded" in row and "running" not in row] \
            and app not in device.running_apps()
    wait_until(f"{app} is set aside on {device.name}", kept)
    # A restart of planner does not change that.
    killed = device.kill_service("planner")
    wait_until("planner runs again", lambda: device.pid("poise-planner") not in (0, killed))
    wait_until("planner knows that it has stopped",
               lambda: "others have gone on with" in device.service("planner", "health", check=False).stdout)
    assert kept(), f"{app} runs again on {device.name}"
    rest = heads[1 - loser]
    rest.wait_for_blocks("the other half goes on", 3)
    rest.poise("chain", "verify")
    # It joins again as health says, and votes with its new key: with one other device, both votes are needed.
    join_again(site, device, rest)
    others = [site[name] for name in halves[1 - loser][1:]]
    for other in others:
        site.lab("kill", other.name)
        other.down = True
    for one in (device, rest):
        one.wait_for_blocks("the chain goes on with its vote", 2)
    for other in others:
        site.lab("boot", other.name)
        other.down = False
    device.poise("chain", "verify")


def changed_key(site):
    """A device gets another key: it stays in the site, and its apps go on running"""
    device, rest = site["pi3"], site["pi1"]
    site.submit(rest, compose(keyed=counter(9511, labels={"poise.move": "never"})), on="pi3")
    count_to(site, "keyed", 9511, 3)
    before = ask(site, "keyed", 9511)
    keys = {node["name"]: node["id"] for node in rest.nodes()}
    device.poise("rotate")
    nodes = wait_until("the device reports with its new key", lambda: [
        node for node in rest.nodes() if node["name"] == "pi3" and node["present"] and node["reachable"]])
    assert nodes[0]["id"] != keys["pi3"], nodes
    wait_until("all four hold the same chain", site.common_head)
    single_copy(site, "keyed")
    assert ask(site, "keyed", 9511) == before and where(site, "keyed") == "pi3", "the app has lost its memory"
    # Its new key is good for moves, too.
    site.submit(rest, compose(mover=counter(9512)), on="pi3")
    count_to(site, "mover", 9512, 3)
    before = ask(site, "mover", 9512)
    wait_until("gossip has heard of migrator again", lambda: all(node["movesRunningApps"] for node in rest.nodes()))
    rest.poise("move", "mover", "pi2")
    assert ask(site, "mover", 9512) == before and where(site, "mover") == "pi2"
    remove(site, "keyed", "mover")


def late_blocks_are_awaited(site):
    """`poise rotate` and `poise leave` wait for their block, also if it takes longer than planner's answer"""
    device = site["pi4"]

    def keys():
        return {node["name"]: node["id"] for node in device.nodes()}

    def with_late_block(command):
        for name in ("pi2", "pi3"):
            site[name].exec("docker", "pause", "poise-planner")
        with ThreadPoolExecutor(1) as pool:
            running = pool.submit(device.exec, "sh", "-c", f"poise {command} 2>/root/{command}")
            wait_until("it waits", lambda: running.done() or device.exec("grep", "waiting", f"/root/{command}"))
            for name in ("pi2", "pi3"):
                site[name].exec("docker", "unpause", "poise-planner")
            return running.result().stdout

    before = keys()
    assert "has accepted the new key" in with_late_block("rotate")
    assert wait_until("planner answers again", keys)["pi4"] != before["pi4"]
    site["pi1"].wait_for_blocks("the cluster goes on", 2)
    wait_until("all four hold the same chain", site.common_head)
    assert "pi4 has left the cluster" in with_late_block("leave")
