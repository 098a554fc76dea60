/**
 * What `squeue` and `scontrol show job` forget. Tools depend on it: Cromwell takes a job for alive
 * for as long as `squeue -j` succeeds. `sacct` forgets nothing.
 */
import { requestTask, type SlurmContext } from './command.ts';
import { findJobsStrictly, type JobId, LIVE, resolveJobIds } from './jobs.ts';

/** How long an ended job is remembered (Slurm's MinJobAge). */
export const MIN_JOB_AGE_SECONDS = 300;

/**
 * Returns the earliest end of a job that is still remembered. It follows the leader's clock, because
 * a wrong clock on this host must not hide a job that has just ended.
 */
export async function readOldestEndMs(
  call: SlurmContext,
  ids: readonly JobId[] | undefined,
): Promise<number> {
  const { nowMs } = await requestTask(call, 'task.list', { ...LIVE, numbers: [] });
  // The leader does not tell its time to a task without a login. A job that is named is then never
  // forgotten.
  if (nowMs === undefined && ids !== undefined) return 0;
  return (nowMs ?? Date.now()) - MIN_JOB_AGE_SECONDS * 1000;
}

/** As in Slurm, `12_3` is remembered as long as its array, but the element's own number is not. */
export async function isRemembered(call: SlurmContext, id: JobId): Promise<boolean> {
  const [task] = (await resolveJobIds(call, [id])).tasks.values();
  if (task === undefined) return false;
  const sinceMs = await readOldestEndMs(call, [id]);
  if (task.number === id.number) return (task.endedAtMs ?? sinceMs) >= sinceMs;
  return (await findJobsStrictly(call, { ids: [id], sinceMs })).length > 0;
}
