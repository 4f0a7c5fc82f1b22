#!/usr/bin/env python3
"""Builds what has changed, and runs end-to-end tests with pytest: real Docker engines on emulated devices.

    run.py                     the core, which every `make test` runs
    run.py NAME...             these tests
    run.py --all               every test
    run.py [OPTION]...         what the options of pytest choose: --share 3, -k backup, Tests/EndToEnd/moves.py

With POISE_KEEP=1 the devices of the last test stay up. POISE_BUILD names a folder with executables, and nothing is built.
POISE_BUILT=yes takes the last build as it is. POISE_INSTALLER names the installer of a release, which is tested instead.
"""

import os
import subprocess
import sys

HERE = os.path.dirname(os.path.abspath(__file__))
SCRIPTS = os.path.join(HERE, "..", "..", "scripts")
#: Debian's Python has the packages of scripts/prerequisites.
PYTHON = "/usr/bin/python3"


def main(words):
    if words[:1] in (["-h"], ["--help"]):
        print(__doc__, flush=True)
    else:
        os.environ.setdefault("POISE_OPTIMIZE", "none")
        skips_build = os.environ.keys() & {"POISE_BUILD", "POISE_BUILT", "POISE_INSTALLER"} or "--collect-only" in words
        steps = [["prerequisites", "tests"]] + ([] if skips_build else [["build", "--images"]])
        for script, argument in steps:
            if status := subprocess.run([os.path.join(SCRIPTS, script), argument], check=False).returncode:
                sys.exit(status)
    names = []
    while words and words[0].isidentifier():
        names.append(f"--only={words.pop(0)}")
    options = [word for word in names + words if word != "--all"] if names or words else ["--core"]
    # pytest learns of the options in conftest.py only from the paths that stand before them.
    paths = [word for word in options if ".py" in word]
    options = [word for word in options if word not in paths]
    os.execv(PYTHON, [PYTHON, "-u", "-m", "pytest", "-c", f"{HERE}/pytest.ini", *(paths or [HERE]), *options])


if __name__ == "__main__":
    main(sys.argv[1:])
