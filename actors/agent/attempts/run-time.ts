/**
 * How long an attempt has run. The wall clock may be set at any time, and the agent's monotonic clock begins again with
 * each agent process: so it is measured by the time since the machine was booted.
 */
import type { Clock } from '../../ports/actor.ts';
import type { ProcessEnd } from '../../ports/processes.ts';
import type { Status } from './status-updates.ts';

/** Less is drift, or rounding. */
const JUMP_MS = 1000;

export interface Uptime {
  /** Another one after each boot of the machine. */
  readonly bootId: string;
  /** Stands still while the machine is suspended, as its tasks do. */
  readonly ms: number;
}

export interface Moment {
  /** Wall time. */
  readonly atMs: number;
  /** Journals of earlier versions do not have it: the wall clock is believed then. */
  readonly uptime?: Uptime | undefined;
}

export function momentOf(clock: Clock, uptime?: () => Uptime): Moment {
  return { atMs: clock.wallMs(), ...(uptime && { uptime: uptime() }) };
}

export function elapsedMs(from: Moment, to: Moment): number {
  if (from.uptime && to.uptime?.bootId === from.uptime.bootId) return to.uptime.ms - from.uptime.ms;
  return to.atMs - from.atMs;
}

/** The last status of an attempt, with what the clocks add: a reboot, an end while no agent looked, a clock that was set. */
export function withTimes(status: Status, end: ProcessEnd, started: Moment, now: Moment): Status {
  if (end.kind === 'vanished') {
    const isRebooted = started.uptime !== undefined && started.uptime.bootId !== now.uptime?.bootId;
    if (!isRebooted || status.state !== 'TASK_LOST') return status;
    return {
      ...status,
      reason: 'REASON_AGENT_RESTARTED',
      message: 'The machine was restarted while it ran',
    };
  }
  const sinceStartMs = elapsedMs(started, now);
  const jumpMs = now.atMs - started.atMs - sinceStartMs;
  // The end was noted by the clock as it is now, or as it was before it was set.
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
