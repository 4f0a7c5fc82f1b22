"""Makes small Compose projects, and sequences of what their users do, from a seed. generated_projects.py runs them.

A step is a line for a shell in the folder around the projects. X PROJECT stands for `poise` or `docker compose` in that
project's folder, and SIDE tells the two copies of the projects apart. The sequences keep to the table of differences in
docs/compose.md: an edit comes with the command that delivers it, and users touch an app's files only after `down`.
"""

import json
import random
from dataclasses import dataclass, field

IMAGE = "poise/demo:dev"
FOLDERS = ["data", "data/inner", "conf", "写真"]
FILES = ["app.conf", "data/own.conf"]
#: As a shell writes them. The last is no UTF-8.
NAMES = ["plain", "'with space'", "'-dash'", "'größe'", "\"$(printf 'raw\\377')\""]
#: Prints all that counts of the files below some paths. Times count if the user has set them.
LOOK = r"""look() { for top; do find "$top" \( -type d -printf '%p folder %m %U:%G\n' \) -o \( -type l -printf '%p link %l\n' \) \
-o \( -type f -printf '%p %m %U:%G ' \( -newermt 2021-01-01 -o -printf '%TY-%Tm-%Td ' \) -exec cat {} \; \) | LC_ALL=C sort; done | cat -v; }"""


@dataclass(frozen=True)
class Mount:
    source: str
    target: str
    is_read_only: bool

    @property
    def is_file(self) -> bool:
        return self.source.endswith(".conf")

    def __str__(self) -> str:
        return f"{self.source}:{self.target}{':ro' if self.is_read_only else ''}"


@dataclass
class Service:
    project: str
    name: str
    mounts: list[Mount]
    settings: dict = field(default_factory=dict)


@dataclass(frozen=True)
class Step:
    #: The states of the projects in which it can be taken, and the one that it leaves: up, stopped or down.
    needs: tuple[str, ...]
    leaves: str | None
    line: str
    #: What only the cluster does: move or drain.
    of_cluster: str | None = None


