/** A queue of YARN as a role of ours. */
import {
  type Bound,
  DEFAULT_SETTINGS,
  type RoleSettings,
} from '../../../actors/master/scheduling/roles/role.ts';
import { ofAmounts, type Quantities } from '../../../protocol/resources/quantities.ts';
import type { App, Recorded } from './recorded.ts';
import { type Capacity, parentOf } from './scenario.ts';

/** In the place of a `user-limit-factor` of -1, under which `minimum-user-limit-percent` still holds. */
const ANY_FACTOR = 1e6;

/** By number: where nothing else decides, queues are served in the order of the configuration. */
export function roleOf(recorded: Recorded, queue: string): string {
  const number = String([...recorded.queues.keys()].indexOf(queue)).padStart(4, '0');
  const parent = parentOf(queue);
  return parent === '' ? number : `${roleOf(recorded, parent)}/${number}`;
}

/** In a queue that is fair to its applications each has a role of its own. */
export function roleOfApp(recorded: Recorded, { queue, number }: App): string {
  const role = roleOf(recorded, queue);
  const isFair = recorded.queues.get(queue)?.['ordering-policy'] === 'fair';
  return isFair ? `${role}/app${String(number).padStart(6, '0')}` : role;
}

/** `inFloats`: guarantees in the numbers of YARN. */
export function settingsOf(recorded: Recorded, queue: string, inFloats: boolean): RoleSettings {
  const { queues, isDominant } = recorded;
  const own = queues.get(queue)!;
  const parent = queues.get(parentOf(queue));
  const { capacity, 'maximum-capacity': most } = own;
  const bound = most === undefined || isAll(most) ? undefined : boundOf(most);
  const isPart = bound !== undefined && 'part' in bound;
  const maximum = inFloats && isPart ? { part: Math.fround(bound.part) } : bound;
  const given = capacity === undefined ? undefined : boundOf(capacity);
  const guarantee = inFloats ? (inWholeUnits(recorded, queue) ?? given) : given;
  const isLeaf = ![...queues.keys()].some((name) => name !== '' && parentOf(name) === queue);
  const factor = own['user-limit-factor'] ?? 1;
  const { mem, cpus } = smallestOf(recorded);
  const step: Quantities = isDominant ? { mem: mem!, cpus: cpus! } : { mem: mem! };
  const partMin = (own['minimum-user-limit-percent'] ?? 100) / 100;
  return {
    ...DEFAULT_SETTINGS,
    // Priorities of queues count only where the queue above says so.
    priority: parent?.['ordering-policy'] === 'priority-utilization' ? (own.priority ?? 0) : 0,
    ...(capacity !== undefined && 'weight' in capacity && { weight: capacity.weight }),
    ...(guarantee !== undefined && { guarantee }),
    ...(maximum !== undefined && { maximum }),
    ...(isLeaf && { userLimit: { factor: factor < 0 ? ANY_FACTOR : factor, partMin, step } }),
  };
}

/** Of a container. */
export function smallestOf({ smallest }: Recorded): Quantities {
  return ofAmounts({ ...smallest });
}

/** 32-bit floats and whole MB: where use is equal, that decides who is next. */
function inWholeUnits(recorded: Recorded, queue: string): Bound | undefined {
  const part = floatPartOf(recorded, queue);
  if (part === undefined) return undefined;
  const { mem, cpus } = recorded.whole;
  return { amounts: ofAmounts({ mem: Math.floor(mem * part), cpus: Math.floor(cpus * part) }) };
}

/** Of the whole; undefined where amounts were set. */
function floatPartOf(recorded: Recorded, queue: string): number | undefined {
  if (queue === '') return 1;
  const { queues } = recorded;
  const above = floatPartOf(recorded, parentOf(queue));
  const capacity = queues.get(queue)?.capacity;
  if (above === undefined || capacity === undefined || 'amounts' in capacity) return undefined;
  if ('part' in capacity) return Math.fround(above * Math.fround(capacity.part));
  let weights = 0;
  for (const [name, { capacity: other }] of queues)
    if (name !== '' && parentOf(name) === parentOf(queue))
      weights += other !== undefined && 'weight' in other ? other.weight : 0;
  return Math.fround(above * Math.fround(capacity.weight / weights));
}

/** MB that a queue may have at the most. */
export function mostOf(recorded: Recorded, queue: string): number {
  const whole = recorded.whole.mem;
  if (queue === '') return whole;
  const above = mostOf(recorded, parentOf(queue));
  const most = recorded.queues.get(queue)?.['maximum-capacity'];
  if (most === undefined || 'weight' in most) return above;
  return 'part' in most ? above * most.part : Math.min(above, (most.amounts.mem ?? 0) / 1000);
}

function boundOf(capacity: Capacity): Bound | undefined {
  return 'weight' in capacity ? undefined : capacity;
}

function isAll(capacity: Capacity): boolean {
  return 'part' in capacity && capacity.part >= 1;
}
