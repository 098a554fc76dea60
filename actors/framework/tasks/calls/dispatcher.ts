/**
 * Runs the attempts of calls: gives queued calls to workers, and applies what those report
 * (docs/design/calls.md#the-protocol). For calls it is what the master's launches are for commands.
 */

import type { BundledDeps } from '#actors/client/system/bundled-framework.ts';
import type { Holder } from '#actors/shared/auth/shared-limit.ts';
import type { AgentMessages } from '#protocol/agents/messages.ts';
import { NOTHING } from '#protocol/resources/resources.ts';
import type { Assignment, WorkerReport } from '#protocol/tasks/calls/worker-messages.ts';
import type { MetricsCollector } from '../lifecycle/metrics.ts';
import type { CallRunner, TaskLifecycle } from '../lifecycle/task-lifecycle.ts';
import { type Call, isRun, type RunTask } from '../model/calls.ts';
import { recordEarlierAttempt } from '../model/earlier-attempts.ts';
import { buildAttemptId } from '../model/identity.ts';
import { getKillGraceMs, type Task } from '../model/task.ts';
import type { FunctionStore } from '../store/function-store.ts';
import type { TaskStore } from '../store/task-store.ts';
import { takeOrders, toAssignment } from './orders.ts';
import { describeLoss, type Ending, recordResult, recordUpdate } from './outcomes.ts';
import { SlotAllocator } from './slots.ts';
import type { Worker } from './worker.ts';
import { WorkerMonitor } from './worker-monitor.ts';
import { WorkerRegistry, type WorkerRegistryDeps } from './worker-registry.ts';

/** What differs in the attempts of a run. Implemented by workflows/run-controller.ts. */
export interface RunHooks {
  describeAttempt(task: RunTask): Pick<Assignment, 'input' | 'timeoutMs'>;
  /** Sends the event that ends the attempt, in place of the ending's. */
  endAttempt(task: RunTask, ending: Ending, atMs: number): void;
}

export interface CallDispatcherDeps
  extends Pick<BundledDeps, 'ports' | 'epoch' | 'afterCommit' | 'workers'> {
  readonly taskStore: TaskStore;
  readonly functions: FunctionStore;
  readonly metrics: MetricsCollector;
  readonly getHolder: (owner: string) => Holder;
  readonly getLifecycle: () => TaskLifecycle;
  readonly runs: RunHooks;
  readonly findStranded: WorkerRegistryDeps['findStranded'];
}

const POLL_INTERVAL_MS = 1000;
/** A worker that has just started listens soon, and its deployment waits for that. */
const FIRST_POLL_INTERVAL_MS = 200;
/** How long a worker may take to report a call that has ended within its grace period. */
const ABORT_SLACK_MS = 2000;

export class CallDispatcher implements CallRunner {
  readonly registry: WorkerRegistry;
  readonly slots: SlotAllocator;
  readonly monitor: WorkerMonitor;
  private readonly deps: CallDispatcherDeps;
  /** The workers for which an order is due. */
  private readonly due = new Set<Worker>();
  /** A call was queued, or a slot may have become free. */
  private mayAllocate = false;

  constructor(deps: CallDispatcherDeps) {
    this.deps = deps;
    const hasQueuedCalls = (key: string) => this.slots.countQueued(key) > 0;
    this.registry = new WorkerRegistry({ ...deps, hasQueuedCalls });
    this.slots = new SlotAllocator((key) => this.registry.listServing(key));
    this.monitor = new WorkerMonitor({
      ...deps,
      registry: this.registry,
      end: (worker, task, ending) => this.end(worker, task, ending),
      giveUp: (task, message) => this.giveUp(task, message),
      onStarted: (task) => this.recordStart(task),
    });
    deps.workers.onReport = (report) => this.onReport(report);
    deps.workers.listAgents = () => this.registry.all.values().map(({ agentId }) => agentId);
    deps.taskStore.changeListeners.push((task) => this.onTaskChanged(task));
  }

  enqueue(task: Call): void {
    this.slots.enqueue(task);
    this.mayAllocate = true;
  }

  dequeue(task: Call): void {
    this.slots.dequeue(task);
  }

