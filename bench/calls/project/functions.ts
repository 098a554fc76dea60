/** The functions that our worker serves in `npm run bench -- calls`. */
import { defineFunction } from 'mesozoo/client';

interface Input {
  readonly n: number;
}

export const noop = defineFunction({ name: 'noop', run: ({ n }: Input) => ({ n }) });

export const flaky = defineFunction({
  name: 'flaky',
  retry: { attempts: 2, delaySeconds: 0 },
  run({ n }: Input, { attempt }) {
    if (n % 10 === 0 && attempt === 1) throw new Error('the first attempt fails');
    return { n };
  },
});

export const throttled = defineFunction({
  name: 'throttled',
  throttle: { by: 'customer', atOnce: 1 },
  run: ({ n }: Input) => ({ n }),
});
