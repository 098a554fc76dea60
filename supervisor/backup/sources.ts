/**
 * The sources of a backup. The tree lists them, and the masters' disks have their objects in
 * encrypted packs, which a backup takes as they are.
 */
import { globSync, mkdirSync, readdirSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { StateImage } from '#actors/coord/znodes/image.ts';
import { parseSourceKey } from '#actors/master/sources/names.ts';
import { type Pack, PackIndex } from '#actors/master/sources/store/pack-index.ts';
import type { SourceName } from '#actors/ports/source-store.ts';
import { Seal } from '#actors/shared/auth/seal.ts';
import { type Keyring, toSystemDigest } from '#protocol/auth/keyring.ts';
import { listReferences } from '#protocol/sources/objects.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import { systemRandom } from '#runtime/basics/random.ts';
import { tryRead } from '#runtime/basics/try-read.ts';
import { readRangeSync } from '#runtime/storage/blocking-files.ts';
import { packNamePattern, SOURCES_DIRECTORY } from '#runtime/storage/sources/pack-directory.ts';
import type { DataDirectory } from '../config/data-directory.ts';

export interface SourcePacks {
  readonly paths: readonly string[];
  /** The number of sources that no master of this host has whole. */
  readonly lacking: number;
}

/** Selects, for each source in the tree, the packs of the first local master that has it undamaged. */
export function findSourcePacks(
  data: DataDirectory,
  { tree }: StateImage,
  keyring: Keyring,
): SourcePacks {
  const keys = tree.find(treePaths.sources)?.names(undefined, tree.size) ?? [];
  let lacking = keys.map(parseSourceKey);
  let paths: string[] = [];
  for (const directory of globSync(`master-*/${SOURCES_DIRECTORY}`, { cwd: data.path }).sort()) {
    if (lacking.length === 0) break;
    const selection = new PackSelection(data.resolve(directory), keyring);
    lacking = lacking.filter((source) => !selection.add(source));
    paths = paths.concat(Array.from(selection.packs, ({ name }) => name));
  }
  return { paths, lacking: lacking.length };
}

/** Gives the packs to the first master, from which the others fetch the sources. */
export function writeSourcePacks(data: DataDirectory, packs: Iterable<Uint8Array>): void {
  const directory = data.resolve(`master-1/${SOURCES_DIRECTORY}`);
  let count = 0;
  for (const pack of packs) {
    if (count === 0) mkdirSync(directory, { recursive: true, mode: 0o700 });
    const name = (count++).toString(16).padStart(32, '0');
    writeFileSync(join(directory, name), pack, { mode: 0o600 });
  }
}

/** Reads the directory of a master that may be running, and changes nothing in it. */
class PackSelection {
  /** Their names are whole paths. */
  readonly packs = new Set<Pack>();
  private readonly index: PackIndex;
  /** The objects, by hash and owner, that are selected with all that they refer to. */
  private readonly selected = new Set<string>();

  constructor(directory: string, keyring: Keyring) {
    const list = () =>
      readdirSync(directory)
        .filter((name) => packNamePattern.test(name))
        .map((name) => join(directory, name))
        .map((name) => ({ name, bytes: statSync(name, { throwIfNoEntry: false })?.size ?? 0 }));
    const read = (path: string, bytes?: number) => tryRead(() => readRangeSync(path, 0, bytes));
    const refuse = () => {
      throw new Error('a backup does not change packs');
    };
    this.index = new PackIndex({
      files: { list, read, write: refuse, remove: refuse },
      seal: new Seal(toSystemDigest(() => keyring)),
      random: systemRandom,
      monotonicMs: () => 0,
    });
  }

  /** Returns false, and selects nothing, if an object of the source is missing or damaged. */
  add({ owner, id }: SourceName): boolean {
    const hashes = new Set([id]);
    const packs = new Set<Pack>();
    // The iteration also visits what it adds.
    for (const hash of hashes) {
      if (this.selected.has(hash + owner)) continue;
      const found = this.index.find(owner, hash);
      if (found === undefined) return false;
      // Reading one object authenticates its whole pack.
      if (found.isChunk && (packs.has(found.pack) || this.packs.has(found.pack))) continue;
      const object = this.index.read(owner, hash);
      if (object === undefined) return false;
      packs.add(found.pack);
      for (const reference of listReferences(object)) hashes.add(reference);
    }
    for (const hash of hashes) this.selected.add(hash + owner);
    for (const pack of packs) this.packs.add(pack);
    return true;
  }
}
