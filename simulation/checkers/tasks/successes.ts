/**
 * Checks that a success is final (docs/design/tasks.md#late-successes). A message that reaches a
 * master may still be dropped, so a success counts as received once a master has acknowledged it.
 */
import { splitAgentMessage, splitMasterMessage } from '#protocol/agents/batches.ts';
import type { AgentMessage, MasterMessage } from '#protocol/agents/messages.ts';
import { decode } from '#protocol/core/codec.ts';
import { createSubjects } from '#protocol/nats/subjects.ts';
import { refusalReasons, type TaskReason } from '#protocol/tasks/task-states.ts';
import { CLUSTER } from '../../nodes/node.ts';
import { listUpdates } from '../agents/checkpoints.ts';
import type { TaskFacts } from './facts.ts';
import type { StoredAttempt, StoredTask } from './stored-task.ts';

const TO_AGENTS = createSubjects(CLUSTER).toAgent('' as never);
const TO_MASTERS = createSubjects(CLUSTER).toMaster('' as never);

export class ReceivedSuccesses {
  readonly attemptIds = new Set<string>();
  /** By attempt id: the number of its update with TASK_FINISHED. */
  private readonly numbers = new Map<string, number>();

  /** Called for every message that a process sends. */
  onSent(subject: string, payload: Uint8Array): void {
    if (subject.startsWith(TO_MASTERS)) {
      const messages = splitAgentMessage(decode(payload).value as unknown as AgentMessage);
      for (const { attemptId, number, state } of messages.flatMap(listUpdates))
        if (state === 'TASK_FINISHED') this.numbers.set(attemptId, number);
    } else if (subject.startsWith(TO_AGENTS))
      for (const message of splitMasterMessage(decode(payload).value as unknown as MasterMessage))
        if (
          message.type === 'acknowledge' &&
          message.number === this.numbers.get(message.attemptId)
        )
          this.attemptIds.add(message.attemptId);
  }
}

/** The attempt that has just been committed must not follow a success that a master has received. */
export function* validateNoSuccess(facts: TaskFacts, task: StoredTask): Generator<string> {
  const { records, successes } = facts;
  if (records.listCalls(task.id, 'task.requeue').length > 0 || records.mayBeReopened(task.id))
    return;
  const previous = task.attempts.slice(0, -1).findLast((one) => !wasRejected(facts, one));
  if (previous?.rankIds.length && previous.rankIds.every((id) => successes.has(id)))
    yield `starts again after a master has received the success of ${previous.attemptId}`;
}

/** A task that finishes while it waits needs an attempt that has succeeded, and none since. */
export function* validateLateSuccess(facts: TaskFacts, task: StoredTask): Generator<string> {
  const { attemptId, exitCode } = task.node.attempt ?? {};
  const at = task.attempts.findIndex((one) => one.attemptId === attemptId);
  const hasSucceeded = (id: string) => {
    const end = facts.processes.get(id)?.end;
    return end?.kind === 'exited' && end.exitCode === 0;
  };
  if (exitCode !== 0 || !task.attempts[at]?.rankIds.every(hasSucceeded))
    yield `is TASK_FINISHED, but its attempt ${attemptId} has not succeeded`;
  if (task.attempts.slice(at).some(({ outcome }) => outcome?.reason === 'REASON_REQUEUED'))
    yield `is TASK_FINISHED by ${attemptId}, although it was requeued since`;
  for (const later of task.attempts.slice(at + 1))
    if (later.rankIds.some((id) => facts.processes.has(id)))
      yield `is TASK_FINISHED by ${attemptId}, although ${later.attemptId} has started`;
}

/** The outcome of a gang names only one rank's end, and another rank may have been lost. */
function wasRejected({ processes }: TaskFacts, { rankIds, outcome }: StoredAttempt): boolean {
  const isRefusal = refusalReasons.includes(outcome?.reason as TaskReason);
  return isRefusal && rankIds.length === 1 && !processes.has(rankIds[0]!);
}
