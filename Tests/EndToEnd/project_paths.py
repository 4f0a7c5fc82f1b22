"""Files and folders beside a Compose file: what generated_projects.py can't compare with Docker Compose."""

import json
from concurrent.futures import ThreadPoolExecutor

import fixture
from emulated_site import wait_until
from fixture import where
from folders import down, inside, move, prepare, sh, up
from unmovable import on_terminal, poise

IDLE = {"image": "poise/demo:dev", "command": "sleep infinity", "stop_signal": "SIGKILL", "restart": "always"}


class Beside:
    """A project with the folder ./config, whose app starts on pi2."""

    def __init__(self, site, name, **settings):
        self.site, self.name, self.app = site, name, f"house.{name}"
        self.service = IDLE | {"volumes": ["./config:/config", "./later:/later"]} | settings
        prepare(site)
        self.edit("echo 1 >settings; echo old >journal; echo given >state")
        self.up("--on", "pi2")
        self.run("rm journal; echo own >state")

    def edit(self, script, **how):
        return sh(self.site["pi1"], f"mkdir -p /root/{self.name}/config; cd /root/{self.name}/config; {script}", **how)

    def up(self, *options, **how):
        return up(self.site, self.name, {"house": self.service}, *options, **how)

    def run(self, script):
        return inside(self.site, self.app, "sh", "-ec", f"cd /config; {script}")

    def expect(self, settings):
        """The app's own changes must have stayed."""
        found = self.run("cat settings state; test ! -e journal || echo journal").split()
        assert found == [settings, "own"], found

    def ship(self, settings):
        self.edit(f"echo {settings} >settings")
        told = self.up().stderr
        self.expect(settings)
        return told


def edits_are_shipped(site):
    """Edits and deletions in ./config are shipped, the user is asked where the app has written, and a fresh clone deletes nothing"""
    project = Beside(site, "edited")
    assert project.run("ls -A /later; echo own >/later/own; touch /layer") == ""
    assert "restarting house.edited" in project.ship("2")
    assert "restarting" not in project.up().stderr

    project.run("echo theirs >settings")
    project.edit("echo 3 >settings")
    refused = project.up(check=False)
    assert refused.returncode == 3 and "/config/settings" in refused.stderr and "--replace-files" in refused.stderr, refused
    assert on_terminal(site, "no", "up", "/root/edited/compose.yaml")[0] == 3
    project.expect("theirs")
    assert on_terminal(site, "yes", "up", "/root/edited/compose.yaml")[0] == 0
    project.expect("3")
    assert sh(site[where(site, project.app)], "cat /var/lib/docker/poise-replaced-files/*/config/settings") == "theirs"

    project.edit("rm state; echo untracked >upload")
    assert poise(site, "restart", project.app, check=False).returncode == 3
    poise(site, "restart", project.app, "--keep-files")
    project.expect("3")
    project.run("test -e /layer")

    sh(site["pi1"], """mkdir -p /root/ci/edited/config; cd /root/ci/edited; cp /root/edited/compose.yaml .
        echo 4 >config/settings; echo old >config/journal; poise up""")
    project.expect("4")
    assert project.run("cat upload /later/own").split() == ["untracked", "own"]


