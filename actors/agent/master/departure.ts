/** An agent's stop in good order: what becomes of its attempts, and how long it waits for them and for the master. */
import type { Clock, Logger } from '../../ports/actor.ts';
import { killGraceMsOf } from '../attempts/attempt.ts';
import type { Attempts } from '../attempts/attempts.ts';
import type { Verdict } from '../attempts/checkpoint/records.ts';
import type { StatusUpdates } from '../attempts/status-updates.ts';
import type { AgentTiming } from '../options.ts';
import type { Registration } from './registration.ts';

/** `keep`: they run on, and the next agent process finds them. `requeue`: they end here, and start again where there is room. */
export type TasksAtStop = 'keep' | 'requeue' | 'end';

/** Numbers of attempts. */
export interface StopReport {
  readonly ended: number;
  readonly running: number;
}

const handedBack: Verdict = {
  state: 'TASK_LOST',
  reason: 'REASON_AGENT_RESTARTED',
  message: 'The agent was stopped, and its tasks cannot run on without it',
};

export interface DepartureDeps {
  readonly clock: Clock;
  readonly log: Logger;
  readonly timing: AgentTiming;
  readonly attempts: Attempts;
  readonly updates: StatusUpdates;
  readonly registration: Registration;
}

export class Departure {
  private readonly deps: DepartureDeps;
  private readonly tasks: TasksAtStop;
  /** Undefined once the agent has gone. */
  private waiting: (() => void)[] | undefined = [];
  private awaitsAcknowledgement = false;
  private ended = 0;

  constructor(deps: DepartureDeps, tasks: TasksAtStop) {
    this.deps = deps;
    this.tasks = tasks;
  }

  get report(): StopReport {
    return { ended: this.ended, running: [...this.deps.attempts.live()].length };
  }

  /** Whether the master is to wait for the agent. */
  get restarts(): boolean {
    return this.tasks === 'keep' && this.report.running > 0;
  }

  begin(): void {
    const { attempts, timing, clock } = this.deps;
    attempts.admitNoMore();
    const live = [...attempts.live()];
    if (this.tasks !== 'keep') this.ended = live.filter(({ started }) => started).length;
    for (const attempt of live) {
      // What has not been begun had better run elsewhere than wait here.
      if (this.tasks === 'keep' && !attempt.lifecycle.matches('checkpointing')) continue;
      const graceMs = Math.min(timing.stopGraceMaxMs, killGraceMsOf(attempt));
      const isHandedBack = this.tasks === 'requeue' && !attempt.lifecycle.matches('checkpointing');
      attempts.execution.stop(
        attempt,
        'agentStops',
        graceMs,
        isHandedBack ? handedBack : undefined,
      );
    }
    const forceMs = timing.stopGraceMaxMs + 2 * timing.stopAcknowledgeMs;
    clock.after(forceMs, () => this.finish('attempts are still there at the end'));
  }

  endTurn(): void {
    const { attempts, updates, clock, timing } = this.deps;
    for (const { lifecycle } of attempts.live())
      if (this.tasks !== 'keep' || !lifecycle.matches('running')) return;
    if (updates.openCount === 0) this.finish('all updates are acknowledged');
    else if (!this.awaitsAcknowledgement) {
      this.awaitsAcknowledgement = true;
      clock.after(timing.stopAcknowledgeMs, () => this.finish('updates wait for the next start'));
    }
  }

  whenGone(done: () => void): void {
    if (this.waiting === undefined) done();
    else this.waiting.push(done);
  }

  gone(): void {
    const { waiting = [] } = this;
    this.waiting = undefined;
    for (const done of waiting) done();
  }

  private finish(why: string): void {
    const { registration, log, updates } = this.deps;
    if (!registration.lifecycle.matches('leaving')) return;
    log.info('agent leaves', { why, tasks: this.report, unacknowledged: updates.openCount });
    registration.lifecycle.send({ type: 'DRAINED' });
  }
}
