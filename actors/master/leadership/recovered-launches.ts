/**
 * Loads the launches of earlier leaders into the ledger and the launch store with which a
 * leadership starts. A warm standby preloads the launches that are stable across two scans
 * (docs/design/masters.md#warm-standby). When it is elected, it unloads those that are gone and
 * loads the rest.
 */

import type { AgentId, AttemptId, FrameworkId } from '#protocol/core/ids.ts';
import type { Steps } from '#protocol/mesos/codec/incremental-writer.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import type { LaunchRecord, StoredLaunch } from '../../client/system/launch-host.ts';
import type { SkipRecord } from '../../client/tree-reader.ts';
import { forEachInSteps } from '../../core/time-slicer.ts';
import { restoreLaunch } from '../bundled/launch-record.ts';
import { joinSeries, updateRunTime } from '../launches/series.ts';
import type { Framework } from '../model/framework.ts';
import {
  attachFramework,
  type DecodedLaunch,
  getPlannedLimitMs,
  type Launch,
} from '../model/launch.ts';
import { allocateRecovered } from '../scheduling/ledger/by-reservation.ts';
import { Ledger } from '../scheduling/ledger/ledger.ts';
import { Roles } from '../scheduling/roles/roles.ts';
import { LaunchStore } from '../state/launch-store.ts';

/**
 * The part of a framework that the launch store needs. It stands in for the framework until a
 * leader has recovered that.
 */
type Launcher = Pick<Framework, 'id' | 'launches' | 'executors'>;
type RecoveredLaunch = Launch & Pick<DecodedLaunch, 'lastScan' | 'isLoaded' | 'path'>;

export class RecoveredLaunches {
  readonly ledger = new Ledger(new Roles());
  readonly launches = new LaunchStore();
  /** Active launches, by agent. */
  readonly byAgent = new Map<AgentId, Map<AttemptId, Launch>>();
  private readonly launchers = new Map<FrameworkId, Launcher>();
  /** Active launches that follow another in a series. Only a leader allocates for them. */
  private readonly prefetched = new Set<Launch>();
  /** The launches of submitted tasks, by the record that they were restored from. */
  private readonly restored = new WeakMap<LaunchRecord, DecodedLaunch>();
  private lastRestored: DecodedLaunch | undefined;
  /** Number of the current scan, starting at 1. */
  private scanNumber = 0;
  /**
   * Launches of this scan that are not loaded yet: those that the previous scan also found, and the
   * new ones.
   */
  private confirmed: RecoveredLaunch[] = [];
  private fresh: RecoveredLaunch[] = [];

  /** Whether most launches of the last scan still await confirmation by the next. */
  get isMostlyFresh(): boolean {
    return this.fresh.length > this.launches.size;
  }

  /** Starts a scan. The caller then reports every launch to `addFound` or `addStored`. */
  beginScan(): void {
    this.scanNumber += 1;
    this.confirmed = [];
    this.fresh = [];
  }

  getLauncher(id: FrameworkId): Launcher {
    const launcher = this.launchers.get(id) ?? { id, launches: new Map(), executors: new Map() };
    this.launchers.set(id, launcher);
    return launcher;
  }

  /** Gives a leader's framework the launches that were loaded before it existed. */
  attach(framework: Framework): void {
    const { launches, executors } = this.getLauncher(framework.id);
    Object.assign(framework, { launches, executors });
  }

  /** Like `addFound`, for a launch in a task's record. */
  addStored(stored: StoredLaunch, launcher: Launcher, skip: SkipRecord): void {
    try {
      this.lastRestored =
        this.restored.get(stored.record) ?? restoreLaunch(stored, this.lastRestored);
    } catch (error) {
      skip(stored.path, error);
      return;
    }
    this.restored.set(stored.record, this.lastRestored);
    this.addFound(this.lastRestored, launcher);
  }

  /** An unchanged launch is reported as the same object as in the previous scan. */
  addFound(found: DecodedLaunch, launcher: Launcher): void {
    const launch = attachFramework(found, launcher as Framework) as RecoveredLaunch;
    if (!launch.isLoaded) (launch.lastScan === 0 ? this.fresh : this.confirmed).push(launch);
    launch.lastScan = this.scanNumber;
  }

  /**
   * Loads after a scan that ran concurrently with a leader's writes. Such a scan is no snapshot: it
   * may contain a launch and also a later one that reuses its port or id. Launches found by two
   * scans all existed at one moment between the two.
   */
  loadConfirmed(): Steps<void> {
    // A launch that contradicts another stays unloaded, and `loadAll` reports it if it still does.
    return this.load(this.confirmed.splice(0), () => undefined);
  }

