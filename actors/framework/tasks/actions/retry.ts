/**
 * Retries an ended task by submitting a new one with the same owner, request, directory and
 * payload, except for the given changes. For an array, only the elements that did not finish are retried.
 *
 * The first retry of all that a task has not finished is its successor, for which dependents can
 * wait. Unless a request names the elements, it skips those whose retry is under way or has finished.
 */

import type { CoordClient } from '#actors/client/contract.ts';
import type { CommitSlicer } from '#actors/core/commit-slicer.ts';
import { catchErrors } from '#actors/core/time-slicer.ts';
import type { Clock } from '#actors/ports/actor.ts';
import type { Caller } from '#actors/shared/auth/caller.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import type { TaskId } from '#protocol/core/ids.ts';
import { limits } from '#protocol/core/limits.ts';
import type { Steps } from '#protocol/mesos/codec/incremental-writer.ts';
import { getArrayIndices, IndexSet, parseIndices } from '#protocol/tasks/arrays/index-ranges.ts';
import { isSender } from '#protocol/tasks/notification-senders.ts';
import type { TaskReplies } from '#protocol/tasks/task-api.ts';
import {
  type Dependency,
  SAME_ELEMENT,
  type TaskChanges,
  type TaskRequest,
} from '#protocol/tasks/task-request.ts';
import { finalTaskStates, isFinal } from '#protocol/tasks/task-states.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import { toSenderRequest } from '../completion/sender.ts';
import { findProducers, inheritArtifacts } from '../files/files.ts';
import type { LeaseTracker } from '../lifecycle/lease-tracker.ts';
import type { ArrayProgress } from '../model/array-progress.ts';
import { withInput } from '../model/calls.ts';
import { Condition } from '../model/condition.ts';
import { buildRetryKey } from '../model/identity.ts';
import { applyChanges, validateChanges } from '../model/request.ts';
import { lacksContent, type SealedPayload, type Submission } from '../model/submission.ts';
import { getSubmittedTask, type Task } from '../model/task.ts';
import { decodeTaskNode } from '../model/task-codec.ts';
import { requireControl } from '../queries/authorization.ts';
import { selectPage } from '../queries/list.ts';
import {
  requireArrayDependencies,
  requireKnownDependencies,
  resolveForRerun,
} from '../store/dependencies.ts';
import {
  findRetriedAtOnce,
  findRetriedElements,
  findSuccessor,
  getElementIndex,
  listFurtherRetries,
  listUnsuccessful,
  type RetriedElements,
} from '../store/retries.ts';
import { findTask, type TaskStore } from '../store/task-store.ts';
import { createFixedSenderError } from '../submit/admission.ts';
import type { Entrance } from '../submit/entrances.ts';
import { replaceSource, type SourceChanges } from '../submit/sources.ts';
import { actOnEach, type BulkRequest, type Target } from './bulk.ts';
import { refuseForService } from './kill.ts';
import { inheritPriority } from './priority.ts';

/** Each candidate of a bulk retry may have to be read from the history. */
const READS_PER_STEP = 100;

export interface RetryDeps {
  readonly slicer: CommitSlicer;
  readonly taskStore: TaskStore;
  readonly clock: Clock;
  readonly caller: Caller;
  readonly leases: Pick<LeaseTracker, 'refresh' | 'requireLive'>;
  readonly client: Pick<CoordClient, 'request'>;
  /** Throws MesozooError. */
  readonly submit: (entrance: Entrance, submission: Submission) => TaskReplies['submit'];
  readonly refuse: (error: MesozooError) => void;
}

interface RetryOptions extends SourceChanges {
  readonly elements?: string | undefined;
  readonly changes?: TaskChanges | undefined;
  readonly idempotencyKey?: string | undefined;
  /** The selected elements that are left out. */
  readonly retried?: RetriedElements | undefined;
}
export type RetryTarget = Target & Pick<RetryOptions, 'elements' | 'retried'>;
type Payloads = ReadonlyMap<Task, SealedPayload | undefined>;

/**
 * Fails with BAD_REQUEST if the task has not ended, has nothing left to run, or has a dependency
 * that cannot be met, with LEASE_ENDED or IDEMPOTENCY_CONFLICT, and as `requireKnownDependencies`.
 */
