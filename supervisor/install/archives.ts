/**
 * Builds and caches the archives that a joining host downloads: the `npm pack` package, Node, and
 * koffi's native library. Each file is named by its digest.
 */
import { type ExecFileException, execFile } from 'node:child_process';
import { createHash } from 'node:crypto';
import { createReadStream, existsSync, readdirSync, readFileSync, statSync } from 'node:fs';
import { mkdir, mkdtemp, rename, rm, symlink, utimes, writeFile } from 'node:fs/promises';
import { createRequire } from 'node:module';
import { dirname, join } from 'node:path';
import { pipeline } from 'node:stream/promises';
import { setTimeout as pause } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { MesozooError } from '#protocol/core/errors.ts';
import { readCommit } from '#runtime/process/commit.ts';
import { isPackage } from '#runtime/process/version.ts';
import { lockDataDirectory } from '#runtime/storage/directory-lock.ts';

const root = fileURLToPath(new URL('../../', import.meta.url));
const run = promisify(execFile);
const PACK_MS = 300_000;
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
 * Builds the archives that are not cached yet, which takes a few seconds. Rejects with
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
  const deadlineMs = performance.now() + PACK_MS;
  for (;;) {
    try {
      return await lockDataDirectory(directory);
    } catch (error) {
      if (!(error instanceof MesozooError) || performance.now() > deadlineMs) throw error;
      await pause(LOCK_RETRY_MS);
    }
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
  const [packed, node, library] = await Promise.all([
    getCachedArchive(directory, packageKind, sources, packInstallation),
    linked('node', { 'node/bin/node': process.execPath }),
    addon && linked('addon', addon),
  ]);
  return {
    package: packed,
    node,
    addon: library,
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
    const work = await mkdtemp(join(directory, 'work-'));
    try {
      const built = await build(work);
      const hash = createHash('sha256');
      await pipeline(createReadStream(built), hash);
      digest = hash.digest('hex');
      await rename(built, join(directory, digest));
      await writeFile(digestFile, digest);
    } finally {
      await rm(work, { recursive: true, force: true });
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
    if (/(\.test\.ts|\/testing|\/__pycache__)$/.test(path)) return;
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

/** Rejects with MISSING_PROGRAM. */
export async function npmPack(work: string, source: string, timeoutMs = PACK_MS): Promise<string> {
  const args = ['pack', '--ignore-scripts=false', '--loglevel=error', '--pack-destination', work];
  try {
    await run('npm', args, { cwd: source, timeout: timeoutMs });
  } catch (cause) {
    const { killed, message } = cause as ExecFileException;
    let reason = killed
      ? `it has not finished within ${timeoutMs / 1000} s; try again when the host is less busy`
      : message.trim().slice(-1000);
    // npm skips this script after a failure. It undoes what `prepack` has changed in the clone.
    await run('npm', ['run', '--if-present', 'postpack'], { cwd: source, timeout: PACK_MS }).catch(
      () => {
        reason += '; "npm run postpack" has failed too';
      },
    );
    throw new MesozooError(
      'MISSING_PROGRAM',
      `cannot build the package: "npm pack" failed in ${source} (${reason})`,
      { cause },
    );
  }
  return join(work, readdirSync(work)[0]!);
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
