/** Builds the directory objects of a source from its files, and lists the files again. */
import { MesozooError } from '../core/errors.ts';
import { limits } from '../core/limits.ts';
import {
  CHUNK_BYTES,
  compareNames,
  decodeListing,
  type Entry,
  encodeChunk,
  encodeEntry,
  encodeIndex,
  encodeListing,
  type FileContent,
  type HashFunction,
  type LinkContent,
  listReferences,
  OBJECT_BYTES_MAX,
  type ObjectHash,
  objectTypes,
  refuseSource,
  requireOrder,
} from './objects.ts';

/** `path` is relative to the root, with `/`. A directory needs an item only if it is empty or has another mode than 755. */
export type SourceItem = { readonly path: string } & (
  | FileContent
  | LinkContent
  | { readonly kind: 'directory'; readonly mode: number }
);

export interface SourceTotals {
  /** Files and links. */
  readonly files: number;
  readonly directories: number;
  readonly bytes: number;
  /** The length of the longest path. */
  readonly pathBytes: number;
}

export interface BuiltSource {
  readonly id: ObjectHash;
  /** All objects except the chunks. Each follows those that it refers to, so the root is the last. */
  readonly directories: ReadonlyMap<ObjectHash, Uint8Array>;
}

/** Returns undefined for an object that the reader lacks. */
export type ObjectReader = (hash: ObjectHash) => Uint8Array | undefined;

export type DirectoryReading =
  { readonly entries: readonly Entry[] } | { readonly missing: readonly ObjectHash[] };

const DIRECTORY_MODE = 0o755;
/**
 * A listing with at least this many entries ends after a name whose hash begins with a byte below 4.
 * The cuts thus depend on names, not on positions, and a new file changes few listings.
 */
const LISTING_ENTRIES = 64;

interface Directory {
  readonly kind: 'directory';
  mode: number;
  readonly children: Map<string, Directory | FileContent | LinkContent>;
}

/** The items may have any order. Throws BAD_REQUEST or PAYLOAD_TOO_LARGE. */
export function buildSource(items: Iterable<SourceItem>, hash: HashFunction): BuiltSource {
  const root = createDirectory();
  const totals = { files: 0, directories: 0, bytes: 0, pathBytes: 0 };
  const enter = (parent: Directory, name: string, path: string): Directory => {
    if (!parent.children.has(name)) totals.directories += 1;
    const child = parent.children.get(name) ?? createDirectory();
    if (child.kind !== 'directory') throw refuseSource(`${path} is below a file or link`);
    parent.children.set(name, child);
    return child;
  };
  for (const item of items) {
    const { path } = item;
    const names = path.split('/');
    const name = names.pop()!;
    const parent = names.reduce((above, one) => enter(above, one, path), root);
    if (item.kind === 'directory') enter(parent, name, path).mode = item.mode;
    else if (parent.children.has(name)) throw refuseSource(`${path} appears twice`);
    else parent.children.set(name, item);
    addToTotals(totals, path, item.kind === 'directory' ? undefined : item);
  }
  const directories = new Map<ObjectHash, Uint8Array>();
  const add = (object: Uint8Array): ObjectHash => {
    const name = hash(object);
    directories.set(name, object);
    return name;
  };
  return { id: encodeDirectory(root, hash, add), directories };
}

/** Cuts data that is in memory into chunk objects. */
export function splitIntoChunks(data: Uint8Array): Uint8Array[] {
  return Array.from({ length: Math.ceil(data.length / CHUNK_BYTES) }, (_, at) =>
    encodeChunk(data.subarray(at * CHUNK_BYTES, (at + 1) * CHUNK_BYTES)),
  );
}

/** Returns the entries of a directory, or else the objects that are needed first. Throws BAD_REQUEST. */
export function readDirectory(hash: ObjectHash, read: ObjectReader): DirectoryReading {
  const steps = readDirectoryInSteps(hash, read);
  for (;;) {
    const step = steps.next();
    if (step.done) return step.value;
  }
}

