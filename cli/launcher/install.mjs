/**
 * Installs a clone's dependencies, its own Node among them, before any other code of the project
 * runs. It installs from package-lock.json: only what running needs, until tests need more. An
 * installed package ships its dependencies, and runs on the host's Node.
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
  mkdtempSync,
  readFileSync,
  rmSync,
  writeFileSync,
} = require('node:fs');
const { createServer } = require('node:net');
const { tmpdir } = require('node:os');
const { join, resolve } = require('node:path');
const { setTimeout: sleep } = require('node:timers/promises');
const { fileURLToPath } = require('node:url');
const { NODE_MAJOR } = require('./require-node.cjs');

export const root = resolve(fileURLToPath(import.meta.url), '../../..');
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
  if (isPackage) return process.execPath;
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
    if (!isInstalled(lock, false)) await runNpm('ci', scope);
    // Only development dependencies are missing. We add them with `npm install`, because `npm ci`
    // would first delete node_modules, from which a cluster may be running.
    else if (!isInstalled(lock, withDev)) await runNpm('install', '--no-save', scope);
    if (readMajorVersion(node) !== NODE_MAJOR) await runNpm('rebuild', 'node');
    if (readMajorVersion(node) !== NODE_MAJOR)
      fail(`Cannot install Node ${NODE_MAJOR}. Run "npm rebuild node" in ${root} to see why.`);
    // The binary is a hard link; the rest of its download is 60 MB of C headers.
    rmSync(join(modules, 'node/node_modules', nodePackageName()), { recursive: true, force: true });
    writeFileSync(stampFile, `${digest} ${withDev ? 'dev' : 'run'}`);
  });
  return node;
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
      server.listen(`\0mesozoo-install-${sha256(root)}`, () => settle(server));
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

/** Shows the elapsed time. Shows npm's own output only if npm fails. */
async function runNpm(...args) {
  const title = `Installing the dependencies (npm ${args.join(' ')})`;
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
  const child = spawn('npm', [...args, '--prefix', root, ...options], {
    cwd: root,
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
  if (status !== 0) fail(`${output.trim()}\n\n"npm ${args.join(' ')}" failed in ${root}.`);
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
