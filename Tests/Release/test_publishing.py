"""What makes the folder of a release, tried without a build: the key, the signature, the SBOM, licences and sources."""

import functools
import hashlib
import http.server
import io
import json
import os
import pty
import shutil
import subprocess
import sys
import tarfile
import threading
from collections.abc import Iterator
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parents[2]
FUNCTIONS = f'for part in lab/common lab/base release/packing release/publishing; do . "{ROOT}/compose/$part.sh"; done; "$@"'
Result = subprocess.CompletedProcess[str]


def run(*command: str | Path, cwd: Path | None = None, typed: str = "") -> Result:
    environment = {name: value for name, value in os.environ.items() if not name.startswith(("MAKE", "POISE_"))}
    return subprocess.run(command, cwd=cwd, input=typed, capture_output=True, text=True, timeout=300, check=False,
                          env=environment | {"SOURCE_DATE_EPOCH": "1"})


def call(*words: str | Path) -> Result:
    return run("bash", "-euo", "pipefail", "-c", FUNCTIONS, "release", *words)


def passed(result: Result) -> str:
    assert result.returncode == 0, result.stdout + result.stderr
    return result.stdout


def failed(result: Result) -> str:
    assert result.returncode != 0, result.stdout
    return result.stderr


def write(path: Path, content: str | bytes) -> Path:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_bytes(content.encode() if isinstance(content, str) else content)
    return path


def archive_of(name: str, text: str) -> bytes:
    content = io.BytesIO()
    with tarfile.open(fileobj=content, mode="w:gz") as archive:
        entry = tarfile.TarInfo(name)
        entry.size = len(text)
        archive.addfile(entry, io.BytesIO(text.encode()))
    return content.getvalue()


def names_in(path: Path) -> set[str]:
    with tarfile.open(path) as archive:
        return {name.partition("/")[2] for name in archive.getnames()}


def make_key(path: Path, password: str = "") -> Path:
    passed(run("minisign", "-G", *([] if password else ["-W"]), "-s", path, "-p", path.with_suffix(".pub"), typed=f"{password}\n" * 2))
    return path


def test_a_wrong_key_fails_before_the_build(tmp_path: Path) -> None:
    checkout = tmp_path / "checkout"
    for folder in ("compose/lab", "compose/release", "scripts"):
        shutil.copytree(ROOT / folder, checkout / folder)
    shutil.copy(ROOT / "Makefile", checkout)
    write(checkout / "Sources/Shared/Contracts/Service/Version.swift", 'let poiseVersion = "1.2.3"')
    (tmp_path / "link.key").symlink_to(make_key(checkout / "inside.key"))
    make_key(tmp_path / "alone.key").with_suffix(".pub").unlink()
    shutil.copy(checkout / "inside.pub", make_key(tmp_path / "mixed.key").with_suffix(".pub"))
    for name in ("text.key", "text.pub"):
        write(tmp_path / name, "no key\n")
    for key, error in [("../absent.key", "doesn't exist"), ("inside.key", "is in the checkout"), ("../link.key", "is in the checkout"),
                       ("../alone.key", "alone.pub is missing"), ("../mixed.key", "is not the public key"),
                       ("../mixed.pub", "ends with .key"), ("../text.key", "can't sign")]:
        assert error in failed(run("make", "release", "ARCH=arm64", f"KEY={key}", cwd=checkout))
    assert not (checkout / ".build-release").exists()


def test_a_password_is_asked_for_on_a_terminal(tmp_path: Path) -> None:
    key = make_key(tmp_path / "secret.key", "open sesame")
    assert "type that on a terminal" in failed(call("check_key", key))
    ours, theirs = pty.openpty()
    with subprocess.Popen(["bash", "-ec", FUNCTIONS, "release", "check_key", key], stdin=theirs, stdout=theirs, stderr=theirs) as process:
        os.close(theirs)
        shown = b""
        while b"Password" not in shown:
            shown += os.read(ours, 100)
        os.write(ours, b"open sesame\n")
        assert process.wait(300) == 0
    os.close(ours)


