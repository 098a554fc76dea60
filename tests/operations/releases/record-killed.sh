#!/bin/bash
# Usage, as root: record-killed.sh [INSTALLATION]
#
# Writes VERSION-killed.tgz beside this script: the data directory of a busy cluster after kill -9
# of all its processes, and `tasks.json` with the tasks at that moment. INSTALLATION is the directory
# of an installed package; the default is the previous release, which build.ts builds from Git.
set -euo pipefail

# Namespaces keep this host's name, paths and boot id out of the recording.
if [ "$(uname -n)" != recorded ]; then
  here=$(dirname "$(realpath "$0")")
  installation=${1:-$("$here/../../../cli/mesozoo" run "$here/build.ts")}
  version=$("$installation/cli/mesozoo" --version)
  nats=$(PATH=$PATH:/usr/sbin:$here/../../../.mesozoo/bin command -v nats-server)
  archive=$(mktemp)
  trap 'rm -f "$archive"' EXIT
  unshare --uts --net --pid --fork --kill-child --mount-proc \
    sh -c 'echo recorded >/proc/sys/kernel/hostname && exec bash "$@"' sh "$0" "$installation" "$nats" >"$archive"
  cat "$archive" >"$here/${version%+*}-killed.tgz"
  exit
fi

exec 3>&1 >&2
ip link set lo up
mount -t tmpfs -o mode=755 none /mnt
mkdir /mnt/bin /mnt/work
cp -rL "$1" /mnt/mesozoo
cp "$2" /mnt/bin/nats-server
echo 00000000-0000-4000-8000-000000000000 >/mnt/boot_id
mount --bind /mnt/boot_id /proc/sys/kernel/random/boot_id
cd /mnt/work
# Without .mesozoo, a package that runs as root would keep its data in /var/lib.
mkdir -m 711 .mesozoo

mesozoo() {
  env -i PATH=/mnt/bin:/usr/bin:/bin XDG_CONFIG_HOME=/mnt/config MESOZOO_HISTORY_DAYS=3650 \
    MESOZOO_CPUS=8 MESOZOO_MEM=8192 MESOZOO_DISK=10000 /mnt/mesozoo/cli/mesozoo "$@"
}
submit() { mesozoo submit --detach --no-cwd --export NONE --mem 32 --name "$@"; }
await() { until mesozoo ps "$1" --json | grep -q "\"state\": *\"TASK_$2\""; do sleep 0.2; done; }
# On any other host, the tasks end at once.
block='[ "$(uname -n)" != recorded ] || sleep 1000'

mesozoo up --detach --no-example --no-link --coords 1 --masters 1 --agents 2 --resources slot:1 \
  --isolation none --docker-socket off --dns-port 0 --anonymous on >/dev/null
echo '{name: idle, command: sleep 1000, resources: {cpus: 0.1}}' | mesozoo service apply -
submit running --cpus 0.1 -- "$block"
submit gang --cpus 0.1 --nodes 2 -- "$block"
cat >job.yaml <<'END'
tasks:
  - {name: killing, command: 'trap "" TERM; sleep 1000', killGraceSeconds: 1000, resources: {cpus: 0.1}}
END
mesozoo submit --detach --no-cwd --export NONE -f job.yaml
for task in running gang killing; do await $task RUNNING; done
mesozoo kill killing &
await killing KILLING

# Once the elements are known to be short, they are prefetched. Those behind element 60 wait in its
# agent, which would return them after a second unless it is frozen.
mkfifo /mnt/reached
submit array --cpus 0.1 --resource slot=1 --array 1-200 -- \
  "[ \$MESOZOO_INDEX -lt 60 ] || [ ! -p /mnt/reached ] || { echo >/mnt/reached; $block; }"
submit queued --cpus 0.1 --resource slot=1 -- true &
read -r </mnt/reached
sleep 0.3
pkill -STOP -f agent/main
wait $!
mesozoo ps --all --json running gang killing queued >/mnt/tasks.json
mesozoo ps --all --json --array array >/mnt/elements.json
kill -KILL -1

/mnt/mesozoo/node_modules/node/bin/node - >tasks.json <<'END'
const tasks = [...require('/mnt/tasks.json'), ...require('/mnt/elements.json')].map(
  ({ taskId, name, state, attempt }) => ({ taskId, name, state, attemptId: attempt?.attemptId }),
);
if (!tasks.some(({ state, attemptId }) => state === 'TASK_STAGING' && attemptId.endsWith('p')))
  throw new Error('no task was prefetched: record again, when the host is less busy');
console.log(JSON.stringify(tasks));
END
tar cz --exclude={logs,proxy.log,control.sock,reserve} .mesozoo tasks.json >&3
