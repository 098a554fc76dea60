/**
 * Why a task has returned to the queue without using a retry, and the limits of that
 * (docs/design/tasks.md#bounds-of-requeues). A *loss* is an attempt that has vanished without
 * notice, with its host or its wrapper, or that the kernel has killed for its host's memory. A
 * *rejection* is a launch that an agent has refused. The task may be the cause of either.
 */
import { limits } from '#protocol/core/limits.ts';
import { findServiceName } from '#protocol/tasks/service-tasks.ts';
import type { RequeueView } from '#protocol/tasks/task-views.ts';
import type { TaskEventType } from './chart.ts';
import type { Task, TransitionDetails } from './task.ts';

/** As many as a task keeps of its earlier attempts. */
const CAUSES_MAX = 101;
const MESSAGE_CHARACTERS_MAX = 256;
/** A task may have to try several hosts, so the first rejections delay it only by the minimum. */
const QUICK_REJECTIONS = 10;
const REJECTION_DELAY_MS = { min: 500, max: 60_000 } as const;

/** Call when the task's attempt has ended, and the task waits again without having used a retry. */
export function recordRequeue(
  task: Task,
  { reason, message }: TransitionDetails,
  event?: TaskEventType,
): void {
  const { losses, massLosses = 0, rejections = 0, causes = [] } = task.requeues ?? {};
  const kind = event === 'AGENT_LOST' ? task.attempt!.loss : undefined;
  // A gang or an array can crash several hosts at once, which looks like a power cut of the room.
  // So even such losses are not excused for ever.
  const isCounted = kind === 'single' || (kind === 'mass' && massLosses >= limits.massLosses);
  const loss = isCounted ? (losses ?? 0) + 1 : undefined;
  const text = message?.slice(0, MESSAGE_CHARACTERS_MAX).replace(/[\p{Cc}\p{Cs}]/gu, ' ');
  task.requeues = {
    losses: loss ?? losses,
    massLosses: massLosses + Number(kind === 'mass') || undefined,
    rejections: event === 'ATTEMPT_REFUSED' ? rejections + 1 : undefined,
    causes: [...causes, { attempt: task.attempts, reason, message: text, loss }].slice(-CAUSES_MAX),
  };
}

/** `losses` stays defined, so that a released task still starts apart from its former neighbours. */
export function resetRequeueCounts(task: Task): void {
  const { losses, causes } = task.requeues!;
  task.requeues = { losses: losses && 0, causes };
}

/** Says which limit the task has reached, if any. A service replaces its tasks, and holds none. */
export function describeRequeueLimit({ requeues, request, chart }: Task): string | undefined {
  if (requeues === undefined || chart.isFinal || findServiceName(request) !== undefined)
    return undefined;
  const { losses = 0, rejections = 0 } = requeues;
  if (losses >= limits.lossesUntilHeld)
    return `it was lost with its host, its wrapper process or its host's memory ${losses} times, and may be the cause`;
  return rejections >= limits.rejectionsUntilHeld
    ? `agents have rejected its launch ${rejections} times in a row`
    : undefined;
}

/** Returns the delay after the latest rejection, or undefined if the task was not just rejected. */
export function getRejectionDelayMs({ requeues }: Task): number | undefined {
  if (requeues?.rejections === undefined) return undefined;
  const doublings = Math.max(0, requeues.rejections - QUICK_REJECTIONS);
  return Math.min(REJECTION_DELAY_MS.min * 2 ** doublings, REJECTION_DELAY_MS.max);
}

/** Returns why the task was requeued after its attempt with this number, if it was. */
export function findRequeue(task: Task, number = task.attempts): RequeueView | undefined {
  const cause = task.requeues?.causes.findLast(({ attempt }) => attempt === number);
  const isAtLimit = number === task.attempts && describeRequeueLimit(task) !== undefined;
  return cause && isAtLimit ? { ...cause, isAtLimit } : cause;
}
