/**
 * Runs a program from its bundle (bundle.ts). A package brings its bundles, in dist/. In a clone they lie below
 * node_modules/.cache, and one is made again where a source is newer. Where it cannot be made, in an image without the
 * bundler or a directory that nobody may write, the sources run as they are; so they do with MESOZOO_FROM_SOURCES=1.
 */
const { accessSync, constants, existsSync, mkdirSync, readFileSync, statSync } = require('node:fs');
const { join, relative } = require('node:path');
const { runCompiled } = require('./compiled.cjs');

const root = join(__dirname, '..');
const shipped = join(root, 'dist');
const cache = join(root, 'node_modules', '.cache', 'mesozoo');
const COMMANDS = 'commands';

/** A command that ends soon: only its own parts are read, with the code that V8 compiled the last time. */
function runCommand(source, args) {
  const file = bundleOf(COMMANDS);
  // What is kept are the functions that the first run has called, and each command calls others.
  const isHelp = args.includes('--help') || args.includes('-h');
  const command = isHelp ? 'help' : /^[a-z]{0,20}/.exec(args[0] ?? '')[0];
  if (file === undefined) runSources(source);
  else runCompiled(file, (name) => join(cache, COMMANDS, `${name}.${command}.compiled`));
}

/** A program that stays: one file, read once, so that it does not matter what becomes of the directory. */
function runWhole(source) {
  const file = bundleOf(relative(root, source));
  if (file === undefined) {
    runSources(source);
    return;
  }
  tellPlacesInSources(file);
  require(file);
}

function runSources(source) {
  require('node:module').enableCompileCache(join(cache, 'compiled'));
  void import(source);
}

/** The directory of a bundle, below that of all: `actors/coord/main.ts` has `actors-coord-main`. */
function directoryNameOf(program) {
  return program.replace(/\.ts$/, '').replaceAll('/', '-');
}

/** The file to begin with; undefined where there is no bundle to be had. */
function bundleOf(program) {
  if (process.env.MESOZOO_FROM_SOURCES === '1') return undefined;
  const name = directoryNameOf(program);
  // npm packs no lock file. A clone has dist/ only while it is packed.
  if (!existsSync(join(root, 'package-lock.json'))) return entryOf(join(shipped, name), () => true);
  const fresh = () => entryOf(join(cache, name), isUnchanged);
  return fresh() ?? (bundleAnew(program) ? fresh() : undefined);
}

function entryOf(directory, isGood) {
  try {
    const { entry, inputs } = JSON.parse(readFileSync(join(directory, 'made.json'), 'utf8'));
    return inputs.every(isGood) ? join(directory, entry) : undefined;
  } catch {
    // It was never made, or one of its sources is gone.
    return undefined;
  }
}

function isUnchanged([path, mtimeMs]) {
  return statSync(`${root}/${path}`).mtimeMs === mtimeMs;
}

/** In another process: this one would keep the bundler in memory for as long as it lives. */
function bundleAnew(program) {
  if (!existsSync(join(root, 'node_modules', 'rolldown'))) return false;
  try {
    mkdirSync(cache, { recursive: true });
    accessSync(cache, constants.W_OK);
  } catch {
    return false;
  }
  const made = require('node:child_process').spawnSync(
    process.execPath,
    [join(__dirname, 'bundle-anew.mjs'), cache, program],
    { stdio: ['ignore', 'ignore', 'inherit'], env: { ...process.env, NODE_OPTIONS: '' } },
  );
  return made.status === 0;
}

/** Stack traces name the sources and their lines (bundle-places.ts). The table is read when a trace is, and not kept. */
function tellPlacesInSources(file) {
  const place = new RegExp(`${RegExp.escape(file)}:(\\d+):(\\d+)`, 'g');
  const format = Error.prepareStackTrace;
  let kept;
  const inSource = (inBundle, line, column) => {
    const places = kept?.deref() ?? readPlaces(file);
    kept = new WeakRef(places);
    const at = lastPlaceUpTo(places, Number(line), Number(column));
    const source = places.sources[places.source[at]];
    return source === undefined ? inBundle : `${join(root, source)}:${places.sourceLine[at]}`;
  };
  Error.prepareStackTrace = (error, frames) => format(error, frames).replace(place, inSource);
}

function readPlaces(file) {
  try {
    return JSON.parse(readFileSync(`${file}.places`, 'utf8'));
  } catch {
    // An upgrade has taken it away: the names of the functions still say much.
    return { sources: [], line: [], column: [], source: [] };
  }
}

/** Its index; -1 where there is none. */
function lastPlaceUpTo(places, line, column) {
  let [low, high] = [0, places.line.length];
  while (low < high) {
    const middle = (low + high) >>> 1;
    const isBehind = (places.line[middle] - line || places.column[middle] - column) > 0;
    if (isBehind) high = middle;
    else low = middle + 1;
  }
  return low - 1;
}

module.exports = { COMMANDS, directoryNameOf, runCommand, runWhole };
