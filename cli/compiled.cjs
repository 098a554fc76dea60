/**
 * Runs the files of a bundle with the code that V8 had for them at the end of an earlier run. Node's own compile cache is
 * made before a file runs, so every function that it calls is compiled again each time: a fifth of a command's cpu time
 * (findings/nodes-compile-cache-is-made-too-early.sh).
 */
const {
  existsSync,
  mkdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} = require('node:fs');
const { basename, dirname, join } = require('node:path');
const { Script } = require('node:vm');

/**
 * `entry`: a file of ASCII, which requires its neighbours as `./NAME`; their names change with their content, since V8
 * compares only lengths. `placeOf(name)`: the file for its code, which is written after a run that ends with 0.
 */
function runCompiled(entry, placeOf) {
  const directory = dirname(entry);
  const modules = new Map();
  const unsaved = new Map();
  const requirePart = (id) => (id.startsWith('./') ? load(id.slice(2)) : require(id));
  function load(name) {
    if (modules.has(name)) return modules.get(name).exports;
    const [filename, cachedData] = [join(directory, name), readIfThere(placeOf(name))];
    const text = `(function(exports,require,module,__filename,__dirname){${readFileSync(filename, 'latin1')}\n})`;
    const script = new Script(text, { filename, cachedData });
    if (script.cachedDataRejected !== false) unsaved.set(placeOf(name), script);
    const part = { exports: {} };
    modules.set(name, part);
    script.runInThisContext()(part.exports, requirePart, part, filename, directory);
    return part.exports;
  }
  process.once('exit', (exitCode) => {
    if (exitCode === 0) for (const [place, script] of unsaved) save(place, script);
  });
  load(basename(entry));
}

function readIfThere(path) {
  try {
    return readFileSync(path);
  } catch {
    // Without it the command is only slower.
    return undefined;
  }
}

/** Whole or not at all, also when the power fails: V8 does not check what it is given. */
function save(place, script) {
  const begun = `${place}.${process.pid}.new`;
  try {
    mkdirSync(dirname(place), { recursive: true, mode: 0o755 });
    writeFileSync(begun, script.createCachedData(), { mode: 0o644, flush: true });
    renameSync(begun, place);
  } catch {
    // A full disk, or a directory that this account may not write: the next command is only slower.
    if (existsSync(begun)) rmSync(begun);
  }
}

module.exports = { runCompiled };
