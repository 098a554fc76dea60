/**
 * The health check and the readiness check of one running attempt: what they find is told in status updates, and an
 * attempt that stays unhealthy is ended. Every update has all results, so the last one is all that a restart needs.
 */
import { type HealthContext, healthMachine } from '../../../../machines/agent/health.ts';
import {
  type CheckResults,
  HEALTH_REASON,
  hasPassed,
  READINESS_REASON,
} from '../../../../protocol/agents/check-results.ts';
import type { HealthCheckInfo } from '../../../../protocol/tasks/spec/health.ts';
import { Lifecycle } from '../../../core/lifecycle.ts';
import type { Timer } from '../../../ports/actor.ts';
import type { Inspection } from '../../../ports/inspection.ts';
import { type Attempt, killGraceMsOf } from '../attempt.ts';
import type { Execution } from '../execution.ts';
import type { Status, StatusUpdates } from '../status-updates.ts';
import {
  type Check,
  type Finding,
  millisecondsOf,
  Prober,
  type ProberDeps,
  withoutResult,
} from './prober.ts';

/** Each update is a write of the quorum: one that flaps gets so many at once, and then one in `UPDATE_COST_MS`. */
const UPDATES_AT_ONCE = 10;
const UPDATE_COST_MS = 5000;
/** Without a master they would fill the journal. */
const UNACKNOWLEDGED_MAX = 4;
const TELL_AGAIN_MS = 1000;

export interface ChecksDeps extends ProberDeps {
  readonly execution: ProberDeps['execution'] & Pick<Execution, 'stop' | 'ageMsOf'>;
  readonly updates: Pick<StatusUpdates, 'note' | 'last' | 'pending'>;
  readonly inspection?: Inspection | undefined;
}

/** Undefined for one that has none, or is being ended. */
export function checksOf(
  attempt: Attempt,
  deps: Omit<ChecksDeps, 'execution'>,
  execution: Execution,
): AttemptChecks | undefined {
  const { health_check, check } = attempt.task!.info;
  if ((health_check ?? check) === undefined || attempt.stopping !== undefined) return undefined;
  return new AttemptChecks({ ...deps, execution }, attempt);
}

export class AttemptChecks {
  private readonly deps: ChecksDeps;
  private readonly attempt: Attempt;
  private readonly probers: Prober[] = [];
  private readonly health: Lifecycle<typeof healthMachine> | undefined;
  private readiness: CheckResults['readiness'];
  private readonly problems: { health?: string; readiness?: string } = {};
  /** Monotonic time by which the updates so far are paid for. */
  private paidAtMs = Number.NEGATIVE_INFINITY;
  private telling: Timer | undefined;

  /** Begins at once, for an attempt that has just started or was found again. */
  constructor(deps: ChecksDeps, attempt: Attempt) {
    this.deps = deps;
    this.attempt = attempt;
    const { health_check: health, check } = attempt.task!.info;
    const told = deps.updates.last(attempt.attemptId)?.checks;
    if (health !== undefined) {
      this.health = this.chartOf(health, told?.failures);
      this.probe(health, (finding) => this.healthFound(finding));
    }
    if (check !== undefined) {
      this.readiness = told?.readiness ?? withoutResult(check.type);
      this.probe({ ...check, command: check.command?.command }, (finding) =>
        this.readinessFound(finding),
      );
    }
  }

  addedTo(status: Status): Status {
    return { ...status, checks: this.results };
  }

  private get results(): CheckResults {
    const { readiness } = this;
    const failures = (this.health?.snapshot().context as HealthContext | undefined)?.failures;
    return { ...(failures !== undefined && { failures }), ...(readiness && { readiness }) };
  }

  stop(): void {
    for (const prober of this.probers) prober.stop();
    this.telling?.cancel();
    this.health?.offer({ type: 'STOPPED' });
  }

