#!/bin/bash
# `npm run record -- release`, as root: writes VERSION.tgz beside this script, with the data directory
# and a backup of a throwaway cluster. Run it once for each minor release. Never record a released
# version again.
set -euo pipefail
here=$(dirname "$(realpath "$0")")
work=$(mktemp -d)
chmod 755 "$work"
cd "$work"
mesozoo() {
  # Tasks would store the caller's environment.
  env -i PATH="$PATH" XDG_CONFIG_HOME="$work" MESOZOO_NATS=nats://127.0.0.1:17222 \
    MESOZOO_HISTORY_DAYS=3650 MESOZOO_ENDED_TASKS_IN_TREE=0 TOKEN=sesame \
    "$here/../../../cli/mesozoo" "$@"
}
up() { mesozoo up --detach --no-example --no-link --masters 1 --port-offset 13000 --dns-port 0; }
trap 'mesozoo down >/dev/null; rm -rf "$work"' EXIT
task=(--no-cwd --export NONE --cpus 0.1)

up
mesozoo zk create -p /app/colour green
mesozoo zk create -s /app/item- first
mesozoo role set batch --weight 7
mesozoo config set greeter/greeting Hello
mesozoo cron add '0 0 29 2 *' --name leap --missed skip "${task[@]}" -- true
mesozoo submit --name ended "${task[@]}" -- true
mesozoo submit --name held --hold --detach --secret TOKEN "${task[@]}" -- sh -c 'test "$TOKEN" = sesame'
echo '{name: idle, command: sleep 1000, resources: {cpus: 0.1}}' | mesozoo service apply -
mesozoo user add ada --account nobody
mesozoo user password ada >password
echo 'only for this fixture' >passphrase
mesozoo backup save backup --passphrase-file passphrase
mesozoo down

# The restore puts the state so far into snapshots. What follows is in the logs.
rm -rf .mesozoo
mesozoo backup restore backup --passphrase-file passphrase
up
mesozoo zk set /app/colour blue
mesozoo volume create notes --size 1M
mesozoo submit --volume notes "${task[@]}" -- sh -c 'echo kept >"$MESOZOO_VOLUME_NOTES/note"'
mesozoo down

version=$(mesozoo --version)
tar czf "$here/${version%+*}.tgz" --exclude={logs,proxy.log,reserve,cgroups.json} .mesozoo backup passphrase password