export function retryTask(
  deps: RetryDeps,
  task: Task,
  options: RetryOptions,
  respond: (reply: TaskReplies['retry']) => void,
): void {
  requireControl(deps.caller, task);
  const { elements, idempotencyKey } = options;
  const earlier = elements === undefined ? undefined : findRepeat(deps.taskStore, task, options);
  if (earlier?.array && earlier.request.array!.indices !== selectIndices(task, elements).toString())
    throw new MesozooError(
      'IDEMPOTENCY_CONFLICT',
      `the idempotency key ${JSON.stringify(idempotencyKey)} was used for other elements, by task ${earlier.id}`,
    );
  function* retry(payloads: Payloads): Steps<TaskReplies['retry']> {
    const skips = task.array !== undefined && task.chart.isFinal && elements === undefined;
    const { retried, isDone } = skips ? yield* findSkipped(deps.taskStore, task, options) : {};
    if (isDone)
      throw new MesozooError(
        'BAD_REQUEST',
        `each unsuccessful element of task ${task.id} has a retry that is under way or has finished: to run one once more, name it`,
      );
    const reply = resubmit(deps, task, { ...options, retried }, payloads);
    return { ...reply, ...(retried && { alreadyRetried: retried.all.size }) };
  }
  prepareRerun(deps, [task], (payloads) =>
    deps.slicer.run(payloads, catchErrors(retry(payloads), respond, deps.refuse)),
  );
}

/**
 * Retries the oldest task first, so that each finds the successors of its dependencies. Throws
 * BAD_REQUEST if too many tasks match.
 */
export function* retryBulk(
  deps: RetryDeps,
  request: BulkRequest,
  respond: (reply: TaskReplies['bulk']) => void,
): Steps<void> {
  const { taskStore, caller } = deps;
  const { array } = request;
  if (array !== undefined) requireControl(caller, findTask(taskStore, array));
  const states =
    request.states?.filter(isFinal) ?? finalTaskStates.filter((state) => state !== 'TASK_FINISHED');
  const limit = limits.retriesPerRequest;
  // Compacted tasks cannot be retried, and years of them would exceed the limit. Those that the request
  // names are selected all the same, so that the caller learns why nothing runs.
  const onlyFull = (array ?? request.numbers ?? request.idPrefix) === undefined;
  const query = { ...request, states, order: 'oldest', limit, onlyFull } as const;
  const found = yield* selectPage(taskStore, query);
  const count = found.length;
  validateRetryCount(count);
  if (array === undefined) {
    const targets: RetryTarget[] = [];
    for (const [at, row] of found.entries()) {
      const task = taskStore.findListed(row, true);
      // The selection spans several turns, so a task may have left the history since it matched.
      if (task !== undefined) targets.push({ task, count: 1 });
      if (at % READS_PER_STEP === READS_PER_STEP - 1) yield;
    }
    retryEach(deps, request, targets, respond);
  } else if (count === 0) respond({ count, taskIds: [] });
  else {
    const elements = found.map(({ id }) => id.split('_').at(-1)).join(',');
    retryEach(deps, request, [{ task: findTask(taskStore, array), count, elements }], respond);
  }
}

/** Throws BAD_REQUEST if `count` exceeds the limit for one retry request. */
export function validateRetryCount(count: number): void {
  if (count > limits.retriesPerRequest)
    throw new MesozooError(
      'BAD_REQUEST',
      `more than ${limits.retriesPerRequest} tasks match: narrow the selection by name or time`,
    );
}

