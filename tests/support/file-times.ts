/** A Vitest set-up file: appends each test file's times to the list that scripts/test-run.mjs names. */
import { appendFileSync } from 'node:fs';
import { aroundAll, expect } from 'vitest';
import { readCpuSeconds } from './cpu-time.mjs';

function readTimes() {
  const { own, children } = readCpuSeconds('self');
  return { cpuSeconds: own + children, wallSeconds: performance.now() / 1000 };
}

const list = process.env.TEST_FILE_TIMES;
// Set-up files run before the test file is imported, so its imports count.
const before = readTimes();
aroundAll(async (runFile) => {
  await runFile();
  if (list === undefined) return;
  const after = readTimes();
  const row = {
    path: expect.getState().testPath,
    cpuSeconds: after.cpuSeconds - before.cpuSeconds,
    wallSeconds: after.wallSeconds - before.wallSeconds,
  };
  appendFileSync(list, `${JSON.stringify(row)}\n`);
});
