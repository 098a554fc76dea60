/**
 * A subscription for test transports that deliver synchronously, so that nothing is ever in flight.
 */
import type { Subscription } from '../ports/actor.ts';

export function createSubscription(unsubscribe: () => void): Subscription {
  return {
    unsubscribe,
    drain: (drained) => {
      unsubscribe();
      queueMicrotask(drained);
    },
  };
}
