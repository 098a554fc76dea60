/** Keeps series of prefetched tasks in flight while the masters and agents are replaced. */
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished } from 'vitest';
import type { Shell } from './load.ts';

const ELEMENTS = 200;
const PATIENT = { timeout: 180_000, interval: 100 };

/**
 * Runs arrays of short tasks in the two slots of the resource `series`. The first task that was
 * prefetched blocks, so one series certainly lasts, while further ones pass through the other slot.
 * Resolves with a function that ends all this, and checks that each task has run exactly once.
 */
export async function startSeries(shell: Shell, batch: string) {
  const { run, directory } = shell;
  const name = `series-${batch}`;
  const block = `mkdir ${name}.blocked 2>/dev/null && until [ -e ${name}.gate ]; do sleep 1; done`;
  const listStarts = () =>
    readFileSync(join(directory, `${name}.starts`), 'utf8')
      .split('\n')
      .slice(0, -1)
      .map(Number);
  let submitted = 0;
  let isRunning = true;
  onTestFinished(() => {
    isRunning = false;
  });
  const submitArrays = async () => {
    while (isRunning) {
      const indices = `${submitted}-${submitted + ELEMENTS - 1}`;
      submitted += ELEMENTS;
      await run(
        `mesozoo submit -d --cpus 0.01 --mem 32 --resource series=1 --name ${name}-${submitted} --array ${indices} -- ` +
          `'echo $MESOZOO_INDEX >> ${name}.starts; case $MESOZOO_ATTEMPT_ID in *p) ${block} ;; esac; true'`,
      );
      await expect
        .poll(() => listStarts().length, PATIENT)
        .toBeGreaterThan(submitted - ELEMENTS / 2);
    }
  };
  await run(`touch ${name}.starts`);
  const arrays = submitArrays();
  // The returned function reports a failure.
  arrays.catch(() => undefined);
  await expect.poll(() => existsSync(join(directory, `${name}.blocked`)), PATIENT).toBe(true);
  return async () => {
    isRunning = false;
    await arrays;
    await run(`touch ${name}.gate && mesozoo wait --timeout 120 '${name}-*'`);
    expect(listStarts().sort((a, b) => a - b)).toEqual([...Array(submitted).keys()]);
  };
}
