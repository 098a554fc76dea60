/** The order of pending requests across queues, and the queue position of one, for `explain`. */

import { Heap } from '#actors/shared/heap.ts';
import type { PendingRequest } from '../placement/request.ts';
import { byPriority, isBefore, isLess, type Policy, type Queued } from '../policies/contract.ts';
import type { QueueEntry, RequestGroup, RequestQueue } from './request-queue.ts';
import { isFairer, type ProjectedEntry, projectOrder } from './user-queues.ts';

export const LISTED_MAX = 5;

export interface QueuePosition {
  readonly count: number;
  /** The first few, in order. Of equivalent requests in one queue only the first is listed. */
  readonly first: readonly PendingRequest[];
}

export function isServedBefore(policy: Policy, a: QueueEntry, b: QueueEntry): boolean {
  if (a.group.isForInstances !== b.group.isForInstances) return a.group.isForInstances;
  if (a.group.isForInstances) return byPriority(a, b);
  const [ofA, ofB] = [a.group.queue, b.group.queue];
  if (getScope(policy, ofA) !== getScope(policy, ofB))
    return isBefore(policy, [ofA.account, a], [ofB.account, b]);
  return a.group.user === b.group.user
    ? policy.isEarlier(a, b)
    : isFairer(policy, a, a.load, b, b.load);
}

/** Queues with the same scope are ordered by fair share, and others by the policy's ranks. */
function getScope(policy: Policy, queue: RequestQueue): object {
  return queue.roleUsers.isShared && policy.ranksFrameworks !== true ? queue.roleUsers : queue;
}

/**
 * Under a policy that ranks roles, each placement changes the ranks, so only the head of another
 * queue is certain to come first. Takes time about linear in the number of pending requests.
 */
export function computeQueuePosition(
  entry: QueueEntry,
  policy: Policy,
  queues: Iterable<RequestQueue>,
  isEligible: (group: RequestGroup) => boolean,
): QueuePosition {
  const own = entry.group.queue;
  const ownScope = getScope(policy, own);
  const scopes = Map.groupBy(queues, (queue) => getScope(policy, queue));
  const listGroups = (scope: object) =>
    scopes.get(scope)!.flatMap(({ groups }) => [...groups.values()]);
  const isCounted = (group: RequestGroup) => group === entry.group || isEligible(group);
  const ahead = countAheadInScope(entry, policy, listGroups(ownScope).filter(isCounted));
  const { heads, turn } = ahead;
  let { count } = ahead;
  const rank = policy.rankQueue(own.account, withoutTurn(turn));
  const inOrder = (a: QueueEntry, b: QueueEntry) => (isServedBefore(policy, a, b) ? -1 : 1);
  for (const scope of scopes.keys()) {
    if (scope === ownScope) continue;
    const isAhead = (other: QueueEntry) =>
      policy.rankRole === undefined
        ? isLess(policy.rankQueue(other.group.queue.account, withoutTurn(other)), rank)
        : isServedBefore(policy, other, entry);
    const earlier = listGroups(scope)
      .filter((group) => isAhead(group.first!) && isEligible(group))
      .map((group) => group.first!)
      .sort(inOrder);
    if (policy.rankRole !== undefined) {
      count += Math.min(1, earlier.length);
      heads.push(...earlier.slice(0, 1));
      continue;
    }
    heads.push(...earlier.slice(0, LISTED_MAX));
    for (const { group } of earlier)
      for (const other of group.entries()) if (isAhead(other)) count++;
  }
  const first = heads.sort(inOrder).slice(0, LISTED_MAX);
  return { count, first: first.map(({ request }) => request) };
}

/** `heads` are the first requests of the groups that are ahead. */
function countAheadInScope(entry: QueueEntry, policy: Policy, groups: readonly RequestGroup[]) {
  const heads: QueueEntry[] = [];
  let count = 0;
  const add = (other: QueueEntry) => {
    count += 1;
    if (other === other.group.first) heads.push(other);
  };
  if (entry.group.queue.roleUsers.isShared)
    for (const next of projectOrder(groups, policy)) {
      if (next.entry === entry) return { count, heads, turn: next.turn };
      add(next.entry);
    }
  // One user's requests need no sorting.
  for (const group of groups)
    if (policy.isEarlier(group.first!, entry))
      for (const other of group.entries()) if (policy.isEarlier(other, entry)) add(other);
  return { count, heads, turn: entry };
}

function withoutTurn({ priority, order, share }: Queued): Queued {
  return { priority, order, share };
}

/** Lazily merges the groups' requests into the order in which they would start if no task ended. */
export function* listInOrder(
  groups: Iterable<RequestGroup>,
  policy: Policy,
): Generator<QueueEntry> {
  type Cursor = { readonly next: ProjectedEntry; readonly rest: Iterator<ProjectedEntry> };
  const toRanked = ({ next: { turn } }: Cursor) =>
    [turn.group.queue.account, withoutTurn(turn)] as const;
  const cursors = new Heap<Cursor>((a, b) => isBefore(policy, toRanked(a), toRanked(b)));
  const advance = (rest: Cursor['rest']) => {
    const { done, value } = rest.next();
    if (done !== true) cursors.push({ next: value, rest });
  };
  for (const own of Map.groupBy(groups, ({ queue }) => getScope(policy, queue)).values())
    advance(projectOrder(own, policy));
  for (let cursor = cursors.pop(); cursor !== undefined; cursor = cursors.pop()) {
    yield cursor.next.entry;
    advance(cursor.rest);
  }
}
