#!/usr/bin/python3
"""archive.py DOCKERFILE ROOT CONTEXT ARCHITECTURE VERSION: writes an archive for `docker load` with the images of the five
services to standard output. It runs no programs of the images, so they can be for another processor architecture.

ROOT is the file system of the lowest layer. What the images contain besides, and how they start, is read from the Dockerfile.
Of it this knows only what compose/Dockerfile needs: RUN changes only /etc, /run and /var, and must come before all COPY.
"""
import hashlib
import io
import json
import os
import pathlib
import re
import subprocess
import sys
import tarfile
import time

DOCKERFILE, ROOT, CONTEXT, ARCHITECTURE, VERSION = sys.argv[1:]
TIME = int(os.environ["SOURCE_DATE_EPOCH"])


def instructions(text):
    """Yields the name and the value of each instruction."""
    lines = [line for line in text.splitlines() if not line.lstrip().startswith("#")]
    for instruction in re.sub(r"\\\n", "", "\n".join(lines)).splitlines():
        if instruction.strip():
            yield instruction.split(maxsplit=1)


def run(command):
    """Runs a command of the Dockerfile with this machine's programs, but with the image's files in /etc, /run and /var."""
    script = 'for folder in etc run var; do mkdir -p "$0/$folder"; mount --bind "$0/$folder" "/$folder"; done; eval "$1"'
    subprocess.run(["unshare", "-m", "--propagation", "private", "sh", "-ec", script, ROOT, command], check=True)


class Layer:
    """A layer, as a file beside ROOT. The same files always give the same bytes."""

    def __init__(self, name, sources):
        self.path = f"{ROOT}.{name}"
        with tarfile.open(self.path, "w", format=tarfile.PAX_FORMAT) as archive:
            for parent in sorted({str(parent) for _, target in sources for parent in pathlib.PurePath(target).parents} - {"."}):
                folder = tarfile.TarInfo(parent)
                folder.type, folder.mode = tarfile.DIRTYPE, 0o755
                archive.addfile(self.normalized(folder))
            for source, target in sources:
                archive.add(source, target, filter=self.normalized)
        with open(self.path, "rb") as file:
            self.digest = hashlib.file_digest(file, "sha256").hexdigest()

    @staticmethod
    def normalized(entry):
        entry.mtime, entry.uname, entry.gname = TIME, "", ""
        return entry


class Stage:
    """A build target: its layers and what the image's configuration says."""

    def __init__(self, parent=None):
        self.layers = list(parent.layers) if parent else []
        self.config = json.loads(json.dumps(parent.config)) if parent else {"WorkingDir": "/"}

    def copy(self, name, value):
        source, target = value.split()
        if not self.layers:
            self.layers.append(Layer("base", [(ROOT, ".")]))
        source = os.path.join(CONTEXT, source)
        if os.path.isdir(source):
            sources = [(os.path.join(source, file), f"{target}{file}".lstrip("/")) for file in sorted(os.listdir(source))]
        else:
            sources = [(source, f"{target}{os.path.basename(source)}".lstrip("/"))]
        self.layers.append(Layer(f"{name}.{len(self.layers)}", sources))

    def image(self):
        return json.dumps({
            "architecture": ARCHITECTURE, "os": "linux", **({"variant": "v8"} if ARCHITECTURE == "arm64" else {}),
            "created": time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(TIME)), "config": self.config,
            "rootfs": {"type": "layers", "diff_ids": [f"sha256:{layer.digest}" for layer in self.layers]},
        }).encode()


def stages():
    """The stages after the first one, which only installs the packages that ROOT has already."""
    found, stage, name = {}, None, None
    with open(DOCKERFILE, encoding="utf-8") as file:
        text = file.read()
    for instruction, value in instructions(text):
        if instruction == "FROM":
            parent, _, name = value.split()
            stage = Stage(found.get(parent)) if name != "packages" else None
            found[name] = stage
        elif stage is None:
            continue
        elif instruction == "RUN":
            if not stage.layers:
                run(value)
        elif instruction == "COPY":
            stage.copy(name, value)
        elif instruction == "ENV":
            stage.config.setdefault("Env", []).append(value)
        elif instruction == "LABEL":
            stage.config.setdefault("Labels", {}).update([value.split("=", 1)])
        elif instruction == "USER":
            stage.config["User"] = value
        elif instruction in ("ENTRYPOINT", "CMD"):
            stage.config[instruction.capitalize()] = json.loads(value)
        else:
            sys.exit(f"{DOCKERFILE}: archive.py doesn't know {instruction}")
    return {name: stage for name, stage in found.items() if stage and "Entrypoint" in stage.config}


def main():
    manifest, written = [], set()
    with tarfile.open(fileobj=sys.stdout.buffer, mode="w|") as archive:
        def add(name, content, size):
            if name not in written:
                written.add(name)
                entry = tarfile.TarInfo(name)
                entry.size, entry.mtime = size, TIME
                archive.addfile(entry, content)

        for name, stage in stages().items():
            config = stage.image()
            digest = hashlib.sha256(config).hexdigest()
            for layer in stage.layers:
                with open(layer.path, "rb") as file:
                    add(f"{layer.digest}/layer.tar", file, os.path.getsize(layer.path))
            add(f"{digest}.json", io.BytesIO(config), len(config))
            manifest.append({"Config": f"{digest}.json", "RepoTags": [f"poise/{name}:{VERSION}"],
                             "Layers": [f"{layer.digest}/layer.tar" for layer in stage.layers]})
        listing = json.dumps(manifest).encode()
        add("manifest.json", io.BytesIO(listing), len(listing))


main()
