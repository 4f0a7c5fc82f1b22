# shellcheck shell=bash
# Runs in an emulated Raspberry Pi: the self-test of the kernel's events in a container like migrator's, with Docker's
# profiles for seccomp and AppArmor, and then Tests/FileChanges.
set -euo pipefail
uname -rm
modprobe -a loop xfs btrfs
cp -r /share/mirror /opt/
export LD_LIBRARY_PATH=/opt/mirror
read -ra places </share/places
mapfile -t capabilities < <(sed -n '/^  migrator:$/,/volumes:/s/^ *- \([A-Z_]*\) .*/--cap-add=\1/p' /share/device.yaml)

mkdir /srv/data
touch /srv/data/database
tar -C / -c lib | docker import - empty >/dev/null
echo events | docker run -i --network none --read-only --cap-drop ALL "${capabilities[@]}" -e LD_LIBRARY_PATH \
    --security-opt no-new-privileges -v /:/host/root:rslave -v /usr:/usr:ro -v /opt:/opt:ro -v /srv:/srv \
    empty /opt/mirror/mirror-folder /srv/data /srv/mirror direct | tee /tmp/response
grep -qF '"lost": []' /tmp/response
echo "✓ in a container"

python3 /share/run.py /opt/mirror/mirror-folder "${places[@]}"
