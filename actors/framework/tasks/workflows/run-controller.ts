/**
 * Drives the runs of workflows (docs/design/workflows.md). A run is a call whose attempts are its
 * transitions. Between them it is idle, and this class compares its record with its steps' tasks
 * and the clock. A new leader does the same, so nothing else has to be recovered.
 */

import type { BundledDeps } from '#actors/client/system/bundled-framework.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { limits } from '#protocol/core/limits.ts';
import type { Assignment, CallError } from '#protocol/tasks/calls/worker-messages.ts';
import { transitionResult, UNHANDLED_STEP_ERROR } from '#protocol/workflows/transitions.ts';
import type { RunHooks } from '../calls/dispatcher.ts';
import type { Ending } from '../calls/outcomes.ts';
import type { TaskLifecycle } from '../lifecycle/task-lifecycle.ts';
import { TimerQueue } from '../lifecycle/timer-queue.ts';
import { isRun, type RunTask } from '../model/calls.ts';
import type { PendingTrigger, RunStep } from '../model/run.ts';
import type { Task } from '../model/task.ts';
import type { TaskStore } from '../store/task-store.ts';
import { EventInbox } from './event-inbox.ts';
import { RunIndex } from './run-index.ts';
import { applyTransition, buildTransitionRequest, createStep } from './transitions.ts';

export interface RunControllerDeps extends Pick<BundledDeps, 'ports' | 'slicer'> {
  readonly taskStore: TaskStore;
  readonly getLifecycle: () => TaskLifecycle;
  /** Creates the step's task. Throws as `mz.task.submit` fails. */
  readonly submitStep: (task: RunTask, step: RunStep) => Task;
}

/** A transition computes, and waits for nothing. One that takes longer is in an endless loop. */
const TRANSITION_TIMEOUT_MS = 30_000;
/** From the second on, the run has had a worker to itself. */
const CRASHES_MAX = 3;
/** A step that the cluster has no room for is submitted again after this time. */
const SUBMIT_AGAIN_MS = 1000;
const TEMPORARY_REFUSALS = ['TOO_MANY_REQUESTS', 'QUOTA_EXCEEDED', 'UNAVAILABLE', 'NO_HISTORY'];

export class RunController implements RunHooks {
  readonly index: RunIndex;
  readonly inbox: EventInbox;
  private readonly deps: RunControllerDeps;
  /** The run of each step's task. It has one pin, so that a new leader finds its end. */
  private readonly parents = new Map<Task, RunTask>();
  private readonly changed = new Set<RunTask>();
  /** In wall time. */
  private readonly wakeups = new TimerQueue<RunTask>();
  private readonly findTask = ({ taskId }: RunStep) => this.deps.taskStore.get(taskId);

  constructor(deps: RunControllerDeps) {
    this.deps = deps;
    this.index = new RunIndex(deps.taskStore.liveLimit);
    this.inbox = new EventInbox(deps.ports.clock);
    deps.taskStore.changeListeners.push((task) => this.onTaskChanged(task));
  }

  /** Call once all tasks are in the store, before the first is archived. */
  resume(task: RunTask): void {
    const { run } = task;
    for (const step of run.steps) {
      const found = this.findTask(step);
      this.adopt(task, found);
      if (!step.hasEnded || found?.chart.isFinal) continue;
      // The failover has come between the run's row and that of its step's end.
      step.hasEnded = undefined;
      run.pending = run.pending.map((one) =>
        one.kind === 'step' && one.serial === step.serial ? { kind: 'none' } : one,
      );
    }
  }

  tick(): void {
    const { slicer, ports } = this.deps;
    const due = this.wakeups.fireDue(ports.clock.wallMs(), (task) => this.changed.add(task));
    slicer.runIfIdle(this.wakeups, due);
    this.inbox.tick();
  }

  /** Call at the end of a turn, before slots and resources are allocated. */
  flush(): void {
    if (this.changed.size > 0) this.deps.slicer.runIfIdle(this, this.reconcileChanged());
  }

  /** Stores an event behind the timers that are due, so that it is too late also after an outage. */
  send(task: RunTask, add: () => void): void {
    this.collectTriggers(task);
    add();
    this.store(task);
  }

