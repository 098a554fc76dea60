/**
 * Job arrays: one request that runs once per element. Each element is an ordinary task that is
 * created lazily, shortly before it can run, so a waiting array of 100,000 elements takes the space
 * of one task. The array itself is a task without attempts: it runs while its elements run, and
 * ends when all have ended.
 */

import type { CommitSlicer } from '#actors/core/commit-slicer.ts';
import type { Clock } from '#actors/ports/actor.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import type { TaskId } from '#protocol/core/ids.ts';
import type { Steps } from '#protocol/mesos/codec/incremental-writer.ts';
import { parseIndices } from '#protocol/tasks/arrays/index-ranges.ts';
import { countUncreated, formatUnsuccessful } from '../model/array-progress.ts';
import { createTaskChart } from '../model/chart.ts';
import { sumSpent } from '../model/earlier-attempts.ts';
import { applyChanges, buildElementRequest } from '../model/request.ts';
import type { Task, TransitionDetails } from '../model/task.ts';
import type { TaskTransitions } from '../model/transitions.ts';
import { createRunnableFilter, requireKnownDependencies } from '../store/dependencies.ts';
import type { TaskStore } from '../store/task-store.ts';
import type { ResourceRequests } from './resource-requests.ts';

/**
 * The maximum number of queued elements per array: enough to use the resources that one turn frees.
 */
const QUEUED_ELEMENTS_MAX = 256;
/**
 * A *parked* element exists as a task, but requests no resources and does not count toward
 * `atOnce`: it is held, or waits for its turn after a hold or an early creation. Their number is
 * limited because each `advance` visits them.
 */
const PARKED_ELEMENTS_MAX = 10_000;

export interface ArrayControllerDeps {
  readonly slicer: CommitSlicer;
  readonly clock: Clock;
  readonly taskStore: TaskStore;
  readonly lifecycle: TaskTransitions;
  readonly requests: Pick<ResourceRequests, 'enqueue' | 'dequeue'>;
}

export class ArrayController {
  private readonly deps: ArrayControllerDeps;
  /** The arrays whose elements are being killed because of `maxFails`. */
  private readonly aborting = new WeakSet<Task>();
  /** The arrays with an element-wise dependency that the leader cannot read from the history yet. */
  private readonly awaitingHistory = new Set<Task>();

  constructor(deps: ArrayControllerDeps) {
    this.deps = deps;
  }

  /**
   * Creates further elements, and ends the array if all have ended. A recovered array's elements
   * must be in the store first.
   */
  advance(array: Task): void {
    if (exceedsMaxFails(array) && !this.aborting.has(array)) {
      this.aborting.add(array);
      this.stop(array, (element) => this.deps.lifecycle.kill(element, undefined));
      return;
    }
    this.unparkElements(array);
    this.createElements(array);
    this.deps.lifecycle.onElementsEnded(array);
    this.endIfDone(array);
  }

  tick(): void {
    for (const array of [...this.awaitingHistory]) {
      this.awaitingHistory.delete(array);
      if (!array.chart.isFinal) this.advance(array);
    }
  }

  /** Updates an array from a recovered element, whose znode may be newer than the array's. */
  onElementRecovered(task: Task): void {
    const { array, position, isEarly } = task.element!;
    const progress = array.array!;
    if (isEarly) progress.early.add(position);
    else progress.next = Math.max(progress.next, position + 1);
    recordArtifactLocation(task);
    // The element may have been reopened since the array was written.
    if (!task.chart.isFinal || task.chart.state === 'TASK_FINISHED')
      progress.unsuccessful.delete(position);
    if (!task.chart.isFinal) {
      progress.live.set(position, task);
      if (task.attempts > 0) progress.started += 1;
      // The znode does not say whether a waiting element had its turn, so it takes it again.
      const { isActive, context, value } = task.chart;
      if (!isActive && (isEarly || context.held || value === 'queued')) progress.parked.add(task);
      if (value === 'queued') progress.parkedInQueue.add(task);
    } else recordResult(task);
  }

  /** Called after every launch of a task. */
  onLaunched({ element, attempts }: Task): void {
    // An element counts as started from its first launch until its end, so a retry changes nothing.
    if (element === undefined || attempts !== 1) return;
    const { array } = element;
    array.array!.started += 1;
    this.markRunning(array);
    this.advance(array);
  }

