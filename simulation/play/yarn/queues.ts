/** Translates YARN queues to roles. */
import {
  DEFAULT_SETTINGS,
  type Quota,
  type RoleSettings,
} from '#actors/master/scheduling/roles/role.ts';
import { fromAmounts, type Quantities } from '#protocol/resources/quantities.ts';
import { type Capacity, getParentQueue } from './scenario.ts';
import type { App, YarnState } from './yarn-state.ts';

/**
 * Stands in for a `user-limit-factor` of -1 (unlimited), under which `minimum-user-limit-percent`
 * still applies.
 */
const ANY_FACTOR = 1e6;

/** Roles are named by position, so that ties are broken in configuration order. */
export function getQueueRole(recorded: YarnState, queue: string): string {
  const number = String([...recorded.queues.keys()].indexOf(queue)).padStart(4, '0');
  const parent = getParentQueue(queue);
  return parent === '' ? number : `${getQueueRole(recorded, parent)}/${number}`;
}

/** In a queue with fair ordering, each application gets its own role. */
export function getAppRole(recorded: YarnState, { queue, number }: App): string {
  const role = getQueueRole(recorded, queue);
  const isFair = recorded.queues.get(queue)?.['ordering-policy'] === 'fair';
  return isFair ? `${role}/app${String(number).padStart(6, '0')}` : role;
}

/** With `inFloats`, guarantees are rounded as in YARN. */
export function toRoleSettings(
  recorded: YarnState,
  queue: string,
  inFloats: boolean,
): RoleSettings {
  const { queues, isDominant } = recorded;
  const own = queues.get(queue)!;
  const parent = queues.get(getParentQueue(queue));
  const { capacity, 'maximum-capacity': most } = own;
  const bound = most === undefined || isAll(most) ? undefined : toQuota(most);
  const isPart = bound !== undefined && 'fraction' in bound;
  const maximum = inFloats && isPart ? { fraction: Math.fround(bound.fraction) } : bound;
  const given = capacity === undefined ? undefined : toQuota(capacity);
  const guarantee = inFloats ? (inWholeUnits(recorded, queue) ?? given) : given;
  const isLeaf = ![...queues.keys()].some((name) => name !== '' && getParentQueue(name) === queue);
  const factor = own['user-limit-factor'] ?? 1;
  const { mem, cpus } = getMinAllocation(recorded);
  const step: Quantities = isDominant ? { mem: mem!, cpus: cpus! } : { mem: mem! };
  const partMin = (own['minimum-user-limit-percent'] ?? 100) / 100;
  return {
    ...DEFAULT_SETTINGS,
    // Queue priorities apply only if the parent's ordering policy enables them.
    priority: parent?.['ordering-policy'] === 'priority-utilization' ? (own.priority ?? 0) : 0,
    ...(capacity !== undefined && 'weight' in capacity && { weight: capacity.weight }),
    ...(guarantee !== undefined && { guarantee }),
    ...(maximum !== undefined && { maximum }),
    ...(isLeaf && { userLimit: { factor: factor < 0 ? ANY_FACTOR : factor, partMin, step } }),
  };
}

/** The minimum container size. */
export function getMinAllocation({ smallest }: YarnState): Quantities {
  return fromAmounts({ ...smallest });
}

/**
 * Rounds a guarantee to 32-bit floats and whole MB. In YARN this rounding breaks ties between
 * equally used queues.
 */
function inWholeUnits(recorded: YarnState, queue: string): Quota | undefined {
  const part = computeFloatFraction(recorded, queue);
  if (part === undefined) return undefined;
  const { mem, cpus } = recorded.total;
  return { amounts: fromAmounts({ mem: Math.floor(mem * part), cpus: Math.floor(cpus * part) }) };
}

/** The queue's fraction of the cluster; undefined if its capacity is absolute. */
function computeFloatFraction(recorded: YarnState, queue: string): number | undefined {
  if (queue === '') return 1;
  const { queues } = recorded;
  const above = computeFloatFraction(recorded, getParentQueue(queue));
  const capacity = queues.get(queue)?.capacity;
  if (above === undefined || capacity === undefined || 'amounts' in capacity) return undefined;
  if ('fraction' in capacity) return Math.fround(above * Math.fround(capacity.fraction));
  let weights = 0;
  for (const [name, { capacity: other }] of queues)
    if (name !== '' && getParentQueue(name) === getParentQueue(queue))
      weights += other !== undefined && 'weight' in other ? other.weight : 0;
  return Math.fround(above * Math.fround(capacity.weight / weights));
}

/** The queue's maximum memory in MB. */
export function computeMaxMem(recorded: YarnState, queue: string): number {
  const whole = recorded.total.mem;
  if (queue === '') return whole;
  const above = computeMaxMem(recorded, getParentQueue(queue));
  const most = recorded.queues.get(queue)?.['maximum-capacity'];
  if (most === undefined || 'weight' in most) return above;
  return 'fraction' in most
    ? above * most.fraction
    : Math.min(above, (most.amounts.mem ?? 0) / 1000);
}

function toQuota(capacity: Capacity): Quota | undefined {
  return 'weight' in capacity ? undefined : capacity;
}

function isAll(capacity: Capacity): boolean {
  return 'fraction' in capacity && capacity.fraction >= 1;
}
