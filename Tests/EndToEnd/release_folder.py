#!/usr/bin/env python3
"""release_folder.py FOLDER: checks a folder of `make release` with the tools that a stranger has.

The key is the folder's own. So this shows that the files belong together, and not who has signed them.
"""

import sys
from pathlib import Path

import _search_path  # noqa: F401
from emulated_site import CommandFailed, run
from installer_file import InstallerFile, installers_in

#: The list can't have itself, its signature, or the report that is written later.
UNLISTED = {"SHA256SUMS", "SHA256SUMS.minisig", "qualification.md"}


def check(folder):
    print(run("env", "-C", str(folder), "minisign", "-V", "-p", "release.pub", "-m", "SHA256SUMS").stdout)
    print(run("env", "-C", str(folder), "sha256sum", "--check", "--strict", "SHA256SUMS").stdout)
    listed = {line.split(maxsplit=1)[1]: line.split()[0] for line in (folder / "SHA256SUMS").read_text().splitlines()}
    unsigned = {path.name for path in folder.iterdir()} - listed.keys() - UNLISTED
    assert not unsigned, f"SHA256SUMS lacks {', '.join(sorted(unsigned))}"
    for (version, _), path in installers_in(folder).items():
        installer = InstallerFile(str(path))
        assert installer.version == version, f"{path.name} has version {installer.version}"
        assert (installer.files / "criu/criu").exists(), f"{path.name} brings no CRIU"
        key = installer.files / "release.pub"
        # With another key, its devices would refuse the publisher's next release.
        assert key.exists() and key.read_text() == (folder / "release.pub").read_text(), f"{path.name} lacks release.pub"
        assert listed[path.name] in (folder / "install.sh").read_text(), f"install.sh would refuse {path.name}"


if __name__ == "__main__":
    if len(sys.argv) != 2 or not Path(sys.argv[1]).is_dir():
        sys.exit(__doc__)
    try:
        check(Path(sys.argv[1]))
    except (AssertionError, CommandFailed, OSError) as error:
        sys.exit(f"✗ {error}")
