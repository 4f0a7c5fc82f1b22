"""The installer of a release, unpacked. If POISE_INSTALLER names one, the lab takes all of Poise from it."""

import contextlib
import fcntl
import functools
import hashlib
import io
import json
import os
import platform
import re
import shutil
import subprocess
import tarfile
from collections.abc import Callable
from pathlib import Path

#: This machine's CPU, as Debian and the names of installers call it.
ARCHITECTURE = {"x86_64": "amd64", "aarch64": "arm64"}.get(platform.machine(), platform.machine())
OTHER_ARCHITECTURE = "arm64" if ARCHITECTURE == "amd64" else "amd64"
UNPACKED = Path(os.environ.get("LAB_CACHE", "/var/cache/poise-lab"), "installers")
#: Each takes up to 1 GB.
KEPT_INSTALLERS = 4


def checksum(path: str | Path) -> str:
    with open(path, "rb") as file:
        return hashlib.file_digest(file, "sha256").hexdigest()


def installers_in(folder: Path) -> dict[tuple[str, str], Path]:
    """Those for devices in a folder of `make release`, by their versions and architectures."""
    names = (re.fullmatch(r"poise-(\d.*)-(amd64|arm64)\.run", path.name) for path in sorted(folder.iterdir()))
    return {(name[1], name[2]): folder / name[0] for name in names if name}


class InstallerFile:
    """Its parts are in a folder that is named after its checksum. So their paths change if the file does."""

    def __init__(self, source: str) -> None:
        self.folder = UNPACKED / checksum(source)[:16]
        self.path = self.made(os.path.basename(source), lambda target: shutil.copy(source, target))
        self.folder.touch()
        for old in sorted(UNPACKED.iterdir(), key=lambda path: -path.stat().st_mtime)[KEPT_INSTALLERS:]:
            shutil.rmtree(old, ignore_errors=True)
        self.files = self.made("files", lambda target: subprocess.run(["sh", self.path, "--extract", target], check=True))
        self.version = (self.files / "VERSION").read_text().strip()

    def made(self, name: str, make: Callable[[Path], object]) -> Path:
        """The path of a part. If it is missing, `make` writes it to the path that it gets."""
        path, partial = self.folder / name, self.folder / "partial"
        self.folder.mkdir(parents=True, exist_ok=True)
        with open(self.folder / "lock", "w") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            if not path.exists():
                subprocess.run(["rm", "-rf", partial], check=True)
                make(partial)
                partial.rename(path)
        return path

    def images(self) -> Path:
        packed = self.files / "images.tar.zst"
        return self.made("images.tar", lambda target: subprocess.run(["zstd", "-dq", packed, "-o", target], check=True))

    def images_with(self, other: str) -> Path:
        """An archive for `docker load` with its images and those of another archive, all with the tag `dev`."""
        archives = [self.images(), Path(other)]
        return self.made(f"with-{checksum(other)[:16]}.tar", lambda target: join_archives(archives, target))

    def program(self, name: str) -> list[str]:
        """The command that starts `poise` or a service on this machine, with the libraries that it brings along."""
        if name == "poise":
            unpack = ["tar", "-xzf", str(self.files / "command.tar.gz")]
            folder = self.made("command", lambda target: subprocess.run([*unpack, f"--one-top-level={target}"], check=True))
            return [str(folder / "poise")]
        images = self.images()
        root = self.made("root", lambda target: unpack_layers(images, target))
        system = next(root.glob("usr/lib/*-linux-gnu"))
        return [str(next(system.glob("ld-linux*"))), "--library-path", f"{root}/usr/local/lib/poise:{system}",
                f"{root}/usr/local/bin/{name}"]


def manifest_of(archive: tarfile.TarFile) -> list[dict]:
    return json.load(archive.extractfile("manifest.json") or io.BytesIO())


def join_archives(paths: list[Path], target: Path, version: str = "dev") -> None:
    """Writes one archive with the images of all, which get this version as their tag."""
    manifest, written = [], {"manifest.json"}
    with contextlib.ExitStack() as files:
        joined = files.enter_context(tarfile.open(target, "w"))
        for archive in (files.enter_context(tarfile.open(path)) for path in paths):
            for image in manifest_of(archive):
                manifest.append(image | {"RepoTags": [f"{tag.split(':')[0]}:{version}" for tag in image["RepoTags"]]})
            for entry in archive:
                if entry.name not in written:
                    written.add(entry.name)
                    joined.addfile(entry, archive.extractfile(entry))
        listing, entry = json.dumps(manifest).encode(), tarfile.TarInfo("manifest.json")
        entry.size = len(listing)
        joined.addfile(entry, io.BytesIO(listing))


def unpack_layers(images: Path, target: Path) -> None:
    """All images into one folder: they differ only in the programs that they add."""
    target.mkdir()
    with tarfile.open(images) as archive:
        layers = dict.fromkeys(layer for image in manifest_of(archive) for layer in image["Layers"])
    for layer in layers:
        subprocess.run(["bash", "-o", "pipefail", "-c", 'tar -xOf "$0" "$1" | tar -xC "$2"', images, layer, target], check=True)


@functools.cache
def release() -> InstallerFile | None:
    """That of POISE_INSTALLER. Without one the lab has the build of this checkout."""
    path = os.environ.get("POISE_INSTALLER")
    if path and not os.path.isfile(path):
        raise SystemExit(f"POISE_INSTALLER={path} is no file: name an installer of make release")
    return InstallerFile(path) if path else None


def installed_version() -> str:
    """The version of Poise on the devices of a test's cluster."""
    installer = release()
    return installer.version if installer else "dev"


def kept_installer() -> str:
    """Where such a device keeps its installer."""
    return f"/var/lib/poise-install/poise-{installed_version()}.run"
