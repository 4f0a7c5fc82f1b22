#!/usr/bin/env python3
"""The commands, flags, exit statuses and JSON fields of a release, which all later ones must keep.

    released_commands.py FILE   records them from the lab's running cluster, which has that release and no apps
"""

import json
import re
import sys
from pathlib import Path

import _search_path  # noqa: F401
import fixture
from emulated_site import Site, wait_until

RECORD = Path(__file__).parent / "stored" / "format-4.commands.json"
SERVICES = ("monitor", "gossip", "consensus", "planner", "migrator")
PROJECT = {
    "services": {
        "db": fixture.counter(9001, volumes=["data:/data"], labels={"poise.protect": "10s"}, stop_grace_period="1s"),
        "web": fixture.counter(9002, stop_grace_period="1s") | {"environment": {"LOAD": "0", "V": "${V:-1}"}},
    },
    "volumes": {"data": None},
}
#: Each is typed once, in this order, in the project's folder.
BEGINNING = [
    "poise config", "poise diff --json", "poise up --on pi1 --json", "V=2 poise diff --json", "V=2 poise up --json",
    "poise move db pi2 --json", "poise drain pi4 --json", "poise undrain pi4 --json", "poise stop web", "poise start web",
    "poise restart web", "poise exec db true", "poise exec db sh -c 'exit 7'", "poise run web sh -c 'exit 9'",
    "poise cp compose.yaml db:/data/file", "poise cp db:/data/file copy", "poise cp db:/nothing copy",
    "poise help", "poise help up", "poise --version", "poise xyzzy", "poise ps --xyzzy", "poise up missing.yaml",
    "poise logs nobody", "poise explain nobody", "poise move db nowhere", "poise move", "poise down nobody",
    "poise drain nowhere", "poise rollback nobody", "poise restore /nothing", "poise adopt nothing", "poise backup",
]
#: Fields that come only after a while, so that the lines above may lack them.
LATE_FIELDS = re.compile(r"copies|Millicores|Bytes|score|bandwidth")
#: These change nothing, and are repeated until they have all fields.
QUERIES = [f"poise {words} --json" for words in (
    "ps", "history", "images", "stats --no-stream", "explain db", "status", "nodes", "operator list", "configure",
    "version", "volumes", "chain show", "chain verify", "sample", "peers", "scores", "leader", "moves", "network",
    "preflight",
)] + ["docker exec poise-planner planner health --json"]
END = ["poise rollback web --yes", "poise backup /root/shop.backup", "poise down", "poise volumes remove --yes shop_data"]


def fields(value, path=""):
    """The path and type of each value. Keys that are names of apps or devices are left out."""
    if isinstance(value, dict):
        own = [key for key in value if re.fullmatch(r"[a-z][A-Za-z]*", key)]
        return {field for key in own for field in fields(value[key], f"{path}.{key}")}
    if isinstance(value, list):
        return {field for element in value for field in fields(element, f"{path}[]")}
    return set() if value is None else {f"{path}: {'number' if type(value) in (int, float) else type(value).__name__}"}


def facts(device, line):
    """Its exit status, and the fields of the JSON documents that it prints."""
    done = device.exec("bash", "-c", f"cd /srv/shop; {line} </dev/null", check=False)
    found, rest = {f"status {done.returncode}"}, done.stdout.strip() if "--json" in line else ""
    while rest:
        document, end = json.JSONDecoder().raw_decode(rest)
        found |= fields(document)
        rest = rest[end:].strip()
    return found


def words_of_service(command, names):
    """From the tree that ArgumentParser prints, so also those that no help shows."""
    found = {}
    for name in names:
        found[name] = {
            f"{'--' if one['kind'] == 'long' else '-'}{one['name']}"
            for argument in command.get("arguments", []) for one in argument.get("names", [])}
        for inner in command.get("subcommands", []):
            found |= words_of_service(inner, [f"{name} {word}" for word in (inner["commandName"], *inner.get("aliases", []))])
    return found


def words(device):
    """{command: its flags}, for `poise` and the five services"""
    found = {}
    for service in SERVICES:
        tree = json.loads(device.exec("docker", "exec", f"poise-{service}", service, "--experimental-dump-help").stdout)
        found |= words_of_service(tree["command"], [service])
    parts = "cat $(dirname $(readlink -f $(command -v poise)))/parts"
    topics = dict(re.findall(r"^== ([a-z -]+)\n(.*?)(?=^== |\Z)", device.exec("sh", "-c", f"{parts}/help.txt").stdout,
                             re.MULTILINE | re.DOTALL))
    for verb in (topic for topic in topics if " " not in topic and topic not in ("poise", "--all")):
        aliases = re.findall(r"^`poise (\S+)` is the same", topics[verb], re.MULTILINE)
        for topic in (topic for topic in topics if topic.split()[0] == verb):
            options = " ".join(re.findall(r"^  (-[\w-]+(?:[,/] ?-[\w-]+)*)", topics[topic], re.MULTILINE))
            for name in (verb, *aliases):
                found[f"poise {name}{topic.removeprefix(verb)}"] = set(re.findall(r"-[\w-]+", options))
    return found


def write_project(device):
    device.exec("sh", "-c", "mkdir -p /srv/shop; cat >/srv/shop/compose.yaml", stdin=json.dumps(PROJECT))


@fixture.cluster(POISE_PATHS="/srv/only-here,/srv/only-here/disk,/srv/only-here/wiki")
def released_commands_work(site):
    """Each command, flag, exit status and JSON field of version 0.3 is still there"""
    device, record = site["pi1"], json.loads(RECORD.read_text())
    present = words(device)
    lost = [f"{command} {flag}" for command, flags in record["words"].items() for flag in ("", *flags)
            if command not in present or flag not in present[command] | {""}]
    assert not lost, lost

    def lacks(lines):
        return {line: missing for line in lines if (missing := set(record["lines"][line]) - facts(device, line))}

    write_project(device)
    assert lacks(BEGINNING) == {}
    for line in QUERIES:
        wait_until(f"`{line}` has {record['lines'][line]}", lambda line=line: not lacks([line]))
    assert lacks(END) == {}


def record(device):
    """A query's field counts if it is in each of three answers."""
    write_project(device)
    lines = {line: {fact for fact in facts(device, line) if not LATE_FIELDS.search(fact)} for line in BEGINNING}
    rounds = [{line: facts(device, line) for line in QUERIES} for _ in range(3)]
    lines |= {line: set.intersection(*(one[line] for one in rounds)) for line in QUERIES}
    lines |= {line: facts(device, line) for line in END}
    tables = {"words": words(device), "lines": lines}
    rows = {name: ",\n".join(f"{json.dumps(key)}: {json.dumps(sorted(found))}" for key, found in table.items())
            for name, table in tables.items()}
    return "{" + ",\n".join(f'"{name}": {{\n{text}\n}}' for name, text in rows.items()) + "}\n"


if __name__ == "__main__":
    if len(sys.argv) != 2 or sys.argv[1].startswith("-"):
        sys.exit(__doc__)
    Path(sys.argv[1]).write_text(record(Site(fixture.DEVICES)["pi1"]))
