/**
 * The trusted clock, by which old data is deleted (docs/design/tasks.md#the-trusted-clock). It
 * compares the wall clock with the host's uptime, with the time that the previous process has
 * stored, and with other processes.
 */

import { DAY_MS, HOUR_MS } from '#protocol/core/units.ts';
import type { ClockReport } from '#protocol/tasks/in-use.ts';
import type { Clock, Ports, TrustedClock } from '../ports/actor.ts';

/** A smaller change of the wall clock is drift, or an ordinary correction. */
const STEP_MS = 60_000;
/** A larger step is more than a long weekend explains. */
const SUSPECT_MS = 4 * DAY_MS;
/** The time that an operator or NTP has to undo a step forward. */
const PROBATION_MS = DAY_MS;
/** The same for a step back. It is as long as output and keys are kept. */
const BACKWARD_PROBATION_MS = 7 * DAY_MS;
/** Bounds the stored state of a process that is restarted again and again. */
const STEPS_MAX = 100;
const SAVE_INTERVAL_MS = 600_000;
const REPORT_LIFETIME_MS = HOUR_MS;

/** A change of the wall clock that is on probation for `leftMs` more of the process's run time. */
interface Step {
  sizeMs: number;
  leftMs: number;
}

export interface ClockState {
  /** The last reading. */
  wallMs: number;
  /** The uptime at that reading. Absent if the host has booted since. */
  uptimeMs?: number | undefined;
  /** For how long this process and its predecessors have watched the clock. */
  watchedMs: number;
  /** Oldest first, and all in one direction. The trusted time is `wallMs` without them. */
  steps: Step[];
}

export interface ClockStore {
  readonly stored: ClockState | undefined;
  /** Must not throw. A lost write only lengthens the next probation. */
  save(state: ClockState): void;
}

type TimeSource = Omit<Clock, 'after'>;

/**
 * Each step has a probation of its own, and the time for which the host was off counts as a step.
 * So a machine that runs for some hours a day still expires its data, and a wrong start does not
 * profit from the probation that an earlier step has served.
 */
export class RetentionClock implements TrustedClock {
  private readonly clock: TimeSource;
  private readonly store: ClockStore | undefined;
  private readonly state: ClockState;
  /** `offsetMs` is the other's time minus our uptime, and `atMs` is monotonic. */
  private readonly reports = new Map<string, Peer>();
  /** The median of the reports, with ours. Undefined if it must be computed again. */
  private median: Peer | undefined;
  private saveAtUptimeMs = 0;

  constructor(clock: TimeSource, store?: ClockStore) {
    this.clock = clock;
    this.store = store;
    const uptimeMs = clock.uptimeMs();
    const last = store?.stored ?? { wallMs: clock.wallMs(), watchedMs: 0, steps: [] };
    // Within one boot, the uptime tells for how long no process has run.
    const stoppedMs = Math.max(0, uptimeMs - (last.uptimeMs ?? uptimeMs));
    this.state = { ...last, wallMs: last.wallMs + stoppedMs, uptimeMs };
    this.read();
  }

  nowMs(): number {
    return Math.floor(Math.min(...this.read()));
  }

  stampMs(): number {
    return Math.floor(Math.max(...this.read()));
  }

  suspectStepMs(): number | undefined {
    this.read();
    return this.findSuspectStep()?.sizeMs;
  }

  report(): ClockReport | undefined {
    const [, , clusterMs] = this.read();
    // The agents and the standby on our host hear only us. Without the time of the other hosts they
    // would trust the wrong clock after a day, and then outvote those.
    const relayed = { wallMs: clusterMs, isProven: false, isRelayed: true };
    if (this.findSuspectStep()) return this.findMedian()?.isRelayed === false ? relayed : undefined;
    const { wallMs, watchedMs, steps } = this.state;
    return { wallMs, isProven: watchedMs >= PROBATION_MS && Math.abs(sum(steps)) < HOUR_MS };
  }

  onReport(source: string, report: ClockReport | undefined): void {
    this.median = undefined;
    if (report === undefined) return void this.reports.delete(source);
    const offsetMs = report.wallMs - this.clock.uptimeMs();
    this.reports.set(source, { ...report, offsetMs, atMs: this.clock.monotonicMs() });
  }

  /** Stores the state now. Call it before the process exits. */
  save(): void {
    this.saveAtUptimeMs = 0;
    this.read();
  }

