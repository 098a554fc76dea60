/**
 * First come, first served: queues are served in order of submission. Within a queue, a higher
 * priority goes first. Unless the policy is strict, the users of a role share its turns fairly.
 */
import { byPriority, type Policy, type PolicyDeps } from './contract.ts';

export function fcfs({ isStrict }: PolicyDeps): Policy {
  return {
    name: 'fcfs',
    isStrict,
    ignoresUsers: isStrict,
    dependsOnShares: false,
    // Offer-based frameworks can tie on order; then the one with fewer allocations goes first.
    rankQueue: ({ allocated }, { turn, priority, load = 0, order }) => [
      turn?.order ?? order,
      -priority,
      load,
      order,
      allocated.allocationCount,
    ],
    isEarlier: byPriority,
    onServed: () => undefined,
  };
}
