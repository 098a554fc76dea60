/**
 * The agent's periodic work: garbage-collects sandboxes, samples resource usage and reports it to
 * the master.
 */

import { msUntilAlignedTick } from '../core/timer-coalescing.ts';
import type { Timer } from '../ports/actor.ts';
import type { Processes } from '../ports/processes.ts';
import type { TaskFiles } from '../ports/task-files.ts';
import type { AttemptManager } from './attempts/attempt-manager.ts';
import type { Journal } from './checkpoint/journal.ts';
import type { Registration } from './master/registration.ts';
import type { Attempt } from './model/attempt.ts';
import type { UptimeRecord } from './model/run-time.ts';
import type { Status } from './model/status.ts';
import { DiskGuard } from './resources/disk-guard.ts';
import { DiskLimitEnforcer } from './resources/disk-limits.ts';
import type { HostMonitor } from './resources/host-monitor.ts';
import type { Lender } from './resources/lender.ts';
import { OomRanks } from './resources/oom-ranks.ts';
import { Retention, type RetentionDeps } from './resources/retention.ts';
import type { SandboxGarbageCollector } from './resources/sandbox-gc.ts';
import { UsageMonitor, type UsageReport } from './resources/usage-monitor.ts';

export interface HousekeepingDeps extends RetentionDeps {
  readonly processes: Processes;
  readonly files?: TaskFiles | undefined;
  readonly journal: Journal;
  readonly attempts: AttemptManager;
  readonly lender: Lender;
  readonly host: HostMonitor;
  readonly sandboxes: SandboxGarbageCollector;
  readonly registration: Registration;
  readonly uptimeRecord?: UptimeRecord | undefined;
  readonly intervalMs: number;
  onTick(): void;
}

/** After this many ticks without attempts, only every n-th tick does any work. */
const IDLE_EVERY = 5;
/** While cpus are lent, the estimate is renewed this often, so that a pause of an owner is used. */
const LENDING_INTERVAL_MS = 200;
/** A smaller rise of the estimate waits for the next regular report. */
const LENDABLE_STEP_CPUS = 0.1;

export class Housekeeping {
  /** The total usage of all attempts at the last sample. */
  used: UsageReport = { cpus: 0, memMiB: 0, attempts: [] };
  private readonly deps: HousekeepingDeps;
  private readonly monitor: UsageMonitor;
  private readonly diskLimits: DiskLimitEnforcer;
  private readonly oomRanks: OomRanks;
  private readonly diskGuard: DiskGuard;
  private readonly retention: Retention;
  private timer: Timer | undefined;
  /**
   * Set while the agent lends unused cpus to revocable tasks, or has done so recently. Usage is
   * then sampled more often, by a monitor of its own.
   */
  private lending: { readonly monitor: UsageMonitor; timer?: Timer } | undefined;
  private reportedLendableCpus = 0;
  private hadUsage = false;
  private idleTicks = 0;

  constructor(deps: HousekeepingDeps) {
    const { clock, processes, attempts } = deps;
    this.deps = deps;
    this.diskGuard = new DiskGuard(deps);
    this.retention = new Retention(deps);
    this.monitor = new UsageMonitor(clock, attempts.runner);
    this.oomRanks = new OomRanks(processes, attempts);
    this.diskLimits = new DiskLimitEnforcer(processes, clock, attempts);
  }

  start(): void {
    const { clock, intervalMs } = this.deps;
    this.timer = clock.after(msUntilAlignedTick(clock, intervalMs), () => {
      this.start();
      this.deps.onTick();
      this.idleTicks = this.deps.attempts.size > 0 || this.hadUsage ? 0 : this.idleTicks + 1;
      if (this.idleTicks > IDLE_EVERY && this.idleTicks % IDLE_EVERY > 0) return;
      this.collectGarbage();
      this.sampleUsage();
    });
  }

  stop(): void {
    this.timer?.cancel();
    this.diskGuard.stop();
    this.lending?.timer?.cancel();
  }

  onEnded(attempt: Attempt, status: Status): void {
    this.monitor.onEnded(attempt, status);
    this.lending?.monitor.onEnded(attempt, status);
    this.deps.lender.onEnded(attempt, status);
  }

  endTurn(): void {
    const { clock, attempts, lender } = this.deps;
    this.diskGuard.endTurn();
    if (this.lending !== undefined || !lender.isActive) return;
    const monitor = this.monitor.copy();
    const sample = () => {
      const usage = monitor.sample(attempts.live());
      lender.observe(usage);
      this.oomRanks.observe(usage);
      const { lendableCpus = 0 } = lender.estimate;
      if (lendableCpus >= this.reportedLendableCpus + LENDABLE_STEP_CPUS) this.report();
      if (lender.isActive) this.lending!.timer = clock.after(LENDING_INTERVAL_MS, sample);
      else this.lending = undefined;
    };
    this.lending = { monitor, timer: clock.after(LENDING_INTERVAL_MS, sample) };
  }

  private collectGarbage(): void {
    const { journal, sandboxes, files, log } = this.deps;
    // Records that nobody waits for, such as acknowledgements, are otherwise only buffered.
    journal.commit(true);
    sandboxes.killOrphans(log);
    this.diskGuard.check();
    const missingBytes = files?.reclaimDisk() ?? 0;
    sandboxes.collect(missingBytes > 0);
    this.deps.artifacts?.checkAdopted();
    this.retention.askIfDue();
  }

  private sampleUsage(): void {
    const { attempts, registration, lender, host } = this.deps;
    this.diskLimits.check();
    const usage = this.monitor.sample(attempts.live());
    for (const sample of usage.attempts)
      Object.assign(sample, host.getGpuUsage(attempts.get(sample.attemptId)!));
    this.used = usage;
    this.oomRanks.observe(usage);
    if (this.lending === undefined) lender.observe(usage);
    if (usage.attempts.length > 0) this.deps.uptimeRecord?.save();
    attempts.hooks.custom.checkMemory();
    // We are not registered with the leader, as at the start or after a failover. `hadUsage` keeps
    // its value, so that a last report that is due goes out after the registration.
    if (registration.currentMaster === undefined) return;
    // Report once more after the last attempt has ended, so that the master's figures return to
    // zero.
    const uses = usage.attempts.length > 0 || usage.cpus > 0 || lender.estimate.lendableCpus;
    if (uses || this.hadUsage) this.report();
    this.hadUsage = Boolean(uses);
  }

  private report(): void {
    const { estimate } = this.deps.lender;
    this.reportedLendableCpus = estimate.lendableCpus ?? 0;
    this.hadUsage = true;
    this.deps.registration.sendToMaster((epoch) => ({
      type: 'usage',
      epoch,
      ...this.used,
      ...estimate,
    }));
  }
}