  /** Returns the time by the wall clock, without the steps on probation, and by the majority. */
  private read(): [wallMs: number, trustedMs: number, clusterMs: number] {
    const { state } = this;
    const [wallMs, uptimeMs] = [this.clock.wallMs(), this.clock.uptimeMs()];
    const elapsedMs = uptimeMs - state.uptimeMs!;
    const stepMs = wallMs - state.wallMs - elapsedMs;
    const earlierSteps = [...state.steps];
    const beforeMs = sum(earlierSteps);
    Object.assign(state, { wallMs, uptimeMs, watchedMs: state.watchedMs + elapsedMs });
    if (Math.abs(stepMs) > STEP_MS) this.addStep(stepMs);

    const median = this.findMedian();
    const clusterMs = median === undefined ? wallMs : median.offsetMs + uptimeMs;
    const skewMs = Math.abs(wallMs - clusterMs);
    // While the others contradict our clock, its probation does not advance.
    if (skewMs < SUSPECT_MS) for (const step of earlierSteps) step.leftMs -= elapsedMs;
    const isConfirmed = median?.isProven && skewMs < HOUR_MS;
    state.steps = isConfirmed ? [] : state.steps.filter(({ leftMs }) => leftMs > 0);

    if (uptimeMs >= this.saveAtUptimeMs || sum(state.steps) !== beforeMs) {
      this.saveAtUptimeMs = uptimeMs + SAVE_INTERVAL_MS;
      this.median = undefined;
      this.store?.save(state);
    }
    return [wallMs, wallMs - sum(state.steps), skewMs > STEP_MS ? clusterMs : wallMs];
  }

  /** A step first undoes those in the other direction, beginning with the latest. */
  private addStep(stepMs: number): void {
    const { steps } = this.state;
    // A host that boots with its clock behind cannot know for how long it was off, so its stamps are
    // early by that time. The correction must not make them expire on the next day.
    const wasBehind = sum(steps) < 0;
    let sizeMs = stepMs;
    while (steps.length >= STEPS_MAX || (steps.at(-1)?.sizeMs ?? 0) * sizeMs < 0)
      sizeMs += steps.pop()!.sizeMs;
    if (Math.abs(sizeMs) > STEP_MS)
      steps.push({
        sizeMs,
        leftMs: sizeMs > 0 && !wasBehind ? PROBATION_MS : BACKWARD_PROBATION_MS,
      });
    this.median = undefined;
  }

  private findSuspectStep(): Step | undefined {
    return this.state.steps.findLast(({ sizeMs }) => Math.abs(sizeMs) > SUSPECT_MS);
  }

  /** Of two middle clocks the earlier one counts, because it deletes less. */
  private findMedian(): Peer | undefined {
    if (this.median !== undefined || this.reports.size === 0) return this.median;
    const atMs = this.clock.monotonicMs();
    for (const [source, peer] of this.reports)
      if (atMs - peer.atMs > REPORT_LIFETIME_MS) this.reports.delete(source);
    const offsetMs = this.state.wallMs - this.state.uptimeMs!;
    const all = [...this.reports.values()];
    if (this.findSuspectStep() === undefined) all.push({ offsetMs, atMs, isProven: false });
    const middle = all.sort((a, b) => a.offsetMs - b.offsetMs)[(all.length - 1) >> 1];
    const agreeing = all.filter((peer) => Math.abs(peer.offsetMs - middle!.offsetMs) < HOUR_MS);
    this.median = middle && {
      ...middle,
      isProven: agreeing.some(({ isProven }) => isProven),
      isRelayed: agreeing.every(({ isRelayed }) => isRelayed),
    };
    return this.median;
  }
}

interface Peer extends Omit<ClockReport, 'wallMs'> {
  readonly offsetMs: number;
  readonly atMs: number;
}

function sum(steps: readonly Step[]): number {
  return steps.reduce((totalMs, { sizeMs }) => totalMs + sizeMs, 0);
}

const unstoredClocks = new WeakMap<Clock, TrustedClock>();

/** Returns the process's trusted clock. For ports without one, it is a clock that stores nothing. */
export function getTrustedClock(ports: Pick<Ports, 'clock' | 'trustedClock'>): TrustedClock {
  const { clock, trustedClock } = ports;
  if (trustedClock !== undefined) return trustedClock;
  if (!unstoredClocks.has(clock)) unstoredClocks.set(clock, new RetentionClock(clock));
  return unstoredClocks.get(clock)!;
}
