"""What a move may find at its target, because that is busy or has lost its power."""

import concurrent.futures

from kernel_state import holder

#: Keeps the files of an app's new container mounted for some seconds: Docker unmounts them when the archive has been read.
SLOW_EXPORT = """
exec 3< <(docker events --filter event=create --filter "label=poise.app=$1" --format '{{.Actor.ID}}')
read -r id <&3
curl -s --unix-socket /run/docker.sock "http://docker/containers/$id/export" | sleep 8
kill $!
"""


def move_waits_for_unmount(site):
    """A move succeeds although Docker has the new container's files mounted when those of the app arrive"""
    with holder(site, "mounted", 9044) as check, concurrent.futures.ThreadPoolExecutor(1) as pool:
        export = pool.submit(site["pi2"].exec, "bash", "-c", SLOW_EXPORT, "bash", "app.mounted")
        site["pi1"].exec("poise", "move", "app.mounted", "pi2")
        export.result()
        check()


def move_replaces_an_empty_volume(site):
    """A volume without labels at the target is in the way of a move only if it has files"""
    target = site["pi2"]
    with holder(site, "remnant", 9046) as check:
        target.exec("docker", "volume", "create", "remnant_outer")
        folder = target.exec("docker", "volume", "inspect", "-f", "{{.Mountpoint}}", "remnant_outer").stdout.strip()
        target.exec("touch", f"{folder}/file")
        refused = site["pi1"].poise("move", "app.remnant", "pi2", check=False)
        assert "was not created by Poise" in refused.stdout + refused.stderr, refused
        target.exec("rm", f"{folder}/file")
        site["pi1"].poise("move", "app.remnant", "pi2")
        check()
