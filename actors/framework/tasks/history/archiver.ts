/**
 * Moves ended tasks from the tree into the history, in batches. The leader writes a batch to its
 * own disk, waits for the other masters to replicate it, and only then deletes it from the tree. A
 * new leader repeats an incomplete batch. A batch has a record for each command, and blocks of calls.
 */

import type { BundledDeps, WriteGroup } from '#actors/client/system/bundled-framework.ts';
import { TreeReader } from '#actors/client/tree-reader.ts';
import { getTrustedClock } from '#actors/core/retention-clock.ts';
import { TimeSlicer } from '#actors/core/time-slicer.ts';
import type { SaveCallback } from '#actors/ports/actor.ts';
import type { TaskRecord } from '#actors/ports/history-store.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { limits } from '#protocol/core/limits.ts';
import type { NumberRanges, UseReport } from '#protocol/tasks/in-use.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import { type EncodedBlock, getRetentionMs } from '../blocks/block-codec.ts';
import type { MetricsCollector } from '../lifecycle/metrics.ts';
import { type Call, isCall } from '../model/calls.ts';
import { isUserKey } from '../model/identity.ts';
import type { SealedPayload } from '../model/submission.ts';
import type { Task } from '../model/task.ts';
import { buildDeleteWrites, decodeTaskNode } from '../model/task-codec.ts';
import type { SegmentLog } from '../store/segment-log.ts';
import type { TaskStore } from '../store/task-store.ts';
import { Accounting, type RequiredWatermark } from './accounting.ts';
import { CallSelector, encodeBlocks } from './call-batch.ts';
import { encryptHistory } from './history-encryption.ts';
import type { Retention } from './options.ts';
import { toHistoryRecord } from './records.ts';
import { getWatermark, type HistoryReplica } from './replica.ts';
import { canArchive, selectDueTasks } from './retention.ts';

/** The pause between batches when few tasks are due. Each batch costs every master an fsync. */
const BATCH_INTERVAL_MS = 1_000;
const CONFIRM_INTERVAL_MS = 3_000;
/** A replica that takes longer than this is not awaited again until it has caught up. */
const REPLICATION_TIMEOUT_MS = 10_000;
const CALL_RETENTION_MS = 1000 * limits.callRetentionSeconds;

export interface ArchiverDeps {
  readonly bundled: BundledDeps;
  readonly taskStore: TaskStore;
  readonly replica: HistoryReplica;
  readonly retention: Retention;
  readonly metrics: MetricsCollector;
  readonly segments: SegmentLog;
  readonly reportUse: () => UseReport & { readonly live: NumberRanges };
}

interface Batch {
  /** Without calls. */
  readonly tasks: readonly Task[];
  /** Empty until they are encoded. */
  blocks: readonly EncodedBlock[];
  /** The tasks that have run again since the batch began. */
  readonly excluded: Set<Task>;
  /** Whether more tasks are due. */
  more: boolean;
  /** Set once the batch is on the leader's disk. `atMs` is monotonic. */
  saved?: { readonly watermark: RequiredWatermark; readonly atMs: number };
}

export class Archiver {
  readonly accounting = new Accounting();
  /** The number of tasks that this leader removed from the tree without archiving them. */
  dropped = 0;
  private readonly deps: ArchiverDeps;
  private readonly callSelector = new CallSelector();
  private readonly encoding: TimeSlicer;
  private batch: Batch | undefined;
  private serial: number;
  /** The watermark of the last completed batch. */
  private last = { upTo: 0, keysUpTo: 0, untilMs: 0 };
  private confirmAtMs = 0;
  private nextAtMs = 0;
  private haveWatermarksChanged = false;
  private isDropDue = false;
  private pagesToEncrypt: ReturnType<typeof encryptHistory> | undefined;

  constructor(deps: ArchiverDeps) {
    this.deps = deps;
    this.encoding = new TimeSlicer(deps.bundled.ports.clock);
    this.serial = getWatermark(deps.replica.status(), deps.bundled.epoch);
  }

  /** About the size of the ended calls that wait only for the history, as JSON. */
  get callBacklogBytes(): number {
    return this.deps.segments.endedLength - this.callSelector.pinnedLength;
  }

  tick(): void {
    if (this.nowMs >= this.confirmAtMs) this.confirmUse();
    this.isDropDue = this.deps.replica.writeError !== undefined;
    if (this.batch === undefined && this.nowMs >= this.nextAtMs) this.startBatch();
    if (this.batch === undefined && !this.accounting.isEncrypted) this.encryptPage();
  }

  /** Takes a task that is about to run again out of the current batch, whose record would be stale. */
  exclude(task: Task): void {
    this.batch?.excluded.add(task);
  }

