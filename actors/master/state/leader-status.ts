/** Whether this master can act as the leader right now, and for how long it has been serving. */
import type { Clock, Transport } from '../../ports/actor.ts';

/** Agents look for a new leader at once and retry every second. */
const SETTLE_MS = 3_000;

/** The master's hold on the leadership. */
export interface LeaderLease {
  /** True while the quorum was reached so recently that no other master can have been elected. */
  readonly mayLead: boolean;
}

export class LeaderStatus {
  private readonly clock: Clock;
  private readonly transport: Transport;
  private readonly lease: LeaderLease;
  /** Monotonic time from which agents could register. */
  private servingSinceMs = Number.POSITIVE_INFINITY;

  constructor(clock: Clock, transport: Transport, lease: LeaderLease) {
    this.clock = clock;
    this.transport = transport;
    this.lease = lease;
  }

  startServing(): void {
    this.servingSinceMs = this.clock.monotonicMs();
  }

  /** Negative until recovery is complete. */
  get servingForMs(): number {
    return this.clock.monotonicMs() - this.servingSinceMs;
  }

  /** Whether the live agents have had time to register with this leader. */
  isSettled(): boolean {
    return this.servingForMs > SETTLE_MS;
  }

  /** Whether the master is connected to NATS and its lease is valid. If not, it sends nothing and suspends timeouts. */
  isReachable(): boolean {
    return this.transport.isConnected() && this.lease.mayLead;
  }
}
