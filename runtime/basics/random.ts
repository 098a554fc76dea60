/** Implements the Random port. `bytes` is cryptographically secure; `next` is not. */
import { randomBytes } from 'node:crypto';
import type { Random } from '#actors/ports/actor.ts';

export const systemRandom: Random = {
  next: () => Math.random(),
  // Copy the bytes, because small buffers may be slices of a shared pool.
  bytes: (count) => Uint8Array.from(randomBytes(count)),
};
