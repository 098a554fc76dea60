/**
 * Runs the task lifecycle: sends an event to the task's statechart, executes the resulting actions,
 * and records the new state for the tree and for subscribers.
 */

import type { CoordClient } from '#actors/client/contract.ts';
import type { LaunchHost } from '#actors/client/system/launch-host.ts';
import type { CommitSlicer } from '#actors/core/commit-slicer.ts';
import { InspectedCollection } from '#actors/core/inspected-collection.ts';
import type { Clock, Random } from '#actors/ports/actor.ts';
import type { Inspection } from '#actors/ports/inspection.ts';
import { taskMachine } from '#machines/scheduling/task.ts';
import type { TaskRequest } from '#protocol/tasks/task-request.ts';
import type { TaskState } from '#protocol/tasks/task-states.ts';
import { formatTaskNumber } from '#protocol/tasks/text/task-label.ts';
import { type Call, isCall, isRun, type RunTask } from '../model/calls.ts';
import {
  createTaskChart,
  type TaskAction,
  type TaskChart,
  type TaskEventType,
  taskChart,
} from '../model/chart.ts';
import {
  describeRequeueLimit,
  getRejectionDelayMs,
  recordRequeue,
  resetRequeueCounts,
} from '../model/requeues.ts';
import {
  addHistory,
  getKillGraceMs,
  getOutcome,
  getRetryDelayMs,
  getSubmittedTask,
  type Task,
  type TransitionDetails,
} from '../model/task.ts';
import type { TaskTransitions } from '../model/transitions.ts';
import type { TaskStore } from '../store/task-store.ts';
import { ArrayController } from './arrays.ts';
import { DependencyTracker } from './dependency-tracker.ts';
import type { TaskEventPublisher } from './events.ts';
import { amendLaunches, killLaunches, listLaunched } from './launches.ts';
import { LeaseTracker } from './lease-tracker.ts';
import type { MetricsCollector } from './metrics.ts';
import { recallRejections } from './prerequisites.ts';
import type { ResourceRequests } from './resource-requests.ts';
import { adaptAdvice, PAST_DEADLINE, withCause } from './statuses.ts';
import { isThrottled, Throttles } from './throttles.ts';
import { TimerQueue } from './timer-queue.ts';

export interface LifecycleDeps {
  readonly slicer: CommitSlicer;
  readonly clock: Clock;
  readonly random: Random;
  readonly client: Pick<CoordClient, 'request'>;
  readonly taskStore: TaskStore;
  readonly metrics: MetricsCollector;
  readonly launches: LaunchHost;
  readonly requests: ResourceRequests;
  readonly calls: CallRunner;
  /** Returns true if the run must end its steps first. It then repeats the kill itself. */
  readonly defersKill: (task: RunTask) => boolean;
  readonly events: TaskEventPublisher;
  readonly ends: { add(task: Task): void };
  readonly observer: TaskObserver;
  readonly inspection?: Inspection | undefined;
}

/** Runs the attempts of calls, which need neither resources nor a launch. */
export interface CallRunner {
  enqueue(task: Call): void;
  dequeue(task: Call): void;
  /** A repeated call sets a new end of the grace period. */
  abort(task: Call): void;
  isUnreachable(task: Call): boolean;
  /** Ends the attempt at once, although it may still run. */
  giveUp(task: Call): void;
}

/** Lets the layers above the lifecycle (output, webhooks, cron, waits) react to tasks. */
export interface TaskObserver {
  onTaskLaunched(task: Task): void;
  onTaskEnded(task: Task): void;
}

export class TaskLifecycle implements TaskTransitions {
  readonly arrays: ArrayController;
  readonly leases: LeaseTracker;
  readonly throttles: Throttles;
  private readonly deps: LifecycleDeps;
  private readonly dependencies: DependencyTracker;
  /** In monotonic time. */
  private readonly retries = new TimerQueue<Task>();
  /** In wall time, as are the deadlines, because users specify them that way. */
  private readonly begins = new TimerQueue<Task>();
  private readonly deadlines = new TimerQueue<Task>();
  private inspected: InspectedCollection<Task> | undefined;

