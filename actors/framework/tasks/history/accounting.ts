/**
 * Accounting data that stays in the tree after tasks are archived: the highest task number, the
 * watermarks that a complete history replica must reach, and the usage per day and owner. It is
 * updated in the same transaction that removes the tasks, so each task is counted exactly once,
 * even if leaders or their disks fail.
 */

import type { PastAllocation, Write } from '#actors/client/system/bundled-framework.ts';
import { RecordStore, ROOT } from '#actors/client/system/record-store.ts';
import type { TreeReader } from '#actors/client/tree-reader.ts';
import type { Watermark } from '#actors/ports/history-store.ts';
import { anyNumber, list, record, requireValid, table } from '#protocol/core/checks.ts';
import { assert } from '#protocol/core/errors.ts';
import { DAY_MS } from '#protocol/core/units.ts';
import { addUsageRecords, type Usage, type UsageRow } from '#protocol/tasks/history-api.ts';
import type { TaskReplies } from '#protocol/tasks/task-api.ts';
import type { AclEntry } from '#protocol/znodes/operations.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import { storedLastEnds, storedTaskNumber } from '#protocol/znodes/stored-records.ts';
import { sumSpent } from '../model/earlier-attempts.ts';
import { LastEnds } from '../model/last-ends.ts';
import { getLastNumber, type Task } from '../model/task.ts';
import { toColumns } from '../store/filter.ts';

/** Ten years, counting only days on which a task ended. */
const DAYS_KEPT = 3653;
/** A page ends after the day on which it reaches this many rows. */
const PAGE_ROWS = 2000;

export interface RequiredWatermark extends Watermark {
  /** The serial of the last record that has a user-chosen idempotency key. */
  readonly keysUpTo: number;
}

/** Usage by day since the Unix epoch, then by owner. */
type Days = Map<number, Map<string, Usage>>;

export class Accounting {
  numbersUpTo = 0;
  watermarks: readonly RequiredWatermark[] = [];
  /** Whether no record has its variables in the clear any more (history-encryption.ts). */
  isEncrypted = false;
  /** By owner: the highest number of an archived end. */
  readonly lastEnds = new LastEnds();
  private readonly days: Days = new Map();
  /** The root has the numbers and watermarks, and each child the usage of one day. */
  private readonly records = new RecordStore(treePaths.history);

  recover(reader: TreeReader): void {
    this.records.recover(reader, ROOT, (stored) => {
      const {
        numbersUpTo,
        watermarks,
        lastEnds = [],
        isEncrypted,
      } = stored as Record<string, unknown>;
      this.isEncrypted = isEncrypted === true;
      const watermark = record({ epoch: anyNumber, upTo: anyNumber, untilMs: anyNumber });
      this.watermarks = requireValid(watermarks, list(watermark)) as readonly RequiredWatermark[];
      this.numbersUpTo = requireValid(numbersUpTo, storedTaskNumber);
      for (const entry of requireValid(lastEnds, storedLastEnds)) this.lastEnds.raise(...entry);
    });
    this.records.recoverAll(reader, (day, stored) => {
      assert(/^(0|[1-9]\d*)$/.test(day), 'its name is not the number of a day');
      const owners = requireValid(stored, table(record({}))) as Record<string, Usage>;
      this.days.set(Number(day), new Map(Object.entries(owners)));
    });
  }

  /**
   * Accounts for tasks that are archived. The returned writes, which include the watermarks, must
   * be committed atomically with the tasks' removal.
   */
  recordArchived(tasks: readonly Task[], acl: AclEntry[]): Write[] {
    for (const task of tasks) this.numbersUpTo = Math.max(this.numbersUpTo, getLastNumber(task));
    const { numbersUpTo, watermarks, lastEnds, isEncrypted } = this;
    for (const { owner, ends = [] } of tasks)
      for (const { number = 0 } of ends) lastEnds.raise(owner, number);
    this.records.put(ROOT, { numbersUpTo, watermarks, lastEnds: [...lastEnds], isEncrypted });
    for (const day of addUsage(this.days, tasks))
      this.records.put(String(day), Object.fromEntries(this.days.get(day)!));
    if (this.days.size > DAYS_KEPT) {
      const oldest = Math.min(...this.days.keys());
      this.days.delete(oldest);
      this.records.delete(String(oldest));
    }
    return this.records.takeChanges(acl).flat();
  }

  /** Returns the usage of the archived tasks plus that of `ended`, which are still in the tree. */
  usage(
    ended: Iterable<Task>,
    filter: { readonly sinceMs?: number; readonly untilMs?: number; readonly owner?: string },
  ): TaskReplies['usage'] {
    const { sinceMs = 0, untilMs = Number.POSITIVE_INFINITY } = filter;
    const days: Days = new Map([...this.days].map(([day, owners]) => [day, new Map(owners)]));
    addUsage(days, ended);
    const usage: UsageRow[] = [];
    for (const [day, owners] of [...days].sort(([a], [b]) => a - b)) {
      const dayMs = day * DAY_MS;
      if (dayMs + DAY_MS <= sinceMs || dayMs >= untilMs) continue;
      if (usage.length >= PAGE_ROWS) return { usage, more: true };
      for (const [owner, sums] of owners)
        if (owner === (filter.owner ?? owner)) usage.push({ dayMs, owner, ...sums });
    }
    return { usage, more: false };
  }
}

/** Returns the days that have changed. */
function addUsage(days: Days, tasks: Iterable<Task>): ReadonlySet<number> {
  const changed = new Set<number>();
  for (const task of tasks) {
    if (task.array !== undefined) continue;
    const { owner, endedAtMs, state } = toColumns(task);
    const day = Math.floor(endedAtMs / DAY_MS);
    const owners = days.get(day) ?? new Map<string, Usage>();
    const usage = { tasks: 1, finished: state === 'TASK_FINISHED' ? 1 : 0, ...sumSpent(task) };
    days.set(day, owners.set(owner, addUsageRecords(owners.get(owner), usage)));
    changed.add(day);
  }
  return changed;
}

/**
 * Returns what the last attempts of ended tasks have held. An attempt on lent cpus counts only from
 * its promotion to an allocation. One that waited in a series, behind other short tasks in the same
 * allocation, counts only from its start.
 */
export function* listPastAllocations(ended: Iterable<Task>): Generator<PastAllocation> {
  for (const { request, attempt, endedAtMs } of ended) {
    if (attempt === undefined || attempt.revocable) continue;
    const { resources, stagedAtMs, startedAtMs = endedAtMs!, series, promotedAtMs } = attempt;
    const fromMs = promotedAtMs ?? (series === undefined ? stagedAtMs : startedAtMs);
    yield { role: request.queue, resources, fromMs, toMs: attempt.endedAtMs ?? endedAtMs! };
  }
}