/** Leaves out the tasks that the request itself has created, and counts those that have a retry. */
export function retryEach(
  deps: RetryDeps,
  request: BulkRequest,
  matches: readonly RetryTarget[],
  respond: (reply: TaskReplies['bulk']) => void,
): void {
  const { taskStore, caller } = deps;
  const { idempotencyKey, changes, dryRun, source, install } = request;
  const targets = matches.filter(({ task }) => !isCreatedBy(task, request));
  const countsElements = (request.search ?? request.array) !== undefined;
  let alreadyRetried = 0;
  function* narrow(target: RetryTarget): Steps<RetryTarget | undefined> {
    const { task, elements, count } = target;
    requireControl(caller, task);
    const successor = findSuccessor(taskStore, task);
    // A retry has a higher number, and may be in a part of the history that the leader lacks.
    if (!dryRun && task.order < taskStore.archivedEarlierUpTo && successor === undefined)
      taskStore.requireCompleteHistory?.();
    // A successor that has failed stands for its task, unless the request names that array.
    const isReplaced =
      successor && request.array === undefined && !findRepeat(taskStore, task, request);
    const { retried, isDone } = isReplaced
      ? { isDone: true, retried: undefined }
      : yield* findSkipped(taskStore, task, { elements, idempotencyKey });
    const skippedCount = isDone ? count : (retried?.all.size ?? 0);
    alreadyRetried += skippedCount;
    if (isDone) return undefined;
    return { ...target, retried, count: countsElements ? count - skippedCount : count };
  }
  const run = (act: (target: RetryTarget) => string) => {
    const done = (reply: TaskReplies['bulk']) =>
      respond({ ...reply, ...(alreadyRetried > 0 && { alreadyRetried }) });
    deps.slicer.run(
      targets,
      catchErrors(actOnEach(request, targets, act, narrow), done, deps.refuse),
    );
  };
  if (dryRun) {
    run(({ task }) => task.id);
    return;
  }
  prepareRerun(
    deps,
    targets.map(({ task }) => task),
    (payloads) =>
      run(
        ({ task, elements, retried }) =>
          resubmit(
            deps,
            task,
            { elements, retried, idempotencyKey, changes, source, install },
            payloads,
          ).taskId,
      ),
  );
}

/** `isDone` says that nothing is left to retry. Throws BAD_REQUEST or NO_HISTORY. */
function* findSkipped(
  taskStore: TaskStore,
  task: Task,
  options: RetryOptions,
): Steps<{ readonly retried?: RetriedElements; readonly isDone?: boolean }> {
  const index = getElementIndex(task);
  if (task.array === undefined && index === undefined) return {};
  const indices = task.array ? selectIndices(task, options.elements) : IndexSet.parse(`${index}`);
  const repeat = findRepeat(taskStore, task, options);
  // A repeated request gets the reply of the first, whose own retry is no reason to skip.
  const others = { find: (id: TaskId) => (id === repeat?.id ? undefined : taskStore.find(id)) };
  const retried = yield* findRetriedElements(repeat ? others : taskStore, task, indices);
  if (retried.all.size === 0) return {};
  return { retried, isDone: repeat === undefined && retried.all.size === indices.size };
}

/** Throws BAD_REQUEST if the history has dropped what the task was submitted with. */
export function refuseIfCompacted(task: Task, action: string): void {
  if (!getSubmittedTask(task).isCompacted) return;
  throw new MesozooError(
    'BAD_REQUEST',
    `task ${task.id} cannot ${action}, because the history has dropped its script, environment and files (by default seven days after its end, or sooner at the size limit): submit it again`,
  );
}

/** Reads what is needed to run ended tasks again: their payloads, and the state of their leases. */
export function prepareRerun(
  deps: Pick<RetryDeps, 'client' | 'leases' | 'refuse'>,
  tasks: readonly Task[],
  onLoaded: (payloads: Payloads) => void,
): void {
  loadPayloads(deps, tasks, (payloads) =>
    deps.leases.refresh(tasks, () => onLoaded(payloads), deps.refuse),
  );
}

/** In flight at once. A record may have a megabyte, and the leader's writes share the session. */
const PAYLOAD_READS_MAX = 16;

/**
 * Loads the tasks' payloads. After a task has ended, its environment and files are only in its
 * znode.
 */
export function loadPayloads(
  { client, refuse }: Pick<RetryDeps, 'client' | 'refuse'>,
  tasks: readonly Task[],
  onLoaded: (payloads: Payloads) => void,
): void {
  const payloads = new Map(tasks.map((task) => [task, getSubmittedTask(task).payload]));
  const unread = [...payloads].filter(([, payload]) => payload && lacksContent(payload));
  if (unread.length === 0) {
    onLoaded(payloads);
    return;
  }
  let missing = unread.length;
  let hasFailed = false;
  const fail = (error: MesozooError) => {
    hasFailed = true;
    refuse(error);
  };
  const next = () => {
    const [task] = unread.pop() ?? [];
    if (task === undefined) return;
    client.request('get', { path: treePaths.task(getSubmittedTask(task).id) }, (answer) => {
      if (hasFailed) return;
      if (!answer.ok)
        return fail(
          new MesozooError('UNAVAILABLE', `cannot read task ${task.id} at the moment: try again`),
        );
      try {
        payloads.set(task, decodeTaskNode(answer.value.data as Uint8Array).payload);
        if (--missing === 0) onLoaded(payloads);
        else next();
      } catch (error) {
        if (error instanceof SyntaxError)
          fail(new MesozooError('NO_TASK', `the record of task ${task.id} is corrupt`));
        else if (error instanceof MesozooError) fail(error);
        else throw error;
      }
    });
  };
  for (let count = 0; count < PAYLOAD_READS_MAX; count++) next();
}

