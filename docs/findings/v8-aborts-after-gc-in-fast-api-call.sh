#!/bin/bash
# Node 26.15.1 aborts on valid JavaScript. Optimized code calls some native functions directly, as "fast API calls".
# If such a function allocates, as `zlib.crc32` does, a major GC may run, find that an object of the calling code is
# dead, and discard that code. V8 cannot return into it. `--gc-global` only makes every GC a major one, so that this
# rare event happens at once.
#
# Observed:
#   by default: abort: Lazy deopt after a fast API call with return value is unsupported
#   with --no-turbo-fast-api-calls: survived
set -euo pipefail
directory=$(mktemp -d)
trap 'rm -rf "$directory"' EXIT
cd "$directory"
package=node-linux-$(node -p process.arch)
npm install --silent --no-audit --no-fund --prefix . "$package@26.15.1"

cat > sum.js <<'END'
const { crc32 } = require('node:zlib');
const sum = (text, callback) => crc32(text) + (callback ? callback() : 0);
function optimize(callback) {
  %PrepareFunctionForOptimization(sum);
  %PrepareFunctionForOptimization(crc32);
  for (let count = 0; count < 100; count++) sum('a', count % 2 ? callback : undefined);
  %OptimizeFunctionOnNextCall(sum);
  sum('a');
}
optimize(() => 1);
const long = 'x'.repeat(2 ** 22);
for (let count = 0; count < 20; count++) sum(long + count);
console.log('survived');
END
ulimit -c 0
run() { "node_modules/$package/bin/node" --allow-natives-syntax --gc-global "$@" sum.js 2>&1 | sed -n 1p || true; }
default=$(run)
disabled=$(run --no-turbo-fast-api-calls)
echo "by default: $default"
echo "with --no-turbo-fast-api-calls: $disabled"
[[ $default = abort:* && $disabled = survived ]]
