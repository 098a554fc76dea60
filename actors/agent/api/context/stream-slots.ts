/**
 * Limits the number of concurrent streams, each of which buffers data for as long as its client
 * wants.
 */

import type { HttpResponse } from '#actors/ports/actor.ts';
import type { Caller } from '#actors/shared/auth/caller.ts';
import { countEntries, SharedLimit, toHolder } from '#actors/shared/auth/shared-limit.ts';
import { textResponse } from '#actors/shared/http/responses.ts';
import { limits } from '#protocol/core/limits.ts';

/** The bytes buffered for one reader before its source is paused. */
export const WINDOW_BYTES = 128 * 1024;

const streamLimit = new SharedLimit({
  what: 'streams on this agent',
  limit: limits.streamsPerAgent,
  code: 'TOO_MANY_REQUESTS',
  remedy: 'try again later',
});

export class StreamSlots {
  /** The name of each slot's user. */
  private readonly taken = new Map<object, string>();

  /** Replies 503 and returns true if no slot is free for the caller. */
  isFull(caller: Caller, reply: (answer: HttpResponse) => void): boolean {
    const usage = countEntries(this.taken, (name) => name);
    const refusal = streamLimit.findRefusal(usage, toHolder(caller));
    if (refusal === undefined) return false;
    reply(textResponse(503, refusal.message));
    return true;
  }

  /** Takes a slot. The returned function releases it, and is idempotent. */
  acquire(caller: Caller): () => void {
    const release = () => void this.taken.delete(release);
    this.taken.set(release, caller.name);
    return release;
  }
}