  constructor(deps: LifecycleDeps) {
    this.deps = deps;
    const shared = { ...deps, lifecycle: this };
    this.throttles = new Throttles(deps.clock, (task) => this.requestPlace(task));
    const requests = {
      enqueue: (task: Task) => this.joinQueue(task),
      dequeue: (task: Task) => this.leaveQueue(task),
    };
    this.arrays = new ArrayController({ ...shared, requests });
    this.dependencies = new DependencyTracker(shared);
    this.leases = new LeaseTracker(shared);
  }

  /** Exposes the tasks to the statechart inspector, once recovery is complete. */
  onRecovered(): void {
    const { inspection, taskStore } = this.deps;
    if (inspection === undefined) return;
    const inspected = new InspectedCollection<Task>(inspection, {
      kind: 'task',
      machine: taskMachine,
      store: taskStore,
      // Approximate: the history records Mesos states, in which retrying also counts as queued.
      describe: ({ id, order, request, chart, history, submittedAtMs }) => ({
        id,
        label: `${formatTaskNumber({ taskId: id, number: order })} ${request.name}`,
        isUnlisted: request.function !== undefined,
        snapshot: chart.snapshot,
        sinceMs: history.at(-1)?.atMs ?? submittedAtMs,
      }),
    });
    this.inspected = inspected;
    taskStore.removalListeners.push((task) => inspected.removed(task));
  }

  accepts(task: Task, event: TaskEventType): boolean {
    return taskChart.canHandle(task.chart, event);
  }

  send(task: Task, event: TaskEventType, details: TransitionDetails): void {
    if (event === 'KILL_REQUESTED' && isRun(task) && this.deps.defersKill(task)) return;
    const before = task.chart;
    const { next, actions } = taskChart.advance(before, event);
    task.chart = next;
    // An end leaves nothing to hold, and a user who requeues the task wants it to run again.
    if (next.isFinal || event === 'REQUEUE_REQUESTED') task.holdCause = undefined;
    // A restart ends the leases of the tasks that are bound to this one's attempt, so it counts
    // only if an attempt has run. A rejected launch has not. Nor has a prefetched attempt, which
    // waited on its agent behind other short tasks, and was taken back.
    const hasRun = before.isActive && event !== 'ATTEMPT_REFUSED' && task.attempt !== undefined;
    const isRestart = hasRun && !next.isActive && !next.isFinal && event !== 'ATTEMPT_YIELDED';
    if (isRestart) task.restarts = (task.restarts ?? 0) + 1;
    const wasUnblocked = before.value === 'held' || before.value === 'scheduled';
    if (next.isFinal && wasUnblocked && task.request.dependsOn.length > 0)
      task.endedUnblocked = true;
    if (event !== 'ATTEMPT_YIELDED') this.countRequeue(task, before, event, details);
    if (next.state !== before.state || task.history.length === 0) {
      this.recordState(task, withCause(task, before, details, this.deps.clock));
      this.deps.metrics.onStateChanged(task, before.state);
    }
    this.deps.taskStore.changed(task, before.state);
    this.inspected?.changed(task, event);
    if (next.value !== 'blocked') this.dependencies.unpin(task);
    if (event === 'LAUNCHED') this.dependencies.markEnded(task);
    if (event === 'LAUNCHED' && isThrottled(task)) this.throttles.onLaunched(task);
    for (const action of actions) this.runAction(action, task);
    const waitsAgain = before.isActive && !next.isActive;
    if (waitsAgain && (task.holdCause ?? describeRequeueLimit(task)) !== undefined)
      this.holdAfterAttempt(task, details);
    // A held element would occupy one of its array's `atOnce` slots. Parking frees the slot.
    if (task.element !== undefined && next.context.held && !next.isActive && !next.isFinal) {
      this.arrays.park(task);
      this.arrays.advance(task.element.array);
    }
    if (isRestart || next.isFinal) this.leases.onHolderStopped(task);
    this.dependencies.propagate();
  }

  admit(task: Task, details: TransitionDetails): void {
    this.deps.taskStore.addNew(task);
    this.inspected?.added(task);
    this.deps.metrics.onAdded(task);
    this.armTimers(task);
    this.leases.track(task);
    this.dependencies.track(task, details);
    // The task still waits for a dependency, so no transition has recorded its first state.
    if (task.history.length === 0) this.recordState(task, details);
  }

