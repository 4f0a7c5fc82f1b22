"""The containerd image store, which pi2 and pi4 have: it takes archives that lack layers, and keeps its files in a folder of its own."""

import json

from commands import sh
from emulated_site import LAB, run, wait_until
from fixture import count_to, counter, where

#: Makes the archives base.tar of a layer, and partial.tar of an image above it, without that layer's file.
PARTIAL = """mkdir -p /root/image/base /root/image/saved; cd /root/image; head -c 1M /dev/urandom >base/large; tar -cf base.tar -C base .
docker import base.tar base; printf 'FROM base\\nCOPY Dockerfile /\\n' >base/Dockerfile; docker build -qt above base
docker save above >whole.tar; tar -xf whole.tar -C saved; rm saved/blobs/sha256/$(sha256sum <base.tar | cut -c1-64)
tar -cf partial.tar -C saved ."""
#: Docker can't start while its settings are invalid. It uses a containerd that runs already.
OTHER_DISK = """cp /etc/docker/daemon.json /root/; echo stop >/etc/docker/daemon.json; kill $(cat /run/docker.pid)
while pidof containerd; do sleep 0.2; done
mkdir /mnt/layers; mount -t tmpfs -o size=4g layers /mnt/layers; cp -a /var/lib/docker/containerd/daemon/. /mnt/layers
setsid -f containerd --root /mnt/layers >/var/log/containerd.log 2>&1 </dev/null
until [ -S /run/containerd/containerd.sock ]; do sleep 0.2; done; cp /root/daemon.json /etc/docker/"""


def copy(source, target, path):
    sh(target, f"mkdir -p $(dirname {path}); base64 -d >{path}", stdin=sh(source, f"base64 {path}"))


def images_keep_their_layers(site):
    """An image arrives with all its files, although the device has one of its layers in another compression"""
    source, target = site["pi1"], site["pi2"]
    sh(source, f"set -e; {PARTIAL}")
    for name in "base", "partial", "whole":
        copy(source, target, f"/root/image/{name}.tar")
    # Docker compresses the layer.
    sh(target, "docker import /root/image/base.tar base")
    # A client with --build-here then sends the whole archive.
    assert "leaves out" in sh(target, "poise load - </root/image/partial.tar", 1)
    sh(target, "poise load - </root/image/whole.tar")
    assert int(sh(target, "docker save above | wc -c")) > 1 << 20


def moved_image_keeps_its_layers(site):
    """A move brings an image with all its files, although the target has one of its layers in another compression"""
    source = site["pi1"]
    # pi2 compresses the layer that it makes, and pi1 keeps it only unpacked.
    sh(site["pi2"], "docker run --name once --network none poise/demo:dev touch /middle && docker commit once middle")
    for name in "pi1", "pi4":
        run("bash", "-o", "pipefail", "-c", '"$0" exec pi2 docker save middle | "$0" exec "$1" docker load', LAB, name)
    sh(source, "printf 'FROM middle\\nRUN touch /top\\n' | docker build -qt top -")
    site.submit(source, json.dumps({"services": {"tally": counter(9052) | {"image": "top"}}}), on="pi1")
    count_to(site, "tally", 9052, 3)
    # One of them may be the image's keeper, which gets the whole archive.
    for target in site["pi2"], site["pi4"]:
        source.poise("move", "tally", target.name)
        assert int(sh(target, "docker save $(docker inspect -f '{{.Image}}' poise-app-tally) | wc -c")) > 1 << 20
        source.poise("move", "tally", "pi1")


def layers_on_another_disk(site):
    """An app moves with its writable layer when containerd's folder is on another disk, and that disk's free space counts"""
    first, second = site["pi1"], site["pi2"]
    sh(second, f"set -e; {OTHER_DISK}")
    wait_until("migrator runs again", lambda: "/mnt/layers" in second.exec("docker", "exec", "poise-migrator", "cat", "/proc/mounts", check=False).stdout)
    wait_until("all devices hold the same chain", site.common_head)
    site.submit(first, json.dumps({"services": {"tally": counter(9051)}}), on="pi1")
    count_to(site, "tally", 9051, 3)
    sh(first, "docker exec poise-app-tally sh -c 'echo kept >/written'")
    for device in second, first:
        first.poise("move", "tally", device.name)
        assert sh(device, "docker exec poise-app-tally cat /written") == "kept\n"
    sh(second, "mount -o remount,size=$(($(df -m --output=used /mnt/layers | tail -n 1) + 100))m /mnt/layers")
    assert "MB free in /mnt/layers" in sh(second, "poise doctor", None)
    assert "free in /mnt/layers" in sh(first, "poise move tally pi2", None)
    assert where(site, "tally") == "pi1"


TESTS = [images_keep_their_layers, moved_image_keeps_its_layers, layers_on_another_disk]
