# Runs in the emulated Raspberry Pi: moves an app from one container to another through the runtime `poise`. The app is not root's,
# has a memory limit, and a client that stays connected.
. /share/app.sh

source=$(docker run -d --name source "${options[@]}")
target=$(docker create --name target "${options[@]}")
ip route replace 10.99.0.5/32 dev poise0
python3 client.py 10.99.0.5 >/run/client 2>&1 &
client=$!
for _ in $(seq 300); do [ ! -s /run/client ] || break; sleep 0.1; done

waited() { find "/proc/$(docker inspect -f '{{.State.Pid}}' source)/root/dev/shm/" -name 'waited:*' -printf '%f\n' | sort | xargs; }
for _ in $(seq 300); do [ -z "$(docker logs --tail 1 source)" ] || break; sleep 0.1; done
[ -z "$(waited)" ]

hold "$source"
rm "/run/poise-runtime/$source/held"
docker unpause source >/dev/null
before=$(docker logs --tail 1 source)
for _ in $(seq 300); do [ "$(docker logs --tail 1 source)" = "$before" ] || break; sleep 0.1; done
[ "$(docker logs --tail 1 source)" != "$before" ]
echo "the app goes on after a checkpoint"
expected="waited:futex:0 waited:nanosleep:-1"
for _ in $(seq 30); do [ "$(waited)" != "$expected" ] || break; sleep 1; done
[ "$(waited)" = "$expected" ] || { echo "these waits have ended: $(waited)"; exit 1; }
echo "no time limit has begun anew"

save "$source"
restore "$target" "/run/poise-runtime/$source/files"
echo "the app runs in the other container"

process=$(docker inspect -f '{{.State.Pid}}' target)
grep -q "$target" "/proc/$process/cgroup" || { cat "/proc/$process/cgroup"; exit 1; }
echo "it is in its own control group"
[ "$(cat "/sys/fs/cgroup$(cut -d: -f3 "/proc/$process/cgroup")/memory.max")" = 209715200 ]
echo "it has its memory limit"
[ "$(docker exec target python3 -c 'import os; print(os.stat("/proc/1").st_uid)')" = 1000 ]
echo "it still belongs to its user"
grep -q 'POSIX.* WRITE .* 100 109$' "/proc/$process"/fdinfo/*
grep -q FB0000E0 "/proc/$process/net/igmp"
echo "it has its lock and its multicast group"
docker pause target >/dev/null
before=$(docker logs --tail 1 target)
sleep 1 # A running app would count five times.
[ "$(docker logs --tail 1 target)" = "$before" ]
docker unpause target >/dev/null
echo "it can be paused"
kill -TERM "$client" || { cat /run/client; exit 1; }
wait "$client" || { cat /run/client; exit 1; }
tail -n 1 /run/client

# A device that lies can't give the app more rights. The end-to-end tests try other changes. These two need a kernel that lets CRIU set them.
docker rm -f target >/dev/null
while read -r change reason; do
    forged=$(docker create "${options[@]}")
    cp -r "/run/poise-runtime/$source/files" "/run/$change.forged"
    (cd "/run/$change.forged" && LC_ALL=C perl /share/forge.pl "$change")
    if restore "$forged" "/run/$change.forged" close-connections 2>/dev/null; then echo "a changed checkpoint is restored: $change"; exit 1; fi
    grep -q "$reason" "/run/poise-runtime/$forged/restore.log"
    docker rm -f "$forged" >/dev/null
    echo "it is refused with a changed checkpoint: $reason"
done <<'END'
user a process has another user or group
real_time a process could get a real-time priority
END
