/** Computes the queue position of a pending request, for `explain`. */

import type { PendingRequest } from '../placement/request.ts';
import { byPriority, isBefore, isLess, type Policy } from '../policies/contract.ts';
import { Heap } from './heap.ts';
import type { QueueEntry, RequestGroup, RequestQueue } from './request-queue.ts';

const LISTED_MAX = 5;

export interface QueuePosition {
  readonly count: number;
  /** The first few, in order. Of equivalent requests in one queue only the first is listed. */
  readonly first: readonly PendingRequest[];
}

export function isServedBefore(policy: Policy, a: QueueEntry, b: QueueEntry): boolean {
  const [ofA, ofB] = [a.group.queue.account, b.group.queue.account];
  return ofA === ofB ? policy.isEarlier(a, b) : isBefore(policy, [ofA, a], [ofB, b]);
}

/**
 * Under a policy that ranks roles, each placement changes the ranks, so only the head of another
 * queue is certain to come first. Takes time linear in the number of pending requests.
 */
export function computeQueuePosition(
  entry: QueueEntry,
  policy: Policy,
  queues: Iterable<RequestQueue>,
  isEligible: (group: RequestGroup) => boolean,
): QueuePosition {
  const own = entry.group.queue;
  const rank = policy.rankQueue(own.account, entry);
  const inOrder = (a: QueueEntry, b: QueueEntry) => (isServedBefore(policy, a, b) ? -1 : 1);
  const heads: QueueEntry[] = [];
  let count = 0;
  for (const queue of queues) {
    const earlier = [...queue.groups.values()]
      .filter((group) => isServedBefore(policy, group.first!, entry))
      .filter((group) => group === entry.group || isEligible(group))
      .map((group) => group.first!)
      .sort(inOrder);
    if (queue !== own && policy.rankRole !== undefined) {
      count += Math.min(1, earlier.length);
      heads.push(...earlier.slice(0, 1));
      continue;
    }
    heads.push(...earlier.slice(0, LISTED_MAX));
    const isAhead = (other: QueueEntry) =>
      queue === own
        ? policy.isEarlier(other, entry)
        : isLess(policy.rankQueue(queue.account, other), rank);
    for (const { group } of earlier)
      for (const other of group.entries()) if (isAhead(other)) count++;
  }
  const first = heads.sort(inOrder).slice(0, LISTED_MAX);
  return { count, first: first.map(({ request }) => request) };
}

/** Lazily merges the groups' requests into the policy's current order. */
export function* listInOrder(
  groups: Iterable<RequestGroup>,
  policy: Policy,
): Generator<QueueEntry> {
  // Each list is reversed, so that its next entry is the last.
  const lists = new Heap<QueueEntry[]>((a, b) => isServedBefore(policy, a.at(-1)!, b.at(-1)!));
  for (const group of groups)
    lists.push([...group.entries()].sort((a, b) => (byPriority(a, b) ? 1 : -1)));
  for (let list = lists.pop(); list !== undefined; list = lists.pop()) {
    yield list.pop()!;
    if (list.length > 0) lists.push(list);
  }
}
