#!/bin/bash
# Debian's cron 3.0pl1-162: when clocks go forward, one job's skipped runs can make an unrelated hourly job run twice.
# cron(8) says that jobs with a wildcard hour simply follow the new time. But cron pauses for 10 s between the skipped
# minutes that it makes up. If the pauses reach the next minute while at most five minutes are left to make up, it takes
# itself for a daemon that woke up late, and replays those minutes for all jobs. A job's exit ends a pause early, so the
# skipped job must be a long one.
#
# Needs root, apt-get and unshare, and takes 40 s. Observed from 1:59:45 to 3:03 on 30 March 2025 in Berlin, for `0,1 * * * *`:
#   alone: 2 runs
#   beside "52-59 2 * * *": 3 runs
set -euo pipefail
directory=$(mktemp -d)
trap 'rm -rf "$directory"' EXIT
cd "$directory"
apt-get -qq download cron=3.0pl1-162 libfaketime=0.9.10-2.1 2>/dev/null
for package in *.deb; do dpkg-deb -x "$package" root; done
mkdir pam.d
printf '%s required pam_permit.so\n' auth account session >pam.d/cron

# Runs the real daemon, with a clock that is five times as fast, in a private mount namespace.
run() {
  mkdir -p "$1/cron/crontabs"
  (umask 077 && printf '%s\n' "0,1 * * * * echo >>$PWD/$1/runs" "$2" >"$1/cron/crontabs/root")
  TZ=Europe/Berlin unshare --mount --pid --fork sh -ec "
    mount --bind $1 /var/spool; mount --bind pam.d /etc/pam.d; mount -t tmpfs none /run; mount -t tmpfs none /dev/shm
    [ ! -e /etc/cron.d ] || mount -t tmpfs none /etc/cron.d
    [ ! -e /etc/crontab ] || mount --bind /dev/null /etc/crontab
    timeout 40 env LD_PRELOAD=$(echo "$PWD"/root/usr/lib/*/faketime/libfaketime.so.1) \
      FAKETIME='@2025-03-30 01:59:45 x5' root/usr/sbin/cron -f" || true
}
run alone '' &
run beside '52-59 2 * * * sleep 20' &
wait
alone=$(wc -l <alone/runs)
beside=$(wc -l <beside/runs)
echo "alone: $alone runs"
echo "beside \"52-59 2 * * *\": $beside runs"
((alone == 2 && beside > 2))
