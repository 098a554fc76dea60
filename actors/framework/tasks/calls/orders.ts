/** Builds the messages for a worker, and repeats what it has not confirmed. */

import { limits } from '#protocol/core/limits.ts';
import type { Assignment, WorkerOrder } from '#protocol/tasks/calls/worker-messages.ts';
import type { Call } from '../model/calls.ts';
import type { Worker } from './worker.ts';

type Order = Omit<WorkerOrder, 'epoch'>;

/** A character of an input takes at most three bytes. */
const ORDER_CHARACTERS_MAX = limits.pageBytes / 3;
const ASSIGNMENT_OVERHEAD_CHARACTERS = 200;

export function toAssignment(task: Call): Assignment {
  const { request, chart, trace } = task;
  const { timeoutSeconds, function: reference } = request;
  const at = reference!.indexOf('@');
  return {
    sequence: task.attempt!.sequence!,
    taskId: task.id,
    number: task.order,
    // Interruptions do not count, so that a function can tell its last attempt.
    attempt: request.retry.attempts - chart.context.attemptsLeft,
    caller: task.owner,
    function: at < 0 ? reference! : reference!.slice(0, at),
    graceMs: request.killGraceSeconds * 1000,
    ...(task.call.input !== undefined && { input: task.call.input }),
    ...(timeoutSeconds !== undefined && { timeoutMs: timeoutSeconds * 1000 }),
    ...trace,
  };
}

/** Takes what is due for the worker. Send the result after the commit of this turn. */
export function takeOrders(
  worker: Worker,
  isPoll: boolean,
  describe: (task: Call) => Assignment,
): Order[] {
  let { assignments, sentUpTo: after } = worker;
  // The worker ignores what follows a lost order, so we repeat all that it lacks.
  if (isPoll && worker.hasAnswered && worker.received < worker.polledUpTo) {
    const lacking = worker.calls.entries().filter(([sequence]) => sequence > worker.received);
    assignments = Array.from(lacking, ([, task]) => describe(task));
    after = worker.received;
  }
  const common = {
    aborted: [...worker.aborted.keys()],
    // A leader that does not know the next sequence must not acknowledge all below it.
    oldest: worker.calls.keys().next().value ?? (worker.hasAnswered ? worker.lastSequence + 1 : 0),
  };
  const orders: Order[] = [];
  for (const part of splitBySize(assignments)) {
    orders.push({ assignments: part, after, acknowledged: [], ...common });
    after = part.at(-1)?.sequence ?? after;
  }
  const { acknowledged, declaration, refusal } = worker;
  Object.assign(orders.at(-1)!, { acknowledged }, refusal !== undefined && { refusal });
  if (isPoll) {
    const answer = declaration === undefined ? { needsDeclaration: true } : { isAccepted: true };
    Object.assign(orders.at(-1)!, { isPoll, ...answer });
    worker.polledUpTo = worker.lastSequence;
  }
  worker.assignments = [];
  worker.acknowledged = [];
  // A call that was given up before the worker had it leaves a gap, which it must not wait for.
  worker.sentUpTo = after;
  return orders;
}

/** Returns at least one part. */
function splitBySize(assignments: readonly Assignment[]): Assignment[][] {
  const parts: Assignment[][] = [[]];
  let characters = 0;
  for (const assignment of assignments) {
    const size = ASSIGNMENT_OVERHEAD_CHARACTERS + (assignment.input?.length ?? 0);
    if (characters > 0 && characters + size > ORDER_CHARACTERS_MAX) {
      parts.push([]);
      characters = 0;
    }
    parts.at(-1)!.push(assignment);
    characters += size;
  }
  return parts;
}
