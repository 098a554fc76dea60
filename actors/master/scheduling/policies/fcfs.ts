/**
 * First come, first served: queues are served in order of submission. Within a queue, a higher
 * priority goes first.
 */
import { byPriority, type Policy, type PolicyDeps } from './contract.ts';

export function fcfs({ isStrict }: PolicyDeps): Policy {
  return {
    name: 'fcfs',
    isStrict,
    dependsOnShares: false,
    // Offer-based frameworks can tie on order; then the one with fewer allocations goes first.
    rankQueue: ({ allocated }, { order }) => [order, allocated.allocationCount],
    isEarlier: byPriority,
    onServed: () => undefined,
  };
}
