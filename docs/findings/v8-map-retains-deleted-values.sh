#!/bin/bash
# Node 24.21.0: a `Map` of in-flight requests, each deleted soon after it was set, keeps about half of the deleted values
# alive through young-generation collections, once the map itself has survived a full collection. A ring buffer of the same
# capacity keeps none. Only a full collection frees the values, so a server with such a map runs many more full collections.
#
# Observed for 200,000 values (100 MiB), 300 of them live at a time (MiB promoted to the old generation):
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