  /** Loads after the new leader's own scan, during which there is no other writer. */
  *loadAll(skip: SkipRecord): Steps<void> {
    yield* this.load(this.confirmed.splice(0).concat(this.fresh.splice(0)), skip);
    // The tasks of a series run one after another in one allocation, and `info.series` names the
    // first. That one may have ended, in which case the oldest remaining launch gets the
    // allocation.
    const holders = new Map<string, Launch>();
    yield* forEachInSteps([...this.prefetched], (launch) => {
      const series = launch.info.series as AttemptId;
      const first = this.byAgent.get(launch.agentId)!.get(series);
      const holder = holders.get(series) ?? (first?.allocations.length ? first : undefined);
      if (holder === undefined) this.allocate(launch);
      else joinSeries(launch, holder);
      updateRunTime(this.ledger, launch);
      holders.set(series, holder ?? launch);
    });
    this.prefetched.clear();
  }

  /** May be abandoned after any step. */
  private *load(more: RecoveredLaunch[], skip: SkipRecord): Steps<void> {
    yield* forEachInSteps([...this.launches.all()] as RecoveredLaunch[], (launch) => {
      if (launch.lastScan !== this.scanNumber) this.unload(launch);
    });
    yield* forEachInSteps(
      more.sort((a, b) => a.stagedAtMs - b.stagedAtMs),
      (launch) => {
        const conflict = this.findConflict(launch);
        if (conflict === undefined) this.loadOne(launch);
        else skip(launch.path ?? treePaths.launch(launch.framework.id, launch.attemptId), conflict);
      },
    );
    for (const [id, { launches, executors }] of this.launchers)
      if (launches.size + executors.size === 0) this.launchers.delete(id);
  }

  /** Returns how the launch contradicts an older one, if it does. */
  private findConflict(launch: Launch): string | undefined {
    const { attemptId, framework, agentId, info, executor, resources, chart } = launch;
    const ids = executor === undefined ? framework.launches : framework.executors.get(agentId);
    const other = this.launches.get(attemptId) ?? ids?.get(info.task_id.value);
    if (other !== undefined) return `it has the id of the launch ${other.attemptId}`;
    // Two launches with one port contradict each other, unless one runs on a loan: the allocator
    // does not see loans, and may have given the port to an ordinary launch that waits for it.
    if (!chart.isActive || resources.ports.length === 0 || launch.revocable === 'lent')
      return undefined;
    const { ports } = this.ledger.sumAllocatedOn(agentId);
    const isTaken = resources.ports.some(([from, to]) =>
      ports.some(([a, b]) => from <= b && a <= to),
    );
    return isTaken ? `another launch on the agent ${agentId} has one of its ports` : undefined;
  }

  private loadOne(launch: RecoveredLaunch): void {
    const { agentId, attemptId } = launch;
    launch.isLoaded = true;
    this.launches.addRecovered(launch);
    if (!launch.chart.isActive) return;
    const ofAgent = this.byAgent.get(agentId) ?? new Map();
    if (ofAgent.size === 0) this.byAgent.set(agentId, ofAgent);
    ofAgent.set(attemptId, launch);
    if (launch.info.series === undefined) this.allocate(launch);
    else this.prefetched.add(launch);
  }

  private allocate(launch: Launch): void {
    const { agentId, framework, role, user, kind, priority } = launch;
    const consumer = { frameworkId: framework.id, role, user, kind, priority };
    const { info, resources } = launch;
    if (launch.revocable === 'lent') {
      launch.loan = this.ledger.lend(agentId, consumer, resources);
      return;
    }
    launch.allocations = allocateRecovered(
      this.ledger,
      agentId,
      consumer,
      info.resources,
      resources,
    );
    for (const allocation of launch.allocations) {
      this.ledger.backdate(allocation, launch.stagedAtMs);
      this.ledger.setRunTime(allocation, launch.stagedAtMs, getPlannedLimitMs(launch));
    }
  }

  private unload(launch: RecoveredLaunch): void {
    launch.isLoaded = false;
    this.launches.forget(launch);
    this.prefetched.delete(launch);
    for (const allocation of launch.allocations) this.ledger.release(allocation);
    if (launch.loan !== undefined) this.ledger.endLoan(launch.loan);
    const ofAgent = this.byAgent.get(launch.agentId);
    if (ofAgent?.delete(launch.attemptId) && ofAgent.size === 0)
      this.byAgent.delete(launch.agentId);
  }
}
