#!/usr/bin/python3
"""Writes what a release says of the software that it contains: an SBOM for each architecture, an archive with the
licences, and one with the sources. scripts/release has recorded the packages, in a folder for each architecture.
"""

import argparse
import hashlib
import io
import json
import os
import re
import subprocess
import sys
import tarfile
import time
import uuid
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, NamedTuple
from urllib.parse import quote

#: Their licences are shipped, but not their large sources. Swift's licences don't ask for them, and all that an
#: installer has of Linux is source code already.
WITHOUT_SOURCES = {"swiftlang", "linux"}
#: Licences that ask for the source, by their names in Debian's copyright files. It matters only if a source is gone.
COPYLEFT = re.compile(r"GPL|GFDL|\b(MPL|EPL|CPL|CDDL|EUPL|OSL|Artistic|Sleepycat|Mozilla|Eclipse)", re.IGNORECASE)
#: Many hosts of downloads take no larger file.
LARGEST_FILE = 2_000_000_000
NOT_FOR_PUBLISHING = "DO-NOT-PUBLISH.txt"

Json = dict[str, Any]


class Source(NamedTuple):
    name: str
    version: str


class SourceFile(NamedTuple):
    path: str
    sha256: str

    @property
    def name(self) -> str:
        return os.path.basename(self.path)


@dataclass
class Package:
    """A Debian package whose files are shipped, or a source package that is compiled into such a one."""

    name: str
    version: str
    architecture: str
    source: Source
    copyright: str = ""
    #: Debian keeps the sources that Built-Using names, but not those that only Static-Built-Using names.
    may_be_gone: bool = False
    #: Whose copyright file it has, if its own source is gone.
    successor: Source | None = None
    parts: set[str] = field(default_factory=set)
    contains: set[str] = field(default_factory=set)

    @property
    def purl(self) -> str:
        return f"pkg:deb/debian/{quote(self.name)}@{quote(self.version, safe=':')}?arch={self.architecture}"

    @property
    def licence_path(self) -> str:
        return f"debian/{self.name}_{self.version.split(':')[-1]}/copyright"


class SwiftPackage(NamedTuple):
    name: str
    version: str
    address: str
    revision: str
    licences: list[Path]

    @property
    def purl(self) -> str:
        return f"pkg:swift/{self.address.split('://')[-1].removesuffix('.git')}@{self.version}"


def paragraphs(text: str) -> Iterator[dict[str, str]]:
    """Reads the format of Debian's control files."""
    for paragraph in re.split(r"\n[ \t]*\n", text):
        if fields := re.findall(r"^([\w-]+):[ \t]*(.*(?:\n[ \t].*)*)", paragraph, re.MULTILINE):
            yield dict(fields)


def licence_names(copyright_file: str) -> list[str]:
    """The licences of a package's own files. Empty if its copyright file is free text."""
    names = {fields["License"].split("\n")[0].strip() for fields in paragraphs(copyright_file)
             if "License" in fields and not fields.get("Files", "debian/").strip().startswith("debian/")}
    return sorted(names - {""})


def read_debian_packages(work: Path) -> list[Package]:
    found: dict[str, Package] = {}
    for control in sorted(work.glob("packages/*/*.control")):
        fields = next(paragraphs(control.read_text()))
        name, _, version = fields.get("Source", fields["Package"]).partition(" ")
        source = Source(name, version.strip("()") or fields["Version"])
        package = Package(fields["Package"], fields["Version"], fields["Architecture"], source)
        package = found.setdefault(package.purl, package)
        package.parts.add(control.parent.name)
        if control.with_suffix(".copyright").exists():
            package.copyright = control.with_suffix(".copyright").read_text(errors="replace")
        for relation in ("Built-Using", "Static-Built-Using"):
            for name, version in re.findall(r"([^\s,]+) \(= (\S+)\)", fields.get(relation, "")):
                inner = Package(name, version, "source", Source(name, version), may_be_gone=True)
                inner = found.setdefault(inner.purl, inner)
                inner.may_be_gone &= relation == "Static-Built-Using"
                inner.parts.add(control.parent.name)
                package.contains.add(inner.purl)
    return [found[purl] for purl in sorted(found)]


def read_swift_packages(work: Path) -> list[SwiftPackage]:
    found = []
    for dependency in json.loads((work / "swift/workspace-state.json").read_text())["object"]["dependencies"]:
        reference, checkout = dependency["packageRef"], work / "swift/checkouts" / dependency["subpath"]
        if reference["kind"] == "fileSystem":
            continue
        state = dependency["state"]["checkoutState"]
        licences = sorted([*checkout.glob("LICENSE*"), *checkout.glob("NOTICE*")])
        if not licences:
            sys.exit(f"{checkout} has no file LICENSE: find out whether Poise may contain this package")
        found.append(SwiftPackage(reference["identity"], state.get("version", state["revision"]), reference["location"],
                                  state["revision"], licences))
    return found


def sha256_of(path: Path) -> str:
    with path.open("rb") as file:
        return hashlib.file_digest(file, "sha256").hexdigest()