  reopen(task: Task): void {
    const { taskStore, metrics, clock } = this.deps;
    const { chart: before, array, request } = task;
    this.inspected?.removed(task);
    const end = task.ends?.at(-1);
    if (end !== undefined) end.outcome = getOutcome(task);
    task.chart = createTaskChart(array ? 1 : request.retry.attempts, before.context.held);
    task.endedAtMs = task.exitCode = task.signal = undefined;
    const details = { atMs: clock.wallMs(), reason: 'REASON_REQUEUED' } as const;
    task.requeues &&= { causes: task.requeues.causes };
    if (task.attempt !== undefined) recordRequeue(task, details);
    task.failedOn = task.wasMoved = task.endedUnblocked = undefined;
    task.restarts = (task.restarts ?? 0) + 1;
    this.leases.track(task);
    taskStore.reopened(task, before.state);
    metrics.onStateChanged(task, before.state);
    this.inspected?.added(task);
    this.armTimers(task);
    // An array is reopened only if it has already waited for its dependencies (actions/reopen.ts).
    if (array === undefined) this.dependencies.track(task, details);
    else this.unblock(task, details);
    if (task.chart.state === 'TASK_BLOCKED') this.recordState(task, details);
  }

  unblock(task: Task, details: TransitionDetails): void {
    // Re-arm the begin timer: it may have fired before the clock was set back.
    this.armTimers(task);
    // Entering `queued` (machines/scheduling/task.ts) runs the action `enqueue`: see `runAction`.
    this.send(task, isEarly(task, details) ? 'POSTPONED' : 'DEPENDENCIES_FINISHED', details);
  }

  /** Restores the timers, dependencies and resource request of a recovered task. */
  resume(task: Task, unreadable: ReadonlySet<string>): void {
    const atMs = this.deps.clock.wallMs();
    const { value } = task.chart;
    this.armTimers(task);
    this.leases.track(task);
    this.dependencies.resume(task, unreadable);
    recallRejections(this.deps.launches, task);
    if (value === 'queued') this.enqueue(task);
    if (value !== 'retrying') return;
    // The clock may have been set back since the retry was scheduled.
    const delayMsMax = Math.max(getRejectionDelayMs(task) ?? 0, getRetryDelayMs(task));
    this.scheduleRetry(task, Math.min(delayMsMax, Math.max(0, (task.retryAtMs ?? atMs) - atMs)));
  }

  /** Resumes a recovered active array, all of whose elements may have ended during the failover. */
  resumeArray(array: Task): void {
    if (array.chart.value === 'killing') this.stopArray(array);
    else this.arrays.advance(array);
  }

  change(task: Task, request: TaskRequest): void {
    const { metrics, taskStore, clock } = this.deps;
    const before = task.request;
    task.request = request;
    if (!task.chart.isFinal) taskStore.liveLimit.countChange(task, before);
    metrics.onMoved(task, before.queue);
    taskStore.changed(task, task.chart.state);
    this.armTimers(task);
    const { value } = task.chart;
    const details = { atMs: clock.wallMs() };
    if (task.chart.isActive) {
      if (request.timeoutSeconds !== before.timeoutSeconds) this.amend(task);
    } else if (
      request.dependsOn !== before.dependsOn ||
      request.dependsOnAny !== before.dependsOnAny
    )
      this.blockAgain(task, details);
    else if (value === 'blocked') return;
    else if (isEarly(task, details)) this.send(task, 'POSTPONED', details);
    else if (value === 'scheduled') this.send(task, 'BEGIN_REACHED', details);
    else if (value === 'queued') this.enqueue(task);
  }

  /** Applies a changed time limit or suspension to the task's running attempt. */
  amend(task: Task): void {
    amendLaunches(this.deps.launches, task);
  }

  onElementsEnded(array: Task): void {
    if (array.dependents === undefined) return;
    this.dependencies.markEnded(array);
    this.dependencies.propagate();
  }

  /** Records a changed check result or a promotion. If the state changes too, the event of that transition reports both. */
  onAttemptChanged(task: Task, reported: TaskState, details: TransitionDetails): void {
    this.deps.taskStore.changed(task, task.chart.state);
    if (reported === task.chart.state && reported === 'TASK_RUNNING')
      this.deps.events.publishState(task, details, task.attempt?.attemptId);
  }

