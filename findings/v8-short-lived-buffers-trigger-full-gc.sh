#!/bin/bash
# Node 24.21.0: buffers that become garbage immediately still trigger full collections, even with a small
# `--max-semi-space-size`. V8 does run a young-generation collection for buffer memory, but only at a threshold derived from
# its own default for that option, and the limit for all external memory is reached first. With
# `--scavenger-max-new-space-capacity-mb` there are no full collections.
#
# Observed for 20,000 buffers of 64 KiB, none of them retained (number of full collections):
#   --max-semi-space-size=4: 13
#   and --scavenger-max-new-space-capacity-mb=4: 0
set -euo pipefail
directory=$(mktemp -d)
trap 'rm -rf "$directory"' EXIT
cd "$directory"
npm install --silent --no-audit --no-fund --prefix . node@24.21.0

cat > buffers.js <<'END'
let left = 20_000;
(function next() {
  Buffer.allocUnsafeSlow(64 * 1024).fill(1, 0, 8);
  if (--left > 0) setImmediate(next);
})();
END
full() { node_modules/.bin/node --trace-gc "$@" buffers.js | grep -c Mark-Compact || true; }
small=$(full --max-semi-space-size=4)
capped=$(full --max-semi-space-size=4 --scavenger-max-new-space-capacity-mb=4)
echo "--max-semi-space-size=4: $small"
echo "and --scavenger-max-new-space-capacity-mb=4: $capped"
((small >= 10 && capped <= 2))
