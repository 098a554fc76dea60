/** Takes back what a role holds beyond its guarantee while another waits for its own: offers, then launched tasks. */
import type { Clock, Logger } from '../../ports/actor.ts';
import type { Offers } from '../frameworks/offers/offers.ts';
import type { Allocator } from '../scheduling/allocator/allocator.ts';
import { whoGivesBack } from '../scheduling/allocator/preemption.ts';
import type { Holding, Ledger } from '../scheduling/ledger/ledger.ts';
import type { LaunchBook } from './book.ts';
import type { Launch } from './launch.ts';
import type { LaunchLife } from './life.ts';

export interface PreemptingDeps {
  readonly clock: Clock;
  readonly log: Logger;
  readonly allocator: Allocator;
  readonly ledger: Ledger;
  readonly offers: Offers;
  readonly launches: LaunchBook;
  readonly life: LaunchLife;
}

export class Preempting {
  private readonly deps: PreemptingDeps;

  constructor(deps: PreemptingDeps) {
    this.deps = deps;
  }

  /** From time to time, when all that had room was placed. */
  look(): void {
    const { allocator, ledger, offers } = this.deps;
    const policy = allocator.policyName;
    // The others know no guarantees.
    if (policy !== 'capacity' && policy !== 'drf') return;
    const claims = [...allocator.withoutRoom()];
    if (claims.length === 0) return;
    const launched = this.launched();
    const ending: Holding[] = [];
    for (const [holding, launch] of launched)
      if (launch.chart.context.killRequested) ending.push(holding);
    for (const holding of whoGivesBack({ ledger, policy, claims, ending })) {
      const launch = launched.get(holding);
      if (launch !== undefined) this.end(launch);
      else offers.rescindHolding(holding);
    }
  }

  private launched(): ReadonlyMap<Holding, Launch> {
    const launched = new Map<Holding, Launch>();
    for (const launch of this.deps.launches.all())
      for (const holding of launch.holdings) launched.set(holding, launch);
    return launched;
  }

  private end(launch: Launch): void {
    const { clock, life, log } = this.deps;
    if (!life.knows(launch, 'KILL_REQUESTED')) return;
    const { attemptId, role } = launch;
    log.info('task is preempted', { attemptId, role });
    launch.takenBack = 'REASON_CONTAINER_PREEMPTED';
    life.send(launch, 'KILL_REQUESTED', {
      atMs: clock.wallMs(),
      reason: 'REASON_CONTAINER_PREEMPTED',
      message: 'another role is owed its resources',
    });
  }
}
