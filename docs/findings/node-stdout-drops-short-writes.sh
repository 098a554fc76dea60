#!/bin/bash
# Node 24.21.0: when stdout is a file and a write fills the disk (here: reaches `ulimit -f`), the rest of that write is
# dropped silently. The write's callback reports success, no 'error' event is emitted, and the process exits with 0, so a
# program that prints its result in one piece leaves a truncated file. `fs.writeFileSync(1, …)` reports the error.
#
# Observed:
#   process.stdout.write: callback: success; exit code 0; 1024 of 5000 bytes
#   fs.writeFileSync: EFBIG; exit code 1; 1024 of 5000 bytes
set -euo pipefail
directory=$(mktemp -d)
trap 'rm -rf "$directory"' EXIT
cd "$directory"
npm install --silent --no-audit --no-fund --prefix . node@24.21.0

run() {
  local code=0 report
  report=$(ulimit -f 1 && node_modules/.bin/node -e "const text = 'x'.repeat(5000); $2" 2>&1 >output) || code=$?
  echo "$1: $report; exit code $code; $(wc -c <output) of 5000 bytes"
}
{
  run process.stdout.write "process.stdout.write(text, (error) => console.error('callback:', error?.code ?? 'success'))"
  run fs.writeFileSync "try { fs.writeFileSync(1, text) } catch ({ code }) { console.error(code); process.exitCode = 1 }"
} | tee result
grep -q '^process.stdout.write: callback: success; exit code 0; 1024 ' result
grep -q '^fs.writeFileSync: EFBIG' result
