/**
 * Release 1.0 has a znode for each launch of a submitted task. This file writes them until the
 * upgrade is finalized, and then folds them into their tasks.
 *
 * A launch's znode is always written after its task, which release 1.0 expects. It has no pending
 * statuses, because the task has applied them. A task that has launch records is newer than any
 * launch znode, so a failover between the two writes of a fold loses nothing.
 */
import { isFeatureEnabled } from '#protocol/core/cluster-version.ts';
import type { AttemptId } from '#protocol/core/ids.ts';
import type { Steps } from '#protocol/mesos/codec/incremental-writer.ts';
import type { AclEntry } from '#protocol/znodes/operations.ts';
import type { WriteGroup } from '../../client/system/bundled-framework.ts';
import type { LaunchBacklog } from '../../client/system/launch-host.ts';
import type { Kernel } from '../kernel/kernel.ts';
import type { Framework } from '../model/framework.ts';
import { attachFramework, type DecodedLaunch, type Launch } from '../model/launch.ts';
import type { LaunchChange } from '../model/launch-owner.ts';
import { LaunchZnodes } from '../state/launch-znodes.ts';

export class EarlierLaunchZnodes {
  private readonly kernel: Kernel;
  private readonly writer = new LaunchZnodes();
  /** The launches that have a znode, or get one with the next commit. */
  private readonly stored = new Set<Launch>();
  /** The znodes that recovery has found, and that no task has claimed yet. */
  private readonly unclaimed = new Map<AttemptId, DecodedLaunch & Launch>();

  constructor(kernel: Kernel) {
    this.kernel = kernel;
  }

  persist(launch: Launch, change: LaunchChange): void {
    if (change !== 'removed' && !this.isFinalized) {
      this.writer.persist(launch, this.stored.has(launch) ? 'updated' : 'created');
      this.stored.add(launch);
    } else if (this.stored.delete(launch)) this.writer.persist(launch, 'removed');
  }

  /** Serializes at once: a znode that is newer than its task would lack statuses that the task needs. */
  takeChanges(acl: AclEntry[]): readonly WriteGroup[] {
    const { updates, creations } = this.writer.takeChanges(acl);
    return [...updates, ...creations];
  }

  /** Call when the leader starts to serve, and when the cluster version rises. */
  foldIfFinalized(): void {
    if (this.isFinalized) this.kernel.slicer.runIfIdle(this, this.foldEach());
  }

  onFound(found: DecodedLaunch, framework: Framework): void {
    attachFramework(found, framework);
    this.unclaimed.set(found.attemptId, found as DecodedLaunch & Launch);
  }

  /** Calls `load` if the launch is still active. */
  claim(attemptId: AttemptId, load: (launch: DecodedLaunch) => void): LaunchBacklog | undefined {
    const launch = this.unclaimed.get(attemptId);
    if (launch === undefined) return undefined;
    const pending = launch.pending.splice(0);
    if (launch.chart.isActive) {
      this.unclaimed.delete(attemptId);
      this.stored.add(launch);
      if (pending.length > 0) this.writer.persist(launch, 'updated');
      load(launch);
    }
    return { pending, state: launch.chart.state };
  }

  /** An agent that still runs one of these attempts is told to abandon it when it registers. */
  deleteUnclaimed(): void {
    for (const [attemptId, launch] of this.unclaimed)
      if (!this.kernel.skipped.awaitsRepair(attemptId)) this.writer.persist(launch, 'removed');
    this.unclaimed.clear();
  }

  private get isFinalized(): boolean {
    return isFeatureEnabled('singleTaskRecord', this.kernel.clusterVersion.current);
  }

  private *foldEach(): Steps<void> {
    for (const launch of this.stored) {
      this.kernel.launches.markDirty(launch);
      yield;
    }
  }
}
