/**
 * Installs the dependencies, Node 24 among them, before any other code of the project runs. This is
 * plain JavaScript for the host's own Node (20 or later).
 *
 * A clone installs from package-lock.json: only what running needs, until tests need more. An
 * installed package ships its dependencies and lacks only Node.
 */
import { createRequire } from 'node:module';

// Importing a built-in module also loads all of its lazy parts, which costs a command a sixth of its time.
const require = createRequire(import.meta.url);
const { spawn, spawnSync } = require('node:child_process');
const { createHash } = require('node:crypto');
const {
  accessSync,
  constants,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} = require('node:fs');
const { createServer } = require('node:net');
const { homedir, tmpdir } = require('node:os');
const { dirname, join, resolve } = require('node:path');
const { setTimeout: sleep } = require('node:timers/promises');
const { fileURLToPath } = require('node:url');

export const root = resolve(fileURLToPath(import.meta.url), '../../..');
const NODE_MAJOR = 24;
const LOCK_RETRY_MS = 200;
const modules = join(root, 'node_modules');
/** True in an installed package: npm does not pack the lock file. */
export const isPackage = !existsSync(join(root, 'package-lock.json'));
/** Records the last completed install: the digest of the lock file, and `dev` or `run`. */
const stampFile = join(modules, '.mesozoo-stamp');
export const compileCache = join(modules, '.cache', 'mesozoo-compile');

/**
 * Installs what is missing and returns the path of the Node binary to use. With `dev`, also installs
 * the development dependencies. Waits for a concurrent install. Exits the process on failure.
 */
export async function ensureInstalled({ dev = false } = {}) {
  if (isPackage) return ensurePackageNode();
  const lockText = readFileSync(join(root, 'package-lock.json'), 'utf8');
  const digest = sha256(lockText);
  const node = join(modules, '.bin', 'node');
  const stamps = dev ? [`${digest} dev`] : [`${digest} dev`, `${digest} run`];
  const isCurrent = () => stamps.includes(readText(stampFile)) && existsSync(node);
  if (isCurrent()) return node;
  await withInstallLock(async () => {
    if (isCurrent()) return;
    const lock = JSON.parse(lockText);
    // After a change of the lock file, a developer keeps the development dependencies.
    const withDev = dev || existsSync(join(modules, 'vitest'));
    // An explicit flag overrides NODE_ENV.
    const scope = withDev ? '--include=dev' : '--omit=dev';
    if (!isInstalled(lock, false)) await runNpmInClone('ci', scope);
    // Only development dependencies are missing. We add them with `npm install`, because `npm ci`
    // would first delete node_modules, from which a cluster may be running.
    else if (!isInstalled(lock, withDev)) await runNpmInClone('install', '--no-save', scope);
    if (readMajorVersion(node) !== NODE_MAJOR) await runNpmInClone('rebuild', 'node');
    if (readMajorVersion(node) !== NODE_MAJOR)
      fail(`Cannot install Node ${NODE_MAJOR}. Run "npm rebuild node" in ${root} to see why.`);
    // The binary is a hard link; the rest of its download is 60 MB of C headers.
    rmSync(join(modules, 'node/node_modules', nodePackageName()), { recursive: true, force: true });
    writeFileSync(stampFile, `${digest} ${withDev ? 'dev' : 'run'}`);
  });
  return node;
}

/** Reports whether this process already runs on the required Node. */
export function runsOnRequiredNode() {
  return Number.parseInt(process.versions.node, 10) >= NODE_MAJOR;
}

/**
 * Runs `install` while no other process installs into this directory. The lock is an abstract Unix
 * socket, which Linux releases when its owner dies; other systems install without a lock.
 */
async function withInstallLock(install) {
  if (process.platform !== 'linux') return install();
  const tryLock = () =>
    new Promise((settle, reject) => {
      const server = createServer((socket) => socket.destroy());
      server.once('error', (error) => (error.code === 'EADDRINUSE' ? settle() : reject(error)));
      // Node versions disagree on whether a name is padded to the address's 108 bytes: fill them all.
      server.listen(`\0mesozoo-install-${sha256(root)}`.padEnd(108, '-'), () => settle(server));
    });
  let lock = await tryLock();
  if (lock === undefined)
    process.stderr.write('Waiting for another command that is installing the dependencies …\n');
  for (; lock === undefined; lock = await tryLock()) await sleep(LOCK_RETRY_MS);
  try {
    return await install();
  } finally {
    lock.close();
  }
}

/**
 * Returns the running Node if it is recent enough. Otherwise downloads Node once: into the package,
 * or into the user's cache if the package is read-only.
 */
