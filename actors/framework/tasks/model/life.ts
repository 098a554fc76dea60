/**
 * Lives the tasks: sends a fact to a task's chart, carries out the actions that the chart names, and notes what is
 * to be written and told.
 */

import { taskMachine } from '../../../../machines/scheduling/task.ts';
import type { TaskEvent } from '../../../../protocol/tasks/task-api.ts';
import {
  dependenciesOf,
  SAME_ELEMENT,
  type TaskRequest,
} from '../../../../protocol/tasks/task-request.ts';
import type { TaskReason, TaskState } from '../../../../protocol/tasks/task-states.ts';
import { ShownGroup } from '../../../core/inspected-group.ts';
import type { Clock } from '../../../ports/actor.ts';
import type { Inspection } from '../../../ports/inspection.ts';
import type { MetricsKeeper } from '../metrics.ts';
import { Alarms } from './alarms.ts';
import type { TaskBook } from './book.ts';
import { type TaskAction, type TaskChart, type TaskEventType, taskChart } from './chart.ts';
import { type Condition, conditionsOf } from './dependencies.ts';
import { addHistory, type Task } from './task.ts';

/** Before a refused attempt is placed again: an agent that refuses everything must not keep the master busy. */
const AFTER_REFUSAL_MS = 500;

const PAST_DEADLINE = {
  reason: 'REASON_DEADLINE_REACHED',
  message: 'its deadline has passed',
} as const;

/** What is known about a change, apart from the change itself. */
export interface Fact {
  readonly atMs: number;
  readonly reason?: TaskReason;
  readonly message?: string;
  readonly exitCode?: number;
  readonly signal?: string;
}

export interface LifeDeps {
  readonly clock: Clock;
  readonly book: TaskBook;
  readonly metrics: MetricsKeeper;
  readonly inspection?: Inspection | undefined;
  /** Asks for its resources, until it leaves. */
  readonly joinLine: (task: Task) => void;
  readonly leaveLine: (task: Task) => void;
  /** Publishes after everything so far is decided. */
  readonly tell: (event: TaskEvent, owner: string) => void;
  readonly orderLaunch: (task: Task) => void;
  readonly orderKill: (task: Task) => void;
  readonly concluded: (task: Task) => void;
  readonly elementEnded: (task: Task) => void;
  readonly arrayEnded: (task: Task) => void;
}

export class TaskLife {
  private readonly deps: LifeDeps;
  /** Monotonic time at which each retry is due. */
  private readonly retries = new Alarms<Task>();
  /** By wall time, as people have named them. */
  private readonly begins = new Alarms<Task>();
  private readonly deadlines = new Alarms<Task>();
  /** What each task keeps in the tree: a new leader must find it. */
  private readonly pinned = new Map<Task, readonly Condition[]>();
  /** Ended tasks whose dependents were not told yet: a list, since chains may be long. */
  private readonly concluded: Task[] = [];
  private telling = false;
  private shown: ShownGroup<Task> | undefined;

  constructor(deps: LifeDeps) {
    this.deps = deps;
  }

  /** The book has all tasks that were there before: from now on they can be inspected. */
  recovered(): void {
    const { inspection, book } = this.deps;
    if (inspection === undefined) return;
    const shown = new ShownGroup<Task>(inspection, {
      kind: 'task',
      machine: taskMachine,
      book,
      // As exact as the history, which notes states as Mesos knows them: a retry is queued, too.
      describe: ({ id, chart, history, submittedAtMs }) => ({
        id,
        snapshot: chart.snapshot,
        sinceMs: history.at(-1)?.atMs ?? submittedAtMs,
      }),
    });
    this.shown = shown;
    book.removed.push((task) => shown.gone(task));
  }

  /** The leadership is over. */
  end(): void {
    this.shown?.leave();
  }

  knows(task: Task, event: TaskEventType): boolean {
    return taskChart.knows(task.chart, event);
  }

