/** Every requeue has a cause, and a task that keeps losing its host is set apart and then held. */
import { limits } from '#protocol/core/limits.ts';
import { isFinal } from '#protocol/tasks/task-states.ts';
import type { TaskFacts } from './facts.ts';
import type { StoredAttempt, StoredTask } from './stored-task.ts';

/** After any other reason, the task may have used a retry. */
const REQUEUE_REASONS = /_(AGENT_|ATTEMPT_UNKNOWN|EXIT_UNKNOWN|PREEMPTED|REQUEUED|INSUFFICIENT)/;

const listCauses = ({ node }: StoredTask) => node.requeues?.causes ?? [];

/** Yields what is wrong with the recorded cause of an attempt whose end has just been committed. */
export function* validateCause(
  facts: TaskFacts,
  task: StoredTask,
  { attemptId, rankIds, outcome, isPrefetched }: StoredAttempt,
): Generator<string> {
  const { state, reason = '' } = outcome!;
  // A prefetched attempt that is taken back counts as never launched.
  if (isFinal(state) || isPrefetched || task.request.requeue === false) return;
  if (!REQUEUE_REASONS.test(reason)) return;
  const { attempts } = task.versions.at(-2)!.node;
  // An earlier attempt's late success may end the task in the same write. It then counts as the last.
  const isMoved = task.node.state === 'TASK_FINISHED' && task.node.attempt?.attemptId !== attemptId;
  const cause = listCauses(task).find(({ attempt }) => attempt === attempts - Number(isMoved));
  if (cause?.reason !== reason)
    yield `was requeued with ${reason} after ${attemptId}, but has the cause ${cause?.reason}`;
  const ranks = rankIds.map((id) => facts.processes.get(id));
  const hasVanished = ranks.some((one) => one === undefined || one.end?.kind === 'vanished');
  // A gang's reason is that of one rank, and another may have been given up.
  if (cause?.loss && reason === 'REASON_AGENT_RESTARTED' && ranks.length === 1 && !hasVanished)
    yield `counts the stop of ${attemptId} as a loss`;
}

/** Yields the violations of the limit in a write of the task's state. */
export function* validateLimit(facts: TaskFacts, task: StoredTask): Generator<string> {
  const { id, node, versions } = task;
  const causes = listCauses(task);
  const latestBefore = versions.at(-2)!.node.requeues?.causes.at(-1);
  // A late success moves its attempt to the end, which changes the numbers.
  const isKept = causes.some(({ attempt }) => attempt === latestBefore?.attempt);
  if (latestBefore && !isKept && node.state !== 'TASK_FINISHED')
    yield `has forgotten why attempt ${latestBefore.attempt} was requeued`;
  if (facts.records.mayBeReopened(id)) return;
  const mayBeReleased = facts.records.listRelatedCalls(id, 'task.release').length > 0;
  const losses = causes.flatMap(({ loss }) => loss ?? []);
  for (const [at, loss] of losses.entries()) {
    const before = losses[at - 1] ?? 0;
    const isAtLimit = before >= limits.lossesUntilHeld;
    if (isAtLimit ? loss !== 1 || !mayBeReleased : loss !== before + 1)
      yield `has the loss ${loss} after the loss ${before}`;
  }
  // Only a release sets the stored count back.
  const count = mayBeReleased ? node.requeues?.losses : losses.at(-1);
  if ((count ?? 0) < limits.lossesUntilHeld) return;
  // A kill, a deadline or a dependency may still end a held task, but no attempt does.
  const mayHaveEnded = node.state === 'TASK_KILLED' || node.state === 'TASK_ERROR';
  if (!mayHaveEnded && (node.state !== 'TASK_BLOCKED' || !node.chart.held))
    yield `is ${node.state} after ${count} losses, and not held`;
}

/** Yields the tasks beside which the attempt that has just been committed must not run. */
export function* validateSeparation(facts: TaskFacts, task: StoredTask): Generator<string> {
  const own = task.node.requeues?.losses;
  if (own === undefined) return;
  const listHosts = ({ node: { attempt } }: StoredTask) =>
    (attempt!.ranks ?? [attempt!]).map(({ hostname }) => hostname);
  for (const other of facts.tasks.values()) {
    const losses = other.node.requeues?.losses;
    if (other === task || !other.isActive || losses === undefined) continue;
    const host = listHosts(other).find((one) => listHosts(task).includes(one));
    if (host !== undefined && Math.max(own, losses) >= limits.lossesUntilApart)
      yield `starts on ${host} after ${own} losses, beside ${other.id} with ${losses}`;
  }
}
