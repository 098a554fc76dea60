/** Runs one check periodically, never two at a time, and enforces its timeout. */

import { type CheckStatus, hasPassed } from '#protocol/tasks/check-results.ts';
import { type MesosProbe, toMesosProbe } from '#protocol/tasks/spec/check-kinds.ts';
import type { HealthCheckInfo } from '#protocol/tasks/spec/health.ts';
import type { Ports, Timer } from '../../ports/actor.ts';
import type { ProbeResult, ProbeTarget } from '../../ports/exec.ts';
import type { LaunchFailure, Processes } from '../../ports/processes.ts';
import type { Attempt } from '../model/attempt.ts';
import type { AttemptControl } from '../model/attempt-control.ts';
import { getTaskAccount } from '../model/task.ts';

/** Mesos allows an interval of zero, with which a check would run in a tight loop. */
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

/** What a health check and a readiness check have in common. */
export type Check = Omit<HealthCheckInfo, 'consecutive_failures' | 'grace_period_seconds'>;
type Settings<Type> = Extract<MesosProbe, { type: Type }>['settings'];

export interface CheckResult {
  readonly status: CheckStatus;
  /** A readable description. It must not contain task output, because every user can read it. */
  readonly description: string;
  readonly timedOut?: boolean;
}

export interface ProberDeps extends Pick<Ports, 'clock' | 'log'> {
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
    // A result may still arrive after its timeout or after `stop`, even while the next check runs.
    const done: Done = (result) => {
      if (this.running === running) this.finish(result);
    };
    const running = this.start(toMesosProbe(this.check), done);
    this.running = running;
    // As in Mesos, a timeout of 0 means that the check may take any time.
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
    // An obstacle on our side tends to last, so we log it once and not at every interval.
    const failure = 'failure' in result ? result.failure : undefined;
    if (failure !== undefined && failure !== this.lastFailure)
      this.deps.log.warn('cannot run check', {
        attemptId: this.attempt.attemptId,
        failure,
      });
    this.lastFailure = failure;
    if ('status' in result) this.found(result);
  }

  private start(probe: MesosProbe, done: Done): { cancel(): void } {
    switch (probe.type) {
      case 'COMMAND':
        return this.runCommand(probe.settings, done);
      case 'HTTP':
        return this.requestPage(probe.settings, done);
      case 'TCP':
        return this.openPort(probe.settings, done);
      default:
        return probe satisfies never;
    }
  }

  private runCommand(settings: Settings<'COMMAND'>, done: Done): { cancel(): void } {
    const { shell, value, arguments: argv = [], environment } = settings;
    const variables = environment?.variables ?? [];
    const spec = {
      // As in Mesos, `value` is the program, and `arguments` begins with its name.
      argv: shell ? ['/bin/sh', '-c', value] : [value, ...argv.slice(1)],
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

  private requestPage(settings: Settings<'HTTP'>, done: Done): { cancel(): void } {
    const { port, path = '/', scheme, headers } = settings;
    const http = { path, isSecure: scheme === 'https', headers };
    return this.connect(settings, { http }, (result) => {
      if ('failure' in result) done(result);
      else if ('refused' in result)
        done({ status: withoutResult('HTTP'), description: formatRefusal(port, result.refused) });
      else
        done({
          status: { type: 'HTTP', http: { status_code: result.statusCode } },
          description: `port ${port} answered with HTTP status ${result.statusCode}`,
        });
    });
  }

  private openPort(settings: Settings<'TCP'>, done: Done): { cancel(): void } {
    const { port } = settings;
    return this.connect(settings, {}, (result) => {
      if ('failure' in result) return done(result);
      const isRefused = 'refused' in result;
      done({
        status: { type: 'TCP', tcp: { succeeded: !isRefused } },
        description: isRefused ? formatRefusal(port, result.refused) : `port ${port} is open`,
      });
    });
  }

  private connect(
    { port, protocol }: Settings<'TCP'>,
    request: Pick<ProbeTarget, 'http'>,
    done: (result: ProbeResult) => void,
  ): { cancel(): void } {
    const { runner, clock, ip } = this.deps;
    const own = { host: protocol === 'IPv6' ? '::1' : '127.0.0.1', port };
    // A container with a network of its own has another address, which we may not know yet.
    const address = runner.resolveAddress(this.attempt, own);
    if (address === undefined)
      return clock.after(0, () => done({ failure: 'its address is not known' }));
    // The task shares the host's network if its address was not translated. A server that listens
    // only on the agent's address then refuses connections on loopback, so we try that address too.
    const fallbackHost = address === own && ip !== '127.0.0.1' ? ip : undefined;
    return this.probe({ ...address, ...request }, fallbackHost, done);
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

function formatRefusal(port: number, code: string): string {
  return `port ${port} does not answer (${code})`;
}

/** The status of a check that has got no answer. Mesos expects the field of its type, empty. */
export function withoutResult(type: CheckStatus['type']): CheckStatus {
  return { type, [type.toLowerCase()]: {} };
}

/** Converts seconds to a delay within the range of a timer. */
export function toTimerMs(seconds: number): number {
  return Math.min(WAIT_MAX_MS, Math.max(0, seconds * 1000));
}