  /**
   * Called when a prefetched element, which waited on an agent behind other short tasks, is queued
   * again. It counted as running, so it has missed any hold or change of its array.
   */
  onReturned(task: Task): void {
    const { lifecycle, clock } = this.deps;
    const { array, position } = task.element!;
    if (array.array!.held && !task.chart.context.held) {
      task.heldBy = array.heldBy;
      task.holdCause = array.holdCause;
      lifecycle.send(task, 'HELD', { atMs: clock.wallMs() });
    }
    if (array.changed === undefined) return;
    const request = applyChanges(buildElementRequest(array, position), task.changed?.changes ?? {});
    // The element's dependencies are satisfied, and would be tracked anew if they were replaced.
    const { dependsOn, dependsOnAny } = task.request;
    lifecycle.change(task, { ...request, dependsOn, dependsOnAny });
  }

  onElementEnded(task: Task): void {
    const { element, attempts } = task;
    const { array, position } = element!;
    const progress = array.array!;
    progress.live.delete(position);
    progress.parked.delete(task);
    progress.parkedInQueue.delete(task);
    recordArtifactLocation(task);
    if (attempts > 0) progress.started -= 1;
    recordResult(task);
    if (task.attempt?.used !== undefined)
      progress.used = {
        cpuSeconds: (progress.used?.cpuSeconds ?? 0) + sumSpent(task).cpuSeconds,
        memMiB: Math.max(progress.used?.memMiB ?? 0, task.attempt.used.memMiB ?? 0) || undefined,
      };
    this.deps.taskStore.changed(array, array.chart.state);
    this.advance(array);
  }

  /** Reverts `onElementEnded` and reopens the element, and its array if that has ended too. */
  reopenElement(task: Task): void {
    const { lifecycle, taskStore } = this.deps;
    const { array, position } = task.element!;
    const progress = array.array!;
    progress.live.set(position, task);
    progress.parked.add(task);
    progress.unsuccessful.delete(position);
    if (task.attempts > 0) progress.started += 1;
    if (hasFailed(task)) progress.failures = Math.max(0, progress.failures - 1);
    if (task.attempt?.used !== undefined && progress.used !== undefined)
      progress.used = {
        ...progress.used,
        cpuSeconds: progress.used.cpuSeconds - sumSpent(task).cpuSeconds,
      };
    if (array.chart.isFinal) {
      progress.failures = 0;
      this.aborting.delete(array);
      lifecycle.reopen(array);
    }
    if (task.attempts > 0) this.markRunning(array);
    taskStore.changed(array, array.chart.state);
    lifecycle.reopen(task);
  }

  /** Kills the live elements with `kill`, and cancels those that have not been created. */
  stop(array: Task, kill: (element: Task) => void): void {
    this.cancelUncreated(array);
    // The waiting ones come first, or they would start on the resources that the others free.
    const elements = [...array.array!.live.values()].sort(
      (a, b) => +a.chart.isActive - +b.chart.isActive,
    );
    // Many kills are spread over several turns, and a new leader resumes them for an array that is
    // being killed. It would not for one that has ended, so we kill its few elements at once.
    if (array.chart.isFinal) for (const element of elements) kill(element);
    else this.deps.slicer.run(array, visitLive(elements, kill));
    this.advance(array);
  }

  /** The caller must `advance` the array afterwards. */
  cancelUncreated(array: Task): void {
    const progress = array.array!;
    const { early, unsuccessful, elements } = progress;
    if (progress.next === elements.count) return;
    for (const [first, last] of [
      ...early.ranges(),
      [elements.count, elements.count - 1] as const,
    ]) {
      unsuccessful.addRange(progress.next, first - 1);
      progress.next = Math.max(progress.next, last + 1);
    }
    this.deps.taskStore.changed(array, array.chart.state);
  }

  /**
   * Visits the live elements in slices, and then advances the array. A new leader does not continue
   * this, so the reply must wait: see `afterElements`.
   */
  forEachElement(array: Task, visit: (element: Task) => void): void {
    const { slicer } = this.deps;
    slicer.run(array, visitLive([...array.array!.live.values()], visit));
    slicer.after(array, () => this.advance(array));
  }

  /** Calls `done` when all actions so far on the task have reached all of its elements. */
  afterElements(task: Task, done: () => void): void {
    this.deps.slicer.after(task, done);
  }

  /** Holds or releases an array, in slices like `forEachElement`. Running elements are not affected. */
  hold(array: Task, isHeld: boolean, applyHold: (element: Task) => void): void {
    this.deps.slicer.run(array, this.holdElements(array, isHeld, applyHold));
  }

  private *holdElements(
    array: Task,
    isHeld: boolean,
    applyHold: (element: Task) => void,
  ): Steps<void> {
    if (array.chart.isFinal) return;
    const progress = array.array!;
    const visit = (element: Task) => element.chart.isActive || applyHold(element);
    // A held array stays held until all elements are released, so that they start before new ones.
    if (isHeld) progress.held = true;
    yield* visitLive([...progress.live.values()], visit);
    // An element that was created or returned between two slices has inherited the hold.
    if (!isHeld) yield* visitLive(progress.parked, visit);
    progress.held = isHeld;
    // An array that has ended meanwhile may be archived already.
    if (array.chart.isFinal) return;
    this.deps.taskStore.changed(array, array.chart.state);
    if (!isHeld) this.advance(array);
  }