  /** Throws InvariantError when the task's state does not know the event. */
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
    if (next.value !== 'blocked') this.unpin(task);
    for (const action of actions) this.carryOut(action, task, event);
    this.tellDependents();
  }

  /** A new task, whose dependencies are known: goes into the book and, when nothing holds it up, into the line. */
  accept(task: Task, fact: Fact): void {
    this.deps.book.addNew(task);
    this.shown?.began(task);
    this.deps.metrics.added(task);
    this.watchTimes(task);
    this.wait(task, fact);
    if (task.history.length === 0) this.note(task, fact);
  }

  /** A task read from the tree: takes up what its state implies. */
  resume(task: Task, unreadable: ReadonlySet<string>): void {
    const { clock, book } = this.deps;
    const atMs = clock.wallMs();
    const { value } = task.chart;
    this.watchTimes(task);
    if (value !== 'blocked') {
      this.pin(task, conditionsOf(book, task.request).filter(isNeededLater));
      if (task.chart.value === 'queued') this.carryOut('joinLine', task);
      if (value === 'retrying')
        this.scheduleRetry(task, Math.max(0, (task.retryAtMs ?? atMs) - atMs));
      return;
    }
    const unknown = dependenciesOf(task.request).find(({ taskId }) => unreadable.has(taskId));
    // A dependency that is gone was in the history when this one came, and was met: all others are pinned.
    if (unknown === undefined) this.wait(task, { atMs });
    else this.fail(task, `the record of the dependency ${unknown.taskId} cannot be read`);
  }

  /** A task that has not ended gets another request. */
  change(task: Task, request: TaskRequest): void {
    const { metrics, book, clock, joinLine } = this.deps;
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
    else if (value === 'queued') joinLine(task);
  }

  /** Some of its elements have ended: others may have waited for just these. */
  elementsEnded(array: Task): void {
    if (array.dependents === undefined) return;
    this.concluded.push(array);
    this.tellDependents();
  }

  /** Its checks have found something new. Where its state changes too, the event of that tells both. */
  checked(task: Task, told: TaskState, fact: Fact): void {
    this.deps.book.changed(task, task.chart.state);
    if (told === task.chart.state && told === 'TASK_RUNNING')
      this.tell(task, fact, task.attempt?.attemptId);
  }

  /** The task is to be killed already: sooner now. */
  shortenKill(task: Task, graceMs: number): void {
    task.attempt!.killGraceMs = graceMs;
    this.deps.book.changed(task, task.chart.state);
    this.deps.orderKill(task);
  }

  /** Does what is due. */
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

  /** An agent says that it has killed the attempt; why that was ordered is known here. */
  private withCause({ chart, request }: Task, before: TaskChart, fact: Fact): Fact {
    if (before.value === 'requeueing') return { atMs: fact.atMs, reason: 'REASON_REQUEUED' };
    const isLate = (request.deadlineAtMs ?? Number.POSITIVE_INFINITY) <= this.deps.clock.wallMs();
    return chart.value === 'killed' && isLate ? { ...fact, ...PAST_DEADLINE } : fact;
  }

  private carryOut(action: TaskAction, task: Task, event?: TaskEventType): void {
    const { deps } = this;
    switch (action) {
      case 'joinLine':
        deps.joinLine(task);
        return;
      case 'leaveLine':
        deps.leaveLine(task);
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
      case 'orderLaunch':
        deps.orderLaunch(task);
        return;
      case 'orderKill':
        deps.orderKill(task);
        return;
      case 'freeResources':
        // An array has no attempt: its elements have.
        if (task.attempt !== undefined) deps.metrics.freed(task, task.attempt.resources);
        return;
      case 'concludeTask':
        this.conclude(task);
        return;
      default:
        action satisfies never;
    }
  }

  private scheduleRetry(task: Task, delayMs: number): void {
    task.retryAtMs = this.deps.clock.wallMs() + delayMs;
    this.retries.set(task, this.deps.clock.monotonicMs() + delayMs);
  }

  private conclude(task: Task): void {
    this.deps.metrics.concluded(task);
    this.watchTimes(task);
    if (task.element !== undefined) this.deps.elementEnded(task);
    if (task.array !== undefined) this.deps.arrayEnded(task);
    this.deps.concluded(task);
    if (task.dependents !== undefined) this.concluded.push(task);
  }

  private tellDependents(): void {
    if (this.telling) return;
    this.telling = true;
    for (let ended = this.concluded.pop(); ended !== undefined; ended = this.concluded.pop()) {
      const { dependents = new Map<Condition, Task>() } = ended;
      for (const [condition, task] of dependents)
        if (this.settle(task, condition)) dependents.delete(condition);
      if (dependents.size === 0) ended.dependents = undefined;
    }
    this.telling = false;
  }

  /** False: the task still waits for it. */
  private settle(task: Task, condition: Condition): boolean {
    if (task.chart.value !== 'blocked') return true;
    const verdict = condition.verdict();
    if (verdict === 'open') return false;
    if (verdict === 'never') this.fail(task, condition.whyNever());
    else if (--task.openDependencies === 0) this.unblock(task, { atMs: this.deps.clock.wallMs() });
    return true;
  }

  private wait(task: Task, fact: Fact): void {
    const conditions = conditionsOf(this.deps.book, task.request);
    const never = conditions.find((condition) => condition.verdict() === 'never');
    if (never !== undefined) {
      this.fail(task, never.whyNever());
      return;
    }
    this.pin(task, conditions);
    for (const condition of conditions) {
      if (condition.verdict() === 'met') continue;
      condition.on.dependents ??= new Map();
      condition.on.dependents.set(condition, task);
      task.openDependencies += 1;
    }
    if (task.openDependencies === 0) this.unblock(task, fact);
  }

  private unblock(task: Task, fact: Fact): void {
    // The alarm may have rung already, before a clock was set back.
    this.watchTimes(task);
    this.send(task, isEarly(task, fact) ? 'POSTPONED' : 'DEPENDENCIES_FINISHED', fact);
  }

  private fail(task: Task, message: string): void {
    const atMs = this.deps.clock.wallMs();
    this.send(task, 'DEPENDENCY_FAILED', { atMs, reason: 'REASON_DEPENDENCY_FAILED', message });
  }

  private pin(task: Task, conditions: readonly Condition[]): void {
    for (const { on } of conditions) on.pins += 1;
    if (conditions.length > 0) this.pinned.set(task, conditions);
  }

  /** What its elements are to wait for, and what it gets files of, is kept until it has ended. */
  private unpin(task: Task): void {
    const conditions = this.pinned.get(task);
    if (conditions === undefined) return;
    this.pinned.delete(task);
    for (const { on } of conditions) on.pins -= 1;
    if (!task.chart.isFinal) this.pin(task, conditions.filter(isNeededLater));
  }

  /** Writes the present state into the history and tells it. */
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
    this.tell(task, fact, attemptId);
  }

  private tell(task: Task, fact: Fact, attemptId: string | undefined): void {
    const { healthy, ready } = (attemptId && task.attempt) || {};
    const event = {
      taskId: task.id,
      name: task.request.name,
      state: task.chart.state,
      healthy,
      ready,
      atMs: fact.atMs,
      reason: fact.reason,
      message: fact.message,
      attemptId,
      agentId: attemptId && task.attempt?.agentId,
      exitCode: fact.exitCode,
      signal: fact.signal,
      used: task.chart.isFinal ? task.attempt?.used : undefined,
    };
    this.deps.tell(event, task.owner);
  }
}

function isNeededLater({ dependency, on }: Condition): boolean {
  return dependency.elements === SAME_ELEMENT || on.request.makes !== undefined;
}

function isEarly({ request }: Task, { atMs }: Fact): boolean {
  return (request.beginAtMs ?? 0) > atMs;
}
