# Runs in one emulated Raspberry Pi after the other, each with another kernel: restores the app that the one before has saved, and saves it again.
. /share/app.sh

app=$(docker create --env CLOCK_READERS=3 --cpus 0.5 "${options[@]}")
if [ -d checkpoint ]; then restore "$app" checkpoint close-connections; else docker start "$app" >/dev/null; fi
# The app counts by the clock, which it reads with code of the kernel.
until [ "$(docker logs "$app" | wc -l)" -ge 5 ]; do [ "$(docker inspect -f '{{.State.Running}}' "$app")" = true ]; done
save "$app"
docker logs "$app" >>counts
[ "$(seq "$(wc -l <counts)")" = "$(cat counts)" ] || { echo "the app has counted: $(paste -sd ' ' counts)"; false; }
echo "the app has counted to $(tail -n 1 counts) without a gap"
rm -rf checkpoint
cp -r "/run/poise-runtime/$app/files" checkpoint
