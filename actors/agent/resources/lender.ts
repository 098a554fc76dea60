/**
 * Estimates the cpus that the agent can lend, and watches over the attempts that borrow them
 * (docs/design/scheduling.md#estimates-and-evictions).
 *
 * An *owner* is an ordinary attempt, which may use less than its allocated cpus. A *revocable*
 * attempt runs on those unused cpus at idle priority, so the kernel serves the owners first. It is
 * *revoked*, and runs again elsewhere, if it *starves*: it is runnable, but gets almost no cpu
 * time. It is *promoted* to an ordinary attempt when the master finds cpus of its own for it.
 */
import type { AgentMessages } from '#protocol/agents/messages.ts';
import type { AttemptId } from '#protocol/core/ids.ts';
import { getImage } from '#protocol/tasks/spec/container-info.ts';
import type { Clock } from '../../ports/actor.ts';
import type { Lending } from '../../ports/lending.ts';
import type { AttemptManager } from '../attempts/attempt-manager.ts';
import type { Attempt } from '../model/attempt.ts';
import { revoked } from '../model/revocation.ts';
import type { Status } from '../model/status.ts';
import type { AssignedTask } from '../model/task.ts';
import type { UsageReport } from './usage-monitor.ts';

/** A younger attempt may still be starting up, and so counts as using all of its cpus. */
const OWNER_AGE_MIN_MS = 1_000;
/** The estimate is the highest of this time: too high a value costs the owners nothing. */
const ESTIMATE_WINDOW_MS = 900;
/** The agent is active for this long after its last revocable attempt, since others may wait. */
const ACTIVE_LINGER_MS = 60_000;
/** A runnable attempt starves below this share of one cpu, or of its cpus if it has less. */
const STARVATION_SHARE = 0.05;
const RUNNABLE_CHECK_MS = 900;

const BESIDE_IMAGE = 'a container runs here, to which revocable tasks would not yield';
const SHORT_OF_MEMORY = 'the host is short of memory';
const AFTER_STARVATION = 'a revocable task has just starved here';

export type Estimate = Pick<AgentMessages['usage'], 'lendableCpus' | 'whyNotLending'>;

export interface LenderDeps {
  readonly clock: Clock;
  /** Undefined if the agent cannot enforce idle priority. */
  readonly lending: Lending | undefined;
  readonly attempts: AttemptManager;
  readonly starvationMs: number;
  /** Replaces the measurement. The estimate still does not exceed the allocated cpus. */
  readonly fixedCpus: number | undefined;
}

export class Lender {
  estimate: Estimate = {};
  private readonly deps: LenderDeps;
  private lastHost: { readonly atMs: number; readonly idleCpuSeconds: number } | undefined;
  private recent: { readonly atMs: number; readonly cpus: number }[] = [];
  private activeUntilMs = -Infinity;
  private pausedUntilMs = -Infinity;
  /** When each revocable attempt last slept or had got enough cpu time, and its cpu time then. */
  private readonly progress = new WeakMap<Attempt, { atMs: number; cpuSeconds: number }>();

  constructor(deps: LenderDeps) {
    this.deps = deps;
  }

  /** Whether revocable attempts run, or have run recently. */
  get isActive(): boolean {
    const { attempts, clock } = this.deps;
    return attempts.revocable.attempts.size > 0 || clock.monotonicMs() < this.activeUntilMs;
  }

  /** Returns why this revocable task cannot run here. */
  findObstacle(task: AssignedTask): string | undefined {
    const { lending } = this.deps;
    if (lending === undefined) return 'the agent cannot enforce idle priority';
    if (hasImage(task) && !lending.runsImages) return 'a container cannot have idle priority here';
    return this.isBesideImage(lending) ? BESIDE_IMAGE : undefined;
  }

  onEnded({ task }: Attempt, { revocation }: Status): void {
    if (!task?.revocable) return;
    const nowMs = this.deps.clock.monotonicMs();
    this.activeUntilMs = nowMs + ACTIVE_LINGER_MS;
    // Otherwise the task could come straight back.
    if (revocation === 'starved') this.pausedUntilMs = nowMs + this.deps.starvationMs;
  }

