/**
 * The files of an agent's cache of sources and installs (docs/design/agents.md#sources). A file
 * gets its name only when it is complete and synced, and never changes. The least recently used go
 * first, except those that are pinned, and the packs of a pinned manifest.
 */
import { hash, randomUUID } from 'node:crypto';
import {
  chmodSync,
  closeSync,
  mkdirSync,
  openSync,
  readdirSync,
  readSync,
  renameSync,
  rmSync,
  statSync,
  utimesSync,
} from 'node:fs';
import { open, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { MesozooError } from '#protocol/core/errors.ts';
import { MIB } from '#protocol/core/units.ts';
import { succeeds } from '../../basics/try-read.ts';
import { measureDiskSpace } from '../host/disk-space.ts';
import { type ManifestHeader, parseHeader } from './manifest.ts';

const PARTIAL_SUFFIX = '.part';
/** The least that a file counts for, which limits their number. */
const CHARGED_BYTES_MIN = MIB;
const HEADER_STEP_BYTES = 16 * 1024;

/** `objects` is a pack of a source's objects, and `data` one of an install's result. */
export type FileKind = 'manifest' | 'objects' | 'data';

interface CachedFile {
  readonly bytes: number;
  /** Of a manifest, once it has been read. */
  header?: ManifestHeader;
}

/** Keeps files in the cache, also such that do not exist yet. */
export interface Pins extends Disposable {
  add(name: string): void;
}

/** Each owner's files have a prefix of their own, so no lookup finds another user's. */
export function getFileName(owner: string, id: string, kind: FileKind): string {
  return `${getOwnerPrefix(owner)}${id}.${kind}`;
}

function getOwnerPrefix(owner: string): string {
  return `${hash('sha256', owner).slice(0, 32)}-`;
}

export class SourceCache {
  readonly directory: string;
  private readonly bytesMax: number;
  /** Least recently used first. */
  private readonly files = new Map<string, CachedFile>();
  private readonly pins = new Set<ReadonlySet<string>>();
  private bytes = 0;

  /**
   * Adopts the complete files in `directory`. Its parent must be closed to other accounts: the files
   * themselves are readable, for the process that gets a descriptor of the directory (trees.pl).
   */
  constructor(directory: string, bytesMax: number) {
    this.directory = directory;
    this.bytesMax = bytesMax;
    succeeds(() => this.createDirectory());
    const found: { name: string; size: number; mtimeMs: number }[] = [];
    succeeds(() => {
      for (const name of readdirSync(directory)) {
        const { size, mtimeMs } = statSync(this.getPath(name));
        if (name.endsWith(PARTIAL_SUFFIX)) rmSync(this.getPath(name));
        else found.push({ name, size, mtimeMs });
      }
    });
    for (const { name, size } of found.sort((a, b) => a.mtimeMs - b.mtimeMs))
      this.insert(name, size);
  }

  getPath(name: string): string {
    return join(this.directory, name);
  }

  has(name: string): boolean {
    return this.files.has(name);
  }

  /** Returns the packs with an owner's objects, most recently used first. */
  listObjectPacks(owner: string): string[] {
    const prefix = getOwnerPrefix(owner);
    return [...this.files.keys()]
      .filter((name) => name.startsWith(prefix) && name.endsWith('.objects'))
      .reverse();
  }

  /** Marks a manifest and its packs as used. Returns false, and removes it, if one of them is gone. */
  use(manifest: string): boolean {
    if (!this.has(manifest)) return false;
    const packs = this.readHeader(manifest)?.packs;
    if (packs !== undefined && [manifest, ...packs].every((name) => this.touch(name))) return true;
    this.remove(manifest);
    return false;
  }

  pin(): Pins {
    const names = new Set<string>();
    this.pins.add(names);
    return { add: (name) => names.add(name), [Symbol.dispose]: () => this.pins.delete(names) };
  }

  /** Returns a name for a file that is being written. Disposing of it removes the file. */
  createPartial(): { readonly name: string } & AsyncDisposable {
    this.createDirectory();
    const name = randomUUID() + PARTIAL_SUFFIX;
    return { name, [Symbol.asyncDispose]: () => rm(this.getPath(name), { force: true }) };
  }

  /** `partial` must have been synced. */
  commit(partial: string, name: string): void {
    renameSync(this.getPath(partial), this.getPath(name));
    this.insert(name, statSync(this.getPath(name)).size);
  }

  async write(name: string, parts: readonly Uint8Array[]): Promise<void> {
    const bytes = parts.reduce((sum, { length }) => sum + length, 0);
    await using partial = this.createPartial();
    this.requireSpace(bytes);
    await using file = await open(this.getPath(partial.name), 'wx');
    await file.chmod(0o644);
    const { bytesWritten } = await file.writev(parts);
    // A short write does not say why, but the next one does.
    if (bytesWritten < bytes) await file.writeFile(Buffer.concat(parts).subarray(bytesWritten));
    await file.datasync();
    this.commit(partial.name, name);
  }

  /** Returns the bytes at that place of a file. Throws system errors. */
  read(name: string, offset: number, length: number): Buffer {
    const descriptor = openSync(this.getPath(name), 'r');
    try {
      const bytes = Buffer.allocUnsafe(length);
      return bytes.subarray(0, readSync(descriptor, bytes, 0, length, offset));
    } finally {
      closeSync(descriptor);
    }
  }

  /** Whether that much can be written without taking the agent's headroom, if need be after evicting. */
  makeSpace(bytes: number): boolean {
    const measureMissing = () => bytes - measureDiskSpace(this.directory).spareBytes;
    const missingBytes = measureMissing();
    if (missingBytes <= 0) return true;
    this.evict(missingBytes);
    return measureMissing() <= 0;
  }

  /** Like `makeSpace`, but throws DISK_FULL. */
  requireSpace(bytes: number): void {
    if (this.makeSpace(bytes)) return;
    throw new MesozooError(
      'DISK_FULL',
      `the agent's disk has no room for ${Math.ceil(bytes / MIB)} MiB: free some space, and try again`,
    );
  }

  /** Evicts what exceeds the cache's size, and at least `missingBytes`, as far as it is unused. */
  evict(missingBytes = 0): void {
    const targetBytes = Math.min(this.bytesMax, this.bytes - missingBytes);
    if (this.bytes <= targetBytes) return;
    const pinned = new Set([...this.pins].flatMap((names) => [...names]));
    for (const name of [...pinned].filter((one) => one.endsWith('.manifest')))
      for (const pack of this.readHeader(name)?.packs ?? []) pinned.add(pack);
    for (const name of this.files.keys()) {
      if (this.bytes <= targetBytes) return;
      if (!pinned.has(name)) this.remove(name);
    }
  }

  /** Returns undefined if the manifest is missing or cannot be read. */
  readHeader(manifest: string): ManifestHeader | undefined {
    const file = this.files.get(manifest);
    if (file === undefined || file.header !== undefined) return file?.header;
    succeeds(() => {
      let header = '';
      while (!header.includes('\0')) {
        const more = this.read(manifest, header.length, HEADER_STEP_BYTES).toString('latin1');
        if (more === '') return;
        header += more;
      }
      file.header = parseHeader(header);
    });
    return file.header;
  }

  /** The time of the file keeps the order for the next agent process. */
  private touch(name: string): boolean {
    const file = this.files.get(name);
    if (file === undefined) return false;
    if (!succeeds(() => utimesSync(this.getPath(name), new Date(), new Date()))) {
      this.remove(name);
      return false;
    }
    this.files.delete(name);
    this.files.set(name, file);
    return true;
  }

  private insert(name: string, size: number): void {
    this.forget(name);
    const bytes = Math.max(size, CHARGED_BYTES_MIN);
    this.files.set(name, { bytes });
    this.bytes += bytes;
  }

  private remove(name: string): void {
    this.forget(name);
    succeeds(() => rmSync(this.getPath(name)));
  }

  private forget(name: string): void {
    this.bytes -= this.files.get(name)?.bytes ?? 0;
    this.files.delete(name);
  }

  private createDirectory(): void {
    mkdirSync(this.directory, { recursive: true, mode: 0o700 });
    chmodSync(this.directory, 0o711);
  }
}