  kill(task: Task, graceSeconds: number | undefined): void {
    if (task.array !== undefined) task.array.killGraceSeconds = graceSeconds;
    else if (task.chart.isActive && graceSeconds !== undefined) {
      const graceMs = graceSeconds * 1000;
      if (!task.chart.context.killRequested) task.attempt!.killGraceMs = graceMs;
      else if (graceMs < getKillGraceMs(task)) this.shortenKill(task, graceMs);
    }
    if (this.accepts(task, 'KILL_REQUESTED') && !task.chart.context.killRequested)
      this.send(task, 'KILL_REQUESTED', {
        atMs: this.deps.clock.wallMs(),
        reason: 'REASON_TASK_KILLED',
      });
    // A user who kills an unreachable task does not want to wait for its agent, so we give the
    // attempt up at once. But this kill may come from the end of the task's lease, which the same
    // network failure can cause. That is no decision of a user, and the wait continues.
    if (getSubmittedTask(task).leaseEnd === undefined) this.endUnreachableWait(task);
  }

  /** Gives up those launches of a killed or requeued batch task that are unreachable now. */
  endUnreachableWait(task: Task): void {
    const { calls, launches } = this.deps;
    if (isCall(task) && calls.isUnreachable(task)) calls.giveUp(task);
    for (const { attemptId } of listLaunched(task)) launches.giveUp(attemptId);
  }

  /** Fires the deadlines, begin times, retries and lease checks that are due. */
  tick(): void {
    const { clock, slicer } = this.deps;
    const fire = (timers: TimerQueue<Task>, nowMs: number, due: (task: Task) => void) =>
      slicer.runIfIdle(timers, timers.fireDue(nowMs, due));
    this.leases.tick();
    fire(this.deadlines, clock.wallMs(), (task) => {
      if (!task.chart.context.killRequested)
        this.send(task, 'KILL_REQUESTED', { atMs: clock.wallMs(), ...PAST_DEADLINE });
    });
    fire(this.begins, clock.wallMs(), (task) => {
      if (task.chart.value === 'scheduled')
        this.send(task, 'BEGIN_REACHED', { atMs: clock.wallMs() });
    });
    fire(this.retries, clock.monotonicMs(), (task) =>
      this.send(task, 'RETRY_DUE', { atMs: clock.wallMs() }),
    );
  }

  private blockAgain(task: Task, details: TransitionDetails): void {
    this.send(task, 'DEPENDENCIES_CHANGED', details);
    for (const element of task.array?.live.values() ?? []) this.arrays.park(element);
    this.dependencies.track(task, details);
  }

  /** Call after each transition. The task was requeued if the chart has refunded its attempt. */
  private countRequeue(
    task: Task,
    before: TaskChart,
    event: TaskEventType,
    details: TransitionDetails,
  ): void {
    if (event === 'RELEASED' && describeRequeueLimit(task) !== undefined) resetRequeueCounts(task);
    // An array has no attempt, nor has a prefetched task that was taken back.
    if (!before.isActive || task.chart.isActive || task.attempt === undefined) return;
    if (task.chart.context.attemptsLeft > before.context.attemptsLeft)
      recordRequeue(task, withCause(task, before, details, this.deps.clock), event);
    else if (task.requeues !== undefined) task.requeues.rejections = undefined;
  }

  private holdAfterAttempt(task: Task, details: TransitionDetails): void {
    // The task may be held already, by `scontrol requeuehold`.
    if (!task.chart.context.held) this.send(task, 'HELD', details);
    if (task.chart.value === 'retrying') this.send(task, 'RETRY_DUE', details);
  }

  private armTimers(task: Task): void {
    const { beginAtMs, deadlineAtMs } = task.chart.isFinal ? {} : task.request;
    this.begins.set(task, beginAtMs);
    this.deadlines.set(task, deadlineAtMs);
  }

  private runAction(action: TaskAction, task: Task): void {
    const { deps } = this;
    switch (action) {
      case 'enqueue':
        this.enqueue(task);
        return;
      case 'dequeue':
        this.leaveQueue(task);
        return;
      case 'scheduleRetry':
        this.scheduleRetry(task, getRejectionDelayMs(task) ?? this.chooseRetryDelayMs(task));
        return;
      case 'cancelRetry':
        this.retries.set(task, undefined);
        task.retryAtMs = undefined;
        return;
      case 'killAttempt':
        if (task.array === undefined) this.killAttempt(task);
        else this.stopArray(task);
        return;
      case 'freeResources':
        if (isThrottled(task)) this.throttles.onAttemptEnded(task);
        // An array has no attempt, nor has a prefetched task that was taken back.
        if (task.attempt !== undefined) deps.metrics.onFreed(task, task.attempt.resources);
        return;
      case 'completeTask':
        this.complete(task);
        return;
      default:
        action satisfies never;
    }
  }