async function ensurePackageNode() {
  if (runsOnRequiredNode()) return process.execPath;
  // Only if needed, because a uid without an account may have no home directory.
  const getCache = () => process.env.XDG_CACHE_HOME || join(homedir(), '.cache');
  const target = isWritable(modules)
    ? join(modules, 'node')
    : join(getCache(), 'mesozoo', `node-${NODE_MAJOR}`);
  const node = join(target, 'bin', 'node');
  if (!existsSync(node)) await withInstallLock(() => existsSync(node) || downloadNode(target));
  return node;
}

/** Downloads the platform's package directly, because npm's package "node" needs an install script. */
async function downloadNode(target) {
  const name = nodePackageName();
  mkdirSync(dirname(target), { recursive: true });
  const work = mkdtempSync(join(dirname(target), '.node-'));
  const removeWork = () => rmSync(work, { recursive: true, force: true });
  process.once('exit', removeWork);
  await runNpm(
    `Fetching Node ${NODE_MAJOR}, once (npm install ${name})`,
    ['install', `${name}@${NODE_MAJOR}`, '--prefix', work, '--ignore-scripts'],
    work,
  );
  try {
    renameSync(join(work, 'node_modules', name), target);
  } catch (error) {
    // Another copy of the package may have filled the user's cache first.
    if (!existsSync(join(target, 'bin', 'node'))) throw error;
  }
  removeWork();
}

function nodePackageName() {
  const isAppleSilicon = process.platform === 'darwin' && process.arch === 'arm64';
  return `${isAppleSilicon ? 'node-bin' : 'node'}-${process.platform}-${process.arch}`;
}

/** Compares npm's record of the installed packages with the lock file. */
function isInstalled(lock, withDev) {
  const record = readText(join(modules, '.package-lock.json'));
  if (record === undefined) return false;
  const installed = JSON.parse(record).packages ?? {};
  return Object.entries(lock.packages).every(([path, locked]) => {
    if (!path.includes('node_modules/') || (locked.dev && !withDev)) return true;
    if (installed[path] === undefined) return locked.optional || locked.devOptional;
    return installed[path].version === locked.version && existsSync(join(root, path));
  });
}

function readMajorVersion(node) {
  const probe = spawnSync(node, ['--version'], { encoding: 'utf8' });
  return probe.status === 0 ? Number.parseInt(probe.stdout.slice(1), 10) : undefined;
}

function runNpmInClone(...args) {
  const title = `Installing the dependencies (npm ${args.join(' ')})`;
  return runNpm(title, [...args, '--prefix', root], root);
}

/** Shows `title` with the elapsed time. Shows npm's own output only if npm fails. */
async function runNpm(title, args, cwd) {
  const startedMs = Date.now();
  const { isTTY } = process.stderr;
  const showProgress = () =>
    process.stderr.write(`\r${title} … ${Math.round((Date.now() - startedMs) / 1000)} s`);
  if (isTTY) showProgress();
  else process.stderr.write(`${title} …\n`);
  const timer = isTTY ? setInterval(showProgress, 1000) : undefined;
  const cache = lacksNpmCache() ? mkdtempSync(join(tmpdir(), 'mesozoo-npm-')) : undefined;
  // This may run as a script of "npm pack --dry-run" or "npm install -g", whose options npm inherits.
  const options = ['--dry-run=false', '--global=false', '--no-audit', '--no-fund'];
  const child = spawn('npm', [...args, ...options], {
    cwd,
    env: { ...process.env, ...(cache && { npm_config_cache: cache }) },
    stdio: ['ignore', 'pipe', 'pipe'],
  });
  let output = '';
  for (const stream of [child.stdout, child.stderr])
    stream.on('data', (data) => {
      output += data;
    });
  const status = await new Promise((settle) => {
    child.on('error', (error) => {
      output += error.message;
      settle(1);
    });
    child.on('close', settle);
  });
  clearInterval(timer);
  if (cache) rmSync(cache, { recursive: true, force: true });
  if (isTTY) process.stderr.write('\n');
  if (status !== 0) fail(`${output.trim()}\n\n"npm ${args.join(' ')}" failed in ${cwd}.`);
}

/** Whether npm cannot create its default cache, as under `docker run --user`, where HOME is `/`. */
function lacksNpmCache() {
  const home = process.env.HOME ?? '/';
  const cache = join(home, '.npm');
  return process.env.npm_config_cache === cache && !existsSync(cache) && !isWritable(home);
}

function isWritable(directory) {
  try {
    accessSync(directory, constants.W_OK);
    return true;
  } catch {
    return false;
  }
}

function readText(path) {
  return existsSync(path) ? readFileSync(path, 'utf8') : undefined;
}

function sha256(text) {
  return createHash('sha256').update(text).digest('hex');
}

function fail(message) {
  process.stderr.write(`${message}\n`);
  process.exit(1);
}
