#!/usr/bin/python3
"""archive.py ARCHITECTURE VERSION DOCKERFILE ROOT CONTEXT [DOCKERFILE ROOT CONTEXT]...: writes an archive for `docker load` with
the images of the Dockerfiles to standard output. It runs no programs of the images, so they can be for another CPU architecture.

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
import tempfile
import time

ARCHITECTURE, VERSION, *SOURCES = sys.argv[1:]
TIME = int(os.environ["SOURCE_DATE_EPOCH"])
BUFFER = 1 << 20


def instructions(text):
    """Yields the name and the value of each instruction."""
    lines = [line for line in text.splitlines() if not line.lstrip().startswith("#")]
    for instruction in re.sub(r"\\\n", "", "\n".join(lines)).splitlines():
        if instruction.strip():
            yield instruction.split(maxsplit=1)


def run(root, command):
    """Runs a command of the Dockerfile with this machine's programs, but with the image's files in /etc, /run and /var."""
    script = 'for folder in etc run var; do mkdir -p "$0/$folder"; mount --bind "$0/$folder" "/$folder"; done; eval "$1"'
    subprocess.run(["unshare", "-m", "--propagation", "private", "sh", "-ec", script, root, command], check=True)


class Layer:
    """A layer, as a temporary file. The same files always give the same bytes."""

    def __init__(self, sources):
        self.file = tempfile.TemporaryFile()
        with tarfile.open(fileobj=self.file, mode="w", format=tarfile.PAX_FORMAT) as archive:
            for parent in sorted({str(parent) for _, target in sources for parent in pathlib.PurePath(target).parents} - {"."}):
                folder = tarfile.TarInfo(parent)
                folder.type, folder.mode = tarfile.DIRTYPE, 0o755
                archive.addfile(self.normalized(folder))
            for source, target in sources:
                archive.add(source, target, filter=self.normalized)
        self.size = self.file.tell()
        self.file.seek(0)
        self.digest = hashlib.file_digest(self.file, "sha256").hexdigest()

    @staticmethod
    def normalized(entry):
        entry.mtime, entry.uname, entry.gname = TIME, "", ""
        return None if entry.name.endswith("/__pycache__") else entry


class Stage:
    """A build target: its layers and what the image's configuration says."""

    def __init__(self, parent=None):
        self.layers = list(parent.layers) if parent else []
        self.config = json.loads(json.dumps(parent.config)) if parent else {"WorkingDir": "/"}

    def copy(self, root, context, value):
        source, target = value.split()
        if not self.layers:
            self.layers.append(Layer([(root, ".")]))
        source = os.path.join(context, source)
        if os.path.isdir(source):
            sources = [(os.path.join(source, file), f"{target}{file}".lstrip("/")) for file in sorted(os.listdir(source))]
        else:
            sources = [(source, f"{target}{os.path.basename(source)}".lstrip("/"))]
        self.layers.append(Layer(sources))

    def image(self):
        return json.dumps({
            "architecture": ARCHITECTURE, "os": "linux", **({"variant": "v8"} if ARCHITECTURE == "arm64" else {}),
            "created": time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(TIME)), "config": self.config,
            "rootfs": {"type": "layers", "diff_ids": [f"sha256:{layer.digest}" for layer in self.layers]},
        }).encode()


def stages(dockerfile, root, context):
    """The stages after the first one, which only installs the packages that ROOT has already."""
    found, stage, name = {}, None, None
    with open(dockerfile, encoding="utf-8") as file:
        text = file.read()
    for instruction, value in instructions(text):
        if instruction == "FROM":
            parent, _, name = value.split()
            stage = Stage(found.get(parent)) if name != "packages" else None
            found[name] = stage
        elif stage is None:
            continue
        elif instruction == "RUN":
            if stage.layers:
                sys.exit(f"{dockerfile}: archive.py can't run a command after COPY: move it up: RUN {value}")
            run(root, value)
        elif instruction == "COPY":
            stage.copy(root, context, value)
        elif instruction == "ENV":
            stage.config.setdefault("Env", []).extend(value.split())
        elif instruction == "LABEL":
            stage.config.setdefault("Labels", {}).update([value.split("=", 1)])
        elif instruction == "USER":
            stage.config["User"] = value
        elif instruction in ("ENTRYPOINT", "CMD"):
            stage.config[instruction.capitalize()] = json.loads(value)
        else:
            sys.exit(f"{dockerfile}: archive.py doesn't know {instruction}")
    return {name: stage for name, stage in found.items() if stage and stage.config.keys() & {"Entrypoint", "Cmd"}}


def main():
    manifest, written, images = [], set(), {}
    for first in range(0, len(SOURCES), 3):
        images |= stages(*SOURCES[first:first + 3])
    with tarfile.open(fileobj=sys.stdout.buffer, mode="w|", bufsize=BUFFER, copybufsize=BUFFER) as archive:
        def add(name, content, size):
            if name not in written:
                written.add(name)
                entry = tarfile.TarInfo(name)
                entry.size, entry.mtime = size, TIME
                archive.addfile(entry, content)

        for name, stage in images.items():
            config = stage.image()
            digest = hashlib.sha256(config).hexdigest()
            for layer in stage.layers:
                layer.file.seek(0)
                add(f"{layer.digest}/layer.tar", layer.file, layer.size)
            add(f"{digest}.json", io.BytesIO(config), len(config))
            manifest.append({"Config": f"{digest}.json", "RepoTags": [f"poise/{name}:{VERSION}"],
                             "Layers": [f"{layer.digest}/layer.tar" for layer in stage.layers]})
        listing = json.dumps(manifest).encode()
        add("manifest.json", io.BytesIO(listing), len(listing))


main()
