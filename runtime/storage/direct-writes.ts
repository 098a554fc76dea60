/**
 * Direct I/O (`O_DIRECT`, decision 57). The log is synced immediately and rarely read, so
 * allocating, filling and writing back cache pages costs the kernel more than the write itself.
 *
 * A direct write must cover whole blocks and come from block-aligned memory. A window of the file
 * is therefore kept in aligned memory: a write updates the window, and the affected blocks are
 * written from there.
 */
import { closeSync, constants, openSync, readSync } from 'node:fs';
import { sumByteLengths } from './write-fully.ts';

/** Available in Node, but TypeScript declares it only for browsers. */
declare const WebAssembly: {
  readonly Memory: new (pages: { initial: number }) => { readonly buffer: ArrayBuffer };
};

/** A multiple of all common sector sizes. */
export const BLOCK_BYTES = 4096;
const WASM_PAGE_BYTES = 64 * 1024;
/** Only the pages that are touched use memory. */
const WINDOW_BYTES_MAX = 8 * 1024 * 1024;

/** The arguments of a write. */
export interface PositionedWrite {
  readonly descriptor: number;
  readonly at: number;
  readonly pieces: readonly Uint8Array[];
}

/** `memory` starts with the file's bytes from `from` to `to`. Both offsets are block-aligned. */
interface Window {
  readonly path: string;
  readonly descriptor: number;
  readonly memory: Uint8Array;
  from: number;
  to: number;
}

/** Aligns writes for direct I/O. Supports one file and one write at a time. */
export class DirectWrites {
  private isDisabled = constants.O_DIRECT === undefined;
  private memory: Uint8Array | undefined;
  private window: Window | undefined;
  private readonly onUnsupported: (error: unknown) => void;

  /** `onUnsupported` is called once, when direct I/O is disabled for good. */
  constructor(onUnsupported: (error: unknown) => void = () => undefined) {
    this.onUnsupported = onUnsupported;
  }

  /**
   * Returns an equivalent write of whole blocks to a file of size `fileBytes`, valid until the next
   * call. Returns `write` itself if it must use the page cache. May read from `write.descriptor`,
   * and throws the errors of `readSync`.
   */
  alignToBlocks(path: string, fileBytes: number, write: PositionedWrite): PositionedWrite {
    const end = write.at + sumByteLengths(write.pieces);
    const from = write.at - (write.at % BLOCK_BYTES);
    const to = Math.ceil(end / BLOCK_BYTES) * BLOCK_BYTES;
    // Padding to whole blocks must not make the file longer than the write would.
    const fits = to <= Math.max(fileBytes, end) && to - from <= WINDOW_BYTES_MAX;
    const window = fits ? this.openWindow(path) : undefined;
    if (window === undefined) {
      this.invalidate(path);
      return write;
    }
    if (from < window.from || to > window.to) moveWindow(window, { from, to, end }, write);
    let filled = write.at - window.from;
    for (const piece of write.pieces) {
      window.memory.set(piece, filled);
      filled += piece.length;
    }
    const blocks = window.memory.subarray(from - window.from, to - window.from);
    return { descriptor: window.descriptor, at: from, pieces: [blocks] };
  }

  /**
   * Returns true if the write failed only because it was direct. Direct I/O is then disabled, and
   * the caller must retry.
   */
  disableIfUnsupported(write: PositionedWrite, error: unknown): boolean {
    const { window } = this;
    if (write.descriptor !== window?.descriptor || !isUnsupported(error)) return false;
    this.invalidate(window.path);
    this.disable(error);
    return true;
  }

  /** Drops the window. Call this when the file is closed or modified in another way. */
  invalidate(path: string): void {
    const { window } = this;
    if (window?.path !== path) return;
    this.window = undefined;
    closeSync(window.descriptor);
  }

  private openWindow(path: string): Window | undefined {
    if (this.isDisabled || this.window?.path === path) return this.window;
    if (this.window !== undefined) this.invalidate(this.window.path);
    try {
      this.memory ??= allocateAligned(WINDOW_BYTES_MAX);
      const descriptor = openSync(path, constants.O_WRONLY | constants.O_DIRECT);
      this.window = { path, descriptor, memory: this.memory, from: 0, to: 0 };
    } catch (error) {
      // Disable direct I/O if the allocation failed or the file system does not support it. Other
      // errors may be transient.
      if (this.memory === undefined || isUnsupported(error)) this.disable(error);
    }
    return this.window;
  }

  private disable(error: unknown): void {
    this.isDisabled = true;
    this.onUnsupported(error);
  }
}

function isUnsupported(error: unknown): boolean {
  return (error as NodeJS.ErrnoException).code === 'EINVAL';
}

/**
 * Moves the window to the blocks of a write that ends at `end`, and fills in the existing bytes
 * before and after the write.
 */
function moveWindow(
  window: Window,
  { from, to, end }: { readonly from: number; readonly to: number; readonly end: number },
  { descriptor, at }: PositionedWrite,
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
    throw new Error(`the file ends before byte ${at + into.length}`);
}

/** WebAssembly memory is the only memory in Node that is known to be page-aligned. */
function allocateAligned(length: number): Uint8Array {
  return new Uint8Array(new WebAssembly.Memory({ initial: length / WASM_PAGE_BYTES }).buffer);
}