def test_a_signed_folder_passes_minisign_and_sha256sum(tmp_path: Path) -> None:
    key, folder = make_key(tmp_path / "secret.key"), tmp_path / "publish"
    installers = ["poise-1.2.3-arm64.run", "poise-client-1.2.3-arm64.run"]
    for name in [*installers, "LICENSE", "qualification.md", "SHA256SUMS.minisig"]:
        write(folder / name, name)
    passed(call("sign_folder", folder, "1.2.3", key))
    assert "Poise 1.2.3" in passed(run("minisign", "-Vm", "SHA256SUMS", "-p", "release.pub", cwd=folder))
    checked = passed(run("sha256sum", "--check", "--strict", "SHA256SUMS", cwd=folder))
    assert [line.split(":")[0] for line in checked.splitlines()] == ["LICENSE", "install.sh", *installers, "release.pub"]
    script = (folder / "install.sh").read_text()
    assert passed(run("sha256sum", *installers, cwd=folder)) in script
    assert "@VERSION@" not in script and "@CHECKSUMS@" not in script
    write(folder / "poise-1.2.2-arm64.run", "earlier")
    assert "poise-1.2.2-arm64.run" in failed(call("sign_folder", folder, "1.2.3", key))


def test_the_file_for_laptops_has_the_licence_and_is_no_installer_for_devices(tmp_path: Path) -> None:
    write(tmp_path / "payload/command.tar.gz", archive_of("./SOURCES", "the note"))
    client, files = tmp_path / "poise-client-1.2.3-arm64.run", tmp_path / "files"
    passed(call("pack_client", tmp_path / "payload", "1.2.3", client))
    passed(run("sh", client, "--extract", files))
    assert sorted(os.listdir(files)) == ["LICENSE", "SOURCES", "VERSION", "command.tar.gz", "install", "parts"]
    assert (files / "SOURCES").read_text() == "the note"
    assert client.read_bytes().startswith(b"#!/bin/sh\n# Installs Poise 1.2.3 on a laptop: sh ")


def test_only_the_pinned_criu_is_taken(tmp_path: Path) -> None:
    pinned = passed(call("eval", "echo $CRIU_VERSION")).strip()
    record = write(tmp_path / "root/var/lib/dpkg/status.d/criu", f"Package: criu\nVersion: {pinned}-7+b1\n")
    passed(call("check_criu_version", tmp_path / "root", "criu"))
    write(record, f"Package: criu\nVersion: {pinned}.1-1\n")
    assert "warning" in call("check_criu_version", tmp_path / "root", "docker.io,criu/sid").stderr and record.exists()
    assert f"write CRIU_VERSION={pinned}.1 in" in failed(call("check_criu_version", tmp_path / "root", "criu"))
    assert not (tmp_path / "root").exists()


class Build:
    """The records of a build with a rebuilt Go program and the Swift runtime, and a mirror with their sources."""

    def __init__(self, folder: Path, mirror: str) -> None:
        self.folder, self.mirror, self.result = folder, mirror, folder / "publish"
        self.control = write(folder / "arm64/packages/images/tool.control", "Package: tool\nSource: tools (1:2.0-1)\nVersion: 1:2.0-1+b4\n"
                             "Architecture: arm64\nBuilt-Using: glibc (= 2.41-1)\nStatic-Built-Using: golang-1.21 (= 1.21.3-1), yamux (= 1-1)\n")
        write(self.control.with_suffix(".copyright"), "Files: *\nLicense: GPL-2+\n text\n\nFiles: debian/*\nLicense: Expat\n")
        write(folder / "arm64/packages/swift-runtime/swiftlang.control", "Package: swiftlang\nVersion: 6.2-1\nArchitecture: source\n")
        write(folder / "arm64/common-licenses/GPL-2", "text")
        write(folder / "arm64/swift/checkouts/log/LICENSE.txt", "Apache License\n Version 2.0")
        write(folder / "arm64/swift/workspace-state.json", json.dumps({"object": {"dependencies": [{
            "packageRef": {"identity": "log", "kind": "remoteSourceControl", "location": "https://example.org/log"},
            "state": {"checkoutState": {"revision": "abc", "version": "1.0.0"}}, "subpath": "log"}]}}))
        write(folder / "own.tar.gz", "Poise")
        self.sources = {"tools": ("1:2.0-1", "GPL-2+"), "glibc": ("2.41-1", "LGPL-2.1+"), "golang-1.24": ("1.24.4-1", "BSD-3-clause"),
                        "yamux": ("1-1", "MPL-2.0"), "swiftlang": ("6.2-1", "Apache-2.0")}

    def serve(self) -> None:
        index = ""
        for name, (version, licence) in self.sources.items():
            index += f"Package: {name}\nVersion: {version}\nDirectory: pool\nChecksums-Sha256:\n"
            for file, content in {f"{name}.orig.tar.gz": name.encode(),
                                  f"{name}.debian.tar.gz": archive_of("debian/copyright", f"Files: *\nLicense: {licence}\n")}.items():
                write(self.folder / "pool" / file, content)
                index += f" {hashlib.sha256(content).hexdigest()} {len(content)} {file}\n"
            index += "\n"
        write(self.folder / "lists/main_Sources", index)

    def collect(self, *options: str) -> Result:
        shutil.rmtree(self.result, ignore_errors=True)
        write(self.result / "poise-1.2.3-arm64.run", "installer")
        return run(sys.executable, ROOT / "compose/release/inventory.py", "--version=1.2.3", "--commit=abc", "--own-sources=own.tar.gz",
                   "--mirror", self.mirror, "--indexes=lists", "--cache=cache", "--folder=publish", *options, "arm64", cwd=self.folder)