  /** Continues a stopped run. A step whose failure the machine has not handled runs again. */
  retry(task: RunTask): void {
    const { run } = task;
    const [next] = run.pending;
    if (run.error?.name === UNHANDLED_STEP_ERROR && next?.kind === 'step') {
      const failed = run.steps.find(({ serial }) => serial === next.serial)!;
      failed.isAbandoned = true;
      run.pending.shift();
      run.steps.push(createStep(task, failed.name, failed.request));
    }
    run.error = run.crashes = undefined;
    this.store(task);
  }

  advance(task: RunTask, byMs: number): void {
    for (const timer of task.run.timers) timer.dueAtMs -= byMs;
    this.collectTriggers(task);
    this.store(task);
  }

  /** Returns true if the kill must wait: it is sent again when the run's steps have ended. */
  defersKill(task: RunTask): boolean {
    const { run } = task;
    if (run.steps.length === 0 && !task.chart.isActive && run.ending !== 'done') return false;
    if (run.ending !== undefined) return true;
    run.ending = 'cancelled';
    for (const step of run.steps) step.isAbandoned = true;
    this.store(task);
    return true;
  }

  describeAttempt(task: RunTask): Pick<Assignment, 'input' | 'timeoutMs'> {
    const request = buildTransitionRequest(task, this.findTask);
    return { input: JSON.stringify(request), timeoutMs: TRANSITION_TIMEOUT_MS };
  }

  /** A transition is pure, so whatever has kept it from ending costs only a repetition. */
  endAttempt(task: RunTask, { event, reason }: Ending, atMs: number): void {
    const { run } = task;
    const attempt = task.attempt!;
    const { result, error } = attempt;
    attempt.result = undefined;
    if (run.ending === undefined) {
      if (event === 'ATTEMPT_FINISHED') this.applyResult(task, result, atMs);
      else if (reason === 'REASON_FUNCTION_FAILED') run.error = error;
      else if (error !== undefined) {
        run.crashes = (run.crashes ?? 0) + 1;
        if (run.crashes >= CRASHES_MAX) run.error = error;
      }
    }
    this.deps.getLifecycle().send(task, 'ATTEMPT_YIELDED', { atMs });
    this.store(task);
  }

  private applyResult(task: RunTask, result: unknown, atMs: number): void {
    const { run } = task;
    const bytes = Buffer.byteLength(JSON.stringify(result ?? null));
    if (bytes > limits.runStateBytes) {
      const message = `the context, the inputs of its new steps and its output have ${bytes} bytes as JSON, more than ${limits.runStateBytes}: store the data elsewhere, and keep its address`;
      run.error = { name: 'RangeError', message };
    } else if (!transitionResult(result))
      run.error = { name: 'TypeError', message: "the worker's function is no workflow" };
    else {
      const consumed = applyTransition(task, result, this.findTask, atMs);
      if (consumed.kind === 'event') this.inbox.onApplied(task, consumed.serial, result.isTaken);
      if (result.isDone) task.attempt!.result = result.output;
      task.runsAlone = undefined;
    }
  }

  private onTaskChanged(task: Task): void {
    if (isRun(task)) {
      this.index.update(task);
      if (!task.chart.isFinal) this.changed.add(task);
      else this.onRunEnded(task);
    }
    const parent = task.chart.isFinal ? this.parents.get(task) : undefined;
    if (parent !== undefined) this.changed.add(parent);
  }

  private onRunEnded(task: RunTask): void {
    this.wakeups.set(task, undefined);
    task.run.pending = [];
    task.run.timers = [];
    this.inbox.answerAll(task);
  }

  private store(task: RunTask): void {
    this.deps.taskStore.changed(task, task.chart.state);
  }

  private *reconcileChanged(): Generator<number, void> {
    for (const task of this.changed) {
      if (!task.chart.isFinal) this.reconcile(task);
      // Only now, because `reconcile` changes the run itself.
      this.changed.delete(task);
      yield 1;
    }
  }

