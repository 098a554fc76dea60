/** First come, first served: in the order of submission; within a line a greater priority goes first. */
import { byPriority, type Policy, type PolicyDeps } from './contract.ts';

export function fcfs({ isStrict }: PolicyDeps): Policy {
  return {
    name: 'fcfs',
    isStrict,
    looksAtShares: false,
    // Of frameworks that take anything several may have come at the same time: who has had less.
    rankLine: ({ held }, { order }) => [order, held.times],
    isEarlier: byPriority,
    served: () => undefined,
  };
}
