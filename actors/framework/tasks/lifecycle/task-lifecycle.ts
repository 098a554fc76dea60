/**
 * Runs the task lifecycle: sends an event to the task's statechart, executes the resulting actions,
 * and records the new state for the tree and for subscribers.
 */

import { taskMachine } from '../../../../machines/scheduling/task.ts';
import type { TaskRequest } from '../../../../protocol/tasks/task-request.ts';
import type { TaskState } from '../../../../protocol/tasks/task-states.ts';
import { InspectedCollection } from '../../../core/inspected-collection.ts';
import type { Clock } from '../../../ports/actor.ts';
import type { Inspection } from '../../../ports/inspection.ts';
import type { Scheduler } from '../../sdk/scheduler.ts';
import { type TaskAction, type TaskChart, type TaskEventType, taskChart } from '../model/chart.ts';
import { addHistory, type Fact, killGraceMsOf, type Task } from '../model/task.ts';
import type { TaskBook } from '../store/task-store.ts';
import { Arrays } from './arrays.ts';
import { Attempts } from './attempts.ts';
import { DependencyTracker } from './dependency-tracker.ts';
import type { TaskEventPublisher } from './events.ts';
import type { MetricsKeeper } from './metrics.ts';
import type { ResourceRequests } from './resource-requests.ts';
import { Alarms } from './timer-queue.ts';

/** The delay before a rejected attempt is retried, so that an agent that rejects every launch causes no busy loop. */
const AFTER_REFUSAL_MS = 500;

const PAST_DEADLINE = {
  reason: 'REASON_DEADLINE_REACHED',
  message: 'its deadline has passed',
} as const;

export interface LifeDeps {
  readonly clock: Clock;
  readonly book: TaskBook;
  readonly metrics: MetricsKeeper;
  readonly scheduler: Scheduler;
  readonly requests: ResourceRequests;
  readonly events: TaskEventPublisher;
  readonly observer: TaskObserver;
  readonly inspection?: Inspection | undefined;
}

/** Lets the layers above the lifecycle (output, webhooks, cron, waits) react to tasks. */
export interface TaskObserver {
  onTaskLaunched(task: Task): void;
  onTaskEnded(task: Task): void;
}

export class TaskLife {
  readonly arrays: Arrays;
  readonly attempts: Attempts;
  private readonly deps: LifeDeps;
  private readonly dependencies: DependencyTracker;
  /** In monotonic time. */
  private readonly retries = new Alarms<Task>();
  /** In wall time, as are the deadlines, because users specify them that way. */
  private readonly begins = new Alarms<Task>();
  private readonly deadlines = new Alarms<Task>();
  private shown: InspectedCollection<Task> | undefined;

  constructor(deps: LifeDeps) {
    this.deps = deps;
    const shared = { ...deps, life: this };
    this.arrays = new Arrays(shared);
    this.attempts = new Attempts(shared);
    this.dependencies = new DependencyTracker(shared);
  }

  /** Exposes the tasks to the statechart inspector, once recovery is complete. */
  recovered(): void {
    const { inspection, book } = this.deps;
    if (inspection === undefined) return;
    const shown = new InspectedCollection<Task>(inspection, {
      kind: 'task',
      machine: taskMachine,
      store: book,
      // Approximate: the history records Mesos states, in which retrying also counts as queued.
      describe: ({ id, chart, history, submittedAtMs }) => ({
        id,
        snapshot: chart.snapshot,
        sinceMs: history.at(-1)?.atMs ?? submittedAtMs,
      }),
    });
    this.shown = shown;
    book.removed.push((task) => shown.removed(task));
  }

  /** Called when leadership is lost. */
  end(): void {
    this.attempts.end();
    this.shown?.unregister();
  }

  knows(task: Task, event: TaskEventType): boolean {
    return taskChart.canHandle(task.chart, event);
  }

