#!/bin/bash
# Node 24.21.0 acts on `--env-file` even after the script's name, where arguments belong to the script. It exits with 9
# before the script runs if the file is missing. Otherwise it applies the file's NODE_OPTIONS, but puts none of the file's
# variables into `process.env`. So a program cannot have an option of that name, unless `--` precedes the script.
#
# Observed:
#   node script.js --env-file missing: node: missing: not found, exit code 9
#   node script.js --env-file present: title=changed GREETING=undefined
#   node -- script.js --env-file missing: title=node GREETING=undefined
set -euo pipefail
directory=$(mktemp -d)
trap 'rm -rf "$directory"' EXIT
cd "$directory"
npm install --silent --no-audit --no-fund --prefix . node@24.21.0
PATH=$PWD/node_modules/.bin:$PATH

echo 'console.log(`title=${process.title} GREETING=${process.env.GREETING}`)' > script.js
printf 'GREETING=hello\nNODE_OPTIONS=--title=changed\n' > present

missing=$(node script.js --env-file missing 2>&1) || missing+=", exit code $?"
present=$(node script.js --env-file present)
separated=$(node -- script.js --env-file missing)
echo "node script.js --env-file missing: $missing"
echo "node script.js --env-file present: $present"
echo "node -- script.js --env-file missing: $separated"
[[ $missing == *'not found, exit code 9' && $present == 'title=changed GREETING=undefined' && $separated == title=node* ]]
