/** The conditions under which a master may start an attempt, and an agent its process. */
import type { TaskChanges } from '#protocol/tasks/task-request.ts';
import type { VirtualProcess } from '../../processes/processes.ts';
import { type Call, taskEnvironment } from '../../records/task-records.ts';
import { listValues, mayMeetDependencies, type TaskFacts } from './facts.ts';
import type { StoredTask } from './stored-task.ts';

const isAcknowledged = ({ acknowledgedMs }: Call) => acknowledgedMs !== undefined;

/** Yields each reason why the attempt that has just been committed should not have started. */
export function* validateStart(facts: TaskFacts, task: StoredTask): Generator<string> {
  const { records } = facts;
  const { id, request, array } = task;
  if (!records.mayBeReopened(id) && records.listCalls(id, 'task.kill').some(isAcknowledged))
    yield 'starts after its kill was acknowledged';
  if (isHeld(facts, task)) yield 'starts while it is held';
  const beginTimesMs = listPossibleChanges(facts, task, 'beginAtMs').map(
    (changes) => ({ ...request, ...changes }).beginAtMs ?? 0,
  );
  const earlyMs = Math.min(...beginTimesMs) - facts.latestWallMs();
  if (earlyMs > 0 && (array === undefined || task.attempts.length === 1))
    yield `starts ${earlyMs} ms before its begin time`;
  if (array !== undefined) {
    const running = new Set(
      array.elements
        .filter(({ isActive }) => isActive)
        .map(({ node: { attempt } }) => attempt!.series ?? attempt!.attemptId),
    );
    if (running.size > Math.max(...listValues(facts, array, 'atOnce')))
      yield `is one of ${running.size} running elements, more than atOnce allows`;
  }
  if (request.singleton)
    for (const other of facts.tasks.values())
      if (
        other.isActive &&
        !other.isArray &&
        other.number !== task.number &&
        other.request.name === request.name
      )
        yield `is a singleton, but starts beside ${other.id}`;
  yield* validatePlacement(facts, task);
  yield* validateUniqueHost(facts, task);
}

/**
 * Returns each set of stored changes that may determine this field for a starting task. An array's
 * change is stored first and then reaches the elements in slices
 * (docs/design/masters.md#bounded-turns), so it binds an element once it is acknowledged, or is in
 * the element's own record.
 */
function listPossibleChanges(
  { records }: TaskFacts,
  { array, node, attempts }: StoredTask,
  field: keyof TaskChanges,
): TaskChanges[] {
  // The change of an array does not reach the elements that are running at that time.
  if (array === undefined || attempts.length > 1) return [node.changes ?? {}];
  const calls = records
    .listCalls(array.id, 'task.change')
    .filter(({ body }) => field in body.changes!);
  const lastReplyMs = Math.max(0, ...calls.map(({ acknowledgedMs = 0 }) => acknowledgedMs));
  const unanswered = calls.filter((call) => !isAcknowledged(call));
  return array
    .listSince(Math.min(lastReplyMs, ...unanswered.map(({ sentMs }) => sentMs)))
    .map(({ changes }) => ({ ...changes, ...node.changes }));
}

function* validateUniqueHost({ tasks, processes }: TaskFacts, task: StoredTask): Generator<string> {
  const { name, constraints } = task.request;
  if (!constraints.some(({ attribute, unique }) => attribute === 'hostname' && unique)) return;
  for (const other of tasks.values()) {
    if (other === task || !other.isActive || other.request.name !== name) continue;
    // The end of the other task may be in the next multi of this commit, so its process decides.
    const process = processes.get(other.node.attempt?.attemptId ?? '');
    if (process && process.end === undefined && process.hostname === task.node.attempt!.hostname)
      yield `starts beside ${other.id}, although its hostname must be unique`;
  }
}

export function* validateDependencies(facts: TaskFacts, task: StoredTask): Generator<string> {
  if (!mayMeetDependencies(facts, task)) yield 'starts before its dependencies are met';
}

function isHeld({ records }: TaskFacts, { id, request, attempts }: StoredTask): boolean {
  if (records.listCalls(id, 'task.release').length > 0) return false;
  if (request.held) return true;
  // The hold of an array does not affect an element that has started or ended.
  const isNew = attempts.length === 1 && !records.mayBeReopened(id);
  return records
    .listCalls(id, 'task.hold')
    .some((call) => isAcknowledged(call) && (call.body.taskId === id || isNew));
}

function* validatePlacement(facts: TaskFacts, task: StoredTask): Generator<string> {
  const { request, node } = task;
  const ranks = node.attempt!.ranks ?? [node.attempt!];
  const { gang = { ranks: 1, perAgent: 1 } } = request;
  if (ranks.length !== gang.ranks) yield `starts with ${ranks.length} of ${gang.ranks} ranks`;
  const cpus = Math.min(
    ...listPossibleChanges(facts, task, 'resources').map(
      ({ resources }) => resources?.cpus ?? request.resources.cpus!,
    ),
  );
  for (const { hostname, resources } of ranks) {
    if (ranks.filter((rank) => rank.hostname === hostname).length > gang.perAgent)
      yield `has more than ${gang.perAgent} ranks on ${hostname}`;
    if (resources.cpus < cpus) yield `gets ${resources.cpus} of its ${cpus} cpus`;
    if (request.constraints.some((one) => one.attribute === 'hostname' && one.not === hostname))
      yield `starts on ${hostname}, which its constraints exclude`;
  }
}

/** A process must belong to a committed attempt, and have the environment that was submitted. */
export function* validateProcess(
  { records, agents }: TaskFacts,
  task: StoredTask | undefined,
  { sandbox, spec, hostname, hasHung }: VirtualProcess,
): Generator<string> {
  const attempt = task?.attempts.find(({ rankIds }) => rankIds.includes(sandbox));
  if (task === undefined || attempt === undefined) {
    yield `has the process ${sandbox}, whose attempt is not committed`;
    return;
  }
  // The rest of a series starts without the master. A launch that has hung began earlier.
  if (!attempt.isPrefetched && !hasHung && agents.mustRegister(hostname))
    yield `starts ${sandbox} on ${hostname}, which has lost its master and not registered again`;
  const submitted = records.byKey.get(spec.env[taskEnvironment.key]!)?.request;
  const expected = { ...submitted?.sealedEnv, ...(task.array && { MESOZOO_INDEX: task.index }) };
  for (const [name, value] of Object.entries(expected))
    if (spec.env[name] !== value) yield `runs with ${name}=${spec.env[name]} instead of ${value}`;
}