  abort(task: Call): void {
    const worker = this.getWorker(task);
    const dueMs = this.nowMs + getKillGraceMs(task) + ABORT_SLACK_MS;
    worker.aborted.set(task.attempt!.sequence!, dueMs);
    this.due.add(worker);
  }

  giveUp(task: Call, message = 'its worker is unreachable, and the call was given up'): void {
    const worker = this.getWorker(task);
    const { sequence } = task.attempt!;
    this.end(worker, task, describeLoss(task, message));
    // If the worker returns, it must not go on with the call beside its next attempt.
    worker.aborted.set(sequence!, Number.POSITIVE_INFINITY);
  }

  isUnreachable(task: Call): boolean {
    return task.chart.isActive && this.getWorker(task).unreachableSinceMs !== undefined;
  }

  /** Call once, with all active calls, when the tasks are in the store and before any changes. */
  restore(active: readonly Call[]): void {
    for (const task of active.toSorted((a, b) => a.attempt!.sequence! - b.attempt!.sequence!)) {
      const worker = this.registry.findForCall(task.attempt!);
      this.add(worker, task);
      worker.sentUpTo = worker.polledUpTo = worker.lastSequence;
      if (task.chart.state === 'TASK_KILLING') this.abort(task);
    }
  }

  /** After a restore, a worker may have dropped the result of a call that seems to run. */
  holdRestored(active: readonly Call[]): void {
    for (const task of active)
      if (task.chart.isActive && task.holdCause === 'restore')
        this.giveUp(task, 'the cluster was restored from a backup');
  }

  tick(): void {
    const { nowMs } = this;
    for (const worker of this.registry.all.values()) {
      // A worker cannot hear of a kill before its agent has registered with this leader.
      if (this.deps.workers.getReachability(worker.agentId) === 'awaited')
        for (const task of worker.calls.values())
          if (task.chart.state === 'TASK_KILLING') this.abort(task);
      this.monitor.check(worker);
      // An idle cluster sends nothing. A stopping worker waits for its acknowledgements.
      const isBusy = worker.calls.size > 0 || worker.isStalled || !worker.isOpen;
      if (isBusy && nowMs >= worker.pollAtMs) this.due.add(worker);
    }
    this.mayAllocate = true;
  }

  /** Fills the free slots, and sends each worker its order once this turn is committed. */
  flush(): void {
    const { afterCommit, workers } = this.deps;
    this.monitor.checkChanged();
    if (this.mayAllocate) this.slots.allocate((task, worker) => this.assign(task, worker));
    this.mayAllocate = false;
    for (const worker of this.due) {
      const isPoll = this.nowMs >= worker.pollAtMs;
      if (isPoll) {
        worker.isStalled = this.hasUnconfirmed(worker);
        const isKnown = worker.declaration !== undefined;
        worker.pollAtMs = this.nowMs + (isKnown ? POLL_INTERVAL_MS : FIRST_POLL_INTERVAL_MS);
      }
      const orders = takeOrders(worker, isPoll, (task) => this.describe(task));
      afterCommit(() => {
        for (const order of orders) workers.send(worker.agentId, worker.attemptId, order);
      });
    }
    this.due.clear();
  }

  private get nowMs(): number {
    return this.deps.ports.clock.monotonicMs();
  }

  private getWorker({ attempt }: Call): Worker {
    return this.registry.all.get(attempt!.worker!)!;
  }

  private hasUnconfirmed({ calls, received, polledUpTo }: Worker): boolean {
    return calls.keys().some((sequence) => sequence > received && sequence <= polledUpTo);
  }

  private onTaskChanged(task: Task): void {
    const worker = this.registry.onTaskChanged(task);
    if (worker === undefined) return;
    // We are inside the transition of the worker's task, so its calls change at the end of the turn.
    this.monitor.changed.add(worker);
    worker.pollAtMs = 0;
    this.due.add(worker);
    this.mayAllocate = true;
  }

