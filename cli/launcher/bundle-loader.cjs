/**
 * Runs a program from the bundle that scripts/bundle.ts builds
 * (docs/design/actors.md#bundles-and-code-cache).
 *
 * An installed package ships its bundles in dist/. A clone caches them in node_modules/.cache and
 * rebuilds one when a source file has changed. The sources run directly if the bundler is missing,
 * if the cache is not writable, or if MESOZOO_FROM_SOURCES=1.
 */
const { accessSync, constants, existsSync, mkdirSync, readFileSync, statSync } = require('node:fs');
const { basename, dirname, join, relative } = require('node:path');
const { runWithCodeCache } = require('./code-cache.cjs');

const root = join(__dirname, '../..');
const shipped = join(root, 'dist');
const cache = join(root, 'node_modules', '.cache', 'mesozoo');
/** Name of the command line's chunked bundle. */
const COMMANDS = 'commands';
/** Name of the bundle that users' programs import. */
const LIBRARY = 'library';
/**
 * Whether this process is a worker, which runs a user's functions. It builds no bundle, which would
 * count toward its task's memory. It has no compile cache, which would keep a copy of the user's
 * modules for every sandbox.
 */
let isWorker = false;

/** Runs a short-lived command. Loads only the chunks that it needs, with V8's cached code. */
function runCommand(source, args) {
  const command = getCommandName(args);
  const file = findBundle(COMMANDS, command);
  // The cache holds the functions that the first run called, so each command has its own.
  if (file === undefined) runSources(source);
  else runWithCodeCache(file, (name) => `${cache}/${COMMANDS}/${name}.${command}.compiled`);
}

/** Returns a name such as `ps`, `slurm.squeue` or `help`. It is empty after a global option. */
function getCommandName(args) {
  const isName = (word = '') => /^[a-z][a-z-]{0,20}$/.test(word);
  const isVersion = (word) => word === '--version' || word === '-V';
  const [first, second, third] = args;
  if (isVersion(first)) return '--version';
  if (args.includes('--help')) return 'help';
  // Before the test for -h, with which squeue and sinfo omit their header.
  if (first === 'slurm' && isName(second)) return isVersion(third) ? 'help' : `slurm.${second}`;
  if (args.includes('-h')) return 'help';
  return isName(first) ? first : '';
}

/** Runs a long-lived program from a single file, so that a later upgrade cannot affect it. */
function runProgram(source) {
  isWorker = relative(root, source).startsWith('runtime/worker/');
  const file = findBundle(relative(root, source));
  if (file === undefined) {
    runSources(source);
    return;
  }
  mapStackTraces(file);
  if (require('node:worker_threads').isMainThread && !isWorker) enableProgramCache(source);
  require(file);
  // Otherwise Node keeps the code in memory, and saves it only at an orderly exit.
  require('node:module').flushCompileCache();
}

/** Uses Node's cache, because code-cache.cjs saves after a run, when a server has changed V8's flags. */
function enableProgramCache(source) {
  const directory = join(cache, toDirectoryName(relative(root, source)), 'compiled');
  // No other account may be able to put code there.
  const umask = process.umask(0o022);
  require('node:module').enableCompileCache(directory);
  process.umask(umask);
}

/** Returns the exports of one of the library's entry points, such as `cli/client.ts`. */
function loadLibrary(source) {
  const file = findBundle(LIBRARY);
  if (file === undefined) return require(join(root, source));
  return require(join(dirname(file), `${basename(source, '.ts')}.cjs`));
}

function runSources(source) {
  if (!isWorker) require('node:module').enableCompileCache(join(cache, 'compiled'));
  void import(source);
}

/** Maps `actors/coord/main.ts` to `actors-coord-main`. */
function toDirectoryName(program) {
  return program.replace(/\.ts$/, '').replaceAll('/', '-');
}