  /** Call with each sample of one usage monitor, or of another once `isActive` has changed. */
  observe(usage: UsageReport): void {
    const { lending, attempts } = this.deps;
    if (lending === undefined) {
      // The agent was restarted without the means to promote these attempts.
      for (const attempt of [...attempts.revocable.attempts])
        attempts.revoke(attempt, revoked.unenforced);
      return;
    }
    const measured = new Map(usage.attempts.map((attempt) => [attempt.attemptId, attempt]));
    const isBesideImage = this.isBesideImage(lending);
    for (const attempt of [...attempts.revocable.attempts]) {
      if (isBesideImage) attempts.revoke(attempt, revoked.besideImage);
      else if (this.isStarved(lending, attempt, measured.get(attempt.attemptId)))
        attempts.revoke(attempt, revoked.starved);
    }
    const owners = [...attempts.live()].filter(
      (attempt) => attempt.started !== undefined && !attempts.revocable.attempts.has(attempt),
    );
    this.estimate = isBesideImage
      ? { whyNotLending: BESIDE_IMAGE }
      : this.computeEstimate(lending, this.sumUnused(owners, measured), usage.revocableCpus ?? 0);
  }

  /** An owner that uses more than its cpus reduces the sum. */
  private sumUnused(owners: readonly Attempt[], measured: ReadonlyMap<AttemptId, Measured>) {
    let cpus = 0;
    for (const owner of owners)
      if (this.deps.attempts.runner.getAgeMs(owner) >= OWNER_AGE_MIN_MS)
        cpus += owner.resources.cpus - (measured.get(owner.attemptId)?.cpus ?? 0);
    return cpus;
  }

  private computeEstimate(lending: Lending, unusedCpus: number, revocableCpus: number): Estimate {
    const { clock, attempts, fixedCpus } = this.deps;
    const atMs = clock.monotonicMs();
    const allocated = attempts.allocated.cpus;
    const before = this.lastHost;
    this.lastHost = undefined;
    if (allocated === 0) return {};
    const { idleCpuSeconds, isShortOfMemory } = lending.readHost();
    this.lastHost = { atMs, idleCpuSeconds };
    if (isShortOfMemory) return { whyNotLending: SHORT_OF_MEMORY };
    if (atMs < this.pausedUntilMs) return { whyNotLending: AFTER_STARVATION };
    // The host's idle time is a counter, so the first sample gives no rate. That is also the first
    // after a time without allocated cpus.
    const idleCpus =
      before === undefined || atMs === before.atMs
        ? 0
        : ((idleCpuSeconds - before.idleCpuSeconds) * 1000) / (atMs - before.atMs);
    this.recent = this.recent.filter((sample) => atMs - sample.atMs < ESTIMATE_WINDOW_MS);
    // Programs outside the cluster may be using what the owners leave. So we lend no more than the
    // host has idle, plus what revocable attempts use already.
    this.recent.push({ atMs, cpus: fixedCpus ?? Math.min(unusedCpus, idleCpus + revocableCpus) });
    const cpus = Math.min(allocated, Math.max(...this.recent.map((sample) => sample.cpus)));
    const lendableCpus = Math.min(allocated, Math.round(cpus * 100) / 100);
    return lendableCpus > 0 ? { lendableCpus } : {};
  }

  private isBesideImage({ yieldsToImages }: Lending): boolean {
    return !yieldsToImages && [...this.deps.attempts.live()].some(({ task }) => hasImage(task));
  }

  private isStarved(lending: Lending, attempt: Attempt, measured: Measured | undefined): boolean {
    // An attempt has no sample while it is being launched, and once its processes have exited.
    if (measured === undefined || attempt.stopping !== undefined) return false;
    const { clock, starvationMs } = this.deps;
    const { cpuSeconds, cpus = 0 } = measured;
    const atMs = clock.monotonicMs();
    // A single thread cannot use more than one cpu, however many the attempt has.
    const cpusMin = STARVATION_SHARE * Math.min(1, attempt.resources.cpus);
    const last = this.progress.get(attempt);
    // Looking at the threads of a sleeping attempt is the expensive part.
    if (last !== undefined && atMs - last.atMs < RUNNABLE_CHECK_MS) return false;
    const isWaiting =
      last !== undefined &&
      cpuSeconds - last.cpuSeconds < (cpusMin * starvationMs) / 1000 &&
      (cpus >= cpusMin || lending.isRunnable(attempt.attemptId));
    if (isWaiting) return atMs - last.atMs >= starvationMs;
    this.progress.set(attempt, { atMs, cpuSeconds });
    return false;
  }
}

type Measured = UsageReport['attempts'][number];

function hasImage(task: AssignedTask | undefined): boolean {
  return getImage(task?.info.container) !== undefined;
}