def readers_see_the_writer(site):
    """A read-only service with a secret sees what another one writes, also after a move, and gets edits in the same container"""
    prepare(site)
    web = IDLE | {"read_only": True, "tmpfs": ["/tmp", "/run"], "secrets": ["token"],
                  "volumes": ["./certs:/certs:ro", "./web.conf:/etc/web.conf:ro", "./icons:/icons:ro", "./certs/first:/icons/inner/first:ro"]}
    file = {"services": {"a-web": web, "signer": IDLE | {"volumes": ["./certs:/out"], "depends_on": ["a-web"]},
                         "apart": IDLE | {"volumes": ["./icons:/usr/local/bin:ro"], "scale": 2}},
            "secrets": {"token": {"file": "./token"}}}
    sh(site["pi1"], """mkdir -p /root/tls/certs /root/tls/icons; cd /root/tls; cat >compose.yaml
        echo old >certs/first; echo conf >web.conf; echo hush >token; head -c 100K /dev/zero >icons/large; poise up""",
       stdin=json.dumps(file))
    look = ["sh", "-c", "cat /certs/* /etc/web.conf /run/secrets/token; wc -c </icons/large; touch /new /certs/new /icons/new 2>&1 | wc -l"]
    inside(site, "signer.tls", "sh", "-c", "echo new >/out/second")
    expected = ["old", "new", "conf", "hush", "102400", "3"]
    assert inside(site, "a-web.tls", *look).split() == expected
    assert inside(site, "apart.tls", "sh", "-c", "touch /layer; ls /usr/local/bin") == "large"
    move(site, "a-web.tls", next(name for name in ("pi2", "pi3") if name != where(site, "a-web.tls")))
    move(site, "apart.tls", next(name for name in ("pi1", "pi2", "pi3") if name not in (where(site, "apart.tls"), where(site, "apart-2.tls"))))
    assert where(site, "apart.tls") != where(site, "apart-2.tls")
    assert inside(site, "a-web.tls", *look).split() == expected
    assert poise(site, "run", "-T", "a-web.tls", *look).stdout.split() == expected
    sh(site["pi1"], "cd /root/tls; echo edited >certs/first; echo other >token; head -c 99K /dev/zero >icons/large; poise restart")
    assert inside(site, "a-web.tls", *look).split() == ["edited", "new", "conf", "other", "101376", "3"]
    sh(site["pi1"], "cd /root/tls; poise stop apart; echo 12 >icons/large; poise start apart")
    assert inside(site, "apart.tls", "cat", "/layer", "/usr/local/bin/large") == "12"
    sh(site["pi1"], "cd /root/tls; poise up")
    assert "changed" not in sh(site["pi1"], "cd /root/tls; touch icons/large web.conf token; poise diff").replace("unchanged", "")


def edit_for_absent_device(site):
    """`poise up` ships an edit in ./config to a device that did not answer at first, and fails if it never does"""
    project = Beside(site, "missed")
    poise(site, "stop", project.app)
    wait_until("it has stopped", lambda: project.app not in site["pi2"].running_apps())
    phase = site.apps()[project.app]["phase"]
    site["pi2"].exec("docker", "stop", "poise-migrator")
    project.edit("echo 2 >settings")
    with ThreadPoolExecutor(1) as pool:
        typed = pool.submit(project.up)
        wait_until("the order is in the chain", lambda: site.apps()[project.app]["phase"] != phase)
        site["pi2"].exec("docker", "start", "poise-migrator")
    assert "have to wait" in typed.result().stderr, typed.result()
    project.expect("2")
    site["pi2"].exec("docker", "stop", "poise-migrator")
    project.edit("echo 3 >settings")
    unconfirmed = project.up(check=False)
    site["pi2"].exec("docker", "start", "poise-migrator")
    assert unconfirmed.returncode == 1 and "lack your changes" in unconfirmed.stderr, unconfirmed


def shipments_follow_the_data(site):
    """What was shipped into ./config is still known after a move, a restore and a failover"""
    project = Beside(site, "followed", labels={"poise.protect": "always"})
    move(site, project.app, "pi3")
    project.ship("2")
    poise(site, "backup", "/root/followed.backup", "--volumes", project.app)
    project.ship("3")
    poise(site, "restore", "/root/followed.backup", "--replace", project.app, "--yes")
    project.expect("2")
    project.up()
    project.expect("3")
    home = where(site, project.app)
    wait_until("its standby is in sync", lambda: "in sync" in poise(site, "ps", project.app).stdout)
    site.lab("down", "--keep", home)
    wait_until("the app goes on elsewhere", lambda: where(site, project.app) != home)
    project.expect("3")
    project.ship("4")
    project.run("echo own >/later/own")
    project.edit("mkdir ../later; echo added >../later/added")
    project.up()
    assert project.run("cat /later/*").split() == ["added", "own"]


@fixture.cluster(count=3, LAB_PACKAGES="git,openssh-client,openssh-server,sudo")
def down_brings_the_data_back(site):
    """After `down` the folder has the app's files, but for those of Git and those that don't fit. It can be copied and renamed"""
    project = Beside(site, "home")
    project.edit("cd ..; git init -q; git add config/state; git -c user.name=a -c user.email=a@example.org commit -qm first")
    project.edit("mkdir ../later; mount -t tmpfs -o size=1m small ../later")
    project.run("echo made >made; ln made linked; head -c 2M /dev/zero >/later/film")
    told = poise(site, "down", "/root/home/compose.yaml").stderr
    assert project.edit("grep -r . . ../later | sort; stat -c %h made; git status --porcelain -uno").split() == [
        "./linked:made", "./made:made", "./settings:1", "./state:given", "2"], told
    assert "Git tracks" in told and "has no room" in told, told
    command = next(line for line in told.splitlines() if "has no room" in line).partition("files: ")[2]
    assert sh(site["pi1"], f"cd /root; {command}; wc -c <later.copy/film") == str(2 << 20)

    file = json.dumps({"services": {"house": project.service}})
    sh(site["pi1"], "cd /root; umount home/later; cat >home/compose.yaml; cp -a home twin; mv home flat; cd flat; poise up; cd ../twin; poise up", stdin=file)
    inside(site, "house.twin", "sh", "-c", "echo twin >/config/made")
    assert inside(site, "house.flat", "sh", "-c", "cat /config/made /config/state; ls /later").split() == ["made", "own", "film"]
    sh(site["pi1"], "mkdir /root/home; cd /root/home; cat >compose.yaml; poise up", stdin=file)
    assert inside(site, "house.home", "ls", "/config") == ""

    inside(site, "house.flat", "sh", "-c", "echo newest >/config/made")
    sh(site["pi1"], "cd /root/flat; mv config conf; sed -i s,./config:,./conf:, compose.yaml; poise up")
    assert inside(site, "house.flat", "cat", "/config/made") == "newest"


