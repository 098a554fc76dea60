/**
 * Least resources first: the request with the smallest dominant share goes first. To prevent
 * starvation, a request that 100 later ones have overtaken goes before all others.
 */
import { byPriority, type Policy, type Queued } from './contract.ts';

const OVERTAKES_MAX = 100;

export function lrf(): Policy {
  /**
   * The highest submission orders among the placed requests, ascending. A request older than all of
   * them has been overtaken that often.
   */
  const latest: number[] = [];
  const isStarved = ({ order }: Queued) => latest.length === OVERTAKES_MAX && order < latest[0]!;
  return {
    name: 'lrf',
    isStrict: false,
    dependsOnShares: true,
    // Offer-based frameworks can tie; then the one with fewer allocations goes first.
    rankQueue: ({ allocated }, next) => {
      const { turn = next, priority, load = 0, order } = next;
      const { allocationCount } = allocated;
      return isStarved(turn)
        ? [0, turn.order, -priority, load, order, allocationCount]
        : [1, turn.share, -turn.priority, turn.order, -priority, load, order, allocationCount];
    },
    // The same order without allocating rank arrays: a request that is too large stays queued and
    // is compared with every new one.
    isEarlier: (a, b) => {
      if (isStarved(a) || isStarved(b)) return a.order < b.order;
      return a.share === b.share ? byPriority(a, b) : a.share < b.share;
    },
    onServed: ({ order }) => {
      let at = latest.length;
      while (at > 0 && latest[at - 1]! > order) at--;
      latest.splice(at, 0, order);
      if (latest.length > OVERTAKES_MAX) latest.shift();
    },
  };
}