  private chartOf(check: HealthCheckInfo, failures: number | undefined) {
    const graceMs = this.leftMsOf(check.grace_period_seconds);
    const input = { graceMs, failuresMax: check.consecutive_failures, failures };
    const value = failures === 0 ? 'healthy' : 'unhealthy';
    return new Lifecycle(healthMachine, {
      id: `health.${this.attempt.attemptId}`,
      clock: this.deps.clock,
      inspection: this.deps.inspection,
      input,
      ...(failures !== undefined && {
        snapshot: healthMachine.resolveState({ value, context: input }),
      }),
    });
  }

  private probe(check: Check, found: (finding: Finding) => void): void {
    const { deps, attempt } = this;
    const prober = new Prober(deps, attempt, check, (finding) => {
      deps.log.debug('check made', { attemptId: attempt.attemptId, found: finding.words });
      // A task that has just ended answers no check: its own end is what will be told.
      if (hasPassed(finding.status) || deps.execution.usageOf(attempt) !== undefined)
        found(finding);
    });
    this.probers.push(prober);
    prober.startAfter(this.leftMsOf(check.delay_seconds));
  }

  /** Of a time that counts from the start of the attempt. */
  private leftMsOf(seconds: number): number {
    const ageMs = Math.max(0, this.deps.execution.ageMsOf(this.attempt));
    return millisecondsOf(seconds - ageMs / 1000);
  }

  private healthFound({ status, words }: Finding): void {
    const { attempt, deps } = this;
    this.health!.offer({ type: hasPassed(status) ? 'PASSED' : 'FAILED' });
    const { failures } = this.results;
    const times = failures === 1 ? 'once' : `${failures} times in a row`;
    const message = `The health check has failed ${times}: ${words}`;
    this.problems.health = failures ? message : undefined;
    this.tell();
    if (!this.health!.matches('failed')) return;
    deps.log.info('unhealthy attempt is killed', { attemptId: attempt.attemptId, failures });
    const advice = 'If the task is only slow, raise --health-grace or --health-timeout';
    const verdict = {
      state: 'TASK_KILLED',
      reason: HEALTH_REASON,
      message: `${message}. ${advice}`,
    } as const;
    deps.execution.stop(attempt, 'failed', killGraceMsOf(attempt), verdict);
  }

  private readinessFound({ status, words }: Finding): void {
    this.readiness = status;
    this.problems.readiness = hasPassed(status) ? undefined : `The readiness check fails: ${words}`;
    this.tell();
  }

  /** What is so now, if it is new: at once, or as soon as the bounds let it. */
  private tell(): void {
    const { updates, clock } = this.deps;
    const { attemptId } = this.attempt;
    const checks = this.results;
    const told = updates.last(attemptId)?.checks ?? {};
    const isHealthNew = checks.failures !== told.failures;
    const isReadinessNew = JSON.stringify(checks.readiness) !== JSON.stringify(told.readiness);
    this.telling?.cancel();
    if (!isHealthNew && !isReadinessNew) return;
    // One more failure is small news, and leaves room for a change.
    const isSmall = !isReadinessNew && Boolean(checks.failures && told.failures);
    const nowMs = clock.monotonicMs();
    const paidAtMs = Math.max(this.paidAtMs, nowMs) + UPDATE_COST_MS;
    const isTooSoon = paidAtMs - nowMs > (UPDATES_AT_ONCE * UPDATE_COST_MS) / (isSmall ? 2 : 1);
    if (isTooSoon || updates.pending(attemptId).length >= UNACKNOWLEDGED_MAX) {
      this.telling = clock.after(TELL_AGAIN_MS, () => this.tell());
      return;
    }
    this.paidAtMs = paidAtMs;
    const message = this.problems.health ?? this.problems.readiness;
    updates.note(attemptId, {
      state: 'TASK_RUNNING',
      reason: isHealthNew ? HEALTH_REASON : READINESS_REASON,
      ...(message !== undefined && { message }),
      checks,
    });
  }
}
