#!/bin/bash
# Node 24.21.0: `module.enableCompileCache()` writes its files at process exit, but captures their content before the module
# runs. The cache therefore omits the functions that V8 compiles on their first call, which is nearly all of them, however
# often the program has run. `vm.Script#createCachedData()`, called after the run, includes them.
#
# Observed for a module of 2,000 functions (cache size in bytes):
#   enableCompileCache: 203756 where none is called, 203756 where all are
#   createCachedData: 203400 where none is called, 780112 where all are
set -euo pipefail
directory=$(mktemp -d)
trap 'rm -rf "$directory"' EXIT
cd "$directory"
npm install --silent --no-audit --no-fund --prefix . node@24.21.0

node_modules/.bin/node - <<'END'
const { execFileSync } = require('node:child_process');
const { readdirSync, statSync, writeFileSync } = require('node:fs');
const { Script } = require('node:vm');

const one = (_, n) => `function f${n}(x) { for (let i = 0; i < 3; i++) x = [x, i, ${n}].join().length; return x; }`;
const text = `globalThis.all = [${Array.from({ length: 2000 }, one)}];`;
writeFileSync('many.cjs', text);

function bytesByNode(isCalled) {
  const cache = `cache-${isCalled}`;
  const program = `require('node:module').enableCompileCache('${cache}'); require('./many.cjs'); if (${isCalled}) all.forEach((f) => f(1));`;
  for (let run = 0; run < 3; run++) execFileSync(process.execPath, ['-e', program]);
  const files = readdirSync(cache, { recursive: true }).map((name) => statSync(`${cache}/${name}`));
  return files.reduce((sum, file) => sum + (file.isFile() ? file.size : 0), 0);
}
function bytesByScript(isCalled) {
  const script = new Script(text, { filename: `many-${isCalled}` });
  script.runInThisContext();
  if (isCalled) all.forEach((f) => f(1));
  return script.createCachedData().length;
}
const [byNode, byScript] = Object.entries({ enableCompileCache: bytesByNode, createCachedData: bytesByScript }).map(
  ([name, bytesOf]) => {
    const [idle, called] = [bytesOf(false), bytesOf(true)];
    console.log(`${name}: ${idle} where none is called, ${called} where all are`);
    return called / idle;
  },
);
process.exit(byNode < 1.01 && byScript > 1.5 ? 0 : 1);
END
