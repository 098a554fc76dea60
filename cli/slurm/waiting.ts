/** Finds out why pending jobs wait. */

import type { WaitView } from '#protocol/tasks/task-views.ts';
import { listProjectedPages } from '../tasks/lookup.ts';
import { EXPLAINED_MAX } from '../tasks/wait-reasons.ts';
import { withoutCalls } from '../tasks/without-calls.ts';
import { requestTask, type SlurmContext } from './command.ts';
import type { JobTask, JobWith } from './job.ts';
import { LIVE } from './jobs.ts';

/**
 * Fills in why pending jobs wait. The master explains the first ones; for the rest, the reason is
 * guessed from the request. Returns how many it has explained, which the next batch of the same
 * listing passes as `explained`.
 */
export async function explainWaiting(
  call: SlurmContext,
  jobs: readonly JobWith[],
  explained = 0,
): Promise<number> {
  const pending = jobs.filter(({ state }) => state === 'PENDING');
  const first = new Set<JobTask>();
  for (const { task } of pending) if (explained + first.size < EXPLAINED_MAX) first.add(task);
  const waits = await readWaits(call, [...first]);
  for (const job of pending)
    applyWait(job, waits.get(job.task) ?? { waitingFor: guessWaitReason(job.task) });
  return first.size;
}

async function readWaits(
  call: SlurmContext,
  tasks: readonly JobTask[],
): Promise<Map<JobTask, WaitView>> {
  if (tasks.length === 0) return new Map();
  const filter = { ...LIVE, numbers: tasks.map(({ number }) => number) };
  const listed = new Map<string, WaitView | undefined>();
  for await (const page of listProjectedPages(withoutCalls(await call.connect()), filter, [
    'taskId',
    'wait',
  ]))
    for (const { taskId, wait } of page.tasks) listed.set(taskId, wait);
  // The list has no elements of arrays, and no `wait` for a task without a login.
  const explain = async ({ taskId }: JobTask): Promise<WaitView> => {
    const { ahead = 0, ...reply } = await requestTask(call, 'task.explain', { taskId });
    return { ...reply, hasOthersAhead: ahead > 0 };
  };
  return new Map(
    await Promise.all(
      tasks.map(async (task) => [task, listed.get(task.taskId) ?? (await explain(task))] as const),
    ),
  );
}

function applyWait(job: JobWith, wait: WaitView): void {
  const { waitingFor } = wait;
  const hasStarted = waitingFor === 'end' && job.task.array === undefined;
  if (hasStarted) return;
  const { singleton, dependsOn } = job.task.request;
  const isDependent =
    (waitingFor === 'constraints' && singleton) ||
    (waitingFor === 'begin' &&
      dependsOn.some((each) => typeof each === 'object' && each.delaySeconds));
  // In Slurm only the first job in the queue waits for resources.
  const cause = waitingFor === 'resources' && wait.hasOthersAhead ? 'queue' : waitingFor;
  job.waitingFor = isDependent ? 'dependencies' : cause;
  job.dependencies = wait.dependencies;
  job.quotaSetting = wait.quotaSetting;
  job.faults = wait.faults;
  job.downNodes = wait.downNodes;
}

function guessWaitReason({ state, request }: JobTask): WaitView['waitingFor'] {
  if (state !== 'TASK_BLOCKED') return 'queue';
  if ((request.beginAtMs ?? 0) > Date.now()) return 'begin';
  return request.dependsOn.length > 0 ? 'dependencies' : 'release';
}