class Mirror:
    """The source packages of a Debian mirror. Downloads are kept for the next release."""

    def __init__(self, address: str, indexes: Path, cache: Path) -> None:
        self.address, self.cache = address.rstrip("/"), cache.resolve()
        self.files: dict[Source, list[SourceFile]] = {}
        # In reverse order Debian 13 comes before sid.
        for index in sorted(indexes.glob("*_Sources"), reverse=True):
            for fields in paragraphs(index.read_text(errors="replace")):
                lines = (line.split() for line in fields["Checksums-Sha256"].strip().splitlines())
                files = [SourceFile(f"{fields['Directory']}/{name}", checksum) for checksum, _, name in lines]
                self.files.setdefault(Source(fields["Package"], fields["Version"]), files)

    def successor(self, source: Source) -> Source | None:
        """Another version of a package. Its name may end with another number, as that of Go's compiler does."""
        family = source.name.rstrip("0123456789.")
        relatives = [other for other in self.files if other.name.rstrip("0123456789.") == family]
        return min(relatives, key=lambda other: other.name != source.name, default=None)

    def download(self, file: SourceFile) -> Path | None:
        """None if that fails. The reason is printed."""
        path = self.cache / file.name
        if path.exists() and sha256_of(path) == file.sha256:
            return path
        self.cache.mkdir(parents=True, exist_ok=True)
        path.unlink(missing_ok=True)
        # It has apt's proxies and credentials, and compares the checksum.
        result = subprocess.run(["/usr/lib/apt/apt-helper", "-o", "APT::Sandbox::User=root", "download-file",
                                 f"{self.address}/{file.path}", path, f"SHA256:{file.sha256}"],
                                capture_output=True, text=True, check=False)
        print(file.name if result.returncode == 0 else result.stderr.partition("\n")[0], flush=True)
        return path if result.returncode == 0 else None

    def copyright(self, source: Source) -> str:
        archives = [file for file in self.files[source] if ".tar." in file.name and ".orig" not in file.name]
        for file in archives:
            path = self.download(file) or sys.exit(f"can't download {file.name}: try again, or set LAB_MIRROR to another mirror")
            with tarfile.open(path) as archive:
                for entry in archive:
                    if re.fullmatch(r"([^/]+/)?debian/copyright", entry.name) and (content := archive.extractfile(entry)):
                        return content.read().decode(errors="replace")
        sys.exit(f"the source of {source.name} {source.version} has no debian/copyright: teach inventory.py where its licence is")


def add_copyright(package: Package, mirror: Mirror) -> None:
    """Gives a package its copyright file. Fails if it can't be published, because its source is gone."""
    if package.source in mirror.files:
        package.copyright = package.copyright or mirror.copyright(package.source)
        return
    what = f"the mirror no longer has the source of {package.source.name} {package.source.version}"
    if package.parts <= {"poise-runtime", "swift-runtime"}:
        sys.exit(f"{what}, which the toolchain has brought. Remove the folder swift of LAB_CACHE (/var/cache/poise-lab), and build again")
    if package.source.name in WITHOUT_SOURCES and package.copyright:
        return
    if not package.may_be_gone:
        sys.exit(f"{what}. If Debian has replaced it during the build, build again. Otherwise set LAB_MIRROR to another mirror")
    package.successor = mirror.successor(package.source)
    package.copyright = mirror.copyright(package.successor) if package.successor else ""
    names = licence_names(package.copyright)
    if not names or any(COPYLEFT.search(name) for name in names):
        sys.exit(f"{what}, and its licence ({', '.join(names) or 'unknown'}) may ask for it. Set LAB_MIRROR to a mirror that has it")


def properties(*pairs: tuple[str, str]) -> list[Json]:
    return [{"name": f"poise:{name}", "value": value} for name, value in pairs]


def debian_component(package: Package) -> Json:
    facts = [("part", part) for part in sorted(package.parts)]
    facts += [("source", "=".join(package.source)), ("licence-file", package.licence_path)]
    if package.successor:
        facts.append(("licence-taken-from", "=".join(package.successor)))
    return {"type": "library", "bom-ref": package.purl, "supplier": {"name": "Debian"}, "name": package.name,
            "version": package.version, "purl": package.purl, "properties": properties(*facts),
            "licenses": [{"license": {"name": name}} for name in licence_names(package.copyright)]}


def swift_component(package: SwiftPackage) -> Json:
    is_apache = re.search(r"Apache License\s+Version 2\.0", package.licences[0].read_text())
    return {"type": "library", "bom-ref": package.purl, "name": package.name, "version": package.version,
            "purl": package.purl, "licenses": [{"license": {"id": "Apache-2.0"}}] if is_apache else [],
            "externalReferences": [{"type": "vcs", "url": package.address}],
            "properties": properties(("part", "swift-packages"), ("revision", package.revision),
                                     ("licence-file", f"swift/{package.name}/{package.licences[0].name}"))}