  /**
   * Lowers the required watermarks to those of the leader's replica, accepting the missing records
   * as lost, and its damaged ones too.
   */
  acceptLoss(): void {
    this.deps.replica.discardDamaged();
    const status = this.deps.replica.status();
    this.accounting.watermarks = this.accounting.watermarks.map((watermark) => {
      const upTo = Math.min(watermark.upTo, getWatermark(status, watermark.epoch));
      return { ...watermark, upTo, keysUpTo: Math.min(watermark.keysUpTo, upTo) };
    });
    this.haveWatermarksChanged = true;
  }

  /**
   * Must be written after the task store's changes: a blocked task's dependencies have to stay in
   * the tree until its new state is there.
   */
  takeChanges(): WriteGroup[] {
    const groups = this.isDropDue ? this.dropOldest() : [];
    const { batch } = this;
    if (batch?.saved !== undefined && this.isReplicated(batch.saved))
      groups.push(this.commitBatch(batch, batch.saved.watermark));
    if (this.haveWatermarksChanged) groups.push(this.remove([]));
    return groups;
  }

  private get nowMs(): number {
    return this.deps.bundled.ports.clock.monotonicMs();
  }

  private confirmUse(): void {
    this.confirmAtMs = this.nowMs + CONFIRM_INTERVAL_MS;
    const { replica, bundled, reportUse } = this.deps;
    const position = { epoch: bundled.epoch, serial: this.serial };
    // A replica of release 1.5 compacts only if the leader says so.
    if (bundled.mayLead()) replica.confirmUse({ ...reportUse(), compacts: true, ...position });
  }

  private startBatch(): void {
    const { taskStore, retention, bundled } = this.deps;
    const { tasks, more } = selectDueTasks(taskStore, retention, bundled.ports.clock.wallMs());
    this.nextAtMs = this.nowMs + BATCH_INTERVAL_MS;
    const calls = this.callSelector.select(
      taskStore.endedCalls,
      this.nowMs,
      retention.callIntervalMs,
    );
    if (tasks.length + calls.groups.length === 0) return;
    const batch = createBatch(tasks, more || calls.more);
    this.batch = batch;
    const readAndSave = () => {
      if (tasks.length === 0) this.save(batch, new Map());
      else this.readPayloads(tasks, (payload) => this.save(batch, payload));
    };
    // Archive only final states that are committed.
    bundled.afterCommit(() => {
      if (calls.groups.length === 0) return readAndSave();
      this.encoding.add('', encodeBlocks(bundled, calls.groups, batch.excluded), (encoded) => {
        batch.blocks = encoded.blocks;
        batch.more ||= encoded.more;
        readAndSave();
      });
    });
  }

  /**
   * Loads the payloads, which a retry needs. After a task has ended, its environment and files are
   * only in its znode.
   */
  private readPayloads(
    tasks: readonly Task[],
    done: (payloads: ReadonlyMap<Task, SealedPayload | undefined>) => void,
  ): void {
    const { client, ports } = this.deps.bundled;
    const reader = new TreeReader({ client, ...ports });
    const payloads = new Map<Task, SealedPayload | undefined>();
    const read = (task: Task) =>
      reader.get(treePaths.task(task.id), (data) => {
        try {
          // If the znode is damaged, the task is archived with the payload that is in memory, which
          // may lack the content.
          payloads.set(task, data && decodeTaskNode(data).payload);
        } catch (error) {
          ports.log.error('cannot decode task', { taskId: task.id, error: String(error) });
        }
      });
    const startBatch = () => {
      for (const task of tasks) if (task.payload !== undefined) read(task);
    };
    reader.start(treePaths.tasks, startBatch, () => done(payloads));
  }

  private save(batch: Batch, payload: ReadonlyMap<Task, SealedPayload | undefined>): void {
    const { replica, bundled } = this.deps;
    const { epoch, cipher } = bundled;
    const nowMs = getTrustedClock(bundled.ports).stampMs();
    const keptMs = replica.historyLimits.fullMs;
    const tasks = batch.tasks.filter((task) => !batch.excluded.has(task));
    const records = tasks.map((task) => {
      const stamp = { epoch, serial: ++this.serial, nowMs, keptMs };
      return toHistoryRecord(task, payload.get(task) ?? task.payload, stamp, cipher);
    });
    const hasKeys = [tasks, ...batch.blocks.map(({ calls }) => calls)].some((all) =>
      all.some(hasUserKey),
    );
    this.write(batch, records, nowMs, hasKeys);
  }

  /** Archives the next page of the records again that have their variables in the clear. */
  private encryptPage(): void {
    const { replica, bundled } = this.deps;
    const isUnused = replica.status().watermarks.length + this.accounting.watermarks.length === 0;
    if (!isUnused && (!replica.hasFetchedAll || replica.writeError !== undefined)) return;
    this.pagesToEncrypt ??= encryptHistory(replica.store, bundled.cipher);
    let page: TaskRecord[] | undefined;
    try {
      page = this.pagesToEncrypt.next().value;
    } catch (error) {
      if (!(error instanceof MesozooError)) throw error;
      // The history cannot be read at the moment. A later tick begins again.
      this.pagesToEncrypt = undefined;
      return;
    }
    if (page === undefined) {
      this.accounting.isEncrypted = true;
      this.haveWatermarksChanged ||= !isUnused;
    } else if (page.length > 0) {
      const records = page.map((one) => ({ ...one, epoch: bundled.epoch, serial: ++this.serial }));
      this.batch = createBatch([], false);
      this.write(this.batch, records, getTrustedClock(bundled.ports).stampMs(), true);
    }
  }

