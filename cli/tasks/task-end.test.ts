import { expect, test } from 'vitest';
import { buildSenderRequest } from '#actors/framework/tasks/completion/sender.ts';
import { formatFailure } from '#protocol/tasks/text/format-result.ts';
import { taskView } from '../testing/fake-cluster.ts';
import { formatFailureCauses } from './arrays/run.ts';
import { createJobPrinter } from './jobs/run.ts';

const timedOut = 'REASON_MAX_COMPLETION_TIME_REACHED';

test.each([
  [{ state: 'TASK_FAILED', signal: 'SIGTERM', reason: timedOut }, 'timed out'],
  [{ state: 'TASK_FAILED', exitCode: 3, reason: timedOut }, 'timed out'],
  [{ state: 'TASK_FAILED', signal: 'SIGTERM', reason: 'REASON_COMMAND_SIGNALLED' }, 'SIGTERM'],
  [{ state: 'TASK_FAILED', exitCode: 3, reason: 'REASON_COMMAND_EXITED' }, 'exit code 3'],
  [
    { state: 'TASK_FAILED', exitCode: 126 },
    'exit code 126 (a program that is not executable? Try chmod +x)',
  ],
  [{ state: 'TASK_LOST', reason: 'REASON_AGENT_REMOVED' }, 'REASON_AGENT_REMOVED'],
  [{ state: 'TASK_KILLED', reason: 'REASON_TASK_KILLED' }, 'before it was started'],
  [
    { state: 'TASK_KILLED', signal: 'SIGTERM', reason: 'REASON_DEADLINE_REACHED' },
    'its deadline has passed',
  ],
  [{ state: 'TASK_FINISHED', exitCode: 0 }, ''],
  [{ state: 'TASK_RUNNING' }, ''],
] as const)('%j is described as "%s"', (view, words) => {
  expect(formatFailure(taskView({ taskId: 't1', ...view }))).toBe(words);
});

test.each([
  { reason: 'REASON_CONTAINER_LIMITATION_MEMORY', signal: 'SIGKILL' },
  { reason: 'REASON_CONTAINER_LIMITATION_DISK', signal: 'SIGKILL' },
  { reason: 'REASON_CONTAINER_LIMITATION', exitCode: 2 },
  { reason: 'REASON_CONTAINER_LAUNCH_FAILED', exitCode: 125 },
  { reason: 'REASON_TASK_HEALTH_CHECK_STATUS_UPDATED', signal: 'SIGTERM' },
] as const)('$reason is reported for a task, a job, an array and a notification', (end) => {
  const task = taskView({ taskId: 't', name: 'n', state: 'TASK_FAILED', message: 'why', ...end });
  expect(formatFailure(task)).toBe('why');

  const lines: string[] = [];
  createJobPrinter({ tasks: [] }, (line) => lines.push(String(line)), String).changed(task);
  expect(lines).toEqual(['n  TASK_FAILED why\n']);

  const ordinary = taskView({ taskId: 'u', state: 'TASK_FAILED', exitCode: 3 });
  expect(formatFailureCauses([ordinary, task, task])).toEqual(['task 1 (and 1 more): why']);

  expect(buildSenderRequest(task, undefined, 'key').env?.NOTIFY_BODY).toContain('TASK_FAILED: why');
});
