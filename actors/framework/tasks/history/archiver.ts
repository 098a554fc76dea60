/**
 * Moves ended tasks from the tree into the history, in batches. The leader writes a batch to its
 * own disk, waits for the other masters to replicate it, and only then deletes it from the tree. A
 * new leader repeats an incomplete batch.
 */
import { treePaths } from '../../../../protocol/znodes/paths.ts';
import type { BundledDeps, WriteGroup } from '../../../client/system/bundled-framework.ts';
import { TreeReader } from '../../../client/tree-reader.ts';
import type { MetricsKeeper } from '../lifecycle/metrics.ts';
import type { SealedPayload } from '../model/submission.ts';
import type { Task } from '../model/task.ts';
import { decodeTaskNode, removalOf } from '../model/task-codec.ts';
import type { TaskBook } from '../store/task-store.ts';
import { Accounts, type OwedMark } from './accounting.ts';
import type { Retention } from './options.ts';
import { isLasting, recordOf } from './records.ts';
import { type HistoryCopy, reachOf } from './replica.ts';
import { dueTasks, mayLeave } from './retention.ts';

/** The pause between batches when few tasks are due. Each batch costs every master an fsync. */
const PAUSE_MS = 1_000;
/** A replica that takes longer than this is not awaited again until it has caught up. */
const COPY_PATIENCE_MS = 10_000;

export interface ArchiveDeps {
  readonly bundled: BundledDeps;
  readonly book: TaskBook;
  readonly copy: HistoryCopy;
  readonly retention: Retention;
  readonly metrics: MetricsKeeper;
}

interface Batch {
  readonly tasks: readonly Task[];
  /** Whether more tasks are due. */
  readonly more: boolean;
  /** Set once the batch is on the leader's disk. `atMs` is monotonic. */
  saved?: { readonly mark: OwedMark; readonly atMs: number };
}

export class Archive {
  readonly accounts = new Accounts();
  /** The number of tasks that this leader removed from the tree without archiving them. */
  dropped = 0;
  private readonly deps: ArchiveDeps;
  private batch: Batch | undefined;
  private reader: TreeReader | undefined;
  private serial: number;
  /** The watermark of the last completed batch. */
  private last = { upTo: 0, keysUpTo: 0 };
  private nextAtMs = 0;
  private haveMarksChanged = false;
  private isDropDue = false;

  constructor(deps: ArchiveDeps) {
    this.deps = deps;
    this.serial = reachOf(deps.copy.own(), deps.bundled.epoch);
  }

  tick(): void {
    this.isDropDue = this.deps.copy.problem !== undefined;
    if (this.batch === undefined && this.nowMs >= this.nextAtMs) this.begin();
  }

  /**
   * Lowers the required watermarks to those of the leader's replica, accepting the missing records
   * as lost.
   */
  acceptLoss(): void {
    const own = this.deps.copy.own();
    this.accounts.marks = this.accounts.marks.map((mark) => {
      const upTo = Math.min(mark.upTo, reachOf(own, mark.epoch));
      return { ...mark, upTo, keysUpTo: Math.min(mark.keysUpTo, upTo) };
    });
    this.haveMarksChanged = true;
  }

  /**
   * Must be written after the task store's changes: a blocked task's dependencies have to stay in
   * the tree until its new state is there.
   */
  takeChanges(): WriteGroup[] {
    const groups = this.isDropDue ? this.drop() : [];
    const { batch } = this;
    if (batch?.saved !== undefined && this.isCopied(batch.saved))
      groups.push(this.finish(batch, batch.saved.mark));
    if (this.haveMarksChanged) groups.push(this.remove([]));
    return groups;
  }

  end(): void {
    this.reader?.cancel();
  }

  private get nowMs(): number {
    return this.deps.bundled.ports.clock.monotonicMs();
  }

  private begin(): void {
    const { book, retention, bundled } = this.deps;
    const { tasks, more } = dueTasks(book, retention, bundled.ports.clock.wallMs());
    this.nextAtMs = this.nowMs + PAUSE_MS;
    if (tasks.length === 0) return;
    const batch = { tasks, more };
    this.batch = batch;
    // Archive only final states that are committed.
    bundled.afterwards(() => this.readBrought(tasks, (brought) => this.save(batch, brought)));
  }

