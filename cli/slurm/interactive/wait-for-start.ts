/** Waits until the job of salloc or `srun --immediate` has its resources. */
import { ignoreCodes, MesozooError } from '#protocol/core/errors.ts';
import { isFinal } from '#protocol/tasks/task-states.ts';
import type { TaskView } from '#protocol/tasks/task-views.ts';
import { formatFailure } from '#protocol/tasks/text/format-result.ts';
import { followTask } from '../../tasks/stream.ts';
import { requestTask, type SlurmContext } from '../command.ts';
import type { Options } from '../getopt.ts';
import { toJobState } from '../job.ts';
import { readImmediateMs } from '../steps/step-options.ts';

/** A job that starts within this time is not reported as pending. */
const PENDING_AFTER_MS = 1000;

/**
 * Resolves when the job has started. If it is interrupted, or still pending after the time of
 * `--immediate`, cancels the job and rejects with NOT_RUNNING.
 */
export async function waitForStart(
  call: SlurmContext,
  { taskId, number }: TaskView,
  options: Options,
): Promise<void> {
  const { promise: started, resolve, reject } = Promise.withResolvers<void>();
  const fail = (reason: string) =>
    reject(new MesozooError('NOT_RUNNING', `Unable to allocate resources: ${reason}`));
  const say = (text: string) => options.has('quiet') || call.report(text);
  /** Asks the master, because an event that a busy client has not handled yet may say otherwise. */
  const ifPendingAfter = (delayMs: number, act: () => void) =>
    setTimeout(() => {
      requestTask(call, 'task.get', { taskId }).then((task) => {
        if (!following.signal.aborted && toJobState(task) === 'PENDING') act();
      }, reject);
    }, delayMs);
  let wasPending = false;
  const immediateMs = readImmediateMs(options);
  const timers = [
    ifPendingAfter(PENDING_AFTER_MS, () => {
      wasPending = true;
      say(`job ${number} queued and waiting for resources`);
    }),
    immediateMs === undefined
      ? undefined
      : ifPendingAfter(immediateMs, () => fail('Requested nodes are busy')),
  ];
  const interrupts = call.platform.onInterrupt((signal) => fail(`interrupted by ${signal}`));
  const following = new AbortController();
  const changed = (task: TaskView) => {
    if (task.attempt?.startedAtMs !== undefined) resolve();
    else if (isFinal(task.state)) fail(`job ${number} ${toJobState(task)}: ${formatFailure(task)}`);
  };
  const how = { streams: [], untilEnd: true, signal: following.signal };
  followTask(await call.connect(), taskId, how, { changed }).catch(reject);
  try {
    await started;
    if (wasPending) say(`job ${number} has been allocated resources`);
  } catch (error) {
    await cancelJob(call, taskId);
    throw error;
  } finally {
    following.abort();
    interrupts.stop();
    for (const timer of timers) clearTimeout(timer);
  }
}

/** Does nothing if the job has ended. */
export async function cancelJob(call: SlurmContext, taskId: string): Promise<void> {
  await requestTask(call, 'task.kill', { taskId }).catch(ignoreCodes('TASK_ENDED'));
}
