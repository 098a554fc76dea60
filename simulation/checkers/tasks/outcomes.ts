/** Compares the recorded ends of attempts and tasks with what the processes and the users did. */
import { ArrayProgress } from '#actors/framework/tasks/model/array-progress.ts';
import type { TaskReason } from '#protocol/tasks/task-states.ts';
import { HOST_FAULT } from '../../processes/host-faults.ts';
import type { VirtualProcess } from '../../processes/processes.ts';
import {
  listIndices,
  listValues,
  mayBeCancelled,
  mayBeKilled,
  mayFailDependencies,
  type TaskFacts,
} from './facts.ts';
import type { StoredAttempt, StoredTask } from './stored-task.ts';

/** Allows for the drift and the rounding of an agent's clock. */
const CLOCK_TOLERANCE = 0.99;

const failures: readonly TaskReason[] = ['REASON_COMMAND_EXITED', 'REASON_COMMAND_SIGNALLED'];
const losses: readonly TaskReason[] = [
  'REASON_AGENT_REMOVED',
  'REASON_AGENT_RESTARTED',
  'REASON_ATTEMPT_UNKNOWN',
  'REASON_EXIT_UNKNOWN',
];
const evictions: readonly TaskReason[] = ['REASON_AGENT_DRAINING', 'REASON_CONTAINER_PREEMPTED'];

/** The processes of an attempt by rank; undefined for one that has not started. */
type Ranks = readonly (VirtualProcess | undefined)[];

const getExitCode = (process: VirtualProcess | undefined) =>
  process?.end?.kind === 'exited' ? process.end.exitCode : undefined;

const isLostAfterStart = (rank: { state: string; startedAtMs?: number | undefined }) =>
  rank.state === 'TASK_LOST' && rank.startedAtMs !== undefined;

/** Yields the contradictions in the outcome of an attempt, which has just been committed. */
export function* validateOutcome(
  facts: TaskFacts,
  task: StoredTask,
  attempt: StoredAttempt,
): Generator<string> {
  const ranks = attempt.rankIds.map((id) => facts.processes.get(id));
  const { state, reason } = attempt.outcome!;
  const ends = ranks.map((process) =>
    process ? (JSON.stringify(process.end) ?? 'running') : 'not started',
  );
  const summary = `is ${state} with ${reason} after the attempt ${attempt.attemptId} (${ends.join(', ')})`;
  const decisive = task.request.gang?.endsWithFirst ? ranks.slice(0, 1) : ranks;
  const isTrue =
    state === 'TASK_FINISHED'
      ? decisive.every((process) => getExitCode(process) === 0)
      : isReasonTrue(facts, task, reason, ranks);
  if (!isTrue) yield `${summary}, which nothing explains`;
  if (state === 'TASK_FINISHED' && task.node.attempt?.ranks?.some(isLostAfterStart))
    yield `${summary}, although a rank was lost with its host`;
  // The reason of a gang or of a requeued task may hide that an agent was removed.
  const mayBeAbandoned =
    ranks.length > 1 || reason === 'REASON_REQUEUED' || reason === 'REASON_AGENT_REMOVED';
  if (!mayBeAbandoned && ranks.some((process) => process && process.end === undefined))
    yield `${summary}, whose process still runs`;
  const { exitCode } = task.node;
  if (
    state === 'TASK_FAILED' &&
    exitCode !== undefined &&
    !ranks.map(getExitCode).includes(exitCode)
  )
    yield `${summary}, but has the exit code ${exitCode}`;
}

