"""The installer's checks, with the answers that apt and containerd give on other systems."""

import subprocess
from pathlib import Path

import pytest

PARTS = Path(__file__).resolve().parents[2] / "compose/install/parts"
DEBIAN = {"docker.io": "26.1.5+dfsg1-9", "docker-compose": "2.26.1-4"}
UBUNTU = {"docker.io": "28.2.2-0ubuntu1~24.04.1", "docker-compose": "1.29.2-6ubuntu1", "docker-compose-v2": "2.37.1+ds1-0ubuntu2"}


def installer(script: str) -> str:
    parts = "".join(f'. "{PARTS}/{part}.sh"; ' for part in ("common", "checks", "changes"))
    done = subprocess.run(["bash", "-euo", "pipefail", "-c", f"HERE={PARTS.parent}; {parts}{script}"],
                          capture_output=True, text=True, timeout=60, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


@pytest.mark.parametrize(("packages", "compose"), [(DEBIAN, "docker-compose"), (UBUNTU, "docker-compose-v2")])
def test_compose_comes_from_the_package_with_version_2(packages: dict[str, str], compose: str) -> None:
    cases = "".join(f"{name}) echo '  Candidate: {version}' ;; " for name, version in packages.items())
    system = f'apt-cache() {{ case $2 in {cases}esac; }}; install_packages() {{ echo "$*"; exit; }}; '
    assert installer(system + 'plan_docker "Docker is missing."; "${STEPS[@]}"') == f"docker.io {compose}\n"
    assert installer(system + 'plan_compose ""; "${STEPS[@]}"') == f"{compose}\n"


@pytest.mark.skipif(Path("/run/docker/containerd/containerd.sock").exists(), reason="Docker has started its own containerd here")
@pytest.mark.parametrize(("line", "root"), [("root = '/mnt/ssd/layers'", "/mnt/ssd/layers"), ('root = "/srv/c"', "/srv/c"), ("", "/var/lib/containerd")])
def test_the_folder_of_containerd_is_found(line: str, root: str) -> None:
    assert installer(f"containerd() {{ cat <<'END'\n{line}\n    root_path = ''\nEND\n}}; containerd_root") == f"{root}\n"
