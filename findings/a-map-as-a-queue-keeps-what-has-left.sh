#!/bin/bash
# Node 24.21.0: a `Map` that holds the requests under way, each deleted soon after it was set, keeps about half of them alive
# through every collection of the young generation, once it has outlived a full collection itself. A ring of as many
# places keeps none. Only a full collection frees them, so a server with such a map has many more of those.
#
# Seen, of 200,000 values (100 MiB) of which 300 are there at a time (MiB that reach the old generation):
#   ring: 0.1
#   map: 47.1
set -euo pipefail
directory=$(mktemp -d)
trap 'rm -rf "$directory"' EXIT
cd "$directory"
npm install --silent --no-audit --no-fund --prefix . node@24.21.0

node_modules/.bin/node --expose-gc --initial-old-space-size=1024 - <<'END'
const { getHeapSpaceStatistics } = require('node:v8');
const [ALL, AT_A_TIME] = [200_000, 300];
const oldMiB = () => getHeapSpaceStatistics().find((space) => space.space_name === 'old_space').space_used_size / 2 ** 20;

function grownMiB(name, put, remove) {
  gc();
  gc();
  let [before, grown] = [oldMiB(), 0];
  for (let key = 0; key < ALL; key++) {
    put(key, new Array(60).fill(key));
    if (key >= AT_A_TIME) remove(key - AT_A_TIME);
    if (key % 5000 !== 0) continue;
    gc({ type: 'minor' });
    grown += Math.max(0, oldMiB() - before);
    before = oldMiB();
  }
  console.log(`${name}: ${grown.toFixed(1)}`);
  return grown;
}
const ring = new Array(512).fill(undefined);
const byRing = grownMiB('ring', (key, value) => (ring[key % 512] = value), (key) => (ring[key % 512] = undefined));
const map = new Map();
const byMap = grownMiB('map', (key, value) => map.set(key, value), (key) => map.delete(key));
process.exit(byMap > 20 && byRing < 5 ? 0 : 1);
END
