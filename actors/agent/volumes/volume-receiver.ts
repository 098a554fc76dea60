/**
 * Copies volumes from other agents to this one (docs/design/services.md#moving-volumes). Nothing is
 * checkpointed: the master repeats its order, and after a restart we begin again with the volumes
 * that are not complete.
 */

import type { AgentMessages, MasterMessages } from '#protocol/agents/messages.ts';
import type { Transfer } from '../../ports/task-files.ts';
import type { CopyProgress, VolumeDirectories } from '../../ports/volume-directories.ts';

type Order = MasterMessages['copyVolumes'];
type Report = Pick<AgentMessages['copyReport'], 'moveId' | 'isDryRun'> & CopyProgress;

interface Job {
  /** The latest repetition, whose grant is signed with the current secret. */
  order: Order;
  reply: (report: Report) => void;
  progress: CopyProgress;
  transfer?: Transfer;
}

/** An order may arrive after the removal of its volumes, but not after this many others. */
const REMOVALS_REMEMBERED = 1024;

export class VolumeReceiver {
  private readonly directories: VolumeDirectories | undefined;
  /** By move. A job is kept until one of its volumes is removed, to answer repeated orders. */
  private readonly jobs = new Map<string, Job>();
  private readonly removedIds: string[] = [];

  constructor(directories: VolumeDirectories | undefined) {
    this.directories = directories;
  }

  /** Calls `reply` with the progress at once, and again when the job ends. */
  receive(order: Order, reply: Job['reply']): void {
    if (order.volumes.some(({ id }) => this.removedIds.includes(id))) return;
    const known = this.jobs.get(order.moveId);
    // The order for the dry run was delayed, and the copy has begun since.
    if (known !== undefined && order.isDryRun && !known.order.isDryRun) return;
    const isRepeated = known?.order.isDryRun === order.isDryRun;
    if (!isRepeated) known?.transfer?.cancel();
    const job = isRepeated ? Object.assign(known, { order, reply }) : this.start(order, reply);
    sendReport(job);
  }

  /** Call before a volume is removed. Returns false while a copy may still write to it. */
  release(volumeId: string): boolean {
    const { removedIds } = this;
    if (!removedIds.includes(volumeId) && removedIds.push(volumeId) > REMOVALS_REMEMBERED)
      removedIds.shift();
    const job = this.jobs
      .values()
      .find(({ order }) => order.volumes.some(({ id }) => id === volumeId));
    if (job === undefined) return true;
    if (job.progress.isDone) return this.jobs.delete(job.order.moveId);
    job.transfer?.cancel();
    return false;
  }

  private start(order: Order, reply: Job['reply']): Job {
    const job: Job = { order, reply, progress: { copiedBytes: 0, isDone: false } };
    this.jobs.set(order.moveId, job);
    job.transfer = this.directories?.copy?.(
      { ...order, getGrant: () => job.order.grant },
      (progress) => {
        job.progress = progress;
        if (progress.isDone) sendReport(job);
      },
    );
    return job;
  }
}

function sendReport({ order: { moveId, isDryRun }, reply, progress }: Job): void {
  reply({ moveId, isDryRun, ...progress });
}
