/**
 * Starts work on draining agents (docs/design/scheduling.md#draining-agents), after the allocator
 * has placed all that fits on open ones: tasks whose time limit ends before the deadline, and
 * per-agent instances that have crashed.
 */

import { add, type Quantities, tally, toQuantities } from '#protocol/resources/quantities.ts';
import type { Allocator } from '../allocator/allocator.ts';
import { isServedBefore } from '../allocator/queue-position.ts';
import type { QueueEntry } from '../allocator/request-queue.ts';
import { PLACEMENTS_PER_TURN } from '../allocator/rounds.ts';
import { getLimitMs } from '../backfill/run-times.ts';
import type { Ledger, ResourcePool } from '../ledger/ledger.ts';
import type { Placement } from '../placement/request.ts';
import { byPriority } from '../policies/contract.ts';

/** The usual time from a placement to the start, at which the time limit begins. */
const LAUNCH_MS = 1_000;
/** As in backfill, a pass examines about this many requests, near the heads of their groups. */
const EXAMINED_MAX = 5_000;
const EXAMINED_PER_GROUP_MIN = 10;

export interface DrainBackfillDeps {
  readonly ledger: Ledger;
  readonly allocator: Allocator;
  readonly clock: { wallMs(): number };
}

interface Fit {
  /** One for each rank. At least one is draining. */
  readonly pools: readonly ResourcePool[];
  /** What all ranks would get there. */
  readonly size: Quantities;
}

/** What the draining agents can do for a request. */
export interface DrainProspect {
  /** The suitable agent with the latest deadline, and the longest time limit that it accepts. */
  readonly hostname: string;
  readonly leftMs: number;
  readonly fit: Fit | undefined;
}

export function placeOnDrainingAgents(
  deps: DrainBackfillDeps,
  isOutOfTime: () => boolean,
): Placement[] {
  const { ledger, allocator } = deps;
  const placements: Placement[] = [];
  if (ledger.draining.size === 0 || allocator.pendingCount === 0) return placements;
  ledger.withDrainingPools((pools) => {
    // An agent that is reported as drained starts nothing.
    const inUse = pools.filter((pool) => pool.attempts > 0 || getLeftMs(deps, pool) > 0);
    const awaited = placeInstances(deps, inUse, placements);
    const usable = pools.filter((pool) => !awaited.has(pool) && getLeftMs(deps, pool) > 0);
    if (usable.length > 0) placeTasks(deps, usable, placements, isOutOfTime);
  });
  return placements;
}

/** Returns undefined if no draining agent could start the request, whatever its time limit. */
export function assessDrainingAgents(
  deps: DrainBackfillDeps,
  entry: QueueEntry,
): DrainProspect | undefined {
  if (!isBatchTask(entry)) return undefined;
  return deps.ledger.withDrainingPools((pools) => {
    const [latest] = pools
      .filter((pool) => getLeftMs(deps, pool) > 0 && entry.group.requestClass.fitsWhenFree(pool))
      .sort((a, b) => getLeftMs(deps, b) - getLeftMs(deps, a));
    if (latest === undefined) return undefined;
    const { hostname } = latest.agent!;
    return { hostname, leftMs: getLeftMs(deps, latest), fit: findFit(deps, entry, pools) };
  });
}

/**
 * A per-agent service has one instance on every agent, also on a draining one, so we restart it
 * there. Returns the pools in which such an instance waits for room, which no task may take.
 */
function placeInstances(
  { allocator: { pending, instances, quotas } }: DrainBackfillDeps,
  pools: readonly ResourcePool[],
  placements: Placement[],
): ReadonlySet<ResourcePool> {
  const awaited = new Set<ResourcePool>();
  for (const { first, requestClass } of [...pending.instanceGroups]) {
    if (!first || !instances.listener?.isPerAgentInstance(first.request.requestId)) continue;
    const pool = pools.find((one) => requestClass.fitsWhenFree(one));
    if (pool === undefined || quotas.findBlockingRole(first) !== undefined) continue;
    if (requestClass.fitsOn(pool)) instances.place(first, pool, placements);
    else awaited.add(pool);
  }
  return awaited;
}

