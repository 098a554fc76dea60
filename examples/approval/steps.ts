/** The effects of an order. Each is a function, which the cluster runs as a task. */
import { defineFunction, NonRetryableError } from 'mesozoo/client';

export interface Order {
  readonly item: string;
  readonly amount: number;
}

export const reserve = defineFunction({
  name: 'reserve',
  retry: { attempts: 3 },
  run({ item }: Order, { number }) {
    console.log(`reserving ${item}`);
    return { reservation: `r-${number}` };
  },
});

export const charge = defineFunction({
  name: 'charge',
  retry: { attempts: 3 },
  timeoutSeconds: 60,
  // A real one would give `taskId` to the payment provider, as the key that makes a retry safe.
  run({ amount }: Order, { taskId }) {
    if (amount > 1000) throw new NonRetryableError('the card was declined');
    console.log(`charging ${amount}, with the key ${taskId}`);
  },
});

export const release = defineFunction({
  name: 'release',
  retry: { attempts: 3 },
  run(reservation: string) {
    console.log(`releasing ${reservation}`);
  },
});