/**
 * Returns the entry file of an up-to-date bundle, or undefined if none can be built. For a `command`
 * with a manifest of its own, only the sources that it can load must be unchanged.
 */
function findBundle(program, command) {
  if (process.env.MESOZOO_FROM_SOURCES === '1') return undefined;
  const name = toDirectoryName(program);
  // A package has no lock file. dist/ is no test for a package: a clone has it during `npm pack`.
  if (!existsSync(join(root, 'package-lock.json')))
    return readEntry(join(shipped, name), () => true) ?? requireRunnableSources();
  const findCached = () => readEntry(join(cache, name), isUnchanged);
  const own = command
    ? readEntry(join(cache, name), isUnchanged, `manifest.${command}.json`)
    : undefined;
  return own ?? findCached() ?? (buildBundle(program) ? findCached() : undefined);
}

/** Node strips no types inside node_modules. */
function requireRunnableSources() {
  if (!root.includes('/node_modules/')) return;
  console.error(
    `mesozoo: ${root} was not built, because npm ran no scripts when it installed from git: install it again with --ignore-scripts=false, or install the file that "npm pack" builds in a clone`,
  );
  process.exit(1);
}

function readEntry(directory, isCurrent, manifest = 'manifest.json') {
  try {
    const { entry, inputs } = JSON.parse(readFileSync(join(directory, manifest), 'utf8'));
    return inputs.every(isCurrent) ? join(directory, entry) : undefined;
  } catch {
    // The bundle was never built, or one of its sources has been removed.
    return undefined;
  }
}

function isUnchanged([path, mtimeMs]) {
  return statSync(`${root}/${path}`).mtimeMs === mtimeMs;
}

/** Builds in a child process, so that the bundler does not stay in this process's memory. */
function buildBundle(program) {
  if (isWorker || !existsSync(join(root, 'node_modules', 'rolldown'))) return false;
  try {
    mkdirSync(cache, { recursive: true });
    accessSync(cache, constants.W_OK);
  } catch {
    return false;
  }
  const { status } = require('node:child_process').spawnSync(
    process.execPath,
    [join(root, 'scripts/bundle-main.mjs'), cache, program],
    { stdio: ['ignore', 'ignore', 'inherit'], env: { ...process.env, NODE_OPTIONS: '' } },
  );
  return status === 0;
}

/**
 * Makes stack traces name source files and lines. The line table is loaded for a trace and can be
 * garbage-collected afterwards. `node --enable-source-maps` would block the master for 0.3 s at its
 * first trace, and keep 60 MB from then on.
 */
function mapStackTraces(file) {
  const position = new RegExp(`${RegExp.escape(file)}:(\\d+):(\\d+)`, 'g');
  const format = Error.prepareStackTrace;
  let cached;
  const toSource = (inBundle, line, column) => {
    const table = cached?.deref() ?? readLineTable(file);
    cached = new WeakRef(table);
    const index = findRow(table, Number(line), Number(column));
    const source = table.sources[table.source[index]];
    return source === undefined ? inBundle : `${join(root, source)}:${table.sourceLine[index]}`;
  };
  Error.prepareStackTrace = (error, frames) => format(error, frames).replace(position, toSource);
}

function readLineTable(file) {
  try {
    return JSON.parse(readFileSync(`${file}.lines`, 'utf8'));
  } catch {
    // An upgrade has removed the table. The trace still has function names.
    return { sources: [], line: [], column: [], source: [] };
  }
}

/** Returns the index of the last row at or before the position, or -1. */
function findRow(table, line, column) {
  let [low, high] = [0, table.line.length];
  while (low < high) {
    const middle = (low + high) >>> 1;
    const isAfter = (table.line[middle] - line || table.column[middle] - column) > 0;
    if (isAfter) high = middle;
    else low = middle + 1;
  }
  return low - 1;
}

module.exports = { COMMANDS, LIBRARY, loadLibrary, runCommand, runProgram, toDirectoryName };
