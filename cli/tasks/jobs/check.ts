/** Finds what the cluster would refuse of a job before any of its tasks is sent: half a job is of no use. */
import { MesozooError } from '../../../protocol/core/errors.ts';
import { limits } from '../../../protocol/core/limits.ts';
import { parseIndices } from '../../../protocol/tasks/arrays/index-ranges.ts';
import type { PlanReply } from '../../../protocol/tasks/task-api.ts';
import type { Connection } from '../../../runtime/nats/client-connection.ts';
import type { CallersWorld } from '../options/callers-world.ts';
import type { Job, JobDependency, JobTask } from './job.ts';

/**
 * The job as it is to be sent: with the caller's world, and `notify` for tasks that have none. The cluster is asked only
 * about the few of which it knows more. Throws MesozooError that names the task, and has left the world then.
 */
export async function checkedJob(
  connection: Connection,
  { tasks }: Job,
  world: CallersWorld,
  notify: string | undefined,
): Promise<Job> {
  const checked: JobTask[] = [];
  const byName = new Map(tasks.map((task) => [task.name, task]));
  const keys = new Set<string>();
  for (const read of tasks)
    try {
      const task = {
        ...read,
        request: world.of(
          { ...(notify !== undefined && { notify }), ...read.request },
          read.secrets,
        ),
      };
      const { idempotencyKey: key, beginAtMs = 0, deadlineAtMs, gang } = task.request;
      if (key !== undefined && keys.has(key)) throw wrong('another task has its idempotencyKey');
      if (key !== undefined) keys.add(key);
      if (deadlineAtMs !== undefined && deadlineAtMs <= Math.max(beginAtMs, Date.now()))
        throw wrong('deadlineAtMs: name a later time');
      for (const one of task.dependsOn) checkElements(task, one, byName.get(one.task)!);
      if (gang !== undefined || isLarge(task)) await plan(connection, task);
      checked.push(task);
    } catch (cause) {
      world.leave();
      if (!(cause instanceof MesozooError)) throw cause;
      const message = `"${read.name}": ${cause.message}; no task was submitted`;
      throw new MesozooError(cause.code, message, { cause });
    }
  return { tasks: checked };
}

/** With an environment it may be larger, and was measured when it got that. */
function isLarge({ request }: JobTask): boolean {
  return (
    (request.sealedEnv ?? request.secrets) === undefined &&
    Buffer.byteLength(JSON.stringify(request)) > limits.taskRequestBytes
  );
}

async function plan({ ask, subjects }: Connection, { request }: JobTask): Promise<void> {
  const { never, why } = await ask<PlanReply>(subjects.task('plan'), request, { repeatable: true });
  if (never === true && request.gang !== undefined)
    throw new MesozooError('GANG_TOO_LARGE', `gang: ${why}`);
}

function checkElements(task: JobTask, { elements }: JobDependency, other: JobTask): void {
  if (elements === undefined) return;
  const indicesOf = ({ name, request: { array } }: JobTask) => {
    if (array === undefined) throw wrong(`dependsOn: "${name}" is no array: name no elements`);
    return parseIndices(array.indices ?? `1-${array.values!.length}`)!;
  };
  const there = indicesOf(other);
  for (const index of parseIndices(elements) ?? indicesOf(task))
    if (there.positionOf(index) === undefined)
      throw wrong(`dependsOn: "${other.name}" has no element ${index}`);
}

function wrong(message: string): MesozooError {
  return new MesozooError('BAD_ARGUMENT', message);
}