def sbom(installer: Path, version: str, commit: str, debian: list[Package], swift: list[SwiftPackage]) -> Json:
    """In the format CycloneDX. The same installer gives the same document."""
    checksum = sha256_of(installer)
    components = [*map(debian_component, debian), *map(swift_component, swift)]
    inner = {purl for package in debian for purl in package.contains}
    return {
        "bomFormat": "CycloneDX", "specVersion": "1.6", "version": 1,
        "serialNumber": uuid.uuid5(uuid.NAMESPACE_OID, checksum).urn,
        "metadata": {
            "timestamp": time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(build_time())),
            "component": {"type": "application", "bom-ref": installer.name, "name": "poise", "version": version,
                          "hashes": [{"alg": "SHA-256", "content": checksum}], "licenses": [{"license": {"id": "Apache-2.0"}}],
                          "properties": properties(("file", installer.name), ("commit", commit))},
        },
        "components": components,
        "dependencies": [
            {"ref": installer.name, "dependsOn": [each["purl"] for each in components if each["purl"] not in inner]},
            *({"ref": package.purl, "dependsOn": sorted(package.contains)} for package in debian if package.contains),
        ],
    }


def build_time() -> int:
    return int(os.environ["SOURCE_DATE_EPOCH"])


def write_archive(path: Path, contents: dict[str, Path | bytes]) -> None:
    """Writes NAME.tar with the folder NAME. The same contents give the same bytes."""
    with tarfile.open(path, "w") as archive:
        for name, content in sorted(contents.items()):
            entry = tarfile.TarInfo(f"{path.stem}/{name}")
            entry.size, entry.mtime = len(content) if isinstance(content, bytes) else content.stat().st_size, build_time()
            with io.BytesIO(content) if isinstance(content, bytes) else content.open("rb") as file:
                archive.addfile(entry, file)
    if path.stat().st_size >= LARGEST_FILE:
        sys.exit(f"{path.name} has 2 GB or more: add large packages whose licences allow it to WITHOUT_SOURCES in inventory.py")


def download_sources(wanted: set[Source], mirror: Mirror) -> tuple[dict[str, Path | bytes], list[SourceFile]]:
    """The contents of the archive, and the files that the mirror lists but doesn't serve."""
    contents: dict[str, Path | bytes] = {}
    missing = []
    for source in sorted(wanted):
        for file in mirror.files[source]:
            if path := mirror.download(file):
                contents[f"debian/{source.name}/{file.name}"] = path
            else:
                missing.append(file)
    return contents, missing


def read_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--version", required=True)
    parser.add_argument("--commit", required=True)
    parser.add_argument("--own-sources", type=Path, required=True, help="an archive with the sources of Poise")
    parser.add_argument("--mirror", required=True, help="the address of a Debian mirror")
    parser.add_argument("--indexes", type=Path, required=True, help="a folder with its lists *_Sources")
    parser.add_argument("--cache", type=Path, required=True, help="a folder that keeps the downloads")
    parser.add_argument("--folder", type=Path, required=True, help="it has the installers, and gets the results")
    parser.add_argument("--trial", action="store_true", help=f"sources that can't be downloaded are listed in {NOT_FOR_PUBLISHING}")
    parser.add_argument("builds", type=Path, nargs="+", help="the folders of the architectures, named as these")
    return parser.parse_args()


def main() -> None:
    options = read_options()
    mirror = Mirror(options.mirror, options.indexes, options.cache)
    release = f"poise-{options.version}"
    licences: dict[str, Path | bytes] = {}
    wanted: set[Source] = set()
    for work in options.builds:
        debian, swift = read_debian_packages(work), read_swift_packages(work)
        for package in debian:
            add_copyright(package, mirror)
            licences[package.licence_path] = package.copyright.encode()
            if not package.successor and package.source.name not in WITHOUT_SOURCES:
                wanted.add(package.source)
        licences |= {f"swift/{package.name}/{file.name}": file for package in swift for file in package.licences}
        licences |= {f"common-licenses/{file.name}": file for file in (work / "common-licenses").iterdir()}
        document = sbom(options.folder / f"{release}-{work.name}.run", options.version, options.commit, debian, swift)
        (options.folder / f"{release}-{work.name}.cdx.json").write_text(json.dumps(document, indent=1) + "\n")
    write_archive(options.folder / f"{release}-licences.tar", licences)
    subprocess.run(["gzip", "-9n", options.folder / f"{release}-licences.tar"], check=True)
    sources, missing = download_sources(wanted, mirror)
    if missing:
        listing = "".join(f"{file.sha256}  {file.path}\n" for file in missing)
        if not options.trial:
            sys.exit(f"{listing}The mirror doesn't serve these sources. Try again, set LAB_MIRROR to another mirror, or put the files "
                     f"into {options.cache}. For a folder that is only tested and not published, set POISE_TRIAL=1.")
        (options.folder / NOT_FOR_PUBLISHING).write_text(f"{release}-sources.tar lacks these files of Debian:\n\n{listing}")
    write_archive(options.folder / f"{release}-sources.tar", sources | {options.own_sources.name: options.own_sources})


if __name__ == "__main__":
    main()
