/** The project of functions.system.test.ts. It is deployed without an install. */
import { appendFileSync, existsSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import {
  defineFunction,
  NonRetryableError,
  RetryAfterError,
  type StandardSchema,
} from 'mesozoo/client';
import { createMachine } from 'xstate';

interface Named {
  readonly name: string;
}

const named: StandardSchema<Named> = {
  '~standard': {
    validate: (value) =>
      typeof (value as Named | undefined)?.name === 'string'
        ? { value: value as Named }
        : { issues: [{ path: ['name'], message: 'expected a text' }] },
  },
};

export const greet = defineFunction({
  name: 'greet',
  input: named,
  async run({ name }, { progress }) {
    await sleep(1);
    console.log(`greeting ${name}`);
    progress({ done: 1 });
    return { text: `hello, ${name}`, machine: createMachine({ id: 'ours' }).id };
  },
});

export const fail = defineFunction({
  name: 'fail',
  retry: { attempts: 3, delaySeconds: 3600 },
  run(how: 'twice' | 'forGood' | 'date', { attempt }) {
    if (how === 'forGood') throw new NonRetryableError('no such customer');
    if (how === 'date') return { at: new Date() };
    if (attempt < 3) throw new RetryAfterError('busy', { seconds: 0.01 });
    return attempt;
  },
});

/** Records its start in `ledger`, and returns the code's version once the file `until` exists. */
export const hold = defineFunction({
  name: 'hold',
  async run(input: { ledger: string; until: string; isDeaf?: boolean }, { signal, number }) {
    appendFileSync(input.ledger, `${number}\n`);
    while (!existsSync(input.until)) await sleep(20, null, input.isDeaf ? {} : { signal });
    return process.env.VERSION;
  },
});

export const block = defineFunction({
  name: 'block',
  async run(durationMs: number) {
    await sleep(1);
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, durationMs);
    return process.pid;
  },
});

export const crash = defineFunction({
  name: 'crash',
  run: () => process.kill(process.pid, 'SIGKILL'),
});
