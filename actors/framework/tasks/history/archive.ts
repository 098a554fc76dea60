/**
 * The leader moves ended tasks from the tree into the history, a batch at a time: onto its own disk, from there onto those
 * of the other masters, and only then out of the tree. Whatever a leadership leaves half done, the next does again.
 */
import { treePaths } from '../../../../protocol/znodes/paths.ts';
import { TreeReader } from '../../../client/tree-reader.ts';
import type { BundledDeps, WriteGroup } from '../../../shared/scheduler/bundled.ts';
import type { MetricsKeeper } from '../metrics.ts';
import type { TaskBook } from '../model/book.ts';
import { decodeTaskNode, removalOf, type Task } from '../model/task.ts';
import type { Retention } from '../options.ts';
import type { SealedBrought } from '../submit/brought.ts';
import { Accounts, type OwedMark } from './accounts.ts';
import { type HistoryCopy, reachOf } from './copy.ts';
import { isLasting, recordOf } from './records.ts';
import { dueTasks, mayLeave } from './retention.ts';

/** Between two batches while few are due: each costs every master a sync. */
const PAUSE_MS = 1_000;
/** A copy that needs longer is not waited for again until it has caught up. */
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
  /** Whether more are due. */
  readonly more: boolean;
  /** Once it is on the leader's disk; a monotonic time. */
  saved?: { readonly mark: OwedMark; readonly atMs: number };
}

export class Archive {
  readonly accounts = new Accounts();
  /** Tasks that have left the tree without a record, in this leadership. */
  dropped = 0;
  private readonly deps: ArchiveDeps;
  private batch: Batch | undefined;
  private reader: TreeReader | undefined;
  private serial: number;
  /** Of the last batch that has left. */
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

  /** What the leader's copy lacks is no longer missed. */
  acceptLoss(): void {
    const own = this.deps.copy.own();
    this.accounts.marks = this.accounts.marks.map((mark) => {
      const upTo = Math.min(mark.upTo, reachOf(own, mark.epoch));
      return { ...mark, upTo, keysUpTo: Math.min(mark.keysUpTo, upTo) };
    });
    this.haveMarksChanged = true;
  }

  /** To be written behind those of the book: until the tree has what became of a blocked task, it has its dependencies. */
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
    // The history is never told of an end that the tree may still forget.
    bundled.afterwards(() => this.readBrought(tasks, (brought) => this.save(batch, brought)));
  }

  /** Of an ended task only its znode has environment and files, which a retry needs. */
  private readBrought(
    tasks: readonly Task[],
    done: (found: ReadonlyMap<Task, SealedBrought | undefined>) => void,
  ): void {
    const { client, ports } = this.deps.bundled;
    const reader = new TreeReader({ client, ...ports });
    const found = new Map<Task, SealedBrought | undefined>();
    const read = (task: Task) =>
      reader.get(treePaths.task(task.id), (data) => {
        try {
          found.set(task, data && decodeTaskNode(data).brought);
        } catch (error) {
          ports.log.error('task is not readable', { taskId: task.id, error: String(error) });
        }
      });
    const begin = () => {
      for (const task of tasks) if (task.brought !== undefined) read(task);
    };
    this.reader = reader;
    reader.start(treePaths.tasks, begin, () => done(found));
  }

  private save(batch: Batch, brought: ReadonlyMap<Task, SealedBrought | undefined>): void {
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
    // Meanwhile one may have been dropped, or named as a dependency.
    const { book } = this.deps;
    const group = this.remove(
      batch.tasks.filter((task) => book.get(task.id) === task && mayLeave(task)),
    );
    if (batch.more) this.begin();
    return group;
  }

  /** The history cannot be written: before the tree overflows, the oldest go without it, unless a key must hold. */
  private drop(): WriteGroup[] {
    const { book, retention, bundled } = this.deps;
    const bound = { timeMs: Number.POSITIVE_INFINITY, count: retention.countMax };
    const { tasks, more } = dueTasks(book, bound, 0, hasLastingKey);
    this.isDropDue = more;
    if (tasks.length === 0) return [];
    if (this.dropped === 0)
      bundled.ports.log.error('ended tasks are forgotten: the history cannot be written');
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
