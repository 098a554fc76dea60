import { appendFileSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { Journal } from './journal.ts';
import { plot } from './plot.ts';
import { formatReport } from './report.ts';

test('the report of a run in progress shows a failed step, a leak and a restart', () => {
  const directory = mkdtempSync(join(tmpdir(), 'mesozoo-soak-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const journal = new Journal(directory);
  journal.append('start', { seed: '7', version: '1.0.0' });
  for (const [index, pid] of [1, 2, 2, 2, 2].entries())
    journal.append('process', {
      host: 'a',
      name: 'coord',
      pid,
      memoryMiB: 10 * index,
      liveMiB: index > 1 ? 5 : undefined,
      descriptors: 9,
    });
  for (const taskId of ['t', 'u'])
    journal.append('unsuccessful', { taskId, state: 'TASK_LOST', reason: 'R', step: 'kill' });
  journal.append('order', { host: 'a', id: 'o' });
  journal.append('irregular', { id: 'o', shipments: 0, step: 'partition' });
  journal.append('step', {
    name: 'kill',
    detail: 'a',
    fromMs: 0,
    recoveryMs: 0,
    problems: ['z is lost'],
  });
  appendFileSync(journal.file, '{"kind":');
  expect(journal.read().write).toEqual([]);
  appendFileSync(journal.file, '"write"}\n');

  const report = formatReport(journal.read());
  expect(report).toMatch(/unfinished\. 1 of 1 steps failed.*creates \| 1 \|.*z is lost/s);
  expect(report).toContain('| 10, 20, 30, 40 | ?, 5, 5, 5 | 9, 9, 9, 9 |');
  expect(report).toContain('| kill | TASK_LOST | R | 2 |');
  expect(report).toMatch(/example stack \| 1 \| 0 \|.*\| partition \| 1 \| 0 \|/s);
  expect(plot(journal.read())).toMatch(/"M\d+,70h0M\d+,56 \d+,42 \d+,28 \d+,14h0"/);
});