def earlier_copies_carry_over(site):
    """The volume of a folder stays, and becomes one with those of other mounts, and a changed single file keeps its journal"""
    prepare(site)
    # These apps get their own copies, as all did before format 6.
    fresh = {"labels": {"poise.restart": "fresh"}}
    database = IDLE | {"volumes": ["./data:/data", "./app.db:/opt/app.db"]}
    sh(site["pi1"], "mkdir -p /root/old/data/inner; cd /root/old; echo 1 | tee app.db data/settings data/consumed data/inner/both")
    up(site, "old", {"db": database | fresh})
    inside(site, "db.old", "sh", "-c", "cd /data; rm consumed; echo db | tee made inner/both /opt/app.db /opt/app.db-wal")
    wait_until("the single file is data", lambda: "single files" in poise(site, "volumes").stdout or "(anonymous)" in poise(site, "volumes").stdout)
    sh(site["pi1"], "echo 2 >/root/old/data/settings")
    up(site, "old", {"db": database})
    look = ["sh", "-c", "cd /data; ls -A | grep -v poise; cat settings inner/* /opt/app.db /opt/app.db-wal"]
    assert inside(site, "db.old", *look).split() == ["inner", "made", "settings", "2", "db", "db", "db"]
    assert "old.data" in poise(site, "volumes").stdout

    worker = IDLE | {"volumes": ["./data/inner:/inner"]}
    up(site, "old", {"worker": worker | fresh}, "--on", "pi4", "--start-empty")
    inside(site, "worker.old", "sh", "-c", "echo worker | tee /inner/both /inner/own")
    told = up(site, "old", {"db": database, "worker": worker}).stderr
    assert "different copies" in told, told
    inside(site, "worker.old", "sh", "-c", "echo later >/inner/third")
    assert inside(site, "db.old", *look).split() == ["inner", "made", "settings", "2", "worker", "worker", "later", "db", "db"]
    listed = poise(site, "volumes").stdout
    assert all(name in listed for name in ("old.data ", "old.data.inner", "pi1:/root/old/data")), listed
    down(site, "old")
    assert sh(site["pi1"], "cd /root/old; cat app.db data/made data/inner/own; ls data").split() == ["db", "db", "worker", "inner", "made", "settings"]


def folders_of_one_name(site):
    """Two folders of one name have their own data unless they have the same services, and then no version of a file is lost"""
    def typed(folder, script):
        return site["pi1"].exec("sh", "-ec", f"cd /root/{folder}/app; {script}")

    prepare(site)
    for folder, service in (("x", "one"), ("y", "two"), ("z", "one")):
        file = fixture.compose(**{service: IDLE | {"volumes": ["./data:/data", "./conf:/conf:ro"]}})
        sh(site["pi1"], f"mkdir -p /root/{folder}/app/data; cd /root/{folder}/app; cat >compose.yaml; echo {folder} >data/who; echo 1 >conf", stdin=file)
    for folder, service in (("x", "one"), ("y", "two"), ("x", "one")):
        script = f"poise up >&2; poise exec -T {service} sh -c 'cat /data/who; touch /data/{service}'; poise down >&2; ls data"
        assert typed(folder, script).stdout.split() == [folder, service, "who"]
    assert "second checkout of /root/x/app" in typed("z", "poise up").stderr
    told = typed("z", "echo 2 >conf; poise diff || true")
    assert "you have changed /root/z/app/conf" in told.stderr and "labels" not in told.stdout, told
    assert typed("x", "poise down >&2; cat data/who .poise-replaced/*/data/who").stdout.split() == ["z", "x"]
    assert typed("y", "poise volumes copy ./data copy >&2; cat copy/who").stdout.split() == ["y"]