function isReasonTrue(
  facts: TaskFacts,
  task: StoredTask,
  reason: TaskReason | undefined,
  ranks: Ranks,
): boolean {
  const wasCalled = (endpoint: string) => facts.records.listCalls(task.id, endpoint).length > 0;
  switch (reason) {
    case 'REASON_COMMAND_EXITED':
      return ranks.some((process) => (getExitCode(process) ?? 0) !== 0);
    case 'REASON_COMMAND_SIGNALLED':
      return ranks.some(
        (process) =>
          process?.end?.kind === 'signalled' &&
          (process.signalledMs === undefined || wasCalled('task.signal')),
      );
    case 'REASON_MAX_COMPLETION_TIME_REACHED': {
      const limitMs = 1000 * Math.min(...listValues(facts, task, 'timeoutSeconds'));
      return ranks.some(
        (process) => process && process.endedMs! - process.startedMs >= limitMs * CLOCK_TOLERANCE,
      );
    }
    case 'REASON_TASK_KILLED':
    case 'REASON_TASK_KILLED_DURING_LAUNCH':
    case 'REASON_DEADLINE_REACHED':
    case 'REASON_LEASE_ENDED':
      return task.node.chart.killRequested === true || facts.records.mayBeReopened(task.id);
    case 'REASON_REQUEUED':
      return wasCalled('task.requeue');
    case 'REASON_AGENT_RESTARTED':
      // An agent whose host shuts down stops its tasks.
      return (
        !facts.isAlone ||
        facts.records.hasRequeuedAtStop ||
        isReasonTrue(facts, task, 'REASON_EXIT_UNKNOWN', ranks)
      );
    case 'REASON_EXIT_UNKNOWN':
      return ranks.some((process) => process === undefined || process.end?.kind === 'vanished');
    case 'REASON_ATTEMPT_UNKNOWN':
    case 'REASON_TASK_UNKNOWN':
    case 'REASON_INSUFFICIENT_RESOURCES':
      return ranks.includes(undefined);
    case 'REASON_AGENT_REMOVED':
      return facts.agents.hasRemoved;
    case 'REASON_AGENT_DRAINING':
      return !facts.isAlone || facts.records.hasDrained || ranks.includes(undefined);
    case 'REASON_CONTAINER_PREEMPTED':
      return !facts.isAlone || facts.policy === 'capacity' || task.request.revocable === true;
    default:
      return false;
  }
}

/** A task starts only while it has attempts left, and gives up only when it has none or may use none. */
export function* validateRetries(facts: TaskFacts, task: StoredTask): Generator<string> {
  const { id, request, attempts, node } = task;
  if (facts.records.mayBeReopened(id) || attempts.length === 0) return;
  const count = (reasons: readonly TaskReason[], among = attempts) =>
    among.filter(({ outcome }) => reasons.includes(outcome?.reason as TaskReason)).length;
  const isRequeued = request.requeue !== false;
  const timeouts = count(
    ['REASON_MAX_COMPLETION_TIME_REACHED'],
    attempts.filter(({ isRevocable }) => !isRevocable),
  );
  const used = count(failures) + timeouts + (isRequeued ? 0 : count(losses));
  // An eviction counts without `requeue`, but the launch that a stopping agent rejects never does.
  const started = attempts.filter(({ rankIds }) =>
    rankIds.every((rank) => facts.processes.has(rank)),
  );
  yield* validateAvoidedHost(task);
  const usedMin = used + (isRequeued ? 0 : count(evictions, started));
  const partlyStarted = attempts.filter(({ rankIds }) =>
    rankIds.some((rank) => facts.processes.has(rank)),
  );
  const refusals = count(['REASON_INSUFFICIENT_RESOURCES'], partlyStarted);
  const usedMax = used + (isRequeued ? 0 : count(evictions) + refusals);
  yield* validateRejections(facts, task);
  const allowed = request.retry.attempts;
  if (task.isActive && usedMin >= allowed)
    yield `starts again after ${usedMin} of ${allowed} attempts`;
  const hasGivenUp =
    task.hasEnded &&
    node.state !== 'TASK_FINISHED' &&
    attempts.at(-1)!.outcome?.state === node.state;
  const isPermanent = request.retry.nonRetryableExitCodes?.includes(node.exitCode ?? 0);
  if (hasGivenUp && !isPermanent && usedMax < allowed && !node.chart.killRequested)
    yield `is ${node.state} with ${node.reason} after ${usedMax} of ${allowed} attempts`;
  if (request.retry.backoffFactor !== undefined)
    yield* validateRetryPolicy(facts, task, count(failures));
}

function* validateAvoidedHost({ isActive, node }: StoredTask): Generator<string> {
  const hosts = isActive ? (node.attempt!.ranks ?? [node.attempt!]) : [];
  if (node.failedOn !== undefined && hosts.some(({ hostname }) => hostname === node.failedOn))
    yield `is tried again on ${node.failedOn}, where it has failed`;
}

