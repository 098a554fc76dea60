/** Builds the guest's two disks: the system, which is cached, and /opt with this checkout. */
import { execFile } from 'node:child_process';
import { createHash } from 'node:crypto';
import {
  existsSync,
  globSync,
  mkdirSync,
  readFileSync,
  realpathSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { programSources } from '#runtime/process/programs.ts';
import { which } from '#supervisor/core/programs.ts';

const execute = promisify(execFile);
const root = join(import.meta.dirname, '../../..');
const CACHE = process.env.MESOZOO_GUEST_CACHE ?? '/var/cache/mesozoo-guest';
const RECIPE = join(import.meta.dirname, 'build-base.sh');
const BUNDLES = 'node_modules/.cache/mesozoo';
/** The user and group id of anna. */
const OWNER = 1000;

interface Manifest {
  readonly entry: string;
  readonly inputs: [path: string, mtimeMs: number][];
}

/** Returns the paths of the system disk and of its SSH key. Builds them once for all checkouts. */
export async function ensureBase(): Promise<{ disk: string; key: string }> {
  const digest = createHash('sha256').update(readFileSync(RECIPE)).digest('hex');
  const directory = join(CACHE, digest.slice(0, 16));
  if (!existsSync(directory)) {
    console.log(`Building the guest's system disk in ${directory}, once …`);
    mkdirSync(CACHE, { recursive: true });
    // The mounts of an interrupted build end with their namespace, so its files can be removed.
    const build =
      '[ -d "$0" ] || { rm -rf "$0.new"; mkdir "$0.new"; unshare --mount "$1" "$0.new"; mv "$0.new" "$0"; }';
    await execute('flock', [CACHE, 'sh', '-ec', build, directory, RECIPE]);
  }
  return { disk: join(directory, 'base'), key: join(directory, 'key') };
}

/**
 * Writes the file system of /opt to `disk`: the checkout as it is after one `npm start`, owned by
 * anna, and Node with npm. Uses the empty directory `stage` for the files.
 */
export async function buildOptDisk(disk: string, stage: string): Promise<void> {
  await ensureBundles();
  const checkout = join(stage, 'mesozoo');
  await copyCheckout(checkout);
  // mke2fs keeps only whole seconds, and the loader would take the sources for changed.
  for (const path of listManifests(checkout, 'manifest*.json')) {
    const manifest = readManifest(path);
    for (const input of manifest.inputs) input[1] = Math.floor(input[1] / 1000) * 1000;
    writeFileSync(path, JSON.stringify(manifest));
  }
  const script = `
    install -D "$1" mesozoo/.mesozoo/bin/nats-server
    chown -hR ${OWNER}:${OWNER} mesozoo
    mkdir -p node/bin
    ln -s ../../mesozoo/node_modules/node/bin/node node/bin/node
    cp -a "$2" node/npm
    chmod 755 .
    mke2fs -q -t ext4 -E lazy_journal_init,nodiscard -d . "$0" 2G`;
  const npm = dirname(dirname(findProgram('npm')));
  await execute('sh', ['-ec', script, disk, findProgram('nats-server'), npm], { cwd: stage });
}

/** Bundling in the guest would take minutes. */
async function ensureBundles(): Promise<void> {
  const manifests = listManifests(root, 'manifest.json').map(readManifest);
  const isUnchanged = ([path, mtimeMs]: [string, number]) =>
    statSync(join(root, path), { throwIfNoEntry: false })?.mtimeMs === mtimeMs;
  // The command line has two bundles; the library and the test cluster have one each.
  const isComplete = manifests.length >= Object.keys(programSources).length + 4;
  if (isComplete && manifests.every(({ inputs }) => inputs.every(isUnchanged))) return;
  await execute(process.execPath, ['scripts/bundle-main.mjs', BUNDLES], { cwd: root });
}

/** Copies the files that Git does not ignore, the bundles, and the packages that running needs. */
async function copyCheckout(target: string): Promise<void> {
  const { packages } = JSON.parse(readFileSync(join(root, 'package-lock.json'), 'utf8')) as {
    packages: Record<string, { dev?: boolean }>;
  };
  const excluded = Object.keys(packages)
    .filter((path) => packages[path]!.dev)
    .map((path) => `--exclude=${path}`);
  const script = `
    { git ls-files --cached --others --exclude-standard; echo node_modules; } |
      tar -c --ignore-failed-read --anchored \\
        --exclude='node_modules/.cache/*' --exclude='node_modules/.vite*' "$@" -T - | tar -x -C "$0"
    tar -c ${BUNDLES} | tar -x -C "$0"
    sed -i 's/ dev$/ run/' "$0/node_modules/.mesozoo-stamp"`;
  mkdirSync(target);
  await execute('bash', ['-o', 'pipefail', '-ec', script, target, ...excluded], { cwd: root });
}

function listManifests(checkout: string, pattern: string): string[] {
  const cwd = join(checkout, BUNDLES);
  return globSync(`*/${pattern}`, { cwd }).map((path) => join(cwd, path));
}

function readManifest(path: string): Manifest {
  return JSON.parse(readFileSync(path, 'utf8'));
}

function findProgram(name: string): string {
  const path = which(name);
  if (path === undefined)
    throw new Error(`The guest needs ${name}: run "npm test -- release tests/guest/".`);
  return realpathSync(path);
}
