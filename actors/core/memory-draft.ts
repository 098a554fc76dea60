import type { Draft, Saved, Storage } from '../ports/actor.ts';

/** For a Storage that is not real: the pieces wait in memory, where a crash loses them. `later` takes a disk's time. */
export function draftInMemory(
  storage: Pick<Storage, 'replace'>,
  name: string,
  later: (taken: Saved) => void,
): Draft {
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
