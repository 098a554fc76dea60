/**
 * Builds and caches the archives that a joining host downloads: the `npm pack` package, Node, and
 * koffi's native library. Each file is named by its digest.
 */
import { spawn } from 'node:child_process';
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import {
  createReadStream,
  existsSync,
  mkdtempDisposableSync,
  readdirSync,
  readFileSync,
  statSync,
} from 'node:fs';
import { mkdir, rename, symlink, utimes, writeFile } from 'node:fs/promises';
import { createRequire } from 'node:module';
import { dirname, join } from 'node:path';
import { text } from 'node:stream/consumers';
import { pipeline } from 'node:stream/promises';
import { setTimeout as pause } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { ignoreCodes, MesozooError } from '#protocol/core/errors.ts';
import { readCommit } from '#runtime/process/commit.ts';
import { isPackage } from '#runtime/process/version.ts';
import { lockDataDirectory } from '#runtime/storage/directory-lock.ts';

const root = fileURLToPath(new URL('../../', import.meta.url));
const LOCK_RETRY_MS = 250;

export interface Archive {
  /** The SHA-256 digest in hex, which is also the file name. */
  readonly digest: string;
  readonly bytes: number;
}

export interface Archives {
  /** Contains `package/`; platform-independent. */
  readonly package: Archive;
  /**
   * `node` and `addon` are built for this host's platform, and are unpacked into
   * `package/node_modules/`.
   */
  readonly node: Archive;
  readonly addon?: Archive | undefined;
  /** The npm version range of koffi. */
  readonly addonVersion: string;
}

/**
 * Returns the cache directory. All clusters started from one clone share it. An installed package
 * may be read-only, so there each cluster uses `fallback`.
 */
export function getArchivesDirectory(fallback: string): string {
  return isPackage() ? fallback : join(root, 'node_modules', '.cache', 'mesozoo-archives');
}

/**
 * Builds the archives that are not cached yet, which takes minutes on a busy host. Rejects with
 * MISSING_PROGRAM if `npm pack` fails.
 */
export async function buildArchives(directory: string): Promise<Archives> {
  const unlock = await waitForLock(directory);
  try {
    return await buildMissing(directory);
  } finally {
    unlock();
  }
}

/** Two runs of `npm pack` would delete each other's dist/, also from different containers. */
async function waitForLock(directory: string): Promise<() => void> {
  for (;;) {
    const unlock = await lockDataDirectory(directory).catch(ignoreCodes('WRONG_DATA_DIRECTORY'));
    if (unlock !== undefined) return unlock;
    await pause(LOCK_RETRY_MS);
  }
}

async function buildMissing(directory: string): Promise<Archives> {
  const manifest = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'));
  const addon = findAddonDirectories();
  const linked = (kind: string, links: Links) =>
    getCachedArchive(directory, kind, Object.values(links), (work) => createArchive(links, work));
  const sources = ['package.json', 'package-lock.json', ...(manifest.files as string[])]
    .filter((name) => !name.startsWith('!') && name !== 'dist')
    .map((name) => join(root, name));
  // A package records its commit, which can change while no file does.
  const packageKind = `package-${readCommit(root) ?? 'unknown'}`;
  // In turn, so that no build outlasts the lock if another one fails.
  return {
    package: await getCachedArchive(directory, packageKind, sources, packInstallation),
    node: await linked('node', { 'node/bin/node': process.execPath }),
    addon: addon && (await linked('addon', addon)),
    addonVersion: manifest.optionalDependencies.koffi,
  };
}

/** Maps a path in the archive to its local source. */
type Links = Readonly<Record<string, string>>;

/** Returns undefined if koffi, an optional dependency, is not installed. */
export function findAddonDirectories(): Links | undefined {
  const names = ['koffi', `@koromix/koffi-${process.platform}-${process.arch}`];
  const modules = createRequire(import.meta.url)
    .resolve.paths('koffi')
    ?.find((path) => names.every((name) => existsSync(join(path, name))));
  if (modules === undefined) return undefined;
  return Object.fromEntries(names.map((name) => [name, join(modules, name)]));
}

