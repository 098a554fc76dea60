/** Compares what clients and tasks have recorded with what the cluster reports. Each check yields its violations. */
import { isFinal, type TaskState } from '#protocol/tasks/task-states.ts';
import { type History, type Workload, workloads } from './journal.ts';

export interface ClusterState {
  /** The fencing token that a new holder of a lock would get. */
  nextToken: number;
  /** The children of /writes. */
  znodes: string[];
  tasks: Record<string, { state: TaskState; attempts: number; reason?: string; message?: string }>;
}

/** How often the example stack has shipped each stored order. */
export type Shipments = Readonly<Record<string, number>>;

/** The job of an order that was acknowledged this long before a fault may still be in progress. */
const JOB_DURATION_MAX_MS = 5000;
/** The worker runs four jobs at once, and Redis may have handed it one more. */
const JOBS_IN_PROGRESS_MAX = 5;

/** `state` must have everything that was acknowledged before `beforeMs`. */
export function* checkAcknowledged(history: History, state: ClusterState, beforeMs: number) {
  const isEarlier = ({ atMs }: { atMs: number }) => atMs < beforeMs;
  const znodes = new Set(state.znodes);
  for (const { name } of history.write.filter(isEarlier))
    if (!znodes.has(name)) yield `the acknowledged znode ${name} is lost`;
  for (const { taskId } of history.task.filter(isEarlier))
    if (!(taskId in state.tasks)) yield `the acknowledged task ${taskId} is lost`;
  if (history.lock.filter(isEarlier).some(({ token }) => token >= state.nextToken))
    yield `fencing tokens went back to ${state.nextToken}`;
}

/** Tasks that were acknowledged before `dueMs` must have ended. Read `history` after `state`. */
export function* checkTasks(history: History, state: ClusterState, dueMs: number) {
  const runsByKey = Map.groupBy(history.run, ({ key }) => key);
  for (const { key, taskId, mayRetry, atMs } of history.task) {
    const runs = runsByKey.get(key) ?? [];
    const attempts = new Set(runs.map(({ attemptId }) => attemptId)).size;
    if (runs.some((run) => run.taskId !== taskId)) yield `the key ${key} has two tasks`;
    if (attempts < runs.length) yield `an attempt of ${taskId} ran twice`;
    if (!mayRetry && attempts > 1) yield `${taskId} was retried, which it forbids`;
    const task = state.tasks[taskId];
    if (task === undefined) continue;
    if (!isFinal(task.state)) {
      if (atMs < dueMs) yield `${taskId} has not ended: ${task.state}`;
    } else if (attempts > task.attempts) yield `${taskId} ran more attempts than it reports`;
    else if (task.state === 'TASK_FINISHED') {
      if (attempts === 0) yield `${taskId} has finished without having run`;
    } else if (mayRetry) yield `${taskId} ended as ${task.state} despite its retries`;
  }
}

/**
 * Returns the acknowledged orders that were shipped more than once, or not at all although they were
 * acknowledged before `dueMs`. Each has the disruption during which it was in progress, if any.
 */
export function listIrregularOrders(history: History, shipments: Shipments, dueMs: number) {
  return history.order.flatMap(({ id, atMs }) => {
    const count = shipments[id];
    if (count === undefined || count === 1 || (count === 0 && atMs >= dueMs)) return [];
    const disruption = history.disruption.find(
      (each) => each.fromMs - JOB_DURATION_MAX_MS <= atMs && atMs <= each.atMs,
    );
    return { id, shipments: count, disruption };
  });
}

/**
 * Every order that was acknowledged before `beforeMs` must be stored, whatever the fault. Celery and
 * Redis can lose or repeat the jobs that are in progress during a disruption, and no others.
 */
export function* checkOrders(
  history: History,
  shipments: Shipments,
  beforeMs: number,
  dueMs: number,
) {
  for (const { id, atMs } of history.order)
    if (atMs < beforeMs && !(id in shipments)) yield `the acknowledged order ${id} is lost`;
  const irregular = listIrregularOrders(history, shipments, dueMs);
  for (const [disruption, orders] of Map.groupBy(irregular, (each) => each.disruption))
    if (disruption === undefined || orders.length > JOBS_IN_PROGRESS_MAX)
      for (const { id, shipments } of orders)
        yield `the order ${id} was ${shipments === 0 ? 'not shipped' : 'shipped more than once'}`;
}

export function* checkFinalStates(earlier: ClusterState['tasks'], later: ClusterState['tasks']) {
  for (const [taskId, { state, attempts }] of Object.entries(earlier))
    if (isFinal(state) && (later[taskId]?.state !== state || later[taskId].attempts !== attempts))
      yield `${taskId} has changed after it ended as ${state}`;
}

/** Returns the workload's tasks that have ended without success and are not yet recorded as such. */
export function listUnsuccessful(history: History, state: ClusterState) {
  const known = new Set(history.unsuccessful.map(({ taskId }) => taskId));
  return history.task.flatMap(({ taskId }) => {
    const task = state.tasks[taskId];
    return task && isFinal(task.state) && task.state !== 'TASK_FINISHED' && !known.has(taskId)
      ? { taskId, ...task }
      : [];
  });
}

/** `allowed` has the states in which the fault may end a task. */
export function* checkUnsuccessful(history: History, allowed: readonly string[], sinceMs: number) {
  for (const { taskId, state, reason, message, atMs } of history.unsuccessful)
    if (atMs >= sinceMs && !allowed.includes(state))
      yield `${taskId} ended as ${state} without a fault that explains it: ${reason}: ${message}`;
}

export function* checkLocks(history: History) {
  const leases = history.lock.toSorted((one, other) => one.fromMs - other.fromMs);
  for (const [index, next] of leases.slice(1).entries()) {
    const { token, toMs } = leases[index]!;
    if (next.fromMs < toMs) yield `the tokens ${token} and ${next.token} held the lock at once`;
    if (next.token <= token) yield `the token ${next.token} was granted after ${token}`;
  }
}

export function* checkProgress(history: History, hosts: readonly string[], sinceMs: number) {
  for (const workload of workloads)
    for (const host of hosts)
      if ((history[workload].findLast((each) => each.host === host)?.atMs ?? 0) < sinceMs)
        yield `no ${workload} on ${host}`;
  if ((history.run.at(-1)?.atMs ?? 0) < sinceMs) yield 'no task starts';
}

export function* checkErrors(
  history: History,
  unaffected: readonly Workload[],
  sinceMs: number,
  untilMs = Infinity,
) {
  for (const { host, workload, message, atMs } of history.error)
    if (atMs >= sinceMs && atMs < untilMs && unaffected.includes(workload))
      yield `the workload "${workload}" failed on ${host} at ${new Date(atMs).toISOString()}: ${message}`;
}

/** The maps have the pid of each `HOST/PROCESS`. `expected` lists those that may restart. */
export function* checkRestarts(
  before: ReadonlyMap<string, number>,
  after: ReadonlyMap<string, number>,
  expected: readonly string[],
) {
  for (const [name, pid] of before)
    if (!after.has(name)) yield `${name} (pid ${pid}) has exited and is not back`;
    else if (after.get(name) !== pid && !expected.includes(name))
      yield `${name} (pid ${pid}) has exited unexpectedly`;
}
