/**
 * Least resources first: who needs the smallest part of the cluster. One that a hundred later ones have passed goes
 * before all, so that nobody waits for ever.
 */
import { byPriority, type Policy, type Turn } from './contract.ts';

const PASSED_MAX = 100;

export function lrf(): Policy {
  /** Of those that were served the latest submissions, ascending: who came before all of them was passed by so many. */
  const latest: number[] = [];
  const isPassed = ({ order }: Turn) => latest.length === PASSED_MAX && order < latest[0]!;
  return {
    name: 'lrf',
    isStrict: false,
    looksAtShares: true,
    // Of frameworks that take anything several may be equal: who has had less.
    rankLine: ({ held }, next) =>
      isPassed(next)
        ? [0, next.order, held.times]
        : [1, next.share, -next.priority, next.order, held.times],
    // The same order without making ranks: what is too large to run stays in its line, and is compared with each that comes.
    isEarlier: (a, b) => {
      if (isPassed(a) || isPassed(b)) return a.order < b.order;
      return a.share === b.share ? byPriority(a, b) : a.share < b.share;
    },
    served: ({ order }) => {
      let at = latest.length;
      while (at > 0 && latest[at - 1]! > order) at--;
      latest.splice(at, 0, order);
      if (latest.length > PASSED_MAX) latest.shift();
    },
  };
}