class Sequence:
    def __init__(self, seed: int):
        self.seed, self.random = seed, random.Random(seed)
        self.projects = ["a", "b"] if self.random.random() < 0.3 else ["a"]
        names = [("a", "one"), ("a", "two")][:self.random.choice([1, 2, 2])] + [("b", "one")] * (len(self.projects) - 1)
        self.services = [self.service(project, name) for project, name in names]
        self.words = 0
        self.steps = [Step(("down",), "up", self.each("up -d"))]
        state = "up"
        for _ in range(self.random.randint(3, 5)):
            self.steps.append(self.step(state))
            state = self.steps[-1].leaves or state
        self.steps.append(Step(("up", "stopped"), "down", self.each("down")))

    # Projects

    def service(self, project: str, name: str) -> Service:
        own = [f"./{path}" for path in FOLDERS + FILES] + ["../common", "../common/inner", "stock"]
        of_other = [f"../${{SIDE}}a/{path}" for path in ("data", "data/inner", "conf", "app.conf")] + ["../common", "./data"]
        sources = self.random.sample(own if project == "a" else of_other, self.random.randint(1, 3))
        service = Service(project, name, [Mount(source, f"/m{index}", self.random.random() < 0.35) for index, source in enumerate(sources)])
        if self.random.random() < 0.2:
            service.settings["read_only"] = True
        if self.random.random() < 0.2:
            service.settings["secrets"] = ["token"]
        if (project, name) == ("a", "one") and self.random.random() < 0.1:
            service.settings |= {"ports": ["${PORT}:8000"], "command": ["python3", "-m", "http.server", "-d", "/", "8000"]}
        return service

    def files(self, project: str) -> dict[str, str]:
        """A service's last mount may be in a second file."""
        first, second = {}, {}
        for service in self.services:
            if service.project == project:
                mounts = [str(mount) for mount in service.mounts]
                if (self.seed + len(mounts)) % 4 == 0:
                    second[service.name] = {"volumes": [mounts.pop()]}
                first[service.name] = {"image": IMAGE, "command": ["sleep", "infinity"], "stop_signal": "SIGKILL", "volumes": mounts} | service.settings
        top = {"volumes": {"stock": {}}, "secrets": {"token": {"file": "./token"}}}
        files = {"compose.yaml": {"services": first, **top}} | ({"compose.override.yaml": {"services": second}} if second else {})
        return {name: json.dumps(content, ensure_ascii=False) for name, content in files.items()}

    def setup(self) -> str:
        lines = ["mkdir -p common/inner/sub common/sub; echo first | tee common/{,inner/}{edited,renamed} >/dev/null"]
        for project in self.projects:
            lines.append(f"mkdir ${{SIDE}}{project}; cd ${{SIDE}}{project}; echo hush >token")
            for folder in FOLDERS:
                lines.append(f"mkdir -p {folder}/sub; echo first | tee {folder}/{{edited,renamed,sub/deep}} >/dev/null")
            lines += [f"echo first >{file}" for file in FILES]
            lines.append("touch -d 2020-02-02 conf/edited data/edited; ln -s edited conf/link; ln -s nowhere data/link; chown 12:34 data/inner conf/renamed")
            lines += [f"cat >{name} <<'END'\n{text}\nEND" for name, text in self.files(project).items()] + ["cd .."]
        return "\n".join(lines)

    # Steps

    def each(self, command: str) -> str:
        """For all projects. The second may begin before the first, and then has to join its data."""
        order = self.projects[::self.random.choice([1, -1])]
        return " && ".join(f"X {project} {command}" for project in order)

    def word(self) -> str:
        self.words += 1
        return f"word{self.words}"

    def step(self, state: str) -> Step:
        choice = self.random.random()
        if state == "down":
            return Step(("down",), "up", f"{self.edit(after_down=True)}; {self.each('up -d')}")
        if state == "stopped":
            if choice < 0.25:
                return Step(("stopped",), "down", self.each("down"))
            return Step(("stopped",), "up", f"{self.edit()}; {self.each(self.random.choice(['start', 'up -d', 'restart']))}")
        if choice < 0.3:
            return Step(("up",), None, f"{self.edit()}; {self.each(self.random.choice(['up -d', 'up -d', 'restart']))}")
        if choice < 0.62:
            return self.write()
        if choice < 0.77:
            service = self.random.choice(self.services)
            return Step(("up",), None, f"{service.name}.${{SIDE}}{service.project}", "drain" if choice < 0.63 else "move")
        if choice < 0.85:
            return Step(("up",), "stopped", self.each("stop"))
        return Step(("up",), "down", self.each(self.random.choice(["down", "down", "down -v"])))

    def user_path(self) -> str:
        """Mostly one that some service mounts."""
        mounted = [(service.project, mount.source) for service in self.services for mount in service.mounts if mount.source != "stock"]
        project, source = self.random.choice(mounted + [("a", "./" + self.random.choice(FOLDERS))])
        return f"${{SIDE}}{project}/{source}"

    def edit(self, after_down: bool = False) -> str:
        path, name, word = self.user_path(), self.random.choice(NAMES), self.word()
        if self.random.random() < 0.08:
            return f"echo {word} >${{SIDE}}a/token"
        if path.endswith(".conf"):
            return f"echo {word} >{path}"
        edits = [f"echo {word} >edited", f"echo {word} >./{name}", "rm -f edited", f"rm -f ./{name} link", "rm -rf sub",
                 f"test ! -e renamed || mv renamed renamed-{word}", f"mkdir -p sub/new; echo {word} >sub/new/file",
                 "test ! -e renamed || chmod 600 renamed", "test ! -e renamed || chown 56:78 renamed", f"ln -sfn {word} link",
                 f"echo {word} >old; touch -d 2019-03-03 old", "test ! -d sub || { rm -r sub; echo file >sub; rm sub; }"]
        if after_down:
            edits += ["rm -rf made*", f"for file in made-*; do test ! -f \"$file\" || echo {word} >\"$file\"; done", "test ! -e made || mv made remade"] * 2
        return f"(cd {path}; {self.random.choice(edits)})"

    def write(self) -> Step:
        """An app changes files, or finds that it may not."""
        service = self.random.choice(self.services)
        writable = [mount for mount in service.mounts if not mount.is_read_only]
        mount, word = self.random.choice(writable * 4 + service.mounts), self.word()
        if mount.is_file:
            script = f"echo {word} >>{mount.target}"
        else:
            name = self.random.choice(NAMES)
            script = f"cd {mount.target}; " + self.random.choice([
                f"echo {word} >made-{name}", f"mkdir -p made/deep; echo {word} >made/deep/file; chown -R 90:91 made; chmod 750 made",
                f"echo {word} >>edited", f"echo {word} >draft; mv draft edited", "rm -f edited", "rm -rf made*",
                f"test ! -d sub || echo {word} >sub/made", f"ln -sfn {word} made-link", f"echo {word} >made-old; touch -d 2018-04-04 made-old"])
        quoted = "'" + script.replace("'", "'\\''") + "'"
        way = self.random.random()
        if way < 0.15 and not mount.is_file and not mount.is_read_only:
            return Step(("up",), None, f"echo {word} >sent; X {service.project} cp ../sent {service.name}:{mount.target}/made-copy")
        command = "run --rm -T" if way > 0.85 else "exec -T"
        return Step(("up",), None, f"X {service.project} {command} {service.name} sh -ec {quoted} 2>/dev/null; echo written $(($? == 0))")

    # What is compared

    def look_inside(self, service: Service) -> str:
        secret = "; cat /run/secrets/token" if "secrets" in service.settings else ""
        return f"{LOOK}; look {' '.join(mount.target for mount in service.mounts)}{secret}"

    def look_outside(self) -> str:
        tops = [path for path in FOLDERS + FILES if "/" not in path]
        return f"{LOOK}; look common; " + "; ".join(f"(cd ${{SIDE}}{project}; ls -A; look {' '.join(tops)})" for project in self.projects)


def possible(steps: list[Step]) -> list[tuple[Step, str]]:
    """Those that can be taken, each with the state that it leaves."""
    state, taken = "down", []
    for step in steps:
        if state in step.needs:
            state = step.leaves or state
            taken.append((step, state))
    return taken
