/** What a new machine downloads, each kept under its digest: the package of `npm pack`, Node, and koffi's native library. */
import { execFile } from 'node:child_process';
import { createHash } from 'node:crypto';
import { createReadStream, existsSync, readdirSync, readFileSync, statSync } from 'node:fs';
import { mkdir, mkdtemp, rename, rm, symlink, utimes, writeFile } from 'node:fs/promises';
import { createRequire } from 'node:module';
import { dirname, join } from 'node:path';
import { pipeline } from 'node:stream/promises';
import { setTimeout as pause } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { MesozooError } from '../../protocol/core/errors.ts';
import { isPackage } from '../../runtime/process/version.ts';
import { lockDirectory } from '../../runtime/storage/directory-lock.ts';

const root = fileURLToPath(new URL('../../', import.meta.url));
const PACK_MS = 110_000;
const LOCK_AGAIN_MS = 250;

export interface Archive {
  /** SHA-256 in hex, and the name of its file. */
  readonly digest: string;
  readonly bytes: number;
}

export interface Archives {
  /** Holds `package/`; the same for every kind of machine. */
  readonly package: Archive;
  /** These two are for machines like this one, and are unpacked in `package/node_modules/`. */
  readonly node: Archive;
  readonly addon?: Archive | undefined;
  /** Of koffi, as npm takes it. */
  readonly addonVersion: string;
}

/**
 * Where they lie. The clusters of a clone share them, as they do its bundles; a package may not be writable, so there each
 * has them in its `own` directory.
 */
export function archivesDirectory(own: string): string {
  return isPackage() ? own : join(root, 'node_modules', '.cache', 'mesozoo-archives');
}

/** Makes those that `directory` has not yet, which takes some seconds. Rejects with MISSING_PROGRAM where npm cannot pack. */
export async function makeArchives(directory: string): Promise<Archives> {
  const unlock = await lockInTurn(directory);
  try {
    return await makeMissing(directory);
  } finally {
    unlock();
  }
}

/** Two of `npm pack` at once would take each other's dist/ away. */
async function lockInTurn(directory: string): Promise<() => void> {
  const deadlineMs = performance.now() + PACK_MS;
  for (;;) {
    try {
      return await lockDirectory(directory);
    } catch (error) {
      if (!(error instanceof MesozooError) || performance.now() > deadlineMs) throw error;
      await pause(LOCK_AGAIN_MS);
    }
  }
}

async function makeMissing(directory: string): Promise<Archives> {
  const manifest = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'));
  const addon = addonDirectories();
  const linked = (kind: string, links: Links) =>
    kept(directory, kind, Object.values(links), (work) => archiveOf(links, work));
  const sources = ['package.json', 'package-lock.json', ...(manifest.files as string[])]
    .filter((name) => !name.startsWith('!') && name !== 'dist')
    .map((name) => join(root, name));
  const [packed, node, library] = await Promise.all([
    kept(directory, 'package', sources, isPackage() ? packAgain : npmPack),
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

/** By the name in the archive: where it lies here. */
type Links = Readonly<Record<string, string>>;

/** Undefined where koffi, which is optional, is not installed. */
function addonDirectories(): Links | undefined {
  const names = ['koffi', `@koromix/koffi-${process.platform}-${process.arch}`];
  const modules = createRequire(import.meta.url)
    .resolve.paths('koffi')
    ?.find((path) => names.every((name) => existsSync(join(path, name))));
  if (modules === undefined) return undefined;
  return Object.fromEntries(names.map((name) => [name, join(modules, name)]));
}

/** The archive of the last time, unless a file in `sources` has changed since. `make` gives the path of a new one in `work`. */
async function kept(
  directory: string,
  kind: string,
  sources: readonly string[],
  make: (work: string) => Promise<string>,
): Promise<Archive> {
  const note = join(directory, `${kind}-${stampOf(sources)}`);
  let digest = existsSync(note) ? readFileSync(note, 'utf8') : '';
  if (digest === '' || !existsSync(join(directory, digest))) {
    const work = await mkdtemp(join(directory, 'work-'));
    try {
      const made = await make(work);
      const hash = createHash('sha256');
      await pipeline(createReadStream(made), hash);
      digest = hash.digest('hex');
      await rename(made, join(directory, digest));
      await writeFile(note, digest);
    } finally {
      await rm(work, { recursive: true, force: true });
    }
  }
  // What is not used is forgotten by its age.
  const now = new Date();
  for (const path of [note, join(directory, digest)]) await utimes(path, now, now);
  return { digest, bytes: statSync(join(directory, digest)).size };
}

/** The time of the inode: npm gives all files of all versions one time of modification. */
function stampOf(paths: readonly string[]): string {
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

async function npmPack(work: string): Promise<string> {
  const args = ['pack', '--ignore-scripts=false', '--loglevel=error', '--pack-destination', work];
  try {
    await promisify(execFile)('npm', args, { cwd: root, timeout: PACK_MS });
  } catch (cause) {
    const why = (cause as Error).message.trim().slice(-1000);
    throw new MesozooError(
      'MISSING_PROGRAM',
      `the package for the new machine could not be made: "npm pack" must work in ${root} (${why})`,
      { cause },
    );
  }
  return join(work, readdirSync(work)[0]!);
}

/** An installed package is what `npm pack` made, but for what was added for this machine. */
function packAgain(work: string): Promise<string> {
  const added = /^package\/(\.[^/]+|node_modules\/(\.[^/]+|node|koffi|@koromix))$/;
  return archiveOf({ package: root }, work, (path) => !added.test(path));
}

async function archiveOf(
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
  // The strongest packing takes three times as long, for a tenth less.
  const options = { file, cwd: work, follow: true, portable: true, gzip: { level: 1 }, filter };
  // A name that begins with @ would be read as another archive.
  await create(
    options,
    Object.keys(links).map((name) => name.replace(/^@/, './@')),
  );
  return file;
}
