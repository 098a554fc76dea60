/**
 * Tracks which actors are being inspected, and in what detail. A lease expires unless it is
 * renewed.
 */
import type { Clock, Timer } from '#actors/ports/actor.ts';
import type { InspectedActor } from '#actors/ports/inspection.ts';
import type { InspectionDetail, InspectStart } from '#protocol/cluster/inspection-api.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { limits } from '#protocol/core/limits.ts';

/** Selects all actors, all actors of one kind, or a single actor. */
export interface Target {
  readonly kind?: string | undefined;
  readonly id?: string | undefined;
}

type LeasedActor = Pick<InspectedActor, 'kind' | 'id' | 'isUnlisted'>;

interface Lease {
  readonly target: Target;
  readonly detail: InspectionDetail;
  untilMs: number;
}

export class LeaseTable {
  private readonly clock: Clock;
  /** Called when the set of leases changes. */
  private readonly onChange: () => void;
  private readonly leases = new Map<string, Lease>();
  private timer: Timer | undefined;
  // The union of all leases. The higher detail wins.
  private everything: InspectionDetail | undefined;
  private readonly kinds = new Map<string, InspectionDetail>();
  private readonly actors = new Map<string, InspectionDetail>();

  constructor(clock: Clock, onChange: () => void) {
    this.clock = clock;
    this.onChange = onChange;
  }

  get active(): boolean {
    return this.leases.size > 0;
  }

  /**
   * Acquires or renews a lease, and returns whether initial snapshots must be sent. Throws
   * TOO_MANY_REQUESTS at the lease limit.
   */
  acquire(request: InspectStart): boolean {
    const { kind, id, detail, lease = '' } = request;
    const key = [lease, kind ?? '', id ?? '', detail].join(' ');
    const untilMs = this.clock.monotonicMs() + limits.inspectLeaseMs;
    const existing = this.leases.get(key);
    if (existing !== undefined) {
      existing.untilMs = untilMs;
      // Without a lease id, we cannot tell a renewal from a new listener, which needs the
      // snapshots.
      return lease === '';
    }
    if (this.leases.size >= limits.inspectLeases)
      throw new MesozooError(
        'TOO_MANY_REQUESTS',
        `this process already has ${limits.inspectLeases} inspection leases; retry when some have expired`,
      );
    this.leases.set(key, { target: { kind, id }, detail, untilMs });
    this.add({ kind, id }, detail);
    this.onChange();
    this.scheduleSweep();
    return true;
  }

  getDetail({ kind, id, isUnlisted }: LeasedActor): InspectionDetail | undefined {
    if (isUnlisted) return this.actors.size === 0 ? undefined : this.actors.get(`${kind}.${id}`);
    const { everything } = this;
    if (everything === 'full' || this.leases.size === 0) return everything;
    const kindDetail = this.kinds.get(kind);
    if (kindDetail === 'full') return kindDetail;
    return this.actors.get(`${kind}.${id}`) ?? kindDetail ?? everything;
  }

  targets(): readonly Target[] {
    return [...this.leases.values()].map((lease) => lease.target);
  }

  clear(): void {
    this.timer?.cancel();
    this.timer = undefined;
    this.leases.clear();
    this.rebuildUnion();
    this.onChange();
  }

  private scheduleSweep(): void {
    if (this.timer !== undefined || this.leases.size === 0) return;
    const first = Math.min(...[...this.leases.values()].map((lease) => lease.untilMs));
    this.timer = this.clock.after(Math.max(0, first - this.clock.monotonicMs()), () => {
      this.timer = undefined;
      this.sweep();
    });
  }

  private sweep(): void {
    const nowMs = this.clock.monotonicMs();
    const before = this.leases.size;
    for (const [key, lease] of this.leases) if (lease.untilMs <= nowMs) this.leases.delete(key);
    if (this.leases.size < before) {
      this.rebuildUnion();
      this.onChange();
    }
    this.scheduleSweep();
  }

  private rebuildUnion(): void {
    this.everything = undefined;
    this.kinds.clear();
    this.actors.clear();
    for (const { target, detail } of this.leases.values()) this.add(target, detail);
  }

  private add({ kind, id }: Target, detail: InspectionDetail): void {
    if (kind === undefined) this.everything = maxDetail(this.everything, detail);
    else if (id === undefined) this.kinds.set(kind, maxDetail(this.kinds.get(kind), detail));
    else {
      const sessionId = `${kind}.${id}`;
      this.actors.set(sessionId, maxDetail(this.actors.get(sessionId), detail));
    }
  }
}

function maxDetail(one: InspectionDetail | undefined, other: InspectionDetail): InspectionDetail {
  return one === 'full' ? one : other;
}
