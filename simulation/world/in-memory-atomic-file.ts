import type { AtomicFileWriter, SaveCallback, Storage } from '#actors/ports/actor.ts';

/**
 * An AtomicFileWriter for fake storage: chunks are buffered in memory, where a crash loses them.
 * `later` simulates the disk's latency.
 */
export function createInMemoryAtomicFile(
  storage: Pick<Storage, 'replace'>,
  name: string,
  later: (taken: SaveCallback) => void,
): AtomicFileWriter {
  const content: Uint8Array[] = [];
  return {
    append(pieces, taken) {
      content.push(Buffer.concat(pieces));
      later(taken);
    },
    finish: (saved) => storage.replace(name, Buffer.concat(content), saved),
    abandon: () => void content.splice(0),
  };
}