  private assign(task: Call, worker: Worker): void {
    const { ports, metrics, getLifecycle } = this.deps;
    const atMs = ports.clock.wallMs();
    if (!isRun(task)) recordEarlierAttempt(task);
    task.attempts += 1;
    task.attempt = {
      attemptId: buildAttemptId(task, task.attempts),
      agentId: worker.agentId,
      hostname: worker.hostname,
      resources: NOTHING,
      stagedAtMs: atMs,
      worker: worker.attemptId,
      sequence: worker.lastSequence + 1,
      // With these from the start, the result does not change the object's shape in V8.
      startedAtMs: undefined,
      endedAtMs: undefined,
      result: undefined,
    };
    this.add(worker, task);
    metrics.count('calls');
    getLifecycle().send(task, 'LAUNCHED', { atMs });
    worker.assignments.push(this.describe(task));
    this.due.add(worker);
  }

  private describe(task: Call): Assignment {
    const assignment = toAssignment(task);
    return isRun(task) ? { ...assignment, ...this.deps.runs.describeAttempt(task) } : assignment;
  }

  private add(worker: Worker, task: Call): void {
    worker.lastSequence = task.attempt!.sequence!;
    worker.calls.set(worker.lastSequence, task);
    if (task.runsAlone) worker.isExclusive = true;
  }

  private onReport(report: AgentMessages['callReport']): void {
    const worker = this.registry.all.get(report.attemptId);
    // A host can speak only for its own workers.
    if (worker?.agentId !== report.agentId) return;
    if (report.state?.epoch === this.deps.epoch) this.applyState(worker, report.state);
    for (const update of report.updates) {
      const task = worker.calls.get(update.sequence);
      // They are stored with the next change of the call's state.
      if (task !== undefined) recordUpdate(task, update);
    }
    for (const result of report.results) {
      const task = worker.calls.get(result.sequence);
      worker.aborted.delete(result.sequence);
      worker.acknowledged.push(result.sequence);
      this.due.add(worker);
      if (task === undefined) continue;
      const hadStarted = task.attempt!.startedAtMs !== undefined;
      const ending = recordResult(task, result);
      if (result.outcome === 'refused') worker.isStopping = true;
      else if (!hadStarted) this.recordStart(task);
      this.end(worker, task, ending);
    }
    if (report.isEnded) {
      worker.isEnded = true;
      worker.end ??= report.end;
      this.monitor.changed.add(worker);
    }
  }

  private applyState(worker: Worker, state: NonNullable<WorkerReport['state']>): void {
    worker.received = Math.max(worker.received, state.received);
    worker.isStopping ||= state.isStopping === true;
    if (worker.isStalled) worker.isStalled = this.hasUnconfirmed(worker);
    if (!worker.hasAnswered) {
      worker.hasAnswered = true;
      worker.lastSequence = Math.max(worker.lastSequence, worker.received);
      worker.sentUpTo = worker.received;
      worker.polledUpTo = worker.lastSequence;
    }
    this.mayAllocate = true;
    const isDecided = (worker.declaration ?? worker.refusal) !== undefined;
    if (state.declaration === undefined || isDecided || !worker.isActive) return;
    this.registry.declare(worker, state.declaration);
    // The poll tells it the decision, and has the calls that the previous leader has not sent.
    worker.pollAtMs = 0;
    this.due.add(worker);
  }

  private recordStart(task: Call): void {
    const isFirst = isRun(task)
      ? task.attempts === 1
      : task.chart.context.attemptsLeft === task.request.retry.attempts - 1;
    if (isFirst) this.deps.metrics.onStarted(task, task.attempt!.startedAtMs!);
  }

  private end(worker: Worker, task: Call, ending: Ending): void {
    const { event, reason, message } = ending;
    const attempt = task.attempt!;
    const atMs = this.deps.ports.clock.wallMs();
    worker.calls.delete(attempt.sequence!);
    worker.aborted.delete(attempt.sequence!);
    if (worker.calls.size === 0) worker.isExclusive = false;
    attempt.endedAtMs ??= atMs;
    this.mayAllocate = true;
    if (isRun(task)) this.deps.runs.endAttempt(task, ending, atMs);
    else this.deps.getLifecycle().send(task, event, { atMs, reason, message });
  }
}
