/** The project of calls.system.test.ts. */
import { randomUUID } from 'node:crypto';
import { appendFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { defineFunction } from 'mesozoo/client';

/** On the volume that all agents share. */
export const LEDGER = '/runs/calls';

/** Records its start, and returns what only this start knows. */
export const work = defineFunction({
  name: 'work',
  async run(index: number) {
    const token = randomUUID();
    appendFileSync(LEDGER, `${index} ${token}\n`);
    await sleep(index % 10 === 0 ? 1000 : 20);
    return token;
  },
});