/** A task avoids the host that has rejected it, for as long as the fault lasts. */
function* validateRejections({ agents }: TaskFacts, task: StoredTask): Generator<string> {
  const { message, reason } = task.attempts.at(-1)!.outcome ?? {};
  if (reason !== 'REASON_INSUFFICIENT_RESOURCES' || !message?.includes(HOST_FAULT)) return;
  // Each pong tells whether the disk is full, so a late one opens the host until the next.
  if (message.includes(`disk ${HOST_FAULT}`)) return;
  const count = task.attempts.filter(({ outcome }) => outcome?.message === message).length;
  // A new leader has no record of a rejection in a series.
  if (count > (agents.takeoverMs > task.createdMs ? 2 : 1))
    yield `was sent to a host ${count} times during one fault (${message})`;
}

/** A retry follows no exit code that forbids it, and waits for a delay that grows up to its limit. */
function* validateRetryPolicy(
  facts: TaskFacts,
  task: StoredTask,
  failureCount: number,
): Generator<string> {
  const { delaySeconds, backoffFactor, maxDelaySeconds, nonRetryableExitCodes } =
    task.request.retry;
  const dueInMs = (task.node.retryAtMs ?? 0) - facts.latestWallMs();
  if (dueInMs * CLOCK_TOLERANCE > 1000 * maxDelaySeconds!) yield `is retried only in ${dueInMs} ms`;
  const previous = task.attempts.at(-2);
  if (!task.isActive || previous?.outcome?.reason !== 'REASON_COMMAND_EXITED') return;
  const failed = previous.rankIds
    .flatMap((id) => facts.processes.get(id) ?? [])
    .filter(getExitCode);
  if (failed.length === 0) return;
  if (failed.every((process) => nonRetryableExitCodes?.includes(getExitCode(process)!)))
    yield `starts again after the exit code ${getExitCode(failed[0])}`;
  // A new begin time or new dependencies replace the delay.
  if (facts.records.listCalls(task.id, 'task.change').length > 0) return;
  const delayMs =
    1000 * Math.min(delaySeconds * backoffFactor! ** (failureCount - 1), maxDelaySeconds!);
  const waitedMs = facts.nowMs() - Math.min(...failed.map(({ endedMs }) => endedMs!));
  // A new leader compares the stored due time with its own clock.
  const hasNewLeader = facts.nowMs() - facts.agents.takeoverMs <= waitedMs;
  const skewMs = hasNewLeader ? facts.latestWallMs() - facts.earliestWallMs() : 0;
  if (waitedMs + skewMs < delayMs * CLOCK_TOLERANCE)
    yield `starts again after ${waitedMs} of ${delayMs} ms`;
}

export function* validateKill(facts: TaskFacts, task: StoredTask): Generator<string> {
  if (!mayBeKilled(facts, task)) yield 'is being killed without a reason';
}

/** Yields the contradictions in a final state that is not the outcome of an attempt. */
export function* validateResult(facts: TaskFacts, task: StoredTask): Generator<string> {
  const { state } = task.node;
  if (state === 'TASK_ERROR') {
    if (!mayFailDependencies(facts, task)) yield 'is TASK_ERROR, but no dependency has failed';
  } else if (state === 'TASK_KILLED') {
    if (!mayBeKilled(facts, task)) yield 'is TASK_KILLED without a reason';
  } else if (!task.isArray) yield `is ${state} without an attempt`;
  if (task.isArray) yield* validateArrayResult(facts, task);
}

function* validateArrayResult(facts: TaskFacts, array: StoredTask): Generator<string> {
  const { state } = array.node;
  const indices = listIndices(array);
  for (const index of indices) {
    const element = facts.tasks.get(`${array.id}_${index}`);
    if (!(element?.hasEnded ?? mayBeCancelled(facts, array, index)))
      yield `is ${state}, but its element ${index} is ${element?.node.state ?? 'missing'}`;
  }
  const finished = array.elements.filter(({ node }) => node.state === 'TASK_FINISHED').length;
  if ((state === 'TASK_FINISHED') !== (finished === indices.length))
    yield `is ${state}, but ${finished} of its ${indices.length} elements have finished`;
}

/** A new leader takes an element for finished if its array has passed it and it has no znode. */
export function* validateProgress({ tasks }: TaskFacts, array: StoredTask): Generator<string> {
  const { next, unsuccessful } = new ArrayProgress(array.request, array.node.array);
  for (const [position, index] of listIndices(array).slice(0, next).entries())
    if (!unsuccessful.has(position) && !tasks.has(`${array.id}_${index}`))
      yield `is stored as if its element ${index} existed`;
}
