# Sourced by the findings about Slurm. Unpacks Debian 12's Slurm 22.05.8 in a temporary directory, starts one node with
# accounting on loopback, and stops it at exit. $SETTINGS is added to slurm.conf.
set -euo pipefail
directory=$(mktemp -d)
trap 'for pid in $(jobs -p | tac); do kill "$pid"; wait "$pid" || true; done; rm -rf "$directory"' EXIT
cd "$directory"
apt-get download -qq {slurmctld,slurmd,slurmdbd,slurm-client,slurm-wlm-basic-plugins,slurm-wlm-mysql-plugin}=22.05.8-4+deb12u3 \
  munge libmunge2 libhwloc15 libnuma1 libjson-c5 mariadb-server-core libmariadb3 libaio1 liburing2 2>/dev/null
for package in *.deb; do dpkg -x "$package" .; done
for daemon in usr/sbin/*-wlm; do mv "$daemon" "${daemon%-wlm}"; done
plugins=$(echo "$PWD"/usr/lib/*/slurm-wlm)
export SLURM_CONF=$PWD/slurm.conf MYSQL_UNIX_PORT=$PWD/mysql LD_LIBRARY_PATH=$plugins:${plugins%/*}
export PATH=$PWD/usr/bin:$PWD/usr/sbin:$PATH
port=$((12000 + RANDOM % 2000 * 3))
common="SlurmUser=$(id -un) AuthInfo=socket=$PWD/munge PluginDir=$plugins"
(umask 077 && head -c 128 /dev/urandom >key && printf '%s\n' $common DbdHost=localhost DbdAddr=127.0.0.1 DbdPort=$port \
  CommunicationParameters=NoInAddrAny PidFile="$PWD/dbd.pid" StorageType=accounting_storage/mysql >slurmdbd.conf)
printf '%s\n' $common ClusterName=finding "SlurmctldHost=$(hostname -s)(127.0.0.1)" SlurmctldPort=$((port + 1)) \
  SlurmdPort=$((port + 2)) SlurmdUser="$(id -un)" StateSaveLocation="$PWD/state" SlurmdSpoolDir="$PWD/spool" \
  SlurmctldPidFile="$PWD/ctld.pid" SlurmdPidFile="$PWD/d.pid" ProctrackType=proctrack/pgid MpiDefault=none \
  CommunicationParameters=NoCtldInAddrAny,NoInAddrAny AccountingStorageType=accounting_storage/slurmdbd \
  AccountingStorageHost=127.0.0.1 AccountingStoragePort=$port AccountingStoragePass="$PWD/munge" \
  'NodeName=n1 NodeAddr=127.0.0.1' 'PartitionName=main Nodes=n1 Default=YES' "${SETTINGS-}" >slurm.conf

await() { for _ in $(seq 300); do "$@" >/dev/null 2>&1 && return; sleep 1; done; echo "timed out: $*" >&2; exit 2; }
mkdir database
munged -Ff --socket=munge --key-file=key --pid-file=munge.pid --seed-file=seed >>log 2>&1 &
mariadbd --no-defaults --user="$(id -un)" --basedir="$PWD/usr" --datadir="$PWD/database" --socket="$MYSQL_UNIX_PORT" \
  --skip-networking --skip-grant-tables >>log 2>&1 &
await test -S munge -a -S mysql
slurmdbd -D >>log 2>&1 &
await sacctmgr list cluster
slurmctld -D >>log 2>&1 &
slurmd -D -N n1 -d "$PWD/usr/sbin/slurmstepd" >>log 2>&1 &
await eval 'sinfo -ho %t | grep -x idle'
