/** Gang placement: finds agents for all ranks of a request at once. */
import { EVERYWHERE } from '#protocol/resources/constraints.ts';
import type { Gang } from '#protocol/tasks/task-request.ts';
import type { ResourcePool } from '../ledger/ledger.ts';
import { type Constraints, countNear } from './constraints.ts';

export const SINGLE_RANK: Gang = { ranks: 1, perAgent: 1 };

export interface GangPlacementInput {
  readonly gang: Gang;
  /** Tried in this order until all ranks are placed. */
  readonly agents: Iterable<ResourcePool>;
  /** Returns how many ranks fit in the pool. */
  readonly countFitting: (pool: ResourcePool) => number;
  readonly constraints: Pick<Constraints, 'spread'>;
  /** Where tasks of the same kind run, if a spread constraint applies. */
  readonly near: ReadonlyMap<ResourcePool, number> | undefined;
}

/**
 * Returns the agent of each rank; ranks on one agent are consecutive. The result is shorter than
 * the gang if not all ranks fit.
 */
export function placeGang({
  gang,
  agents,
  countFitting,
  constraints,
  near,
}: GangPlacementInput): readonly ResourcePool[] {
  const ranks: ResourcePool[] = [];
  const own = new Map<ResourcePool, number>();
  for (const pool of agents) {
    let count = Math.min(gang.perAgent, gang.ranks - ranks.length, countFitting(pool));
    for (const rule of constraints.spread) {
      const others = near === undefined ? 0 : countNear(pool.agent!, near, rule);
      // For a singleton task, all ranks together count as the one instance.
      const ours = rule.attribute === EVERYWHERE ? 0 : countNear(pool.agent!, own, rule);
      const most = rule.attribute === EVERYWHERE && others === 0 ? gang.ranks : rule.atMost;
      count = Math.min(count, most - others - ours);
    }
    if (count <= 0) continue;
    own.set(pool, count);
    for (; count > 0; count--) ranks.push(pool);
    if (ranks.length === gang.ranks) break;
  }
  return ranks;
}