  /** Requests resources for a task. An array instead creates elements, which are enqueued in turn. */
  private enqueue(task: Task): void {
    if (task.array !== undefined) this.arrays.advance(task);
    else if (task.element?.array.array?.parked.has(task)) this.arrays.onParkedQueued(task);
    else this.joinQueue(task);
  }

  private joinQueue(task: Task): void {
    if (isThrottled(task)) this.throttles.enqueue(task);
    else this.requestPlace(task);
  }

  private requestPlace(task: Task): void {
    if (isCall(task)) this.deps.calls.enqueue(task);
    else this.deps.requests.enqueue(task);
  }

  private leaveQueue(task: Task): void {
    if (isThrottled(task)) this.throttles.dequeue(task);
    if (isCall(task)) this.deps.calls.dequeue(task);
    else this.deps.requests.dequeue(task);
  }

  private killAttempt(task: Task): void {
    if (isCall(task)) this.deps.calls.abort(task);
    else killLaunches(this.deps.launches, task);
  }

  /** Jitter spreads the retries of tasks that have failed together. It spares a delay that was asked for. */
  private chooseRetryDelayMs(task: Task): number {
    const { jitter } = task.request.retry;
    const delayMs = getRetryDelayMs(task);
    if (!jitter || task.attempt?.retryAfterMs !== undefined) return delayMs;
    return Math.round(delayMs * (1 - jitter * this.deps.random.next()));
  }

  private shortenKill(task: Task, graceMs: number): void {
    task.attempt!.killGraceMs = graceMs;
    this.deps.taskStore.changed(task, task.chart.state);
    this.killAttempt(task);
  }

  private stopArray(array: Task): void {
    this.arrays.stop(array, (element) => this.kill(element, array.array!.killGraceSeconds));
  }

  private scheduleRetry(task: Task, delayMs: number): void {
    task.retryAtMs = this.deps.clock.wallMs() + delayMs;
    this.retries.set(task, this.deps.clock.monotonicMs() + delayMs);
  }

  private complete(task: Task): void {
    task.heldBy = task.givenUp = undefined;
    this.deps.metrics.onEnded(task);
    this.leases.untrack(task);
    this.armTimers(task);
    if (task.element !== undefined) this.arrays.onElementEnded(task);
    // An array can end with elements left: killed before any started, or by a failed dependency.
    if (task.array !== undefined) this.stopArray(task);
    this.deps.observer.onTaskEnded(task);
    this.dependencies.markEnded(task);
  }

  /** Appends the current state to the task's history, and publishes it. */
  private recordState(task: Task, reported: TransitionDetails): void {
    // A run goes through the same states for each transition, and has a history of its own.
    if (isRun(task) && task.history.length > 0 && !task.chart.isFinal) return;
    const details = adaptAdvice(task, reported);
    const { state, isFinal, isActive } = task.chart;
    const attemptId = isActive || isFinal ? task.attempt?.attemptId : undefined;
    addHistory(task, {
      state,
      atMs: details.atMs,
      reason: details.reason,
      message: details.message,
      memoryKill: details.memoryKill,
      attemptId,
    });
    task.reason = details.reason;
    task.message = details.message;
    task.killedAfterSeconds = details.killedAfterSeconds;
    task.memoryKill = details.memoryKill;
    if (isFinal) {
      task.endedAtMs = details.atMs;
      task.exitCode = details.exitCode;
      task.signal = details.signal;
      this.deps.ends.add(task);
    }
    // These two events would cost more than the rest of a short call, and its reply implies them.
    const isImplied = task.attempts === 0 ? state === 'TASK_QUEUED' : state === 'TASK_STAGING';
    if (task.call === undefined || !isImplied)
      this.deps.events.publishState(task, details, attemptId);
  }
}

function isEarly({ request }: Task, { atMs }: TransitionDetails): boolean {
  return (request.beginAtMs ?? 0) > atMs;
}