def nested_folders_are_fetched_once(site):
    """What `down` has brought into a folder is known to another project that mounts a folder in it"""
    prepare(site)
    sh(site["pi1"], "mkdir -p /root/media/films")
    up(site, "player", {"view": IDLE | {"volumes": ["../media/films:/films:ro"]}})
    up(site, "loader", {"load": IDLE | {"volumes": ["../media:/media"]}})
    inside(site, "load.loader", "sh", "-c", "echo new | tee /media/films/kept /media/films/edited")
    down(site, "loader")
    sh(site["pi1"], "echo own >/root/media/films/edited")
    told = poise(site, "down", "/root/player/compose.yaml").stderr
    assert "fetching" not in told and "note:" not in told, told
    assert sh(site["pi1"], "cd /root/media; ls -A; cat films/*").split() == ["films", "own", "new"]


def readers_of_a_large_folder_stay_apart(site):
    """Replicas that read a folder which is too large for their version run on different devices, get its edits, and see a later writer"""
    prepare(site)
    web = IDLE | {"volumes": ["./films:/films:ro"], "deploy": {"replicas": 3, "placement": {"max_replicas_per_node": 1}}}
    replicas = ["web.cinema", "web-2.cinema", "web-3.cinema"]

    def seen():
        return {inside(site, app, "sh", "-c", "cd /films; echo * $(cat title)") for app in replicas}

    sh(site["pi1"], "mkdir -p /root/cinema/films; cd /root/cinema/films; head -c 65M /dev/urandom >large; echo 1 | tee title private")
    up(site, "cinema", {"web": web})
    assert len({where(site, app) for app in replicas}) == 3 and seen() == {"large private title 1"}
    sh(site["pi1"], "cd /root/cinema; echo 2 >films/title; rm films/private; poise restart")
    assert seen() == {"large title 2"}

    assert "+web-3.cinema" in poise(site, "volumes").stdout
    web["deploy"] = {"replicas": 2}
    replicas.pop()
    up(site, "cinema", {"web": web})
    assert "+web-3.cinema" not in poise(site, "volumes").stdout and where(site, replicas[0]) != where(site, replicas[1])

    up(site, "studio", {"cut": IDLE | {"volumes": ["../cinema/films:/out"]}})
    inside(site, "cut.studio", "touch", "/out/new")
    assert seen() == {"large new title 2"}
    reader = up(site, "studio", {"cut": IDLE | {"volumes": ["../cinema/films:/out:ro"]}})
    assert "until `poise down` has fetched" in up(site, "cinema", {"web": web}).stderr, reader


def own_copies_stay_in_step(site):
    """Each app of a global service gets the links, edits and deletions of a folder that it writes to, by `up` and by `restart`"""
    prepare(site)
    agent = {"agent": IDLE | {"volumes": ["./conf:/conf"], "deploy": {"mode": "global"}}}
    apps = [f"agent-{device.name}.fleet" for device in site.devices]

    def everywhere(script):
        return {inside(site, app, "sh", "-ec", f"cd /conf; {script}") for app in apps}

    sh(site["pi1"], "mkdir -p /root/fleet/conf; cd /root/fleet/conf; echo 1 | tee a private state; ln -s a link; touch -d @86400 a")
    up(site, "fleet", agent)
    assert everywhere("echo own >state; touch /layer; echo $(readlink link) $(stat -c %Y a)") == {"a 86400"}
    sh(site["pi1"], "cd /root/fleet; echo 2 >conf/a; rm conf/private conf/state; poise restart")
    assert everywhere("echo * $(cat link state /layer)") == {"a link state 2 own"}
    down(site, "fleet")
    sh(site["pi1"], "echo 3 >/root/fleet/conf/a")
    up(site, "fleet", agent)
    assert everywhere("cat a") == {"3"}
    sh(site["pi1"], "mkdir -p /root/ci/fleet/conf; cd /root/ci/fleet; cp /root/fleet/compose.yaml .; echo 4 >conf/a; poise up")
    assert everywhere("echo * $(cat link)") == {"a link state 4"}


TESTS = [edits_are_shipped, readers_see_the_writer, edit_for_absent_device, shipments_follow_the_data, down_brings_the_data_back,
         earlier_copies_carry_over, folders_of_one_name, nested_folders_are_fetched_once, readers_of_a_large_folder_stay_apart,
         own_copies_stay_in_step]
