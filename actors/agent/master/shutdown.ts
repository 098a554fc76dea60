/**
 * Graceful shutdown of an agent: keeps its attempts or stops them (attempt-stopper.ts), and then
 * waits a limited time for the master's acknowledgements.
 */

import type { Clock, Logger } from '../../ports/actor.ts';
import type { AttemptManager } from '../attempts/attempt-manager.ts';
import { type Attempt, isUnderWay, isWaiting } from '../model/attempt.ts';
import type { AgentTiming, TasksAtStop } from '../model/options.ts';
import { requeued } from '../model/status.ts';
import type { StatusUpdateManager } from '../status-updates/status-update-manager.ts';
import { AttemptStopper, type AttemptStopperDeps } from './attempt-stopper.ts';
import type { Registration } from './registration.ts';

/** The numbers of attempts that the shutdown ended, and left running. */
export interface ShutdownReport {
  readonly ended: number;
  readonly running: number;
  /** The instances of services that needed SIGKILL, if any did. */
  readonly killed?: readonly { readonly name: string; readonly graceSeconds: number }[];
}

/** A process may survive even SIGKILL, as on a hung file system. We then exit without its end. */
export const GIVE_UP_MS = 6_000;

export interface ShutdownDeps extends Pick<AttemptStopperDeps, 'catalog' | 'host' | 'asksMaster'> {
  readonly clock: Clock;
  readonly log: Logger;
  readonly timing: AgentTiming;
  readonly attempts: AttemptManager;
  readonly updates: StatusUpdateManager;
  readonly registration: Registration;
}

export class Shutdown {
  /** Undefined if the attempts keep running. */
  stopper: AttemptStopper | undefined;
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
    const killed = this.stopper?.listKilled() ?? [];
    return { ended: this.ended, running, ...(killed.length > 0 && { killed }) };
  }

  /** Whether the master should expect the agent back. */
  get restarts(): boolean {
    return this.tasks === 'keep' && this.report.running > 0;
  }

  begin(): void {
    const { attempts, timing, clock } = this.deps;
    attempts.stopAdmitting();
    const live = [...attempts.live()];
    if (this.tasks !== 'keep') this.ended = live.filter(({ started }) => started).length;
    const begun = live.filter((attempt) => !isWaiting(attempt));
    // An attempt that has not begun to launch is always released, so that it can run elsewhere.
    for (const attempt of live) if (isWaiting(attempt)) this.stop(attempt, 0);
    const onDone = () =>
      clock.after(GIVE_UP_MS, () => this.finish('timed out waiting for attempts'));
    if (this.tasks === 'keep') onDone();
    else {
      const stop = this.stop.bind(this);
      const deps = { ...this.deps, warningMsMax: timing.warningMsMax, stop, onDone };
      this.stopper = new AttemptStopper(deps, begun);
      this.stopper.run();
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

  private stop(attempt: Attempt, graceMs: number, warningMs = 0): void {
    const { runner } = this.deps.attempts;
    const verdict = isWaiting(attempt) ? undefined : requeued;
    if (warningMs > 0) runner.evict(attempt, graceMs, warningMs, 'agentShutdown', verdict);
    else runner.stop(attempt, 'agentShutdown', graceMs, verdict);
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
