/**
 * Runs the health check and the readiness check of one attempt. Results are reported in status
 * updates, and an attempt that stays unhealthy is killed. Every update carries all results, so
 * recovery needs only the last one.
 */

import { type HealthContext, healthMachine } from '#machines/agent/health.ts';
import { WORKER_PROGRAM } from '#protocol/services/spec/worker-command.ts';
import {
  type CheckResults,
  HEALTH_REASON,
  hasPassed,
  READINESS_REASON,
} from '#protocol/tasks/check-results.ts';
import type { HealthCheckInfo } from '#protocol/tasks/spec/health.ts';
import { Lifecycle } from '../../core/lifecycle.ts';
import type { Timer } from '../../ports/actor.ts';
import type { Inspection } from '../../ports/inspection.ts';
import { type Attempt, getKillGraceMs } from '../model/attempt.ts';
import type { AttemptControl } from '../model/attempt-control.ts';
import type { Status } from '../model/status.ts';
import type { StatusUpdateManager } from '../status-updates/status-update-manager.ts';
import {
  type Check,
  type CheckResult,
  Prober,
  type ProberDeps,
  toTimerMs,
  withoutResult,
} from './prober.ts';

/**
 * Each update costs a quorum write, so a flapping task is rate limited: this burst, then one per
 * `UPDATE_COST_MS`.
 */
const UPDATES_AT_ONCE = 10;
const UPDATE_COST_MS = 5000;
/** Keeps updates from filling the journal while no master acknowledges them. */
const UNACKNOWLEDGED_MAX = 4;
const REPORT_RETRY_MS = 1000;

interface Failure {
  readonly message: string;
  readonly timedOut: boolean;
}

export interface ChecksDeps extends ProberDeps {
  readonly runner: ProberDeps['runner'] & Pick<AttemptControl, 'stop' | 'getAgeMs'>;
  readonly updates: Pick<StatusUpdateManager, 'create' | 'last' | 'pending'>;
  readonly inspection?: Inspection | undefined;
}

/** Returns undefined if the attempt has no checks or is being stopped. */
export function startChecks(
  attempt: Attempt,
  deps: Omit<ChecksDeps, 'runner'>,
  runner: AttemptControl,
): AttemptChecks | undefined {
  const { health_check, check } = attempt.task!.info;
  if ((health_check ?? check) === undefined || attempt.stopping !== undefined) return undefined;
  return new AttemptChecks({ ...deps, runner }, attempt);
}

export class AttemptChecks {
  private readonly deps: ChecksDeps;
  private readonly attempt: Attempt;
  private readonly probers: Prober[] = [];
  private readonly health: Lifecycle<typeof healthMachine> | undefined;
  private readiness: CheckResults['readiness'];
  private readinessFailures = 0;
  private readonly failing: { health?: Failure; readiness?: Failure } = {};
  /** The rate limiter's state: the monotonic time at which the updates so far are paid off. */
  private paidAtMs = Number.NEGATIVE_INFINITY;
  private reportTimer: Timer | undefined;

  /** Starts the checks of an attempt that has just started or been recovered. */
  constructor(deps: ChecksDeps, attempt: Attempt) {
    this.deps = deps;
    this.attempt = attempt;
    const { health_check: health, check } = attempt.task!.info;
    // After a restart of the agent we go on from the last update. Otherwise a healthy task would get
    // a new grace period, and a ready one would be reported as not ready.
    const reported = deps.updates.last(attempt.attemptId)?.checks;
    if (health !== undefined) {
      this.health = this.createChart(health, reported?.failures);
      this.probe(health, (result) => this.onHealthResult(result));
    }
    if (check !== undefined) {
      this.readiness = reported?.readiness ?? withoutResult(check.type);
      // Mesos nests the command of a readiness check one level deeper than that of a health check.
      this.probe({ ...check, command: check.command?.command }, (result) =>
        this.onReadinessResult(result),
      );
    }
  }

  withResults(status: Status): Status {
    return { ...status, checks: this.results };
  }

  private get results(): CheckResults {
    const { readiness, failure } = this;
    // `failures` is undefined without a health check, and until the check has passed once or has
    // failed after its grace period.
    const failures = (this.health?.snapshot().context as HealthContext | undefined)?.failures;
    return {
      ...(failures !== undefined && { failures }),
      ...(readiness && { readiness }),
      ...(failure && { timedOut: failure.timedOut }),
    };
  }

  /** A check that has failed outright says more than one that has timed out. */
  private get failure(): Failure | undefined {
    const { health, readiness } = this.failing;
    return [health, readiness].find((one) => one?.timedOut === false) ?? health ?? readiness;
  }

  stop(): void {
    for (const prober of this.probers) prober.stop();
    this.reportTimer?.cancel();
    this.health?.trySend({ type: 'STOPPED' });
  }

