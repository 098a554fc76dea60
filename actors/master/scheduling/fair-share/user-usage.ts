/** What one user holds and has used in one role. */
import {
  dominantShare,
  type FullQuantities,
  type Quantities,
} from '#protocol/resources/quantities.ts';

/** A user's load counts half after waiting for this fraction of the half-life. */
const AGE_HALF_LIVES = 0.25;

export interface UsageContext {
  readonly clusterTotal: Quantities;
  readonly halfLifeMs: number;
  nowMs(): number;
}

/** A queue whose place depends on the user's load. */
export interface LoadObserver {
  invalidate(): void;
}

export class UserUsage {
  readonly role: string;
  readonly user: string;
  /** One for each framework in which the user has pending requests. */
  readonly queues: LoadObserver[] = [];
  /** The later of the user's last start and the time when they began to wait. */
  waitingSinceMs = 0;
  private readonly context: UsageContext;
  private readonly held = { cpus: 0, mem: 0, disk: 0, gpus: 0 };
  /** The integral of the held share over time, with exponential decay, up to `updatedAtMs`. */
  private usedMs = 0;
  private updatedAtMs: number;
  /** Negative if it must be computed again. */
  private cachedLoad = -1;

  constructor(role: string, user: string, context: UsageContext) {
    this.role = role;
    this.user = user;
    this.context = context;
    this.updatedAtMs = context.nowMs();
  }

  get isHolding(): boolean {
    const { cpus, mem, disk, gpus } = this.held;
    return cpus + mem + disk + gpus > 0;
  }

  /** The dominant share of the cluster. Tasks on lost agents could otherwise take it above 1. */
  get heldShare(): number {
    return Math.min(1, dominantShare(this.held, this.context.clusterTotal));
  }

  /** The decayed usage, as the time for which the whole cluster would have been held. */
  get usageMs(): number {
    this.advance(this.context.nowMs());
    return this.usedMs;
  }

  /** The exponentially weighted mean of the held share, from 0 to 1. */
  get pastShare(): number {
    return (this.usageMs * Math.LN2) / this.context.halfLifeMs;
  }

  /**
   * The present and the past share together, reduced by the time spent waiting. Among equal
   * priorities the lowest load is served first. The value is fixed until `invalidate` is called.
   */
  get load(): number {
    if (this.cachedLoad < 0) {
      const share = this.pastShare + this.heldShare;
      const waitedMs = this.queues.length === 0 ? 0 : this.updatedAtMs - this.waitingSinceMs;
      const ageMs = AGE_HALF_LIVES * this.context.halfLifeMs;
      this.cachedLoad = waitedMs > 0 ? share * Math.exp((-waitedMs * Math.LN2) / ageMs) : share;
    }
    return this.cachedLoad;
  }

  invalidate(): void {
    this.cachedLoad = -1;
    for (const queue of this.queues) queue.invalidate();
  }

  /** Records an allocation or a release. */
  change(by: FullQuantities, sign: 1 | -1): void {
    const { held } = this;
    const nowMs = this.context.nowMs();
    this.advance(nowMs);
    held.cpus += sign * by.cpus;
    held.mem += sign * by.mem;
    held.disk += sign * by.disk;
    held.gpus += sign * by.gpus;
    if (sign === 1) this.waitingSinceMs = nowMs;
    this.invalidate();
  }

  /** Replaces the usage by its value at this moment. */
  reset(usageMs: number): void {
    this.usedMs = usageMs;
    this.updatedAtMs = this.context.nowMs();
    this.invalidate();
  }

  private advance(nowMs: number): void {
    const elapsedMs = nowMs - this.updatedAtMs;
    this.updatedAtMs = nowMs;
    // The wall clock may have been set back.
    if (elapsedMs > 0)
      this.usedMs = decayUsage(this.usedMs, this.heldShare, elapsedMs, this.context.halfLifeMs);
  }
}

/** Returns the usage after `elapsedMs`, during which `share` of the cluster was held. */
export function decayUsage(
  usageMs: number,
  share: number,
  elapsedMs: number,
  halfLifeMs: number,
): number {
  const lifetimeMs = halfLifeMs / Math.LN2;
  return usageMs + (usageMs - share * lifetimeMs) * Math.expm1(-elapsedMs / lifetimeMs);
}
