/**
 * Converts the health and readiness checks of a task request to Mesos' `HealthCheck` and
 * `CheckInfo`.
 */
import { MesozooError } from '#protocol/core/errors.ts';
import type { Resources } from '#protocol/resources/resources.ts';
import { toProbe } from '#protocol/tasks/spec/check-kinds.ts';
import { type CheckRequests, NEVER_KILLED, parsePortIndex } from '#protocol/tasks/spec/health.ts';
import type { TaskInfoInput } from './scheduler.ts';

/** One slow request can make a server miss a check with a shorter timeout, so it takes two of those. */
const LONG_TIMEOUT_SECONDS = 20;

/** Throws BAD_REQUEST if a check refers to a port that is not in `ports`. */
export function toMesosChecks(
  { healthCheck: health, readinessCheck }: CheckRequests,
  { ports }: Resources,
): Pick<TaskInfoInput, 'health_check' | 'check'> {
  const readiness = readinessCheck && toCommonFields(readinessCheck, ports);
  const isLongTimeout =
    (readinessCheck?.timeoutSeconds ?? LONG_TIMEOUT_SECONDS) >= LONG_TIMEOUT_SECONDS;
  const failures = readinessCheck?.consecutiveFailures;
  return {
    ...(health && {
      health_check: {
        ...toCommonFields(health, ports),
        consecutive_failures:
          health.consecutiveFailures === 0 ? NEVER_KILLED : health.consecutiveFailures,
        grace_period_seconds: health.gracePeriodSeconds,
      },
    }),
    ...(readiness && {
      check: {
        ...readiness,
        command: readiness.command && { command: readiness.command },
        thresholds: { failures: failures ?? 1, timeouts: failures ?? (isLongTimeout ? 1 : 2) },
      },
    }),
  };
}

function toCommonFields(
  check: NonNullable<CheckRequests['readinessCheck']>,
  ports: Resources['ports'],
): NonNullable<TaskInfoInput['health_check']> {
  const times = {
    delay_seconds: check.delaySeconds,
    interval_seconds: check.intervalSeconds,
    ...(check.startIntervalSeconds && { start_interval_seconds: check.startIntervalSeconds }),
    timeout_seconds: check.timeoutSeconds,
  };
  const probe = toProbe(check);
  switch (probe.kind) {
    case 'command':
      return { ...times, type: 'COMMAND', command: { shell: true, value: probe.settings } };
    case 'argv': {
      const command = { shell: false, value: probe.settings[0] ?? '', arguments: probe.settings };
      return { ...times, type: 'COMMAND', command };
    }
    case 'http': {
      const port = resolvePort(ports, probe.settings.port);
      return { ...times, type: 'HTTP', http: { ...probe.settings, port } };
    }
    case 'tcp':
      return { ...times, type: 'TCP', tcp: { port: resolvePort(ports, probe.settings.port) } };
    default:
      return probe satisfies never;
  }
}

function resolvePort(ports: Resources['ports'], port: number | string = 'PORT0'): number {
  if (typeof port === 'number') return port;
  let index = parsePortIndex(port);
  for (const [first, last] of ports) {
    if (index <= last - first) return first + index;
    index -= last - first + 1;
  }
  throw new MesozooError('BAD_REQUEST', `a check needs ${port}: give the task more ports`);
}