  /**
   * Loads the payloads, which a retry needs. After a task has ended, its environment and files are
   * only in its znode.
   */
  private readBrought(
    tasks: readonly Task[],
    done: (found: ReadonlyMap<Task, SealedPayload | undefined>) => void,
  ): void {
    const { client, ports } = this.deps.bundled;
    const reader = new TreeReader({ client, ...ports });
    const found = new Map<Task, SealedPayload | undefined>();
    const read = (task: Task) =>
      reader.get(treePaths.task(task.id), (data) => {
        try {
          found.set(task, data && decodeTaskNode(data).brought);
        } catch (error) {
          ports.log.error('cannot decode task', { taskId: task.id, error: String(error) });
        }
      });
    const begin = () => {
      for (const task of tasks) if (task.brought !== undefined) read(task);
    };
    this.reader = reader;
    reader.start(treePaths.tasks, begin, () => done(found));
  }

  private save(batch: Batch, brought: ReadonlyMap<Task, SealedPayload | undefined>): void {
    const { copy, bundled } = this.deps;
    const { epoch } = bundled;
    const nowMs = bundled.ports.clock.wallMs();
    const keptMs = copy.bounds.timeMs;
    const { tasks } = batch;
    const records = tasks.map((task) =>
      recordOf(task, brought.get(task) ?? task.brought, {
        epoch,
        serial: ++this.serial,
        nowMs,
        keptMs,
      }),
    );
    const mark = { epoch, upTo: this.serial, untilMs: nowMs + keptMs };
    const keysUpTo = tasks.some(hasLastingKey) ? mark.upTo : this.last.keysUpTo;
    copy.write(records, mark, (failure) => {
      if (failure === undefined) batch.saved = { mark: { ...mark, keysUpTo }, atMs: this.nowMs };
      else this.batch = undefined;
    });
  }

  private isCopied({ mark, atMs }: NonNullable<Batch['saved']>): boolean {
    const { copy } = this.deps;
    if (this.nowMs - atMs > COPY_PATIENCE_MS) return true;
    const reaches = copy.others().map((other) => reachOf(other, mark.epoch));
    return copy.isSettled && reaches.every((upTo) => upTo >= mark.upTo || upTo < this.last.upTo);
  }

  private finish(batch: Batch, mark: OwedMark): WriteGroup {
    const wallMs = this.deps.bundled.ports.clock.wallMs();
    const others = this.accounts.marks.filter(
      ({ epoch, untilMs }) => epoch !== mark.epoch && untilMs > wallMs,
    );
    this.accounts.marks = [...others, mark];
    this.last = mark;
    this.batch = undefined;
    // In the meantime a task may have been dropped, or pinned by a new dependent.
    const { book } = this.deps;
    const group = this.remove(
      batch.tasks.filter((task) => book.get(task.id) === task && mayLeave(task)),
    );
    if (batch.more) this.begin();
    return group;
  }

  /**
   * While the history is not writable, drops the oldest tasks so that the tree does not overflow.
   * Tasks with a user-chosen idempotency key are kept.
   */
  private drop(): WriteGroup[] {
    const { book, retention, bundled } = this.deps;
    const bound = { timeMs: Number.POSITIVE_INFINITY, count: retention.countMax };
    const { tasks, more } = dueTasks(book, bound, 0, hasLastingKey);
    this.isDropDue = more;
    if (tasks.length === 0) return [];
    if (this.dropped === 0)
      bundled.ports.log.error('dropping ended tasks: the history cannot be written');
    this.dropped += tasks.length;
    return [this.remove(tasks)];
  }

  private remove(tasks: readonly Task[]): WriteGroup {
    const { book, metrics, bundled } = this.deps;
    for (const task of tasks) {
      book.remove(task);
      metrics.removed(task);
    }
    this.haveMarksChanged = false;
    return [
      ...this.accounts.count(tasks, bundled.acl),
      ...tasks.flatMap(({ id }) => removalOf(id)),
    ];
  }
}

function hasLastingKey({ request }: Task): boolean {
  return isLasting(request.idempotencyKey);
}
