/** Holds the clients of one port for a bounded time, while the catalog expects an instance. */
import { limits } from '#protocol/core/limits.ts';
import type { Rejection, Traffic } from './traffic.ts';

const RETRY_MS = 250;
/** Listed instances that refuse connections have probably died, and the catalog will soon say so. */
const REFUSED_HOLD_MS = 5000;
/** After this long without an instance, clients are better served by an immediate error. */
const OUTAGE_MS = 2 * limits.proxyHoldMs;

export class HoldQueue {
  private readonly traffic: Traffic;
  /** The timer of each client's `retry`, in the order of arrival. */
  private readonly timers = new Map<() => void, NodeJS.Timeout>();
  private expectsInstance = false;
  private endpointIds = '';
  /** When the endpoints or the expectation last changed. */
  private changedAtMs = 0;
  private isDraining = false;
  /** When the last drain ended, or the latest time at which the current one will. */
  private drainEndMs = 0;

  constructor(traffic: Traffic) {
    this.traffic = traffic;
  }

  update(expectsInstance: boolean, endpointIds: readonly string[]): void {
    if (expectsInstance === this.expectsInstance && `${endpointIds}` === this.endpointIds) return;
    this.expectsInstance = expectsInstance;
    this.endpointIds = `${endpointIds}`;
    this.changedAtMs = performance.now();
    // One client each millisecond, because many servers have a short accept queue.
    for (const [position, retry] of [...this.timers.keys()].entries())
      this.schedule(retry, position);
  }

  /** A drain may take as long as a client can be held, so the limits count from its end. */
  setDraining(isDraining: boolean, timeoutMs: number): void {
    if (isDraining === this.isDraining) return;
    this.isDraining = isDraining;
    this.drainEndMs = performance.now() + (isDraining ? timeoutMs : 0);
  }

  /**
   * Calls `retry` soon, or returns why the client cannot wait. `sinceMs` is the monotonic time at
   * which the client was first held.
   */
  hold(retry: () => void, sinceMs: number): Rejection | undefined {
    const nowMs = performance.now();
    if (!this.expectsInstance) return 'unavailable';
    const deadlineMs =
      this.endpointIds === ''
        ? Math.max(this.changedAtMs, this.drainEndMs) + OUTAGE_MS
        : Math.max(sinceMs, this.changedAtMs) + REFUSED_HOLD_MS;
    const clientDeadlineMs = Math.max(sinceMs, this.drainEndMs) + limits.proxyHoldMs;
    if (nowMs >= Math.min(deadlineMs, clientDeadlineMs)) return 'timeout';
    if (this.traffic.heldCount >= limits.proxyHeldClients) return 'overflow';
    this.traffic.heldCount += 1;
    this.schedule(retry, RETRY_MS);
    return undefined;
  }

  /** Does nothing unless the client is held. */
  cancel(retry: () => void): void {
    clearTimeout(this.timers.get(retry));
    if (this.timers.delete(retry)) this.traffic.heldCount -= 1;
  }

  private schedule(retry: () => void, delayMs: number): void {
    clearTimeout(this.timers.get(retry));
    const timer = setTimeout(() => {
      this.cancel(retry);
      retry();
    }, delayMs);
    this.timers.set(retry, timer);
  }
}