function placeTasks(
  deps: DrainBackfillDeps,
  draining: readonly ResourcePool[],
  placements: Placement[],
  isOutOfTime: () => boolean,
): void {
  const { quotas, queries, backfiller, rounds, currentPolicy: policy } = deps.allocator;
  const lists = new Set(listShortRequests(deps, draining));
  while (lists.size > 0 && placements.length < PLACEMENTS_PER_TURN) {
    // Each placement changes the shares, and so the order.
    const list = lists.values().reduce((a, b) => (isServedBefore(policy, b[0]!, a[0]!) ? b : a));
    const entry = list[0]!;
    const fit = findFit(deps, entry, draining);
    lists.delete(list);
    let rest: QueueEntry[] = [];
    if (fit === undefined)
      // A shorter request of the group may fit on an agent with an earlier deadline.
      rest = list.filter(({ request }) => getLimitMs(request) < getLimitMs(entry.request));
    else if (quotas.findBlockingRole(entry, fit.size) === undefined) {
      if (policy.isStrict && queries.getQueuePosition(entry.request.requestId).count > 0) return;
      const usesOpenAgent = fit.pools.some((pool) => !draining.includes(pool));
      if (
        usesOpenAgent &&
        backfiller.reserveForEarlier((one) => isServedBefore(policy, one, entry))
      )
        return;
      rounds.place(entry, fit.pools, placements);
      rest = list.slice(1);
    }
    if (rest.length > 0) lists.add(rest);
    if (isOutOfTime()) return;
  }
}

/** Returns, for each group that has any, the requests that end before the last deadline, in order. */
function listShortRequests(
  deps: DrainBackfillDeps,
  pools: readonly ResourcePool[],
): QueueEntry[][] {
  const leftMs = Math.max(...pools.map((pool) => getLeftMs(deps, pool)));
  const groups = deps.allocator.queries
    .listPendingGroups()
    .filter(({ first, queue, blockedBy }) => isBatchTask(first!) && queue.isActive && !blockedBy)
    .filter(({ requestClass }) => pools.some((pool) => requestClass.fitsOn(pool)))
    .toArray();
  const perGroup = Math.max(EXAMINED_PER_GROUP_MIN, Math.ceil(EXAMINED_MAX / groups.length));
  return groups
    .map((group) =>
      [...group.entries().take(perGroup)]
        .filter(({ request }) => getLimitMs(request) <= leftMs)
        .sort((a, b) => (byPriority(a, b) ? -1 : 1)),
    )
    .filter(({ length }) => length > 0);
}

/** The other ranks of a gang may run on open agents, if that delays no reservation. */
function findFit(
  deps: DrainBackfillDeps,
  { request, group: { requestClass } }: QueueEntry,
  draining: readonly ResourcePool[],
): Fit | undefined {
  const { reservations } = deps.allocator;
  const inTime = draining.filter((pool) => getLimitMs(request) <= getLeftMs(deps, pool));
  const reserved = [...reservations.pools].filter(
    ({ agentId }) => !deps.ledger.draining.has(agentId),
  );
  const pools = requestClass.findPlacementWith([...inTime, ...reserved], (pool) =>
    reservations.getAvailable(pool, request),
  );
  if (!pools?.some((pool) => inTime.includes(pool))) return undefined;
  const size = tally();
  for (const pool of pools) add(size, requestClass.getRankResources(pool).quantities);
  if (!requestClass.isExclusive) return { pools, size };
  const whole = tally();
  for (const { free } of new Set(pools)) add(whole, toQuantities(free));
  return { pools, size: { ...size, cpus: whole.cpus!, mem: whole.mem! } };
}

function getLeftMs({ ledger, clock }: DrainBackfillDeps, { agentId }: ResourcePool): number {
  return ledger.draining.get(agentId)!.untilMs - clock.wallMs() - LAUNCH_MS;
}

/**
 * `isBundled` means that the master launches the task itself, so that its time limit is certain. A
 * promotion is the request of a task that already runs, on lent cpus.
 */
function isBatchTask({ request, group }: QueueEntry): boolean {
  return request.isBundled === true && !group.isForInstances && !group.isForPromotions;
}
