/**
 * Graceful shutdown of an agent: stops or keeps its attempts, and waits a limited time for them and
 * for the master's acknowledgements. The instances of services get as long as they need
 * (instance-stopper.ts).
 */

import type { Clock, Logger } from '../../ports/actor.ts';
import type { AttemptManager } from '../attempts/attempt-manager.ts';
import {
  type Attempt,
  getInstance,
  getKillGraceMs,
  isBatch,
  isUnderWay,
  isWaiting,
} from '../model/attempt.ts';
import type { AgentTiming, TasksAtStop } from '../model/options.ts';
import type { Verdict } from '../model/status.ts';
import type { StatusUpdateManager } from '../status-updates/status-update-manager.ts';
import { InstanceStopper, type InstanceStopperDeps } from './instance-stopper.ts';
import type { Registration } from './registration.ts';

/** The numbers of attempts that the shutdown ended, and left running. */
export interface ShutdownReport {
  readonly ended: number;
  readonly running: number;
  /** The instances of services that needed SIGKILL, if any did. */
  readonly killed?: readonly { readonly name: string; readonly graceSeconds: number }[];
}

const requeued: Verdict = {
  state: 'TASK_LOST',
  reason: 'REASON_AGENT_RESTARTED',
  message: 'The agent was stopped',
};

export interface ShutdownDeps extends Pick<InstanceStopperDeps, 'catalog' | 'host' | 'asksMaster'> {
  readonly clock: Clock;
  readonly log: Logger;
  readonly timing: AgentTiming;
  readonly attempts: AttemptManager;
  readonly updates: StatusUpdateManager;
  readonly registration: Registration;
}

export class Shutdown {
  /** Undefined if the attempts keep running. */
  instances: InstanceStopper | undefined;
  private readonly deps: ShutdownDeps;
  private readonly tasks: TasksAtStop;
  /** Undefined once the shutdown is complete. */
  private waiting: (() => void)[] | undefined = [];
  private awaitsAcknowledgement = false;
  private ended = 0;

  constructor(deps: ShutdownDeps, tasks: TasksAtStop) {
    this.deps = deps;
    this.tasks = tasks;
  }

  get report(): ShutdownReport {
    const running = [...this.deps.attempts.live()].length;
    const killed = this.instances?.listKilled() ?? [];
    return { ended: this.ended, running, ...(killed.length > 0 && { killed }) };
  }

  /** Whether the master should expect the agent back. */
  get restarts(): boolean {
    return this.tasks === 'keep' && this.report.running > 0;
  }

  begin(): void {
    const { attempts, timing, clock, registration } = this.deps;
    attempts.stopAdmitting();
    const live = [...attempts.live()];
    if (this.tasks !== 'keep') this.ended = live.filter(({ started }) => started).length;
    const instances: Attempt[] = [];
    for (const attempt of live) {
      // An attempt that has not begun to launch is always released, so that it can run elsewhere.
      const hasBegun = !isWaiting(attempt);
      if (hasBegun && this.tasks === 'keep') continue;
      if (hasBegun && getInstance(attempt) !== undefined) instances.push(attempt);
      // We have lost the master, so the task may be running elsewhere by now: see `mayBeSuperseded`.
      else if (isBatch(attempt) && registration.mayBeGivenUp) this.stop(attempt, 0);
      else this.stop(attempt, Math.min(timing.stopGraceMaxMs, getKillGraceMs(attempt)));
    }
    // A process may survive even SIGKILL, as on a hung file system. We then exit without its end,
    // after the grace period and the time for acknowledgements. That time begins only when the
    // instances of services, which have grace periods of their own, have ended or been killed.
    const forceMs = timing.stopGraceMaxMs + 2 * timing.stopAcknowledgeMs;
    const onDone = () => clock.after(forceMs, () => this.finish('timed out waiting for attempts'));
    if (this.tasks === 'keep') onDone();
    else {
      const stop = this.stop.bind(this);
      const deps = { ...this.deps, hurriedGraceMs: timing.stopGraceMaxMs, stop, onDone };
      this.instances = new InstanceStopper(deps, instances);
      this.instances.run();
    }
  }

  endTurn(): void {
    const { attempts, updates, clock, timing } = this.deps;
    // We wait for all live attempts to end. With `keep`, we wait only for those that are being
    // launched or killed, and leave the running ones to the next agent process.
    for (const attempt of attempts.live())
      if (this.tasks !== 'keep' || !isUnderWay(attempt)) return;
    if (updates.openCount === 0) this.finish('all updates are acknowledged');
    else if (!this.awaitsAcknowledgement) {
      this.awaitsAcknowledgement = true;
      clock.after(timing.stopAcknowledgeMs, () =>
        this.finish('unacknowledged updates are left for the next start'),
      );
    }
  }

  whenComplete(done: () => void): void {
    if (this.waiting === undefined) done();
    else this.waiting.push(done);
  }

  complete(): void {
    const { waiting = [] } = this;
    this.waiting = undefined;
    for (const done of waiting) done();
  }

  private stop(attempt: Attempt, graceMs: number): void {
    const verdict = isWaiting(attempt) ? undefined : requeued;
    this.deps.attempts.runner.stop(attempt, 'agentShutdown', graceMs, verdict);
  }

  private finish(reason: string): void {
    const { registration, log, updates } = this.deps;
    // The timers are never cancelled, so one may fire after the shutdown has finished.
    if (!registration.lifecycle.matches('leaving')) return;
    log.info('agent shutting down', {
      reason,
      tasks: this.report,
      unacknowledged: updates.openCount,
    });
    registration.lifecycle.send({ type: 'DRAINED' });
  }
}