  /** Kills or cancels the elements with these indices. Throws BAD_REQUEST or TASK_ENDED. */
  stopElements(array: Task, indices: string, kill: (element: Task) => void): void {
    const progress = array.array;
    if (progress === undefined)
      throw new MesozooError('BAD_REQUEST', `elements: task ${array.id} is not an array`);
    if (array.chart.isFinal)
      throw new MesozooError('TASK_ENDED', `task ${array.id} has ended as ${array.chart.state}`);
    // Iterate over the elements, not over the indices, of which there may be far more.
    const selected = parseIndices(indices)!;
    const { elements, next, unsuccessful } = progress;
    const isSelected = (position: number) =>
      selected.positionOf(elements.at(position)) !== undefined;
    for (let position = next; position < elements.count; position++)
      if (isSelected(position) && !progress.early.has(position)) unsuccessful.add(position);
    this.deps.taskStore.changed(array, array.chart.state);
    this.forEachElement(array, (element) => isSelected(element.element!.position) && kill(element));
  }

  /**
   * Creates the element with this index ahead of its turn, if it is waiting and not a task yet.
   * Throws QUOTA_EXCEEDED, TOO_MANY_REQUESTS, and as `requireKnownDependencies`.
   */
  createEarly(array: Task, index: number): void {
    const progress = array.array;
    const position = progress?.elements.positionOf(index);
    if (position === undefined || !progress?.isUncreated(position)) return;
    if (progress.parked.size >= PARKED_ELEMENTS_MAX)
      throw new MesozooError(
        'QUOTA_EXCEEDED',
        `task ${array.id} has ${PARKED_ELEMENTS_MAX} elements that are held or changed individually: select the whole array`,
      );
    this.deps.taskStore.liveLimit.requireRoom(array.owner);
    requireKnownDependencies(this.deps.taskStore, array);
    progress.early.add(position);
    this.deps.taskStore.changed(array, array.chart.state);
    this.createElement(array, position, index, true);
  }

  /** Withdraws the request of a waiting element, and lets another element take its place. */
  park(element: Task): void {
    const { parked, parkedInQueue } = element.element!.array.array!;
    parked.add(element);
    if (element.chart.value === 'queued') parkedInQueue.add(element);
    this.deps.requests.dequeue(element);
  }

  /** Called when a parked element enters the state `queued`. */
  onParkedQueued(element: Task): void {
    const { array } = element.element!;
    array.array!.parkedInQueue.add(element);
    this.advance(array);
  }

  /** A held array creates no elements, so one that was released by itself need not wait for them. */
  private unparkElements(array: Task): void {
    const { live, parked, parkedInQueue, next, held } = array.array!;
    if (parkedInQueue.size === 0 || !isQueuedOrActive(array)) return;
    const atOnce = array.request.array!.atOnce ?? Number.POSITIVE_INFINITY;
    for (const element of parked) {
      if (live.size - parked.size >= atOnce || parkedInQueue.size === 0) return;
      if (element.chart.value !== 'queued') parkedInQueue.delete(element);
      if (!parkedInQueue.has(element) || (element.element!.position >= next && !held)) continue;
      parked.delete(element);
      parkedInQueue.delete(element);
      this.deps.requests.enqueue(element);
    }
  }

  /** Creates elements up to the concurrency and queue limits. */
  private createElements(array: Task): void {
    const { taskStore } = this.deps;
    const progress = array.array!;
    const { live, parked, elements } = progress;
    const atOnce = array.request.array!.atOnce ?? Number.POSITIVE_INFINITY;
    const before = progress.next;
    // Beyond its owner's share of tasks or dependencies, an array goes on with one element at a time.
    const getQueuedMax = () =>
      taskStore.liveLimit.hasRoomForElement(array) ? QUEUED_ELEMENTS_MAX : 1;
    let canRun: ((index: number) => boolean) | undefined;
    while (
      isQueuedOrActive(array) &&
      !progress.held &&
      progress.next < elements.count &&
      live.size - parked.size < atOnce &&
      live.size - parked.size - progress.started < getQueuedMax()
    ) {
      try {
        canRun ??= createRunnableFilter(taskStore, array.request);
      } catch (error) {
        if (!(error instanceof MesozooError)) throw error;
        // A new leader has not yet fetched the archived dependency from another master. Treating it
        // as gone would fail all remaining elements, so `tick` tries again.
        this.awaitingHistory.add(array);
        break;
      }
      const position = progress.next++;
      // The element was created early, and its turn has come.
      if (live.has(position)) this.unparkElements(array);
      if (progress.unsuccessful.has(position) || progress.early.has(position)) continue;
      const index = elements.at(position);
      if (canRun(index)) this.createElement(array, position, index);
      // Up to a million elements may fail at once here, so no task is created for them.
      else progress.unsuccessful.add(position);
    }
    if (progress.next !== before) taskStore.changed(array, array.chart.state);
  }

