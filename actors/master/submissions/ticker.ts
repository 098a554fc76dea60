/** A timer that runs one second after it is scheduled, and detects stalls of this process. */
import type { Clock } from '../../ports/actor.ts';

const TICK_MS = 1_000;
/** A tick that is this late means that the process has stalled. */
const LATE_TICK_MS = 50;

export interface TickHandlers {
  onTick(): void;
  onStalled(): void;
}

export class Ticker {
  private readonly clock: Clock;
  private readonly handlers: TickHandlers;
  /** Monotonic. Undefined while no tick is scheduled. */
  private dueAtMs: number | undefined;

  constructor(clock: Clock, handlers: TickHandlers) {
    this.clock = clock;
    this.handlers = handlers;
  }

  /** Does nothing if a tick is scheduled already. */
  schedule(): void {
    if (this.dueAtMs !== undefined) return;
    this.dueAtMs = this.clock.monotonicMs() + TICK_MS;
    this.clock.after(TICK_MS, () => {
      this.detectStall();
      this.dueAtMs = undefined;
      this.handlers.onTick();
    });
  }

  /** Call before each message, because messages may be handled before an overdue timer. */
  detectStall(): void {
    const nowMs = this.clock.monotonicMs();
    if (nowMs - (this.dueAtMs ?? nowMs) < LATE_TICK_MS) return;
    this.dueAtMs = nowMs;
    this.handlers.onStalled();
  }
}
