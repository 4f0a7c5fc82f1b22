"""Containers whose supervisor knows its services by the inodes of their folders, which a move changes."""

import _search_path  # noqa: F401
import program_site
from emulated_site import wait_until
from fixture import compose, where

APP = "supervised"
#: s6 searches them by their inodes. They are made in another order than that in which a move copies them.
SERVICES = [f"service-{number * 7 % 16:02}" for number in range(16)]
#: As in s6-overlay, a service ends the container: it lets a rescan stop the others, and then stops s6-svscan.
INIT = f"""#!/bin/sh
mkdir -p /run/service/.s6-svscan /run/service/shutdown
cd /run/service
for name in {" ".join(SERVICES)} {SERVICES[0]}/log; do
    mkdir $name
    printf '#!/bin/sh\\nexec sleep infinity\\n' | install /dev/stdin $name/run
done
printf '#!/bin/sh\\nexit 3\\n' | install /dev/stdin .s6-svscan/finish
mkfifo shutdown/request
install /dev/stdin shutdown/run <<'END'
#!/bin/sh
read -r _ <request
mkdir /run/ended
mv /run/service/service-* /run/ended
s6-svscanctl -an /run/service
while s6-svok /run/ended/{SERVICES[1]}; do sleep 0.1; done
s6-svscanctl -b /run/service
END
exec s6-svscan
"""


def inside(site, script):
    return site[where(site, APP)].exec("docker", "exec", f"poise-app-{APP}", "sh", "-ec", script).stdout


def supervisors(site):
    """The process ID of each s6-supervise, by its service."""
    script = "for id in $(cat /proc/1/task/1/children); do echo $id $(tr '\\0' ' ' </proc/$id/cmdline); done"
    rows = [line.split() for line in inside(site, script).splitlines()]
    return sorted((row[2], row[0]) for row in rows if row[1:2] == ["s6-supervise"])


def rescan_ends_only(site, service):
    """s6-svscan signals all supervisors that it doesn't recognise at once, so one that is gone shows that it has."""
    expected = [row for row in supervisors(site) if row[0] != service]
    inside(site, f"mv /run/service/{service} /run; s6-svscanctl -an /run/service")
    wait_until(f"{service} has ended", lambda: service not in dict(supervisors(site)))
    assert supervisors(site) == expected, "s6 has started other services anew"


def s6_knows_its_services(site):
    """After live moves a rescan of s6 ends only the services that were removed, and the container can end itself"""
    first = site["pi1"]
    program_site.add_image(first, "s6", program_site.file_system("s6"))
    service = {"image": "programs/s6", "command": ["sh", "-c", INIT.replace("$", "$$")], "restart": "no"}
    first.poise("up", "-", "--on", "pi1", stdin=compose(**{APP: service}))
    wait_until("all services run", lambda: len(supervisors(site)) == len(SERVICES) + 2)
    for target, removed in (("pi2", SERVICES[5]), ("pi1", SERVICES[9])):
        before = supervisors(site)
        first.poise("move", APP, target)
        assert supervisors(site) == before
        rescan_ends_only(site, removed)
    first.poise("move", APP, "pi2")
    inside(site, "echo >/run/service/shutdown/request")
    wait_until("the container has ended itself", lambda: "exited with code 3" in site.apps()[APP]["reason"])