  /** Throws InvariantError if the task's current state does not accept the event. */
  send(task: Task, event: TaskEventType, fact: Fact): void {
    const before = task.chart;
    const { next, actions } = taskChart.advance(before, event);
    task.chart = next;
    if (event === 'AGENT_LOST') task.losses = (task.losses ?? 0) + 1;
    if (next.state !== before.state || task.history.length === 0) {
      this.note(task, this.withCause(task, before, fact));
      this.deps.metrics.stateChanged(task, before.state);
    }
    this.deps.book.changed(task, before.state);
    this.shown?.changed(task, event);
    if (next.value !== 'blocked') this.dependencies.unpin(task);
    for (const action of actions) this.carryOut(action, task, event);
    this.dependencies.propagate();
  }

  /** Adds a validated new task to the store, and queues it unless it is blocked. */
  accept(task: Task, fact: Fact): void {
    this.deps.book.addNew(task);
    this.shown?.added(task);
    this.deps.metrics.added(task);
    this.watchTimes(task);
    this.dependencies.track(task, fact);
    if (task.history.length === 0) this.note(task, fact);
  }

  /** Called when all dependencies of a blocked task are satisfied. */
  unblock(task: Task, fact: Fact): void {
    // Re-arm the begin timer: it may have fired before the clock was set back.
    this.watchTimes(task);
    this.send(task, isEarly(task, fact) ? 'POSTPONED' : 'DEPENDENCIES_FINISHED', fact);
  }

  /** Restores the timers, dependencies and resource request of a recovered task. */
  resume(task: Task, unreadable: ReadonlySet<string>): void {
    const atMs = this.deps.clock.wallMs();
    const { value } = task.chart;
    this.watchTimes(task);
    this.dependencies.resume(task, unreadable);
    if (value === 'queued') this.enqueue(task);
    if (value === 'retrying')
      this.scheduleRetry(task, Math.max(0, (task.retryAtMs ?? atMs) - atMs));
  }

  /** Resumes a recovered active array, all of whose elements may have ended during the failover. */
  resumeArray(array: Task): void {
    if (array.chart.value === 'killing') this.stopArray(array);
    else this.arrays.goOn(array);
  }

  /** Replaces the request of a task that has not ended. */
  change(task: Task, request: TaskRequest): void {
    const { metrics, book, clock } = this.deps;
    const before = task.request.queue;
    task.request = request;
    metrics.moved(task, before);
    book.changed(task, task.chart.state);
    this.watchTimes(task);
    const { value } = task.chart;
    const fact = { atMs: clock.wallMs() };
    if (task.chart.isActive || value === 'blocked') return;
    if (isEarly(task, fact)) this.send(task, 'POSTPONED', fact);
    else if (value === 'scheduled') this.send(task, 'BEGIN_REACHED', fact);
    else if (value === 'queued') this.enqueue(task);
  }

  /** Re-evaluates the tasks that depend on individual elements of the array. */
  elementsEnded(array: Task): void {
    if (array.dependents === undefined) return;
    this.dependencies.markEnded(array);
    this.dependencies.propagate();
  }

  /** Records a changed check result. If the state changes too, the event of that transition reports both. */
  checked(task: Task, reported: TaskState, fact: Fact): void {
    this.deps.book.changed(task, task.chart.state);
    if (reported === task.chart.state && reported === 'TASK_RUNNING')
      this.deps.events.publishState(task, fact, task.attempt?.attemptId);
  }

  /** Requests that a task be killed. A repeated request can only shorten the grace period. */
  kill(task: Task, graceSeconds: number | undefined): void {
    if (task.array !== undefined) task.array.killGraceSeconds = graceSeconds;
    else if (task.chart.isActive && graceSeconds !== undefined) {
      const graceMs = graceSeconds * 1000;
      if (!task.chart.context.killRequested) task.attempt!.killGraceMs = graceMs;
      else if (graceMs < killGraceMsOf(task)) this.shortenKill(task, graceMs);
    }
    if (this.knows(task, 'KILL_REQUESTED') && !task.chart.context.killRequested)
      this.send(task, 'KILL_REQUESTED', {
        atMs: this.deps.clock.wallMs(),
        reason: 'REASON_TASK_KILLED',
      });
  }

  /** Fires the deadlines, begin times and retries that are due. */
  tick(): void {
    const { clock } = this.deps;
    const atMs = clock.wallMs();
    this.deadlines.ring(atMs, (task) => {
      if (!task.chart.context.killRequested)
        this.send(task, 'KILL_REQUESTED', { atMs, ...PAST_DEADLINE });
    });
    this.begins.ring(atMs, (task) => {
      if (task.chart.value === 'scheduled') this.send(task, 'BEGIN_REACHED', { atMs });
    });
    this.retries.ring(clock.monotonicMs(), (task) => this.send(task, 'RETRY_DUE', { atMs }));
  }

