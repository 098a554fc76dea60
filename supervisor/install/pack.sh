#!/bin/bash
# pack.sh WORK: runs "npm pack" in the current clone, and leaves the package in the directory WORK.
#
# The caller keeps standard input open. If it ends first, even by SIGKILL, this script stops npm and removes its
# files. Otherwise npm would go on without the caller's lock, and delete dist/ under the next run.
set -u
work=$1
mkdir "$work/tmp" || exit
# Job control gives npm and its scripts a process group of their own.
set -m
TMPDIR=$work/tmp npm pack --ignore-scripts=false --loglevel=error --pack-destination "$work" </dev/null &
npm=$!
{
  read -r
  kill -KILL -- "-$npm"
} &
watcher=$!
# Bash would report the killed job, to a pipe that has no reader by then.
exec 2>/dev/null
wait "$npm"
status=$?
kill "$watcher"
rm -rf "$work/tmp"
# npm skips the script "postpack" after a failure.
[ "$status" = 0 ] || rm -rf dist "$work"
exit "$status"
