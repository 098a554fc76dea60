/**
 * The equivalence class of promotions (docs/design/scheduling.md#promotion): requests of revocable
 * attempts for exactly the resources in which they already run.
 */
import { contains, type Resources } from '#protocol/resources/resources.ts';
import type { Ledger, ResourcePool } from '../ledger/ledger.ts';
import type { Loan } from '../ledger/loans.ts';
import type { PendingRequest } from '../placement/request.ts';
import { Candidates } from '../placement/search.ts';
import { EquivalenceClass, type GetAvailable, getClassKey } from './equivalence-class.ts';

export function getPromotionClassKey(request: PendingRequest): string {
  const { pool, resources } = request.promotes!;
  return `${getClassKey(request)} promotion ${pool.agentId} ${resources.ports}`;
}

export class PromotionClass extends EquivalenceClass {
  override readonly key: string;
  /** The loan of the first request. Those of the others have the same agent and resources. */
  private readonly loan: Loan;

  constructor(request: PendingRequest, ledger: Ledger, getAvailable: GetAvailable) {
    // Each agent has classes of its own, so a search of all agents would take quadratic time.
    const candidates = new Candidates();
    candidates.add(request.promotes!.pool);
    super(request, candidates, ledger, getAvailable);
    this.key = getPromotionClassKey(request);
    this.loan = request.promotes!;
  }

  override get isPossible(): boolean {
    return this.fitsIfEmpty(this.loan.pool);
  }

  /**
   * A promotion can use only one agent. If it had a backfill reservation, or blocked a strict queue,
   * it would keep others from resources that they would get if its task were still waiting.
   */
  override get lacksOnlyCapacity(): boolean {
    return false;
  }

  override fitsOn(pool: ResourcePool, available = pool.free): boolean {
    return this.isFeasible(pool) && contains(available, this.loan.resources);
  }

  override isFeasible(pool: ResourcePool): boolean {
    return pool.agentId === this.loan.pool.agentId && super.isFeasible(pool);
  }

  override fitsIfEmpty(pool: ResourcePool): boolean {
    return pool.agentId === this.loan.pool.agentId && super.fitsIfEmpty(pool);
  }

  override pickResources(): Resources {
    return this.loan.resources;
  }
}
