# shellcheck shell=sh
# container.sh CONTAINER: prints what an app can see of its container, which a move must not change. Where devices differ, it prints only
# what is not as this device's Docker makes it. Left out: numbers that differ in each container, and the names of other apps.
hidden=$(docker inspect -f '{{range .HostConfig.MaskedPaths}}{{.}} {{end}}' "$1") || exit
script=$(cat <<'END'
sed -E 's/[0-9a-f]{64}/ID/g; s/pi[0-9]/device/g' /proc/1/cgroup
ls /sys/fs/cgroup
awk '!index(ENVIRON["hidden"], " " $5 " ") { for (i = 7; $i != "-"; i++); print $5, $6, $(i + 1) }' /proc/1/mountinfo | sort
for path in $hidden; do [ ! -e $path ] || grep -qE " $path .* - (dev)?tmpfs " /proc/1/mountinfo || echo "$path is not hidden"; done
grep -E '^(Uid|Gid|Groups|Cap|NoNewPrivs|Seccomp)' /proc/1/status
# This script has the profile of AppArmor that Docker gives a new process here.
profile=$(cat /proc/1/attr/apparmor/current 2>/dev/null)
[ "$profile" = "$(cat /proc/self/attr/apparmor/current 2>/dev/null)" ] || echo "another profile of AppArmor: $profile"
cat /proc/1/limits /etc/resolv.conf /etc/hostname /etc/timezone 2>&1
grep -E "localhost$|$(cat /etc/hostname)$" /etc/hosts
cat /proc/1/environ 2>&1 | tr '\0' '\n' | sort
cd /proc/sys/net && grep -rs . core ipv4 ipv6 mptcp unix | grep -v '_key:' | sort
ls -l /dev | awk '{ print $1, $3, $4, $5, $NF }'
ls -ldn $(awk '/ - tmpfs / && !index(ENVIRON["hidden"], " " $5 " ") { print $5 }' /proc/1/mountinfo) | awk '{ print $1, $3, $4, $NF }'
END
)
docker exec -e hidden=" $hidden" "$1" sh -c "$script"
