/**
 * A job that crashes its host is held, and its neighbour completes
 * (docs/design/tasks.md#bounds-of-requeues).
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { Lab } from './lab.ts';

const POLLING = { timeout: 90_000, interval: 500 };
const LOSSES_UNTIL_APART = 3;
const LOSSES_UNTIL_HELD = 5;

test('a job that crashes its host is held at the fifth loss, and completes after a release', async () => {
  const lab = await Lab.open({ cpusPerHost: 2 });
  onTestFinished(() => lab.close());
  const head = await lab.startCluster('--coords 1 --masters 1');
  const worker = await lab.addInstalledHost('n1');
  await lab.join(worker);
  const run = (script: string) => head.runOk(script, 'ada');
  const countStarts = (name: string) =>
    readFileSync(join(lab.outside, `${name}.starts`), 'utf8').length;
  const allowEnd = (name: string) => writeFileSync(join(lab.outside, `${name}.may-end`), '');
  const submit = (name: string) =>
    run(`touch /mnt/${name}.starts; sbatch --parsable -J ${name} -w n1 --wrap \
      'echo >>/mnt/${name}.starts; until [ -e /mnt/${name}.may-end ]; do sleep 0.2; done'`);
  const readState = (job: string) => run(`sacct -XnP -j ${job} -o State`);
  const crasher = await submit('crasher');
  const neighbour = await submit('neighbour');

  for (let loss = 1; loss <= LOSSES_UNTIL_HELD; loss++) {
    await expect.poll(() => countStarts('crasher'), POLLING).toBe(loss);
    if (loss <= LOSSES_UNTIL_APART)
      await expect.poll(() => countStarts('neighbour'), POLLING).toBe(loss);
    await worker.cutPower();
    // From now on the two take turns on the host, in either order.
    if (loss === LOSSES_UNTIL_APART) allowEnd('neighbour');
    await worker.boot();
  }
  await expect.poll(() => run(`squeue -h -j ${crasher} -o %r`), POLLING).toBe('JobHoldMaxRequeue');
  await expect.poll(() => readState(neighbour), POLLING).toBe('COMPLETED');
  expect(countStarts('neighbour')).toBe(LOSSES_UNTIL_APART + 1);
  expect(countStarts('crasher')).toBe(LOSSES_UNTIL_HELD);

  const cause =
    "is held, because it was lost with its host, its wrapper process or its host's memory 5 times";
  const status = await head.run('mesozoo status');
  const explanation = (await run(`mesozoo explain ${crasher}`)).replaceAll('\n', ' ');
  expect(status.code).toBe(0);
  expect(status.all).toContain(`task ${crasher} (crasher) of ada ${cause}`);
  expect(explanation).toContain(cause);
  expect(explanation).toContain('the host was rebooted while the task was running (loss 5 of 5)');

  allowEnd('crasher');
  await run(`mesozoo release ${crasher}`);
  await expect.poll(() => readState(crasher), POLLING).toBe('COMPLETED');
  expect(await head.runOk('mesozoo status')).not.toContain(cause);
}, 600_000);