  private createElement(array: Task, position: number, index: number, isEarly?: true): void {
    const { lifecycle, clock } = this.deps;
    const request = buildElementRequest(array, position);
    const element: Task = {
      id: `${array.id}_${index}` as TaskId,
      owner: array.owner,
      order: array.order,
      submittedAtMs: array.submittedAtMs,
      request,
      element: { array, position, isEarly },
      chart: createTaskChart(request.retry.attempts, array.array!.held),
      heldBy: array.heldBy,
      holdCause: array.holdCause,
      attempts: 0,
      history: [],
      pins: 0,
    };
    array.array!.live.set(position, element);
    if (isEarly) this.park(element);
    lifecycle.admit(element, { atMs: clock.wallMs() });
  }

  private markRunning(array: Task): void {
    const { lifecycle, clock } = this.deps;
    const details: TransitionDetails = { atMs: clock.wallMs() };
    if (array.chart.value !== 'queued') return;
    lifecycle.send(array, 'LAUNCHED', details);
    lifecycle.send(array, 'ATTEMPT_RUNNING', details);
  }

  private endIfDone(array: Task): void {
    const { lifecycle, clock } = this.deps;
    const { live, unsuccessful, elements } = array.array!;
    const { count } = elements;
    if (live.size > 0 || !isQueuedOrActive(array) || countUncreated(array.array!) > 0) return;
    // The array is still queued if all its elements were killed before any started.
    this.markRunning(array);
    const details: TransitionDetails = { atMs: clock.wallMs() };
    const stopped = exceedsMaxFails(array)
      ? `; the array was stopped because more than ${array.request.array!.maxFails} failed`
      : '';
    if (unsuccessful.size === 0)
      lifecycle.send(array, 'ATTEMPT_FINISHED', { ...details, exitCode: 0 });
    else
      lifecycle.send(
        array,
        array.chart.context.killRequested ? 'ATTEMPT_KILLED' : 'ATTEMPT_FAILED',
        {
          ...details,
          message: `${unsuccessful.size} of ${count} elements did not finish: ${formatUnsuccessful(array.array!)}${stopped}`,
        },
      );
  }
}

/** Skips the elements that have ended since an earlier slice. */
function* visitLive(elements: Iterable<Task>, visit: (element: Task) => void): Steps<void> {
  for (const element of elements) {
    if (!element.chart.isFinal) visit(element);
    yield;
  }
}

/** Whether the array is queued or running: not blocked, scheduled for later, or ended. */
function isQueuedOrActive({ chart }: Task): boolean {
  return chart.value === 'queued' || chart.isActive;
}

function exceedsMaxFails({ request, array }: Task): boolean {
  return array!.failures > (request.array!.maxFails ?? Number.POSITIVE_INFINITY);
}

/** Whether an ended element failed by itself: it was not killed on request, and it has run. */
function hasFailed({ chart, attempts, reason }: Task): boolean {
  // An element that is killed between two attempts ends at once, and records no request.
  const killReasons = ['REASON_TASK_KILLED', 'REASON_DEADLINE_REACHED', 'REASON_LEASE_ENDED'];
  const wasKilled = chart.context.killRequested || killReasons.includes(reason ?? '');
  return chart.state !== 'TASK_FINISHED' && attempts > 0 && !wasKilled;
}

/** Counts an ended element once, although a new leader may see it again. */
function recordResult(task: Task): void {
  const { array, position } = task.element!;
  const progress = array.array!;
  if (task.chart.state === 'TASK_FINISHED' || progress.unsuccessful.has(position)) return;
  progress.unsuccessful.add(position);
  if (hasFailed(task)) progress.failures += 1;
}

/** Records the agent of a finished element. */
function recordArtifactLocation({ element, attempt, request, chart }: Task): void {
  const progress = element!.array.array!;
  if (request.artifacts === undefined || chart.state !== 'TASK_FINISHED') return;
  const { agentId, hostname } = attempt!;
  if (progress.artifacts?.agents[agentId] !== undefined) return;
  progress.artifacts = {
    ...progress.artifacts,
    agents: { ...progress.artifacts?.agents, [agentId]: hostname },
  };
}
