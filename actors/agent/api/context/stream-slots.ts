/**
 * Limits the number of concurrent streams, each of which buffers data for as long as its client
 * wants.
 */

import type { HttpResponse } from '#actors/ports/actor.ts';
import { textResponse } from '#actors/shared/http/responses.ts';
import { limits } from '#protocol/core/limits.ts';

/** The bytes buffered for one reader before its source is paused. */
export const WINDOW_BYTES = 128 * 1024;

export class StreamSlots {
  private readonly taken = new Set<object>();

  /** Replies 503 and returns true if no slot is free. */
  isFull(reply: (answer: HttpResponse) => void): boolean {
    if (this.taken.size < limits.streamsPerAgent) return false;
    reply(
      textResponse(503, `This agent serves ${this.taken.size} streams already: try again later`),
    );
    return true;
  }

  /** Takes a slot. The returned function releases it, and is idempotent. */
  acquire(): () => void {
    const release = () => void this.taken.delete(release);
    this.taken.add(release);
    return release;
  }
}
