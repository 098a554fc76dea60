/**
 * Znode data as passed into and out of the tree: bytes, with a sentinel for null. The tree copies
 * its input (store/data-store.ts), so callers may pass views.
 */
export const NO_DATA = new Uint8Array(0);
/** Recognized by identity. Its length is 0, which is all that most code needs. */
export const NULL_DATA = new Uint8Array(0);

export function dataOrNull(bytes: Uint8Array | null): Uint8Array {
  return bytes ?? NULL_DATA;
}

/** Receives stored bytes without a view or a string being created for them. */
export interface ByteSink {
  /** `source` is valid only during the call. */
  range(source: DataView, start: number, length: number): void;
}