/** Like `readDirectory`, but yields before each listing of a large directory. */
export function* readDirectoryInSteps(
  hash: ObjectHash,
  read: ObjectReader,
): Generator<void, DirectoryReading> {
  const object = read(hash);
  if (object === undefined) return { missing: [hash] };
  if (object[0] !== objectTypes.index) return { entries: decodeListing(object) };
  const entries: Entry[] = [];
  const missing: ObjectHash[] = [];
  for (const part of listReferences(object)) {
    yield;
    const listing = read(part);
    if (listing === undefined) {
      missing.push(part);
      continue;
    }
    const added = decodeListing(listing);
    if (added.length === 0) throw refuseSource('an index has an empty listing');
    requireOrder(entries.at(-1), added[0]!);
    for (const entry of added) entries.push(entry);
    if (entries.length > 2 * limits.sourceFiles) throw refuseSize(limits.sourceFiles, 'files');
  }
  return missing.length > 0 ? { missing } : { entries };
}

/**
 * Yields every entry, each directory before its content, and in place of a directory's content the
 * objects that `read` lacks. It reads no chunks. Throws BAD_REQUEST or PAYLOAD_TOO_LARGE.
 */
export function* walkSource(
  id: ObjectHash,
  read: ObjectReader,
): Generator<
  { readonly path: string; readonly entry: Entry } | { readonly missing: readonly ObjectHash[] }
> {
  const totals = { files: 0, directories: 0, bytes: 0, pathBytes: 0 };
  const pending = [{ prefix: '', hash: id }];
  for (const { prefix, hash } of pending) {
    const found = readDirectory(hash, read);
    if ('missing' in found) {
      yield found;
      continue;
    }
    for (const entry of found.entries) {
      const path = prefix + entry.name;
      if (entry.kind === 'directory') {
        totals.directories += 1;
        pending.push({ prefix: `${path}/`, hash: entry.hash });
      }
      addToTotals(totals, path, entry.kind === 'directory' ? undefined : entry);
      yield { path, entry };
    }
  }
}

/** Throws PAYLOAD_TOO_LARGE. */
export function requireWithinLimits({ files, directories, bytes, pathBytes }: SourceTotals): void {
  if (files > limits.sourceFiles) throw refuseSize(limits.sourceFiles, 'files');
  if (directories > limits.sourceFiles) throw refuseSize(limits.sourceFiles, 'directories');
  if (bytes > limits.sourceBytes) throw refuseSize(limits.sourceBytes, 'bytes');
  if (pathBytes > limits.sourcePathBytes)
    throw refuseSize(limits.sourcePathBytes, 'bytes in a path');
}

function refuseSize(limit: number, unit: string): MesozooError {
  return new MesozooError(
    'PAYLOAD_TOO_LARGE',
    `a source can have at most ${limit} ${unit}: ignore the files that its tasks do not need`,
  );
}

function addToTotals(
  totals: { -readonly [Field in keyof SourceTotals]: number },
  path: string,
  content: FileContent | LinkContent | undefined,
): void {
  if (content !== undefined) totals.files += 1;
  if (content?.kind === 'file') totals.bytes += content.size;
  totals.pathBytes = Math.max(totals.pathBytes, Buffer.byteLength(path));
  requireWithinLimits(totals);
}

function createDirectory(): Directory {
  return { kind: 'directory', mode: DIRECTORY_MODE, children: new Map() };
}

function encodeDirectory(
  { children }: Directory,
  hash: HashFunction,
  add: HashFunction,
): ObjectHash {
  const listings: ObjectHash[] = [];
  let [entries, bytes] = [[] as Uint8Array[], 1];
  const endListing = () => {
    listings.push(add(encodeListing(entries)));
    [entries, bytes] = [[], 1];
  };
  for (const [name, child] of [...children].sort(([a], [b]) => compareNames(a, b))) {
    const entry = encodeEntry(
      child.kind === 'directory'
        ? { name, kind: child.kind, mode: child.mode, hash: encodeDirectory(child, hash, add) }
        : { ...child, name },
    );
    if (bytes + entry.length > OBJECT_BYTES_MAX) endListing();
    entries.push(entry);
    bytes += entry.length;
    if (entries.length >= LISTING_ENTRIES && hash(Buffer.from(name)) < '04') endListing();
  }
  if (entries.length > 0 || listings.length === 0) endListing();
  return listings.length === 1 ? listings[0]! : add(encodeIndex(listings));
}
