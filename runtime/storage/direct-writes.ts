/**
 * Writes that pass by the page cache (`O_DIRECT`, decision 57). A log is synced at once and hardly ever read: to find
 * pages for it, copy it there and write it back costs the system more than the write itself.
 *
 * Such a write must be of whole blocks, from memory that begins at a block's border. So a window of the file is kept in
 * such memory: a write changes the window, and its blocks go to the disk from there.
 */
import { closeSync, constants, openSync, readSync } from 'node:fs';
import { byteLengthOf } from './write-fully.ts';

/** Node has it; TypeScript knows it of browsers only. */
declare const WebAssembly: {
  readonly Memory: new (pages: { initial: number }) => { readonly buffer: ArrayBuffer };
};

/** A multiple of the sectors of all usual disks. */
export const BLOCK_BYTES = 4096;
const WASM_PAGE_BYTES = 64 * 1024;
/** Only what is used of it takes memory. */
const WINDOW_BYTES_MAX = 8 * 1024 * 1024;

/** The arguments of a write. */
export interface Placed {
  readonly descriptor: number;
  readonly at: number;
  readonly pieces: readonly Uint8Array[];
}

/** `memory` begins with the bytes of the file from `from` to `to`, which are borders of blocks. */
interface Window {
  readonly path: string;
  readonly descriptor: number;
  readonly memory: Uint8Array;
  from: number;
  to: number;
}

/** Of one file at a time, and one write after the other. */
export class DirectWrites {
  private isRefused = constants.O_DIRECT === undefined;
  private memory: Uint8Array | undefined;
  private window: Window | undefined;
  private readonly refused: (error: unknown) => void;

  /** `refused`: told once, when no write will be direct any more. */
  constructor(refused: (error: unknown) => void = () => undefined) {
    this.refused = refused;
  }

  /**
   * The same change of a file of `fileBytes` in whole blocks, of use until the next call; or `write` itself, where it has
   * to go through the cache. Its descriptor is read from. Throws what Node's `readSync` does.
   */
  inBlocks(path: string, fileBytes: number, write: Placed): Placed {
    const end = write.at + byteLengthOf(write.pieces);
    const from = write.at - (write.at % BLOCK_BYTES);
    const to = Math.ceil(end / BLOCK_BYTES) * BLOCK_BYTES;
    // Whole blocks must not leave the file longer than the write would.
    const fits = to <= Math.max(fileBytes, end) && to - from <= WINDOW_BYTES_MAX;
    const window = fits ? this.windowOf(path) : undefined;
    if (window === undefined) {
      this.forget(path);
      return write;
    }
    if (from < window.from || to > window.to) move(window, { from, to, end }, write);
    let filled = write.at - window.from;
    for (const piece of write.pieces) {
      window.memory.set(piece, filled);
      filled += piece.length;
    }
    const blocks = window.memory.subarray(from - window.from, to - window.from);
    return { descriptor: window.descriptor, at: from, pieces: [blocks] };
  }

  /** Whether a write has failed only because it was direct: then it is to be made again, and none is direct any more. */
  giveUp(write: Placed, error: unknown): boolean {
    const { window } = this;
    if (write.descriptor !== window?.descriptor || !isRefusal(error)) return false;
    this.forget(window.path);
    this.refuse(error);
    return true;
  }

  /** The file is changed otherwise, or closed. */
  forget(path: string): void {
    const { window } = this;
    if (window?.path !== path) return;
    this.window = undefined;
    closeSync(window.descriptor);
  }

  private windowOf(path: string): Window | undefined {
    if (this.isRefused || this.window?.path === path) return this.window;
    if (this.window !== undefined) this.forget(this.window.path);
    try {
      this.memory ??= alignedBytes(WINDOW_BYTES_MAX);
      const descriptor = openSync(path, constants.O_WRONLY | constants.O_DIRECT);
      this.window = { path, descriptor, memory: this.memory, from: 0, to: 0 };
    } catch (error) {
      // No room for the memory, or a file system that does not know it. What else is wrong may pass.
      if (this.memory === undefined || isRefusal(error)) this.refuse(error);
    }
    return this.window;
  }

  private refuse(error: unknown): void {
    this.isRefused = true;
    this.refused(error);
  }
}

function isRefusal(error: unknown): boolean {
  return (error as NodeJS.ErrnoException).code === 'EINVAL';
}

/** Onto the blocks of a write that ends at `end`, with what stands in them before it and behind it. */
function move(
  window: Window,
  { from, to, end }: { readonly from: number; readonly to: number; readonly end: number },
  { descriptor, at }: Placed,
): void {
  const { memory } = window;
  if (window.from <= from && at <= window.to)
    memory.copyWithin(0, from - window.from, at - window.from);
  else readFully(descriptor, from, memory.subarray(0, at - from));
  readFully(descriptor, end, memory.subarray(end - from, to - from));
  window.from = from;
  window.to = to;
}

function readFully(descriptor: number, at: number, into: Uint8Array): void {
  if (into.length > 0 && readSync(descriptor, into, 0, into.length, at) < into.length)
    throw new Error(`it ends before byte ${at + into.length}`);
}

/** Node has no other memory that is known to begin at a page's border. */
function alignedBytes(length: number): Uint8Array {
  return new Uint8Array(new WebAssembly.Memory({ initial: length / WASM_PAGE_BYTES }).buffer);
}
