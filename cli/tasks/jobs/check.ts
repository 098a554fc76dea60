/**
 * Validates a whole job before any task is submitted, because a partly submitted job is useless.
 */
import { MesozooError } from '#protocol/core/errors.ts';
import { limits } from '#protocol/core/limits.ts';
import { parseIndices } from '#protocol/tasks/arrays/index-ranges.ts';
import type { Connection } from '#runtime/nats/client-connection.ts';
import type { Context } from '../../core/context.ts';
import { withPlaceholderId } from '../../sources/fields.ts';
import { sendSources } from '../../sources/send.ts';
import type { Snapshot } from '../../sources/snapshot.ts';
import type { SubmitEnvironment } from '../options/submit-environment.ts';
import { badArgument } from './document.ts';
import type { Job, JobDependency, JobTask } from './job.ts';

/**
 * Returns the job ready to submit: with the submit environment applied, `notify` as a default, and
 * its sources sent. Only gangs and very large requests need a check by the master. On failure it cleans up the submit
 * environment and throws a MesozooError that names the task.
 */
export async function prepareJob(
  context: Context,
  { tasks }: Job,
  submitEnvironment: SubmitEnvironment,
  { notify, dryRun }: { readonly notify?: string; readonly dryRun?: boolean },
): Promise<Job & { readonly snapshots: readonly Snapshot[] }> {
  const checked: JobTask[] = [];
  const byName = new Map(tasks.map((task) => [task.name, task]));
  const keys = new Set<string>();
  for (const parsed of tasks)
    try {
      const request = submitEnvironment.apply(
        { ...(notify !== undefined && { notify }), ...parsed.request },
        parsed.secrets,
      );
      const task = { ...parsed, request };
      const { idempotencyKey: key, beginAtMs = 0, deadlineAtMs, gang } = task.request;
      if (key !== undefined && keys.has(key))
        throw badArgument('another task has the same idempotencyKey');
      if (key !== undefined) keys.add(key);
      if (deadlineAtMs !== undefined && deadlineAtMs <= Math.max(beginAtMs, Date.now()))
        throw badArgument('deadlineAtMs: specify a later time');
      for (const one of task.dependsOn) checkElements(task, one, byName.get(one.task)!);
      if ((gang ?? request.namedSecrets) !== undefined || isLarge(task))
        await plan(context.connection, task);
      checked.push(task);
    } catch (cause) {
      submitEnvironment.cleanUp();
      if (!(cause instanceof MesozooError)) throw cause;
      const message = `"${parsed.name}": ${cause.message}; no task was submitted`;
      throw new MesozooError(cause.code, message, { cause });
    }
  const local = checked.map(({ request }) => request);
  const { requests, snapshots } = await sendSources(context, local, { dryRun }).catch((error) => {
    submitEnvironment.cleanUp();
    throw error;
  });
  return { tasks: checked.map((task, at) => ({ ...task, request: requests[at]! })), snapshots };
}

/**
 * A request with an environment has a higher size limit, which was checked when the environment was
 * added.
 */
function isLarge({ request }: JobTask): boolean {
  return (
    (request.sealedEnv ?? request.secrets) === undefined &&
    Buffer.byteLength(JSON.stringify(request)) > limits.taskRequestBytes
  );
}

async function plan({ call }: Connection, { request }: JobTask): Promise<void> {
  const { never, summary } = await call('task.plan', withPlaceholderId(request));
  if (never === true && request.gang !== undefined)
    throw new MesozooError('GANG_TOO_LARGE', `gang: ${summary}`);
}

function checkElements(task: JobTask, { elements }: JobDependency, other: JobTask): void {
  if (elements === undefined) return;
  const indicesOf = ({ name, request: { array } }: JobTask) => {
    if (array === undefined)
      throw badArgument(`dependsOn: "${name}" is not an array, so "elements" is not allowed`);
    return parseIndices(array.indices ?? `1-${array.values!.length}`)!;
  };
  const available = indicesOf(other);
  for (const index of parseIndices(elements) ?? indicesOf(task))
    if (available.positionOf(index) === undefined)
      throw badArgument(`dependsOn: "${other.name}" has no element ${index}`);
}