function resubmit(
  { taskStore, submit, caller, leases, clock }: RetryDeps,
  task: Task,
  options: RetryOptions,
  payloads: Payloads,
): TaskReplies['submit'] {
  const { id, chart, request } = task;
  const { elements, idempotencyKey, retried, changes = {} } = options;
  refuseForService(task, 'retried');
  refuseIfCompacted(task, 'be retried');
  if (!chart.isFinal && elements === undefined)
    throw new MesozooError('BAD_REQUEST', `task ${id} has not ended: it is ${chart.state}`);
  const repeat = findRepeat(taskStore, task, options);
  if (repeat !== undefined)
    return { taskId: repeat.id, number: repeat.order, state: repeat.chart.state };
  validateChanges(id, request, changes);
  leases.requireLive(getSubmittedTask(task));
  if (task.array === undefined && elements !== undefined)
    throw new MesozooError('BAD_REQUEST', `elements: task ${id} is not an array`);
  const indices = task.array && selectIndices(task, elements);
  // Only a retry of everything that did not finish becomes the successor. A retry of some elements
  // must not, because dependents would wait for it in place of the whole array.
  const isSuccessor =
    chart.isFinal &&
    (elements === undefined || indices!.toString() === listUnsuccessful(task).toString()) &&
    (retried === undefined || canReplace(task, retried, retried.all.size)) &&
    findSuccessor(taskStore, task) === undefined;
  for (const index of retried?.all ?? []) indices!.delete(index);
  const array = indices && buildArray(task, indices);
  const number = isSuccessor ? undefined : listFurtherRetries(taskStore, task).length + 1;
  const identity = {
    labels: { ...request.labels, retryOf: id, retryKey: idempotencyKey ?? '' },
    idempotencyKey: buildRetryKey(task, number),
  };
  if (isSender(request)) {
    if ((options.changes ?? options.source ?? options.install) !== undefined)
      throw createFixedSenderError(request);
    // A sender always gets today's script and limits, whatever was stored.
    return submit('notificationRetry', {
      owner: task.owner,
      request: { ...toSenderRequest(request), ...identity },
      payload: payloads.get(task),
    });
  }
  const { priority, priorityMax } = inheritPriority(caller, task, changes);
  requireKnownDependencies(taskStore, task, array && getArrayIndices(array));
  const beginAtMs = requireArrayDependencies(taskStore, task, clock.wallMs());
  const submission: Submission = {
    owner: task.owner,
    priorityMax,
    request: applyChanges(
      {
        ...withInput(task),
        priority,
        held: undefined,
        beginAtMs,
        deadlineAtMs: undefined,
        array,
        dependsOn: remapDependencies(taskStore, task, array),
        ...identity,
      },
      changes,
    ),
    artifacts: inheritArtifacts(task),
    payload: payloads.get(task),
    trace: getSubmittedTask(task).trace,
    directoryAgents: getSubmittedTask(task).directoryAgents,
    directoryMarker: getSubmittedTask(task).directoryMarker,
  };
  return submit('retry', replaceSource(submission, options, caller));
}

/**
 * Whether dependents may take `count` elements as finished, because their retries have. They would
 * not get the artifacts of those.
 */
function canReplace({ request }: Task, { finished }: RetriedElements, count: number): boolean {
  return finished.size === count && !request.artifacts?.length;
}

/** Returns the retry that an earlier delivery of the same request has created. */
function findRepeat(taskStore: TaskStore, task: Task, options: RetryOptions): Task | undefined {
  if (options.idempotencyKey === undefined) return undefined;
  return [findSuccessor(taskStore, task), ...listFurtherRetries(taskStore, task)].find(
    (retry) => retry && isCreatedBy(retry, options),
  );
}