/**
 * Returns the cached archive, or rebuilds it if a file in `sources` has changed. `build` returns
 * the path of a new archive in `work`.
 */
async function getCachedArchive(
  directory: string,
  kind: string,
  sources: readonly string[],
  build: (work: string) => Promise<string>,
): Promise<Archive> {
  const digestFile = join(directory, `${kind}-${fingerprintFiles(sources)}`);
  let digest = existsSync(digestFile) ? readFileSync(digestFile, 'utf8') : '';
  if (digest === '' || !existsSync(join(directory, digest))) {
    using work = mkdtempDisposableSync(join(directory, 'work-'));
    // A supervisor that stops does not wait for the build.
    process.once('exit', work.remove);
    try {
      const built = await build(work.path);
      const hash = createHash('sha256');
      await pipeline(createReadStream(built), hash);
      digest = hash.digest('hex');
      await rename(built, join(directory, digest));
      await writeFile(digestFile, digest);
    } finally {
      process.off('exit', work.remove);
    }
  }
  // Unused files are evicted by their modification time.
  const now = new Date();
  for (const path of [digestFile, join(directory, digest)]) await utimes(path, now, now);
  return { digest, bytes: statSync(join(directory, digest)).size };
}

/**
 * Hashes sizes and ctimes. The mtime is useless, because npm sets the same one on all files of all
 * versions.
 */
function fingerprintFiles(paths: readonly string[]): string {
  const hash = createHash('sha256');
  const add = (path: string) => {
    if (/(\.test\.ts|\/testing|\/__pycache__|\/docs\/(site|findings))$/.test(path)) return;
    const found = statSync(path, { throwIfNoEntry: false });
    if (found?.isDirectory()) for (const name of readdirSync(path)) add(join(path, name));
    else hash.update(`${path} ${found?.size} ${found?.ctimeMs}\n`);
  };
  paths.forEach(add);
  return hash.digest('hex').slice(0, 16);
}

/** Packs a clone or an installed package. Resolves with the path of the archive, in `work`. */
export function packInstallation(work: string, source = root): Promise<string> {
  // Only a clone has a lock file, because npm leaves it out of a package.
  return (existsSync(join(source, 'package-lock.json')) ? npmPack : repackInstalled)(work, source);
}

/** `work` must be empty, and is removed after a failure. Rejects with MISSING_PROGRAM. */
async function npmPack(work: string, source: string): Promise<string> {
  // Without --norc, bash takes a socket on stdin for a remote login. Detached, so that Ctrl-C leaves
  // the script to clean up.
  const child = spawn('bash', ['--norc', join(import.meta.dirname, 'pack.sh'), work], {
    cwd: source,
    detached: true,
    stdio: ['pipe', 'ignore', 'pipe'],
  });
  const [stderr, [status]] = await Promise.all([text(child.stderr), once(child, 'exit')]);
  if (status === 0) return join(work, readdirSync(work)[0]!);
  const reason = stderr.trim().slice(-1000) || `exit status ${status}`;
  throw new MesozooError(
    'MISSING_PROGRAM',
    `cannot build the package: "npm pack" failed in ${source} (${reason})`,
  );
}

/**
 * Recreates the `npm pack` archive from an installed package, without the files that were added for
 * this platform.
 */
function repackInstalled(work: string, source: string): Promise<string> {
  const added = /^package\/(\.[^/]+|node_modules\/(\.[^/]+|node|koffi|@koromix))$/;
  return createArchive({ package: source }, work, (path) => !added.test(path));
}

async function createArchive(
  links: Links,
  work: string,
  filter?: (path: string) => boolean,
): Promise<string> {
  const { create } = await import('tar');
  for (const [name, target] of Object.entries(links)) {
    await mkdir(dirname(join(work, name)), { recursive: true });
    await symlink(target, join(work, name));
  }
  const file = join(work, 'archive.tgz');
  // The highest compression level takes three times as long and saves only 10 %.
  const options = { file, cwd: work, follow: true, portable: true, gzip: { level: 1 }, filter };
  // tar would treat a name that begins with @ as another archive.
  await create(
    options,
    Object.keys(links).map((name) => name.replace(/^@/, './@')),
  );
  return file;
}
