import { expect, test } from 'vitest';
import type { RequeueView, TaskView } from '#protocol/tasks/task-views.ts';
import { toNodeNames } from './allocation.ts';
import { Job } from './job.ts';

const lost = { attempt: 1, reason: 'REASON_AGENT_REMOVED', loss: 1 } as const;

test.each<[RequeueView, Job['waitingFor'], string]>([
  [lost, 'resources', 'Resources, requeued: agent removed (loss 1 of 5)'],
  [{ attempt: 1, message: 'It never ran' }, 'retry', 'JobLaunchFailure, requeued: it never ran'],
  [{ ...lost, isAtLimit: true }, 'release', 'JobHoldMaxRequeue'],
  [{ attempt: 1, reason: 'REASON_REQUEUED' }, 'queue', 'Priority'],
])('a job that was requeued for %j and waits for %s has the reason %s', (requeue, wait, text) => {
  const task = { state: 'TASK_QUEUED', held: requeue.isAtLimit, attempt: { requeue } };
  const job = new Job(task as TaskView);
  job.waitingFor = wait;
  expect(job.reasonText).toBe(text);
});

test.each([
  [undefined, 'n2'],
  ['10.0.0.5', 'n2'],
  ['012.0.0.5', '012.0.0.5'],
  ['127.0.2.2', '127.0.2.2'],
])('an agent of n2 with the node name %s is listed as %s', (nodeName, listed) => {
  expect(toNodeNames({ hostname: 'n2' }, nodeName).hostname).toBe(listed);
});
