import { expect, test, vi } from 'vitest';
import type { TaskFiles } from '../../ports/task-files.ts';
import type { Attempt } from '../model/attempt.ts';
import { storeResults } from './attempt-files.ts';

test.each([
  ['requested', 'request'],
  ['agentShutdown', 'nodeFailure'],
])('the output of a job with the stop cause %s blames: %s', (cause, stop) => {
  const finalize = vi.fn();
  const info = { task_id: {}, command: { output: { endReport: {} } } };
  const attempt = { task: { info }, stopping: { cause } } as Attempt;
  storeResults(
    { finalize } as unknown as TaskFiles,
    attempt,
    () => ({ state: 'TASK_LOST' }),
    vi.fn(),
  );
  expect(finalize.mock.lastCall![0].causes).toMatchObject({ stop });
});
