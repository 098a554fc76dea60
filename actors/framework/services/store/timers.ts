/** Lets the reconciler test a deadline, and be called again for the service when it expires. */
import type { Clock, Timer } from '#actors/ports/actor.ts';
import type { Service } from '../model/records.ts';

export class ServiceTimers {
  private readonly clock: Clock;
  private readonly onDue: (service: Service) => void;
  /** The earliest deadline of each service. */
  private readonly pending = new Map<Service, { readonly dueMs: number; readonly timer: Timer }>();

  constructor(clock: Clock, onDue: (service: Service) => void) {
    this.clock = clock;
    this.onDue = onDue;
  }

  /** Returns whether the monotonic time `dueMs` has been reached. If not, arms a timer. */
  isDue(service: Service, dueMs: number): boolean {
    const remainingMs = dueMs - this.clock.monotonicMs();
    if (remainingMs <= 0) return true;
    const earlier = this.pending.get(service);
    if (earlier !== undefined && earlier.dueMs <= dueMs) return false;
    earlier?.timer.cancel();
    const timer = this.clock.after(Math.ceil(remainingMs), () => {
      this.pending.delete(service);
      this.onDue(service);
    });
    this.pending.set(service, { dueMs, timer });
    return false;
  }
}