@pytest.fixture
def build(tmp_path: Path) -> Iterator[Build]:
    handler = functools.partial(http.server.SimpleHTTPRequestHandler, directory=str(tmp_path))
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield Build(tmp_path, f"http://127.0.0.1:{server.server_port}")
        server.shutdown()


def test_each_component_has_its_entry_its_licence_and_its_source(build: Build) -> None:
    build.serve()
    passed(build.collect())
    components = json.loads((build.result / "poise-1.2.3-arm64.cdx.json").read_text())["components"]
    assert {each["purl"]: [next(iter(entry["license"].values())) for entry in each["licenses"]] for each in components} == {
        "pkg:deb/debian/tool@1:2.0-1%2Bb4?arch=arm64": ["GPL-2+"], "pkg:deb/debian/glibc@2.41-1?arch=source": ["LGPL-2.1+"],
        "pkg:deb/debian/golang-1.21@1.21.3-1?arch=source": ["BSD-3-clause"], "pkg:deb/debian/yamux@1-1?arch=source": ["MPL-2.0"],
        "pkg:deb/debian/swiftlang@6.2-1?arch=source": ["Apache-2.0"], "pkg:swift/example.org/log@1.0.0": ["Apache-2.0"]}
    named = {fact["value"] for each in components for fact in each["properties"] if fact["name"] == "poise:licence-file"}
    assert len(named) == len(components)
    assert names_in(build.result / "poise-1.2.3-licences.tar.gz") == named | {"common-licenses/GPL-2"}
    assert names_in(build.result / "poise-1.2.3-sources.tar") == {"own.tar.gz"} | {
        f"debian/{name}/{name}.{kind}.tar.gz" for name in ("tools", "glibc", "yamux") for kind in ("orig", "debian")}
    note = passed(call("sources_note", *build.folder.glob("arm64/packages/*/*.control")))
    assert note.split("\n\n")[-1].split() == ["glibc=2.41-1", "golang-1.21=1.21.3-1", "swiftlang=6.2-1", "tools=1:2.0-1", "yamux=1-1"]


@pytest.mark.parametrize(("name", "advice"), [("tools", "build again"), ("glibc", "build again"), ("yamux", "(MPL-2.0) may ask for it"),
                                              ("swiftlang", "the toolchain has brought")])
def test_another_version_is_not_the_source(build: Build, name: str, advice: str) -> None:
    build.sources[name] = ("99-1", build.sources[name][1])
    build.serve()
    error = failed(build.collect("--trial"))
    assert f"no longer has the source of {name}" in error and advice in error


def test_a_source_that_is_altered_is_not_packed(build: Build) -> None:
    build.serve()
    for folder in ("pool", "cache"):
        write(build.folder / folder / "tools.orig.tar.gz", "altered")
    assert "pool/tools.orig.tar.gz" in failed(build.collect())
    passed(build.collect("--trial"))
    assert "pool/tools.orig.tar.gz" in (build.result / "DO-NOT-PUBLISH.txt").read_text()
    assert "debian/tools/tools.orig.tar.gz" not in names_in(build.result / "poise-1.2.3-sources.tar")
    write(build.folder / "cache/tools.orig.tar.gz", "tools")
    passed(build.collect())
    assert not (build.result / "DO-NOT-PUBLISH.txt").exists()