  private reconcile(task: RunTask): void {
    const { run } = task;
    const lifecycle = this.deps.getLifecycle();
    const details = { atMs: this.deps.ports.clock.wallMs() };
    this.endAbandonedSteps(task);
    if (run.ending !== undefined) {
      if (run.steps.length > 0 || task.chart.isActive) return;
      if (run.ending === 'done') lifecycle.send(task, 'RUN_FINISHED', details);
      else lifecycle.send(task, 'KILL_REQUESTED', { ...details, reason: 'REASON_TASK_KILLED' });
      return;
    }
    const hasRoom = this.startSteps(task);
    this.collectTriggers(task);
    const isReady = run.pending.length > 0 && run.error === undefined;
    if (isReady && task.chart.value === 'idle') lifecycle.send(task, 'TRIGGERED', details);
    if (run.error !== undefined) this.inbox.answerAll(task);
    const times = run.timers.filter(({ hasFired }) => !hasFired).map(({ dueAtMs }) => dueAtMs);
    if (!hasRoom) times.push(details.atMs + SUBMIT_AGAIN_MS);
    this.wakeups.set(task, times.length === 0 ? undefined : Math.min(...times));
  }

  private endAbandonedSteps(task: RunTask): void {
    const { run } = task;
    if (!run.steps.some(({ isAbandoned }) => isAbandoned)) return;
    const lifecycle = this.deps.getLifecycle();
    const atMs = this.deps.ports.clock.wallMs();
    const message = `its workflow (task ${task.order}) no longer waits for it`;
    const before = run.steps.length;
    run.steps = run.steps.filter((step) => {
      if (!step.isAbandoned) return true;
      const found = this.findTask(step);
      if (found === undefined) return false;
      // Unlike a user's kill, this one goes on waiting for a step whose host is unreachable.
      if (lifecycle.accepts(found, 'KILL_REQUESTED') && !found.chart.context.killRequested)
        lifecycle.send(found, 'KILL_REQUESTED', { atMs, reason: 'REASON_TASK_KILLED', message });
      if (!found.chart.isFinal) return true;
      if (this.parents.delete(found)) found.pins -= 1;
      return false;
    });
    if (run.steps.length < before) this.store(task);
  }

  /** Returns false if the cluster has no room for a step now. */
  private startSteps(task: RunTask): boolean {
    const { run } = task;
    // A compensation must not overtake the step that it undoes. And after a restore, a step that
    // has no task may have run.
    const isBlocked = run.steps.some(({ isAbandoned }) => isAbandoned) || task.chart.context.held;
    if (isBlocked || run.error !== undefined) return true;
    for (const step of run.steps) {
      if (this.findTask(step) !== undefined) continue;
      try {
        // The run's record is written first, so no leader finds a task that no run awaits.
        this.store(task);
        this.adopt(task, this.deps.submitStep(task, step));
      } catch (error) {
        if (!(error instanceof MesozooError)) throw error;
        if (TEMPORARY_REFUSALS.includes(error.code)) return false;
        // `onError` would compensate for what is a mistake in a deployment.
        run.error = describeRefusal(step, error);
        this.store(task);
        break;
      }
    }
    return true;
  }

  private adopt(task: RunTask, step: Task | undefined): void {
    if (step === undefined || this.parents.has(step)) return;
    this.parents.set(step, task);
    step.pins += 1;
  }

  /** Adds the steps that have ended and the timers that are due, in the order of their times. */
  private collectTriggers(task: RunTask): void {
    const { run } = task;
    const nowMs = this.deps.ports.clock.wallMs();
    const found: [atMs: number, trigger: PendingTrigger][] = [];
    for (const step of run.steps) {
      const ended = step.hasEnded || step.isAbandoned ? undefined : this.findTask(step);
      if (!ended?.chart.isFinal) continue;
      step.hasEnded = true;
      found.push([ended.endedAtMs!, { kind: 'step', serial: step.serial }]);
    }
    for (const timer of run.timers) {
      if (timer.hasFired || timer.dueAtMs > nowMs) continue;
      timer.hasFired = true;
      found.push([timer.dueAtMs, { kind: 'timer', serial: timer.serial }]);
    }
    if (found.length === 0) return;
    run.pending.push(...found.sort(([a], [b]) => a - b).map(([, trigger]) => trigger));
    this.store(task);
  }
}

function describeRefusal({ name }: RunStep, { code, message }: MesozooError): CallError {
  const text = `the step "${name}" was refused: ${message}`;
  return { name: code, message: text.slice(0, limits.callErrorCharacters) };
}
