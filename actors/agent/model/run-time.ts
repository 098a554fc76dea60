/**
 * Measures how long an attempt has run. The wall clock can be changed at any time, and the
 * monotonic clock restarts with each agent process, so this uses the host's uptime.
 */
import type { Clock } from '../../ports/actor.ts';
import type { ProcessEnd } from '../../ports/processes.ts';
import type { Status } from './status.ts';

/** A smaller difference between the clocks is drift or rounding. */
const JUMP_MS = 1000;

export interface Uptime {
  /** Changes with each boot of the host. */
  readonly bootId: string;
  /** Does not advance while the host, and with it its tasks, is suspended. */
  readonly ms: number;
}

/** Keeps the host's uptime across a power cut, which leaves no other trace of when tasks ended. */
export interface UptimeRecord {
  /** What an earlier agent process saved last. */
  readonly previous: Uptime | undefined;
  /** Called often while attempts run. May skip a call, and ignores failures. */
  save(): void;
}

export interface Moment {
  /** Wall time. */
  readonly atMs: number;
  /** Absent if the agent has no uptime source. The wall clock is used then. */
  readonly uptime?: Uptime | undefined;
}

export function getMoment(clock: Clock, uptime?: () => Uptime): Moment {
  return { atMs: clock.wallMs(), ...(uptime && { uptime: uptime() }) };
}

export function elapsedMs(from: Moment, to: Moment): number {
  if (from.uptime && to.uptime?.bootId === from.uptime.bootId) return to.uptime.ms - from.uptime.ms;
  return to.atMs - from.atMs;
}

/**
 * Corrects an attempt's terminal status for a reboot, an exit while the agent was down, or a change
 * of the wall clock. `lastSeen` is the last uptime that an earlier agent process recorded.
 */
export function withTimes(
  status: Status,
  end: ProcessEnd,
  started: Moment,
  now: Moment,
  lastSeen?: Uptime,
): Status {
  if (end.kind === 'vanished' && end.atMs === undefined) {
    const isRebooted = started.uptime !== undefined && started.uptime.bootId !== now.uptime?.bootId;
    if (!isRebooted) return status;
    // The time for which the host was down is not run time.
    const isKnown = lastSeen?.bootId === started.uptime.bootId;
    const ranMs = isKnown ? Math.max(0, lastSeen.ms - started.uptime.ms) : 0;
    const timed = { ...status, atMs: Math.round(Math.min(now.atMs, started.atMs + ranMs)) };
    if (status.state !== 'TASK_LOST') return timed;
    return {
      ...timed,
      reason: 'REASON_AGENT_RESTARTED',
      message: 'The host was rebooted while the task was running',
      // An attempt that the agent was stopping before the reboot has another reason.
      ...(status.reason === 'REASON_EXIT_UNKNOWN' && { hostCrashed: true }),
    };
  }
  const sinceStartMs = elapsedMs(started, now);
  const jumpMs = now.atMs - started.atMs - sinceStartMs;
  // The exit time may have been recorded before or after the clock was changed.
  const notedAgoMs = now.atMs - (end.atMs ?? now.atMs);
  const isPossible = (ms: number) => ms >= 0 && ms <= sinceStartMs + JUMP_MS;
  const agoMs = Math.min(sinceStartMs, [notedAgoMs, notedAgoMs - jumpMs].find(isPossible) ?? 0);
  const wallSeconds = Math.round(sinceStartMs - agoMs) / 1000;
  return {
    ...status,
    ...(agoMs > JUMP_MS && { atMs: Math.round(now.atMs - agoMs) }),
    ...(Math.abs(jumpMs) > JUMP_MS && { used: { cpuSeconds: 0, ...status.used, wallSeconds } }),
  };
}
