/** Carries out one check again and again, never two at a time, and ends one that hangs. */
import type { CheckStatus } from '../../../../protocol/agents/check-results.ts';
import type { HealthCheckInfo } from '../../../../protocol/tasks/spec/health.ts';
import type { Clock, Logger, Timer } from '../../../ports/actor.ts';
import type { LaunchFailure, Processes } from '../../../ports/processes.ts';
import type { Attempt } from '../attempt.ts';
import type { Execution } from '../execution.ts';

const INTERVAL_MIN_MS = 100;
/** Timers of the real clock hold no more. */
const WAIT_MAX_MS = 2 ** 31 - 1;
/** A timer that is so late says that the agent stood still: the answer may be waiting behind it. */
const STOOD_STILL_MS = 1000;

export type Check = Omit<HealthCheckInfo, 'consecutive_failures' | 'grace_period_seconds'>;

export interface Finding {
  readonly status: CheckStatus;
  /** For people, and without anything that the task has written: everybody may read it. */
  readonly words: string;
}

export interface ProberDeps {
  readonly clock: Clock;
  readonly log: Logger;
  readonly processes: Pick<Processes, 'probe'>;
  readonly execution: Pick<Execution, 'runInside' | 'addressOf' | 'usageOf'>;
}

type Done = (result: Finding | LaunchFailure) => void;

export class Prober {
  private readonly deps: ProberDeps;
  private readonly attempt: Attempt;
  private readonly check: Check;
  private readonly found: (finding: Finding) => void;
  private timer: Timer | undefined;
  private running: { cancel(): void } | undefined;
  private lastFailure: string | undefined;

  /** `found` is not called for a check that could not be made: that is not the task's fault. */
  constructor(deps: ProberDeps, attempt: Attempt, check: Check, found: Prober['found']) {
    this.deps = deps;
    this.attempt = attempt;
    this.check = check;
    this.found = found;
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
    const dueMs = clock.monotonicMs() + millisecondsOf(seconds);
    this.timer = clock.after(millisecondsOf(seconds), () =>
      done(
        clock.monotonicMs() - dueMs > STOOD_STILL_MS
          ? { failure: 'the agent stood still' }
          : { status: withoutResult(type), words: `timed out after ${seconds} s` },
      ),
    );
  }

  private finish(result: Finding | LaunchFailure): void {
    this.stop();
    this.startAfter(Math.max(INTERVAL_MIN_MS, millisecondsOf(this.check.interval_seconds)));
    const failure = 'failure' in result ? result.failure : undefined;
    if (failure !== undefined && failure !== this.lastFailure)
      this.deps.log.warn('check could not be made', {
        attemptId: this.attempt.attemptId,
        failure,
      });
    this.lastFailure = failure;
    if ('status' in result) this.found(result);
  }

  private runCommand(done: Done): { cancel(): void } {
    const { shell, value, arguments: words = [], environment } = this.check.command!;
    const variables = environment?.variables ?? [];
    const spec = {
      argv: shell ? ['/bin/sh', '-c', value] : [value, ...words.slice(1)],
      env: Object.fromEntries(variables.map(({ name, value = '' }) => [name, value])),
      isSilent: true,
    };
    const command = this.deps.execution.runInside(this.attempt, spec, {
      output: () => undefined,
      drained: () => undefined,
      ended: (end) =>
        done(
          'failure' in end
            ? end
            : {
                status: { type: 'COMMAND', command: { exit_code: end.exitCode } },
                words: `the command exited with status ${end.exitCode}`,
              },
        ),
    });
    command.end();
    return { cancel: () => command.destroy() };
  }

  private connect(done: Done): { cancel(): void } {
    const { execution, processes, clock } = this.deps;
    const { type } = this.check;
    const http = type === 'HTTP' ? this.check.http : undefined;
    const { port, protocol } = http ?? this.check.tcp!;
    const loopback = protocol === 'IPv6' ? '::1' : '127.0.0.1';
    const address = execution.addressOf(this.attempt, { host: loopback, port });
    if (address === undefined)
      return clock.after(0, () => done({ failure: 'its address is not known' }));
    const get = http && { http: { path: http.path ?? '/', isSecure: http.scheme === 'https' } };
    return processes.probe({ ...address, ...get }, (result) => {
      if ('failure' in result) done(result);
      else if ('refused' in result)
        done({
          status: http ? withoutResult(type) : { type, tcp: { succeeded: false } },
          words: `port ${port} does not answer (${result.refused})`,
        });
      else if (http)
        done({
          status: { type, http: { status_code: result.statusCode } },
          words: `port ${port} answered with HTTP status ${result.statusCode}`,
        });
      else done({ status: { type, tcp: { succeeded: true } }, words: `port ${port} is open` });
    });
  }
}

export function withoutResult(type: CheckStatus['type']): CheckStatus {
  return { type, [type.toLowerCase()]: {} };
}

/** As a timer can hold it. */
export function millisecondsOf(seconds: number): number {
  return Math.min(WAIT_MAX_MS, Math.max(0, seconds * 1000));
}
