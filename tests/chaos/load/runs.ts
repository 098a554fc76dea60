/**
 * Compares the runs that tasks have recorded themselves with the outcomes that the cluster reports.
 */

import { isFinal, type TaskState } from '#protocol/tasks/task-states.ts';
import type { TaskView } from '#protocol/tasks/task-views.ts';

/** One run of a task, as recorded by its process. */
export interface Run {
  readonly taskId: string;
  readonly attemptId: string;
  /** The agent's hostname. */
  readonly agent: string;
  /**
   * The process' start time according to the kernel. Unlike a timestamp taken by the command, it is
   * not shifted by a pause.
   */
  readonly atMs: number;
}

/** Returns a command that appends `TASK ATTEMPT AGENT STARTED` to `file` and then sleeps. */
export function buildRecordingCommand(file: string, seconds: number): string {
  const startedTicks = "$(cut -d' ' -f22 /proc/$$/stat)";
  return `echo $MESOZOO_TASK_ID $MESOZOO_ATTEMPT_ID $HOSTNAME ${startedTicks} >> ${file}; sleep ${seconds}`;
}

/** The unit of the start time in /proc/PID/stat, which counts from boot. */
const TICK_MS = 10;

/** `bootMs` is the host's boot time on the wall clock. */
export function parseRuns(content: string, bootMs: number): Run[] {
  return content
    .split('\n')
    .filter((line) => line !== '')
    .map((line) => {
      const [taskId, attemptId, agent, ticks] = line.split(' ') as [string, string, string, string];
      return { taskId, attemptId, agent, atMs: bootMs + Number(ticks) * TICK_MS };
    });
}

/** Containers share the host's clock, so times differ only by rounding. */
const CLOCK_TOLERANCE_MS = 2 * TICK_MS;

/** An agent outage, during which the agent's tasks may have ended in `state`. */
export interface AgentLoss {
  readonly agent: string;
  readonly state: TaskState;
  readonly healedAtMs: number;
}

/**
 * A wrapper process starts each attempt. If it was paused with its agent just before starting the
 * command, it starts the command on resume, even if the task has ended meanwhile. The agent then
 * kills it. Such starts are tolerated for this long.
 */
const RESUMED_START_MS = 1000;

/**
 * Checks that every task finished, no attempt ran twice, and no task started after it had ended. A
 * task on the agent of `loss` may end in that state instead. Returns the violations.
 */
export function checkRuns(
  tasks: readonly TaskView[],
  runs: readonly Run[],
  loss?: AgentLoss,
): string[] {
  const violations: string[] = [];
  const byTask = Map.groupBy(runs, ({ taskId }) => taskId);
  for (const task of tasks) {
    const { taskId, state } = task;
    const ran = byTask.get(taskId) ?? [];
    if (!isFinal(state)) violations.push(`${taskId} has not ended: ${state}`);
    const finished = state === 'TASK_FINISHED' && task.exitCode === 0;
    const isLost = state === loss?.state && task.attempt?.hostname === loss.agent;
    if (!finished && !isLost)
      violations.push(`${taskId} ended as ${state} (${task.reason ?? ''} ${task.message ?? ''})`);
    if (finished && ran.length === 0) violations.push(`${taskId} has finished without having run`);
    const attempts = new Set(ran.map(({ attemptId }) => attemptId));
    if (attempts.size < ran.length) violations.push(`${taskId}: an attempt ran twice`);
    if (attempts.size > task.attempts)
      violations.push(`${taskId} ran as ${attempts.size} attempts, ${task.attempts} are known`);
    const late = ran.find(
      (run) =>
        run.atMs > (task.endedAtMs ?? Number.POSITIVE_INFINITY) + CLOCK_TOLERANCE_MS &&
        !(loss !== undefined && isResumedStart(run, loss)),
    );
    if (late !== undefined) violations.push(`${taskId} started after it had ended`);
    byTask.delete(taskId);
  }
  for (const taskId of byTask.keys())
    violations.push(`${taskId} ran, and its submission was never acknowledged`);
  return violations;
}

function isResumedStart({ agent, atMs }: Run, loss: AgentLoss): boolean {
  return (
    agent === loss.agent && atMs >= loss.healedAtMs && atMs < loss.healedAtMs + RESUMED_START_MS
  );
}
