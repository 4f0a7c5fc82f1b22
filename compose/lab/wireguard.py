"""Gives emulated devices WireGuard on a machine whose kernel has none."""

import shutil
import subprocess

from emulated_site import LAB, Device, run


def copy_program(device: Device, name: str, folder: str = "/usr/local/bin") -> None:
    """Copies a program of this machine."""
    path = shutil.which(name)
    if not path:
        raise RuntimeError(f"{name} is missing: apt-get install wireguard-go wireguard-tools")
    with open(path, "rb") as file:
        script = f"mkdir -p {folder} && cat >{folder}/{name} && chmod 755 {folder}/{name}"
        subprocess.run([LAB, "exec", device.name, "sh", "-c", script], stdin=file, check=True)


def add_interface(device: Device, name: str = "wg-poise") -> None:
    """Uses the kernel's WireGuard, or else wireguard-go. Does nothing if the interface exists."""
    if device.exec("sh", "-c", f"ip link show dev {name} || ip link add name {name} type wireguard", check=False).returncode == 0:
        return
    if device.exec("test", "-e", "/usr/local/bin/wireguard-go", check=False).returncode != 0:
        copy_program(device, "wireguard-go")
    device.exec("sh", "-c", "[ -e /dev/net/tun ] || { mkdir -p /dev/net && mknod /dev/net/tun c 10 200; }")
    device.exec("sh", "-c", f"setsid wireguard-go {name} </dev/null >/dev/null 2>&1")


def key_pair() -> tuple[str, str]:
    """The secret key and the public one."""
    secret = run("wg", "genkey").stdout.strip()
    return secret, run("wg", "pubkey", stdin=secret).stdout.strip()


def join_vpn(host: Device, name: str, secret: str, peer: str, allowed: str, address: str, endpoint: str = "") -> None:
    """Gives the host an interface of plain WireGuard with one peer."""
    add_interface(host, name)
    copy_program(host, "wg")
    way = f"endpoint {endpoint} persistent-keepalive 5" if endpoint else ""
    host.exec("sh", "-ec", f"wg set {name} private-key /dev/stdin listen-port 51820 peer {peer} allowed-ips {allowed} {way}; "
              f"ip address add {address}/24 dev {name}; ip link set dev {name} up", stdin=secret)
