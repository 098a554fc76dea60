/** Observes Redis, whose workers and subscribers wait for a reply that need never come. */
import type { Activity } from './observer.ts';
import { TurnObserver } from './turns.ts';

const SUBSCRIPTION = /^\*\d+\r\n\$\d+\r\n([ps]?subscribe|monitor|p?sync)\r\n/i;
const BLOCKING = /^\*\d+\r\n\$\d+\r\n(b[lrz]m?pop\w*|blmove|xread\w*)\r\n/i;
const COMMAND_BYTES_MAX = 32;
/** Redis sends a reply without pauses. */
const QUIET_MS = 250;

export function isRedis(firstChunk: Buffer): boolean {
  return /^\*\d+\r\n\$/.test(firstChunk.toString('latin1', 0, COMMAND_BYTES_MAX));
}

export class RedisObserver extends TurnObserver {
  private isSubscribed = false;
  private isBlocked = false;
  private repliedMs: number | undefined;

  override onClientData(chunk: Buffer): void {
    super.onClientData(chunk);
    const start = chunk.toString('latin1', 0, COMMAND_BYTES_MAX);
    this.isSubscribed ||= SUBSCRIPTION.test(start);
    this.isBlocked = BLOCKING.test(start);
    this.repliedMs = undefined;
  }

  override onServerData(chunk: Buffer): void {
    super.onServerData(chunk);
    this.isBlocked = false;
    this.repliedMs = performance.now();
  }

  override getActivity(drainStartMs: number): Activity {
    const isQuiet = performance.now() - (this.repliedMs ?? Infinity) >= QUIET_MS;
    if (this.isSubscribed || this.isBlocked || isQuiet) return 'lasting';
    return super.getActivity(drainStartMs);
  }
}
