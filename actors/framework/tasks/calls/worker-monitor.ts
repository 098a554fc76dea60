/**
 * Decides about the calls of a worker that has ended, is unreachable, or ignores a kill
 * (docs/design/calls.md#the-end-of-a-worker).
 */

import type { BundledDeps } from '#actors/client/system/bundled-framework.ts';
import type { Problem } from '#protocol/cluster/problems.ts';
import { formatList } from '#protocol/core/format.ts';
import type { TaskLifecycle } from '../lifecycle/task-lifecycle.ts';
import type { Call } from '../model/calls.ts';
import { type Ending, recordWorkerEnd } from './outcomes.ts';
import type { Worker } from './worker.ts';
import type { WorkerRegistry } from './worker-registry.ts';

export interface WorkerMonitorDeps extends Pick<BundledDeps, 'ports' | 'workers'> {
  readonly registry: WorkerRegistry;
  readonly getLifecycle: () => TaskLifecycle;
  readonly end: (worker: Worker, task: Call, ending: Ending) => void;
  readonly giveUp: (task: Call, message: string) => void;
  readonly onStarted: (task: Call) => void;
}

/** How long the calls of a dead worker wait for the results that its agent may still have. */
const LAST_RESULTS_WAIT_MS = 10_000;
/** A call that is being killed will not run again, so it need not wait long for its agent. */
const KILLED_WAIT_MS = 30_000;
/** A shorter call goes from TASK_STAGING to its end, which saves a write and an event. */
const RUNNING_AFTER_MS = 100;
const CALLS_NAMED_MAX = 20;

export class WorkerMonitor {
  /** The workers to check at the end of this turn. */
  readonly changed = new Set<Worker>();
  private readonly deps: WorkerMonitorDeps;

  constructor(deps: WorkerMonitorDeps) {
    this.deps = deps;
  }

  checkChanged(): void {
    for (const worker of this.changed) {
      this.changed.delete(worker);
      this.check(worker);
    }
  }

  check(worker: Worker): void {
    const { registry, workers, ports, end } = this.deps;
    const nowMs = ports.clock.monotonicMs();
    const reachability = workers.getReachability(worker.agentId);
    if (!worker.isActive) {
      registry.withdraw(worker);
      // The service gives up an instance whose agent is silent for long. Its process may still run.
      const isGuess = worker.task?.reason === 'REASON_AGENT_REMOVED' || worker.task === undefined;
      if (!isGuess) worker.deadSinceMs ??= nowMs;
      const hasWaited = nowMs - (worker.deadSinceMs ?? nowMs) > LAST_RESULTS_WAIT_MS;
      const isFinal = worker.isEnded || hasWaited || (!isGuess && reachability === 'unreachable');
      if (isFinal || reachability === 'gone')
        for (const task of worker.calls.values()) end(worker, task, recordWorkerEnd(task, worker));
      if (worker.calls.size === 0) registry.all.delete(worker.attemptId);
    }
    if (reachability === 'unreachable') this.checkUnreachable(worker, nowMs);
    else if (reachability === 'connected') this.checkConnected(worker, nowMs);
  }

  /** Returns the monotonic time at which an unreachable call is given up, or infinity. */
  getWaitEndMs({ request, chart, run }: Call, { unreachableSinceMs }: Worker): number {
    // A transition has no effect, so it may run twice.
    if (run !== undefined) return unreachableSinceMs!;
    const { queue: role, unreachableSeconds, requeue } = request;
    const { killRequested, attemptsLeft } = chart.context;
    if (killRequested) return unreachableSinceMs! + KILLED_WAIT_MS;
    const isRepeatable = requeue === true || attemptsLeft > 0;
    const call = { role, unreachableSeconds, isRepeatable };
    return unreachableSinceMs! + this.deps.workers.getWaitMs(call);
  }

  /** Names the calls whose wait no timer ends, in one problem for each agent. */
  *listProblems(): Generator<Problem> {
    const unreachable = this.deps.registry.all
      .values()
      .filter(({ unreachableSinceMs }) => unreachableSinceMs !== undefined);
    for (const [agentId, workers] of Map.groupBy(unreachable, (one) => one.agentId)) {
      const numbers = workers.flatMap((worker) =>
        [...worker.calls.values()]
          .filter((task) => this.getWaitEndMs(task, worker) === Number.POSITIVE_INFINITY)
          .map(({ order }) => String(order)),
      );
      if (numbers.length === 0) continue;
      const { hostname } = workers[0]!;
      const tasks = numbers.slice(0, CALLS_NAMED_MAX);
      const list = formatList(numbers, CALLS_NAMED_MAX);
      yield {
        code: 'TASK_UNREACHABLE',
        severity: 'degraded',
        object: `host/${hostname}/calls`,
        tasks,
        agentId,
        message: `${numbers.length === 1 ? `call ${list} waits` : `calls ${list} wait`} for the unreachable host ${hostname}, and may still run there`,
        remedy: `bring the host back; or, once nothing runs there, use "mesozoo requeue ${tasks.join(' ')}" or "mesozoo kill"; if it will never return, an operator can run "mesozoo agent gone ${agentId}"`,
      };
    }
  }

  private checkUnreachable(worker: Worker, nowMs: number): void {
    const { ports, getLifecycle, giveUp } = this.deps;
    const lifecycle = getLifecycle();
    const details = { atMs: ports.clock.wallMs(), reason: 'REASON_AGENT_DISCONNECTED' } as const;
    worker.unreachableSinceMs ??= nowMs;
    for (const task of worker.calls.values())
      if (nowMs >= this.getWaitEndMs(task, worker))
        giveUp(task, 'its worker has been unreachable for longer than the call waits');
      else if (lifecycle.accepts(task, 'AGENT_UNREACHABLE'))
        lifecycle.send(task, 'AGENT_UNREACHABLE', details);
  }

  private checkConnected(worker: Worker, nowMs: number): void {
    const { ports, getLifecycle, onStarted } = this.deps;
    const lifecycle = getLifecycle();
    const atMs = ports.clock.wallMs();
    worker.unreachableSinceMs = undefined;
    for (const [sequence, task] of worker.calls) {
      const attempt = task.attempt!;
      const { value } = task.chart;
      const hasStarted = sequence <= worker.received;
      const isLong = hasStarted && Math.abs(atMs - attempt.stagedAtMs) >= RUNNING_AFTER_MS;
      if (isLong && attempt.startedAtMs === undefined) {
        attempt.startedAtMs = attempt.stagedAtMs;
        onStarted(task);
      }
      // After `unreachable`, this also repeats a kill, which gets its whole grace period again.
      if (value === 'unreachable' || (value === 'staging' && isLong)) {
        const event = attempt.startedAtMs === undefined ? 'ATTEMPT_STAGING' : 'ATTEMPT_RUNNING';
        lifecycle.send(task, event, { atMs });
      }
    }
    const isStuck = worker.aborted.values().some((dueMs) => dueMs <= nowMs);
    // It gets its own grace period, in which its other calls can end. Its service replaces it.
    if (isStuck && worker.isActive) lifecycle.kill(worker.task!, undefined);
  }
}
