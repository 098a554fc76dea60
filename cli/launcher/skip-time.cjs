// @ts-check
/** `skipTime` of `mesozoo/testing`; testing.d.cts describes it. */
const { setTimeout: sleep } = require('node:timers/promises');

const POLL_MS = 5;

/** @typedef {import('./testing.d.cts').SkippedRun} SkippedRun */

/**
 * @param {{ request(name: string, request: object, options: object): Promise<SkippedRun> }} client
 * @param {{ taskId: string }} run
 * @param {import('./testing.d.cts').SkipOptions} options
 * @returns {Promise<SkippedRun>}
 */
async function skipTime(client, { taskId }, { seconds, waitsForSteps = true, signal }) {
  if (!(seconds >= 0 && Number.isFinite(seconds)))
    throw new RangeError(`seconds: expected a number from 0, not ${seconds}`);
  // One timer at a time, because its transition may set the next.
  for (let leftMs = seconds * 1000; ;) {
    const run = await client.request('workflow.get', { taskId }, { signal });
    if (run.status !== 'active') return run;
    const isBusy =
      run.states.length === 0 ||
      run.pending > 0 ||
      run.timers.some(({ dueAtMs }) => dueAtMs <= run.nowMs) ||
      (waitsForSteps && run.steps.length > 0);
    if (isBusy) {
      await sleep(POLL_MS, undefined, { signal });
      continue;
    }
    if (leftMs === 0 || run.timers.length === 0) return run;
    const stepMs = Math.min(leftMs, ...run.timers.map(({ dueAtMs }) => dueAtMs - run.nowMs));
    leftMs -= stepMs;
    await client.request('workflow.advance', { taskId, seconds: stepMs / 1000 }, { signal });
  }
}

module.exports = { skipTime };
