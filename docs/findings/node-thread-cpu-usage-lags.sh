#!/bin/bash
# Node 24.21.0 on Linux 7.3 (250 ticks a second): `process.threadCpuUsage()` reports microseconds, like `process.cpuUsage()`,
# but is only as recent as the scheduler's last accounting for the thread. It reports 0 for most busy intervals of 0.2 ms,
# and occasionally a whole tick. `process.cpuUsage()` is exact, and calling it just before makes `threadCpuUsage()` exact too.
#
# Observed for 1,000 intervals:
#   thread: 941 cost nothing
#   process: 0 cost nothing
#   thread after process: 0 cost nothing
set -euo pipefail
directory=$(mktemp -d)
trap 'rm -rf "$directory"' EXIT
cd "$directory"
npm install --silent --no-audit --no-fund --prefix . node@24.21.0

node_modules/.bin/node - <<'END'
const readers = {
  thread: () => process.threadCpuUsage(),
  process: () => process.cpuUsage(),
  'thread after process': () => (process.cpuUsage(), process.threadCpuUsage()),
};
const sum = ({ user, system }) => user + system;
const [thread, whole, refreshed] = Object.entries(readers).map(([name, read]) => {
  let free = 0;
  for (let span = 0; span < 1000; span++) {
    const before = sum(read());
    for (const endMs = performance.now() + 0.2; performance.now() < endMs; );
    if (sum(read()) === before) free += 1;
  }
  console.log(`${name}: ${free} cost nothing`);
  return free;
});
process.exit(thread > 500 && whole < 10 && refreshed < 10 ? 0 : 1);
END