  private createChart(check: HealthCheckInfo, failures: number | undefined) {
    const graceMs = this.getRemainingMs(check.grace_period_seconds);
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

  private probe(check: Check, found: (result: CheckResult) => void): void {
    const { deps, attempt } = this;
    const prober = new Prober(deps, attempt, check, (result) => {
      deps.log.debug('check made', { attemptId: attempt.attemptId, found: result.description });
      // Ignore a failure if the task has just exited: its own exit status will be reported.
      if (hasPassed(result.status) || deps.runner.getUsage(attempt) !== undefined) found(result);
    });
    this.probers.push(prober);
    prober.startAfter(this.getRemainingMs(check.delay_seconds));
  }

  /** Returns the remainder of a period that began when the attempt started. */
  private getRemainingMs(seconds: number): number {
    const ageMs = Math.max(0, this.deps.runner.getAgeMs(this.attempt));
    return toTimerMs(seconds - ageMs / 1000);
  }

  private onHealthResult({ status, description, timedOut = false }: CheckResult): void {
    const { attempt, deps } = this;
    this.health!.trySend({ type: hasPassed(status) ? 'PASSED' : 'FAILED' });
    const { failures } = this.results;
    const times = failures === 1 ? 'once' : `${failures} times in a row`;
    const message = `The health check has failed ${times}: ${description}`;
    const isFatal = this.health!.matches('failed');
    // A task that is being killed must not pass for one that is merely busy.
    this.failing.health = failures
      ? {
          message: `${message}${isFatal ? '; the task is stopped' : ''}`,
          timedOut: timedOut && !isFatal,
        }
      : undefined;
    this.report();
    if (!isFatal) return;
    deps.log.info('killing unhealthy attempt', { attemptId: attempt.attemptId, failures });
    const advice =
      "If the task is only slow, raise the check's gracePeriodSeconds or timeoutSeconds (with submit: --health-grace, --health-timeout)";
    const verdict = {
      state: 'TASK_KILLED',
      reason: HEALTH_REASON,
      message: `${message}. ${advice}`,
    } as const;
    deps.runner.stop(attempt, 'failed', getKillGraceMs(attempt), verdict);
  }

  private onReadinessResult({ status, description, timedOut = false }: CheckResult): void {
    const { failures = 1, timeouts = 1 } = this.attempt.task!.info.check!.thresholds ?? {};
    this.readinessFailures = hasPassed(status) ? 0 : this.readinessFailures + 1;
    const threshold = timedOut ? timeouts : failures;
    // A ready task stays ready until it has failed often enough in a row, so that one slow answer
    // does not take it out of discovery. Any other result counts at once.
    if (hasPassed(this.readiness!) && this.readinessFailures < threshold && !hasPassed(status))
      return;
    this.readiness = status;
    // The check of a worker is ours, and its command would mean nothing to the user.
    const message =
      this.attempt.task!.info.command?.value === WORKER_PROGRAM
        ? 'The worker is still loading its functions, or the cluster has yet to accept them'
        : `The readiness check fails: ${description}`;
    this.failing.readiness = hasPassed(status) ? undefined : { message, timedOut };
    this.report();
  }

  /** Reports the results if they have changed: immediately, or as soon as the limits allow. */
  private report(): void {
    const { updates, clock } = this.deps;
    const { attemptId } = this.attempt;
    const checks = this.results;
    const reported = updates.last(attemptId)?.checks ?? {};
    const message = this.failure?.message;
    // Mesos sends no update when a timeout follows a refused connection, but services need one.
    const isTimeoutNew =
      this.attempt.task!.info.check?.thresholds !== undefined &&
      Boolean(checks.timedOut) !== Boolean(reported.timedOut);
    const isHealthNew = checks.failures !== reported.failures;
    const isReadinessNew =
      isTimeoutNew || JSON.stringify(checks.readiness) !== JSON.stringify(reported.readiness);
    this.reportTimer?.cancel();
    if (!isHealthNew && !isReadinessNew) return;
    // A mere increase of the failure count gets half the burst, which leaves capacity for a real
    // change.
    const isSmall = !isReadinessNew && Boolean(checks.failures && reported.failures);
    // Each update adds its cost to a debt that time pays off. We hold an update back while the debt
    // would exceed the burst, and then report the results of that later moment.
    const nowMs = clock.monotonicMs();
    const paidAtMs = Math.max(this.paidAtMs, nowMs) + UPDATE_COST_MS;
    const isTooSoon = paidAtMs - nowMs > (UPDATES_AT_ONCE * UPDATE_COST_MS) / (isSmall ? 2 : 1);
    if (isTooSoon || updates.pending(attemptId).length >= UNACKNOWLEDGED_MAX) {
      this.reportTimer = clock.after(REPORT_RETRY_MS, () => this.report());
      return;
    }
    this.paidAtMs = paidAtMs;
    updates.create(attemptId, {
      state: 'TASK_RUNNING',
      reason: isHealthNew ? HEALTH_REASON : READINESS_REASON,
      ...(message !== undefined && { message }),
      checks,
    });
  }
}
