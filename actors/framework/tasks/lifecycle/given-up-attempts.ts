/**
 * What an attempt still means for its task after the master has *given it up*: its agent was
 * unreachable for too long, and its process may have gone on (docs/design/tasks.md#late-successes).
 * Its success ends the task, unless a later attempt has started.
 */

import type { StatusUpdate } from '#protocol/agents/messages.ts';
import type { AgentId } from '#protocol/core/ids.ts';
import type { TaskStatus } from '#protocol/frameworks/framework-events.ts';
import { sumSpent, toAttemptView } from '../model/earlier-attempts.ts';
import type { Attempt, Rank, Task } from '../model/task.ts';
import { isLostWithAgent } from './statuses.ts';

/** Keeps `givenUp` current. Call before a launch's status is applied to its task. */
export function trackGivenUp(task: Task, status: TaskStatus): void {
  const { attemptId } = task.attempt!;
  if (status.reason === 'REASON_AGENT_REMOVED')
    task.givenUp = { attemptId, spentBefore: task.earlier?.spent };
  // Who requeues a task wants it to run again, whatever its result was. And a later attempt that
  // has started may have truncated the output, or changed other files of the earlier one.
  const isSuperseded = task.givenUp?.attemptId !== attemptId && mayHaveStarted(status);
  if (task.chart.value === 'requeueing' || isSuperseded) task.givenUp = undefined;
}

/** The update with TASK_RUNNING can be lost, so an end may be the only sign of a start. */
function mayHaveStarted(status: TaskStatus): boolean {
  const { state, exit_code: exitCode, signal, used } = status;
  const hasExited = (exitCode ?? signal ?? used) !== undefined;
  return state === 'TASK_RUNNING' || hasExited || isLostWithAgent(status);
}

/**
 * Records the start or the success of the attempt that was given up, or of one of its ranks. Returns
 * false for any other update, and for one from another agent than the attempt's own.
 */
export function recordLateUpdate(task: Task, agentId: AgentId, update: StatusUpdate): boolean {
  const { attemptId, state, atMs, used, report, reportTruncated, reportAltered } = update;
  const attempt = findGivenUp(task);
  if (attempt === undefined || (state !== 'TASK_RUNNING' && state !== 'TASK_FINISHED'))
    return false;
  const all: readonly (Attempt | Rank)[] = attempt.ranks ?? [attempt];
  const launched = all.find((one) => one.attemptId === attemptId);
  if (launched?.agentId !== agentId) return false;
  if ('state' in launched && launched.state !== 'TASK_LOST') return false;
  launched.startedAtMs ??= atMs;
  if (state === 'TASK_RUNNING') return true;
  Object.assign(launched, { endedAtMs: atMs, exitCode: 0, used }, attempt.ranks && { state });
  if (launched === all[0] && report !== undefined)
    Object.assign(attempt, { report, reportTruncated, reportAltered });
  return true;
}

/** Returns the attempt that was given up, if it has succeeded: for a gang, with all its ranks. */
export function findLateSuccess(task: Task): Attempt | undefined {
  const attempt = findGivenUp(task);
  const hasSucceeded =
    attempt?.ranks?.every(({ state }) => state === 'TASK_FINISHED') ?? attempt?.exitCode === 0;
  return hasSucceeded ? attempt : undefined;
}

/**
 * Makes the attempt that was given up the task's last one, because output, artifacts and usage are
 * looked up there. The launches since then have never started, and are listed before it.
 */
export function restoreAsLast(task: Task, attempt: Attempt): void {
  if (attempt === task.attempt) return;
  const { attempts } = task.earlier!;
  const others = attempts.filter((one) => one !== attempt);
  // Attempts are numbered by their position, and each cause must stay with its own.
  const number = task.attempts - attempts.length + attempts.indexOf(attempt);
  const renumber = (old: number) => (old === number ? task.attempts : old - Number(old > number));
  const causes = task.requeues?.causes.map((one) => ({ ...one, attempt: renumber(one.attempt) }));
  task.requeues &&= { ...task.requeues, causes: causes! };
  const spent = task.givenUp!.spentBefore ?? sumSpent({});
  task.earlier = { attempts: [...others, toAttemptView(task.attempt!)], spent };
  task.attempt = attempt;
}

function findGivenUp({ givenUp, attempt, earlier }: Task): Attempt | undefined {
  if (givenUp === undefined) return undefined;
  const attempts = [attempt, ...(earlier?.attempts ?? [])] as (Attempt | undefined)[];
  return attempts.find((one) => one?.attemptId === givenUp.attemptId);
}
