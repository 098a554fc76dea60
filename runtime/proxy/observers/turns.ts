/** Observes an unknown protocol only by who has spoken last, and when. */
import type { Activity, Observer } from './observer.ts';

/** A reply that has paused for this long counts as complete. */
const QUIET_MS = 3000;
/** The turns of a handshake are not requests. */
const HANDSHAKE_MS = 1000;
/** After more than this, the client's next bytes may only acknowledge a transfer that continues. */
const SHORT_TURN_BYTES = 32 * 1024;

export class TurnObserver implements Observer {
  private readonly startMs = performance.now();
  private lastSpeaker: 'client' | 'server' = 'server';
  private lastSpokenMs = this.startMs;
  /** When the last request began, and the one before it. */
  private requestMs = 0;
  private previousRequestMs = 0;
  /** The bytes of the last request and of its reply. */
  private turnBytes = 0;

  onClientData({ length }: Pick<Buffer, 'length'>): void {
    this.lastSpokenMs = performance.now();
    if (this.lastSpeaker === 'server') {
      const isRequest = this.isBetweenRequests() && this.lastSpokenMs > this.startMs + HANDSHAKE_MS;
      this.previousRequestMs = isRequest ? this.requestMs : 0;
      this.requestMs = isRequest ? this.lastSpokenMs : 0;
      this.turnBytes = 0;
    }
    this.lastSpeaker = 'client';
    this.turnBytes += length;
  }

  onServerData({ length }: Pick<Buffer, 'length'>): void {
    this.lastSpokenMs = performance.now();
    this.lastSpeaker = 'server';
    this.turnBytes += length;
  }

  getActivity(drainStartMs: number): Activity {
    const nowMs = performance.now();
    if (this.lastSpeaker === 'server' && nowMs - this.lastSpokenMs >= QUIET_MS) return 'lasting';
    // A pool's connection is never quiet for long, but its earlier work has been completed.
    const isPooled = this.previousRequestMs > drainStartMs && nowMs - this.requestMs < QUIET_MS;
    return isPooled ? 'recurring' : 'busy';
  }

  isBetweenRequests(): boolean {
    return this.lastSpeaker === 'server' && this.turnBytes <= SHORT_TURN_BYTES;
  }
}
