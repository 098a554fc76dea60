/** Runs one check periodically, never two at a time, and enforces its timeout. */

import { type CheckStatus, hasPassed } from '#protocol/tasks/check-results.ts';
import type { HealthCheckInfo } from '#protocol/tasks/spec/health.ts';
import type { Clock, Logger, Timer } from '../../ports/actor.ts';
import type { ProbeResult, ProbeTarget } from '../../ports/exec.ts';
import type { LaunchFailure, Processes } from '../../ports/processes.ts';
import type { Attempt } from '../model/attempt.ts';
import type { AttemptControl } from '../model/attempt-control.ts';
import { getTaskAccount } from '../model/task.ts';

const INTERVAL_MIN_MS = 100;
/** The longest delay that Node's timers support. */
const WAIT_MAX_MS = 2 ** 31 - 1;
/**
 * A timeout that fires this late means that the agent was paused, and the result may be queued
 * behind it.
 */
const PAUSE_THRESHOLD_MS = 1000;
/** The start interval grows to the normal one, so that a task that never passes costs little. */
const START_INTERVAL_GROWTH = 1.05;

export type Check = Omit<HealthCheckInfo, 'consecutive_failures' | 'grace_period_seconds'>;

export interface CheckResult {
  readonly status: CheckStatus;
  /** A readable description. It must not contain task output, because every user can read it. */
  readonly description: string;
  readonly timedOut?: boolean;
}

export interface ProberDeps {
  readonly clock: Clock;
  readonly log: Logger;
  /** The address at which other hosts reach the agent's tasks. */
  readonly ip?: string | undefined;
  readonly processes: Pick<Processes, 'probe'>;
  readonly runner: Pick<AttemptControl, 'execInTask' | 'resolveAddress' | 'getUsage'>;
}

type Done = (result: CheckResult | LaunchFailure) => void;

export class Prober {
  private readonly deps: ProberDeps;
  private readonly attempt: Attempt;
  private readonly check: Check;
  private readonly found: (result: CheckResult) => void;
  private timer: Timer | undefined;
  private running: { cancel(): void } | undefined;
  private lastFailure: string | undefined;
  /** Infinite after the first success. */
  private startIntervalSeconds: number;

  /**
   * `found` is not called if the agent could not run the check, since that is not the task's fault.
   */
  constructor(deps: ProberDeps, attempt: Attempt, check: Check, found: Prober['found']) {
    this.deps = deps;
    this.attempt = attempt;
    this.check = check;
    this.found = found;
    this.startIntervalSeconds = check.start_interval_seconds ?? Number.POSITIVE_INFINITY;
  }

  startAfter(delayMs: number): void {
    this.timer = this.deps.clock.after(delayMs, () => this.run());
  }

  stop(): void {
    this.timer?.cancel();
    this.running?.cancel();
    this.running = undefined;
  }

  private run(): void {
    const { clock } = this.deps;
    const { type, timeout_seconds: seconds } = this.check;
    const done: Done = (result) => {
      if (this.running === running) this.finish(result);
    };
    const running = type === 'COMMAND' ? this.runCommand(done) : this.connect(done);
    this.running = running;
    if (seconds === 0) return;
    const dueMs = clock.monotonicMs() + toTimerMs(seconds);
    this.timer = clock.after(toTimerMs(seconds), () =>
      done(
        clock.monotonicMs() - dueMs > PAUSE_THRESHOLD_MS
          ? { failure: 'the agent was paused' }
          : {
              status: withoutResult(type),
              description: `timed out after ${seconds} s`,
              timedOut: true,
            },
      ),
    );
  }

  private finish(result: CheckResult | LaunchFailure): void {
    this.stop();
    if ('status' in result && hasPassed(result.status))
      this.startIntervalSeconds = Number.POSITIVE_INFINITY;
    const intervalSeconds = Math.min(this.startIntervalSeconds, this.check.interval_seconds);
    this.startIntervalSeconds *= START_INTERVAL_GROWTH;
    this.startAfter(Math.max(INTERVAL_MIN_MS, toTimerMs(intervalSeconds)));
    const failure = 'failure' in result ? result.failure : undefined;
    if (failure !== undefined && failure !== this.lastFailure)
      this.deps.log.warn('cannot run check', {
        attemptId: this.attempt.attemptId,
        failure,
      });
    this.lastFailure = failure;
    if ('status' in result) this.found(result);
  }

  private runCommand(done: Done): { cancel(): void } {
    const { shell, value, arguments: description = [], environment } = this.check.command!;
    const variables = environment?.variables ?? [];
    const spec = {
      argv: shell ? ['/bin/sh', '-c', value] : [value, ...description.slice(1)],
      env: Object.fromEntries(variables.map(({ name, value = '' }) => [name, value])),
      isSilent: true,
      isCheck: true,
    };
    const command = this.deps.runner.execInTask(this.attempt, spec, {
      output: () => undefined,
      drained: () => undefined,
      ended: (end) =>
        done(
          'failure' in end
            ? end
            : {
                status: { type: 'COMMAND', command: { exit_code: end.exitCode } },
                description: `the command exited with status ${end.exitCode}`,
              },
        ),
    });
    command.end();
    return { cancel: () => command.destroy() };
  }

  private connect(done: Done): { cancel(): void } {
    const { runner, clock, ip } = this.deps;
    const { type } = this.check;
    const http = type === 'HTTP' ? this.check.http : undefined;
    const { port, protocol } = http ?? this.check.tcp!;
    const loopback = protocol === 'IPv6' ? '::1' : '127.0.0.1';
    const own = { host: loopback, port };
    const address = runner.resolveAddress(this.attempt, own);
    if (address === undefined)
      return clock.after(0, () => done({ failure: 'its address is not known' }));
    const get = http && {
      http: { path: http.path ?? '/', isSecure: http.scheme === 'https', headers: http.headers },
    };
    // A server that listens only on the agent's address refuses connections on loopback.
    const fallbackHost = address === own && ip !== '127.0.0.1' ? ip : undefined;
    return this.probe({ ...address, ...get }, fallbackHost, (result) => {
      if ('failure' in result) done(result);
      else if ('refused' in result)
        done({
          status: http ? withoutResult(type) : { type, tcp: { succeeded: false } },
          description: `port ${port} does not answer (${result.refused})`,
        });
      else if (http)
        done({
          status: { type, http: { status_code: result.statusCode } },
          description: `port ${port} answered with HTTP status ${result.statusCode}`,
        });
      else
        done({ status: { type, tcp: { succeeded: true } }, description: `port ${port} is open` });
    });
  }

  private probe(
    target: ProbeTarget,
    fallbackHost: string | undefined,
    done: (result: ProbeResult) => void,
  ): { cancel(): void } {
    const { processes } = this.deps;
    const account = getTaskAccount(this.attempt.task!);
    let running = processes.probe(account, target, (result) => {
      if (fallbackHost !== undefined && 'refused' in result && result.refused === 'ECONNREFUSED')
        running = processes.probe(account, { ...target, host: fallbackHost }, done);
      else done(result);
    });
    return { cancel: () => running.cancel() };
  }
}

export function withoutResult(type: CheckStatus['type']): CheckStatus {
  return { type, [type.toLowerCase()]: {} };
}

/** Converts seconds to a delay within the range of a timer. */
export function toTimerMs(seconds: number): number {
  return Math.min(WAIT_MAX_MS, Math.max(0, seconds * 1000));
}