  private write(batch: Batch, records: TaskRecord[], nowMs: number, hasKeys: boolean): void {
    const { replica, bundled } = this.deps;
    const blocks = batch.blocks.map(({ header, keys, data }) => ({
      epoch: bundled.epoch,
      serial: ++this.serial,
      header,
      keys,
      data,
    }));
    const retentions = batch.blocks.map(({ calls }) => getRetentionMs(calls[0]!));
    const keptMs = Math.max(replica.historyLimits.fullMs, ...retentions);
    // An earlier block may be kept for longer than this batch.
    const untilMs = Math.max(
      nowMs + keptMs,
      Math.min(this.last.untilMs, nowMs + CALL_RETENTION_MS),
    );
    const watermark = { epoch: bundled.epoch, upTo: this.serial, untilMs };
    const keysUpTo = hasKeys ? watermark.upTo : this.last.keysUpTo;
    this.confirmUse();
    const saved: SaveCallback = (failure) => {
      if (failure === undefined)
        batch.saved = { watermark: { ...watermark, keysUpTo }, atMs: this.nowMs };
      // Our disk has failed the write. The tasks stay in the tree, and a later tick tries again.
      else this.batch = this.pagesToEncrypt = undefined;
    };
    replica.write(records, watermark, saved, { blocks });
  }

  /**
   * Whether every live peer has the batch, so that it survives the loss of our disk. A peer that
   * lacks even the previous batch is not awaited, and no peer is awaited beyond the timeout,
   * because one slow master would let the tree fill up. A watermark is the serial up to which a
   * replica has the records of one leadership.
   */
  private isReplicated({ watermark, atMs }: NonNullable<Batch['saved']>): boolean {
    const { replica } = this.deps;
    if (this.nowMs - atMs > REPLICATION_TIMEOUT_MS) return true;
    const watermarks = replica.peerStatuses().map((other) => getWatermark(other, watermark.epoch));
    return (
      replica.hasDiscoveredPeers &&
      watermarks.every((upTo) => upTo >= watermark.upTo || upTo < this.last.upTo)
    );
  }

  private commitBatch(batch: Batch, watermark: RequiredWatermark): WriteGroup {
    const nowMs = getTrustedClock(this.deps.bundled.ports).nowMs();
    const others = this.accounting.watermarks.filter(
      ({ epoch, untilMs }) => epoch !== watermark.epoch && untilMs > nowMs,
    );
    this.accounting.watermarks = [...others, watermark];
    this.last = watermark;
    this.batch = undefined;
    // In the meantime a task may have been dropped, or pinned by a new dependent.
    const { taskStore } = this.deps;
    const isRemovable = (task: Task) => !batch.excluded.has(task) && canArchive(task);
    const tasks = batch.tasks.filter((task) => taskStore.get(task.id) === task);
    const group = this.remove(
      tasks.concat(...batch.blocks.map(({ calls }) => calls)).filter(isRemovable),
    );
    if (batch.more) this.startBatch();
    return group;
  }

  /**
   * While the history is not writable, drops the oldest tasks so that the tree does not overflow.
   * Tasks with a user-chosen idempotency key are kept.
   */
  private dropOldest(): WriteGroup[] {
    const { taskStore, retention, bundled } = this.deps;
    const limit = { timeMs: Number.POSITIVE_INFINITY, count: retention.countMax };
    const { tasks, more } = selectDueTasks(taskStore, limit, 0, hasUserKey);
    this.isDropDue = more;
    if (tasks.length === 0) return [];
    if (this.dropped === 0)
      bundled.ports.log.error('dropping ended tasks: the history cannot be written');
    this.dropped += tasks.length;
    return [this.remove(tasks)];
  }

  private remove(tasks: readonly Task[]): WriteGroup {
    const { taskStore, metrics, segments, bundled } = this.deps;
    const calls: Call[] = [];
    const deletions: WriteGroup[] = [];
    for (const task of tasks) {
      taskStore.remove(task);
      metrics.onRemoved(task);
      if (isCall(task)) calls.push(task);
      else deletions.push(buildDeleteWrites(task.id));
    }
    this.haveWatermarksChanged = false;
    return [
      ...this.accounting.recordArchived(tasks, bundled.acl),
      ...deletions.flat(),
      ...segments.remove(calls, bundled.privateAcl()),
    ];
  }
}

function createBatch(tasks: readonly Task[], more: boolean): Batch {
  return { tasks, blocks: [], excluded: new Set(), more };
}

function hasUserKey({ request }: Task): boolean {
  return isUserKey(request.idempotencyKey);
}