/** Whether the task was created by an earlier delivery of the same retry request. */
function isCreatedBy({ request }: Task, { idempotencyKey }: RetryOptions): boolean {
  return idempotencyKey !== undefined && request.labels?.retryKey === idempotencyKey;
}

/** Returns the indices of the array's elements to retry. Throws BAD_REQUEST if there are none. */
function selectIndices(task: Task, elements: string | undefined): IndexSet {
  const [{ id }, progress] = [task, task.array!];
  // Without `elements` the array has ended, and so have all of its elements.
  const indices = elements === undefined ? listUnsuccessful(task) : new IndexSet();
  for (const index of elements === undefined ? [] : listExisting(progress, elements)) {
    if (progress.hasFinished(index) === undefined)
      throw new MesozooError('BAD_REQUEST', `element ${index} of task ${id} has not ended`);
    indices.add(index);
  }
  if (indices.size === 0)
    throw new MesozooError(
      'BAD_REQUEST',
      elements === undefined
        ? `all elements of task ${id} have finished`
        : `task ${id} has no such elements`,
    );
  return indices;
}

/** Each element keeps its index, because its file names depend on it. */
function buildArray({ request, array: progress }: Task, indices: IndexSet): TaskRequest['array'] {
  const { values } = request.array!;
  return {
    ...request.array,
    indices: indices.toString(),
    ...(values && {
      values: [...indices].map((index) => values[progress!.elements.positionOf(index)!]!),
    }),
  };
}

/** Iterates over the shorter list, because a selection may have a billion indices. */
function* listExisting({ elements }: ArrayProgress, selection: string): Generator<number> {
  const selected = parseIndices(selection)!;
  const [fewer, more] =
    selected.count < elements.count ? [selected, elements] : [elements, selected];
  for (const index of fewer) if (more.positionOf(index) !== undefined) yield index;
}

/**
 * Keeps the satisfied dependencies, which may supply artifacts, and replaces each failed one with
 * its latest successor.
 */
function remapDependencies(
  taskStore: TaskStore,
  task: Task,
  array: TaskRequest['array'],
): Dependency[] {
  const inherited = task.element
    ? findProducers(taskStore, task.element.array).filter(
        ({ elements }) => elements !== SAME_ELEMENT,
      )
    : [];
  const dependsOn = [...task.request.dependsOn, ...inherited];
  return resolveForRerun(taskStore, task, dependsOn).flatMap(({ on, dependency }) => {
    const needed = listNeededElements(dependency, array);
    // The dependency applies only to certain elements, and none of those is retried.
    if (needed === '') return [];
    const condition = new Condition(on, { ...dependency, elements: needed });
    if (dependency.when !== 'finished' || condition.evaluate() !== 'never') return dependency;
    // The dependency has failed, so the new task would fail at once. If the dependency was retried
    // too, the new task waits for its latest retry instead.
    let last = on;
    for (let next = findSuccessor(taskStore, on); next; next = findSuccessor(taskStore, next))
      last = next;
    const hasFailed = last.chart.state !== 'TASK_FINISHED' && (last === on || last.chart.isFinal);
    if (hasFailed && task.request.dependsOnAny) return dependency;
    // Its elements have been retried in several parts.
    const retried = hasFailed && on.chart.isFinal && on.array && findRetriedAtOnce(taskStore, on);
    if (retried && retried.all.size > 0 && canReplace(on, retried, on.array!.unsuccessful.size))
      return [];
    if (hasFailed)
      throw new MesozooError(
        'BAD_REQUEST',
        `task ${task.id} cannot run: ${condition.describeFailure()}; retry ${last.id} first`,
      );
    const hasAll =
      needed !== undefined &&
      [...parseIndices(needed)!].every(
        (index) => last.array?.elements.positionOf(index) !== undefined,
      );
    const { elements, only, ...whole } = { ...dependency, taskId: last.id };
    return hasAll ? { ...whole, elements, ...(only && { only: needed }) } : whole;
  });
}

/** Returns the indices of a dependency that the retried elements need; undefined for all of it. */
function listNeededElements(
  { elements, only }: Dependency,
  array: TaskRequest['array'],
): string | undefined {
  if (elements !== SAME_ELEMENT) return elements;
  if (only === undefined) return array!.indices;
  const [retried, needed] = [IndexSet.parse(array!.indices!), new IndexSet()];
  for (const index of parseIndices(only)!) if (retried.has(index)) needed.add(index);
  return needed.toString();
}
