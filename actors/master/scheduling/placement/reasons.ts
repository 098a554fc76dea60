/** Explains why a request does not fit on an agent, and by how much. */

import { ENGINE_SERVICES_ATTRIBUTE } from '#protocol/agents/engines.ts';
import { canRunAs } from '#protocol/auth/accounts.ts';
import type { PlacementConstraint } from '#protocol/resources/constraints.ts';
import { EVERYWHERE, type Requirement } from '#protocol/resources/constraints.ts';
import { resolveDefaults } from '#protocol/resources/defaults.ts';
import { GPU_MODEL_PREFIX } from '#protocol/resources/gpu-models.ts';
import {
  addResources,
  countPorts,
  getAmount,
  listCustomNames,
  type Resources,
  scalarNames,
} from '#protocol/resources/resources.ts';
import { sumResources } from '../ledger/instance-allocations.ts';
import { attemptsPerAgentMax, type Ledger, type ResourcePool } from '../ledger/ledger.ts';
import { omitFromSpread } from '../ledger/totals.ts';
import { Constraints, explainViolation } from './constraints.ts';
import { requireGpuModels } from './gpu-models.ts';
import type { Places } from './places.ts';
import type { PendingRequest } from './request.ts';

export interface Shortfall {
  readonly kind: 'constraint' | 'account' | 'spread' | 'tooSmall' | 'occupied' | 'backfill';
  readonly requirement?: Requirement | undefined;
  /** The cause without agent-specific numbers, so that agents can be counted by cause. */
  readonly reason: string;
  readonly description: string;
  /** The missing fraction of the requested amount; 1 for causes without an amount. */
  readonly missing: number;
}

type Demands = Pick<
  PendingRequest,
  'resources' | 'unnamed' | 'account' | 'constraints' | 'kind' | 'exclusive' | 'instance'
>;

/** Returns a function that lists the request's shortfalls on an agent. */
export function createShortfallFinder(
  demands: Demands,
  ledger: Pick<Ledger, 'getSpread' | 'instances'>,
  places?: Places,
): (pool: ResourcePool) => readonly Shortfall[] {
  const constraints = new Constraints(demands.constraints, demands.kind);
  // The instance of a service keeps resources between its tasks, in its place. They are allocated
  // in the ledger, but count as free for that instance's own request.
  const owned = (demands.instance && places?.listOwned(demands.instance)) ?? [];
  const all = demands.kind === undefined ? undefined : ledger.getSpread(demands.kind);
  const near = all && omitFromSpread(all, owned);
  return (pool) => {
    const { agent, attempts, allocations } = pool;
    // The pool is closed, for example because its agent is unreachable or drained.
    if (agent === undefined) return [];
    const own = owned.filter((one) => one.pool === pool);
    const free = own.length === 0 ? pool.free : addResources(pool.free, sumResources(own));
    const kept = ledger.instances
      .listIn(pool)
      .filter((one) => places?.findKeeper(one) && !own.includes(one));
    const shortfalls: Shortfall[] = [];
    const broken = constraints.findViolated(agent);
    if (broken !== undefined) {
      const description = `not allowed: ${explainViolation(broken, agent)}`;
      shortfalls.push({
        kind: 'constraint',
        requirement: broken.requirement,
        reason: description,
        description,
        missing: 1,
      });
    }
    if (!canRunAs(agent.account, demands.account)) {
      const description = `not allowed: it runs neither as ${demands.account} nor as root`;
      shortfalls.push({ kind: 'account', reason: description, description, missing: 1 });
    }
    const crowded = near && constraints.findViolatedSpread(agent, near);
    if (crowded !== undefined) {
      const where = crowded.attribute === EVERYWHERE ? 'at a time' : `on one ${crowded.attribute}`;
      const description = `spread constraint: ${crowded.atMost} of its name may run ${where}`;
      shortfalls.push({ kind: 'spread', reason: description, description, missing: 1 });
    }
    const resolved = resolveDefaults(agent.total, demands);
    const effective = requireGpuModels(resolved, agent, constraints, [free]);
    for (const name of [...scalarNames, 'ports', ...listCustomNames(effective)]) {
      const requested = getAmount(effective, name);
      const [total, left] = [getAmountOrPorts(agent.total, name), getAmountOrPorts(free, name)];
      if (left >= requested) continue;
      // Default memory is proportional to the cpus, so it is not reported separately while cpus are
      // short.
      if (name === 'mem' && demands.unnamed?.mem && free.cpus < effective.cpus) continue;
      const taken =
        agent.externallyUsed === undefined ? 0 : getAmountOrPorts(agent.externallyUsed, name);
      const isWithdrawn =
        name.startsWith(GPU_MODEL_PREFIX) || (agent.hasFailedGpus && name !== 'ports');
      const cause = isWithdrawn ? 'withdrawn' : 'taken by programs outside the cluster';
      const outside = taken === 0 ? '' : `, ${taken} ${cause}`;
      const keeper = kept.find(({ resources }) => getAmountOrPorts(resources, name) > 0);
      const reserved = keeper
        ? `, ${getAmountOrPorts(sumResources(kept), name)} reserved for instances such as ${places!.findKeeper(keeper)!.id}`
        : '';
      const isTooSmall = total + taken < requested;
      shortfalls.push({
        kind: isTooSmall ? 'tooSmall' : 'occupied',
        reason: isTooSmall ? `too few ${name} in total` : `too few ${name} free`,
        description: isTooSmall
          ? `${name}: ${requested} wanted, ${total + taken} in total`
          : `${name}: ${requested} wanted, ${left} available${reserved}${outside}`,
        missing: (requested - (isTooSmall ? total : left)) / requested,
      });
    }
    if (demands.exclusive === true && allocations.size > own.length)
      shortfalls.push({
        kind: 'occupied',
        reason: 'not empty',
        description: 'not empty: the task is exclusive',
        missing: 1,
      });
    if (attempts >= attemptsPerAgentMax)
      shortfalls.push({
        kind: 'occupied',
        reason: 'too many attempts',
        description: `attempts: it has ${attempts}, and the limit is ${attemptsPerAgentMax}`,
        missing: 1,
      });
    return shortfalls;
  };
}

function getAmountOrPorts(resources: Resources, name: string): number {
  return name === 'ports' ? countPorts(resources.ports) : getAmount(resources, name);
}

/** For a request whose constraints hold for no agent: names the container runtime, or the permission for it. */
export function explainMissingRuntime(
  { constraints }: { readonly constraints: readonly PlacementConstraint[] },
  evaluated: readonly { readonly pool: ResourcePool }[],
): string | undefined {
  for (const runtime of constraints) {
    const { requirement, attribute, because } = runtime;
    const avoidsPodman = attribute === ENGINE_SERVICES_ATTRIBUTE && because !== undefined;
    if (requirement !== 'runtime' && requirement !== 'permission' && !avoidsPodman) continue;
    const [needed, others] = [[runtime], constraints.filter((one) => one !== runtime)].map(
      (rules) => new Constraints(rules),
    );
    const found = evaluated.find(
      ({ pool }) => others!.allow(pool.agent!) && !needed!.allow(pool.agent!),
    );
    if (found) return `the agent ${found.pool.agentId} would run it, but ${because}`;
  }
  return undefined;
}