  private watchTimes(task: Task): void {
    const { beginAtMs, deadlineAtMs } = task.chart.isFinal ? {} : task.request;
    this.begins.set(task, beginAtMs);
    this.deadlines.set(task, deadlineAtMs);
  }

  /** The agent reports only that it killed the attempt; this adds the reason for the kill. */
  private withCause({ chart, request }: Task, before: TaskChart, fact: Fact): Fact {
    if (before.value === 'requeueing') return { atMs: fact.atMs, reason: 'REASON_REQUEUED' };
    const isLate = (request.deadlineAtMs ?? Number.POSITIVE_INFINITY) <= this.deps.clock.wallMs();
    return chart.value === 'killed' && isLate ? { ...fact, ...PAST_DEADLINE } : fact;
  }

  private carryOut(action: TaskAction, task: Task, event?: TaskEventType): void {
    const { deps } = this;
    switch (action) {
      case 'enqueue':
        this.enqueue(task);
        return;
      case 'dequeue':
        deps.requests.dequeue(task);
        return;
      case 'scheduleRetry':
        this.scheduleRetry(
          task,
          event === 'ATTEMPT_REFUSED' ? AFTER_REFUSAL_MS : task.request.retry.delaySeconds * 1000,
        );
        return;
      case 'cancelRetry':
        this.retries.set(task, undefined);
        task.retryAtMs = undefined;
        return;
      case 'launchAttempt':
        // An array has no attempts; its elements do.
        if (task.array === undefined) this.attempts.launchAttempt(task);
        return;
      case 'killAttempt':
        if (task.array === undefined) this.attempts.killAttempt(task);
        else this.stopArray(task);
        return;
      case 'freeResources':
        if (task.attempt !== undefined) deps.metrics.freed(task, task.attempt.resources);
        return;
      case 'completeTask':
        this.conclude(task);
        return;
      default:
        action satisfies never;
    }
  }

  /** Requests resources for a task. An array instead creates elements, which are enqueued in turn. */
  private enqueue(task: Task): void {
    if (task.array === undefined) this.deps.requests.enqueue(task);
    else this.arrays.goOn(task);
  }

  private shortenKill(task: Task, graceMs: number): void {
    task.attempt!.killGraceMs = graceMs;
    this.deps.book.changed(task, task.chart.state);
    this.attempts.killAttempt(task);
  }

  private stopArray(array: Task): void {
    this.arrays.stop(array, (element) => this.kill(element, array.array!.killGraceSeconds));
  }

  private scheduleRetry(task: Task, delayMs: number): void {
    task.retryAtMs = this.deps.clock.wallMs() + delayMs;
    this.retries.set(task, this.deps.clock.monotonicMs() + delayMs);
  }

  private conclude(task: Task): void {
    this.deps.metrics.concluded(task);
    this.watchTimes(task);
    if (task.element !== undefined) this.arrays.ended(task);
    // An array can end with elements left: killed before any started, or by a failed dependency.
    if (task.array !== undefined) this.stopArray(task);
    this.deps.observer.onTaskEnded(task);
    this.dependencies.markEnded(task);
  }

  /** Appends the current state to the task's history, and publishes it. */
  private note(task: Task, fact: Fact): void {
    const { state, isFinal, isActive } = task.chart;
    const attemptId = isActive || isFinal ? task.attempt?.attemptId : undefined;
    addHistory(task, {
      state,
      atMs: fact.atMs,
      reason: fact.reason,
      message: fact.message,
      attemptId,
    });
    task.reason = fact.reason;
    task.message = fact.message;
    if (isFinal) {
      task.endedAtMs = fact.atMs;
      task.exitCode = fact.exitCode;
      task.signal = fact.signal;
    }
    this.deps.events.publishState(task, fact, attemptId);
  }
}

function isEarly({ request }: Task, { atMs }: Fact): boolean {
  return (request.beginAtMs ?? 0) > atMs;
}
