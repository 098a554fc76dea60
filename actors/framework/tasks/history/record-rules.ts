/**
 * The rules by which a history store adds, compacts and deletes records
 * (docs/design/tasks.md#compaction). Each replica applies them by itself. The store in memory and
 * the one in SQLite differ only in their `Tables`.
 */
import {
  type Columns,
  type HistoryChange,
  type HistoryRecord,
  isCompacted,
  isLater,
  qualifyId,
  type TaskRecord,
} from '#actors/ports/history-store.ts';
import { includesNumber } from '#protocol/tasks/in-use.ts';

/** How many records a write prunes, beyond those that make room for its own. */
export const PRUNED_PER_WRITE = 1000;
/**
 * The part of the size limit that full records may take from older tasks. With more, a burst of big
 * tasks would evict years. With none, no task could be retried once the history is at its limit.
 */
const FULL_SHARE = 0.25;

/** `tasks` has the full records. */
export type TableName = 'tasks' | 'compacted';
export type Candidate = Pick<Columns, 'number' | 'array'>;

export interface Stored {
  readonly record: HistoryRecord;
  readonly isDamaged: boolean;
}

export interface Tables<Row extends Candidate = Candidate> {
  /** Whether records may be compacted. */
  readonly compacts: boolean;
  /** Looks up an id as `HistoryStore.get` does. */
  read(id: string): Stored | undefined;
  insert(stored: Stored): void;
  /** Takes what `read` has returned. */
  remove(stored: Stored): void;
  /** Yields the tasks that ended before `beforeMs`, oldest first. They may be removed meanwhile. */
  listOldest(table: TableName, beforeMs: number): Iterable<Row>;
  /** Removes a task and returns it, unless it is too damaged to be found. */
  take(table: TableName, row: Row): Stored | undefined;
  measure(): { readonly bytes: number; readonly fullBytes: number };
}

/** Applies all of a change but the watermarks and the keys' expiry. Returns whether more is due. */
export function applyChange(tables: Tables, change: HistoryChange): boolean {
  for (const record of change.records) add(tables, record);
  for (const id of change.discarded ?? []) {
    const stored = tables.read(id);
    if (stored?.isDamaged) tables.remove(stored);
  }
  let budget = PRUNED_PER_WRITE + 2 * change.records.length;
  for (const [action, table, row] of listDue(tables, change)) {
    if (budget-- === 0) return true;
    const stored = tables.take(table, row);
    if (stored === undefined) continue;
    const { epoch, serial, id, state, digest, keyUntilMs } = stored.record;
    const hasKey = keyUntilMs > 0 && keyUntilMs >= change.nowMs;
    if (action === 'compact') {
      const record = compact(stored.record as TaskRecord);
      tables.insert({
        ...stored,
        record: hasKey ? record : { ...record, digest: '', keyUntilMs: 0 },
      });
    } else if (hasKey && !hasLater(tables, stored.record))
      // The idempotency key outlasts the task, so that a repeated submission does not run again.
      tables.insert({ ...stored, record: { epoch, serial, id, state, digest, keyUntilMs } });
  }
  return false;
}

/** The caller must act on each task before it asks for the next, because that depends on the size. */
function* listDue(tables: Tables, change: HistoryChange) {
  const { records, oldestMs, compactBeforeMs, bytesMax, inUse = [] } = change;
  const isUnused = ({ number }: Candidate) => !includesNumber(inUse, number);
  const isTooBig = () => tables.measure().bytes > bytesMax;
  function* select(
    action: 'compact' | 'delete',
    table: TableName,
    { beforeMs = Infinity, isNeeded = (): boolean => true, isAllowed = isUnused },
  ) {
    if (!isNeeded() || (action === 'compact' && !tables.compacts)) return;
    for (const row of tables.listOldest(table, beforeMs)) {
      if (!isAllowed(row)) continue;
      yield [action, table, row] as const;
      if (!isNeeded()) return;
    }
  }
  // A long array may have very many old elements, which each pass by age has to skip. So while
  // anything is in use, we leave these passes to the empty write of every minute.
  if (records.length === 0 || inUse.length === 0) {
    yield* select('delete', 'compacted', { beforeMs: oldestMs });
    yield* select('delete', 'tasks', { beforeMs: oldestMs });
    yield* select('compact', 'tasks', { beforeMs: compactBeforeMs ?? -Infinity });
  }
  yield* select('compact', 'tasks', {
    isNeeded: () => isTooBig() && tables.measure().fullBytes > FULL_SHARE * bytesMax,
    // An element loses nothing that live work needs: the script and the files are its array's.
    isAllowed: (row) => row.array !== '' || isUnused(row),
  });
  yield* select('delete', 'compacted', { isNeeded: isTooBig });
  yield* select('delete', 'tasks', { isNeeded: isTooBig });
  const evenInUse = { isNeeded: isTooBig, isAllowed: () => true };
  yield* select('compact', 'tasks', evenInUse);
  yield* select('delete', 'compacted', evenInUse);
  yield* select('delete', 'tasks', evenInUse);
}

/**
 * A later record of a task replaces an earlier one, and any record replaces a damaged one, whose own
 * epoch cannot be trusted. A reused idempotency key gives two tasks the same id. We keep both, in
 * whichever order they arrive, but only the later one can be full.
 */
function add(tables: Tables, record: HistoryRecord): void {
  const insert = (one: HistoryRecord) => tables.insert({ record: one, isDamaged: false });
  const replaces = (other: Stored) => other.isDamaged || isLater(record, other.record);
  const keepEarlier = (one: HistoryRecord) => {
    if (tables.compacts && 'body' in one) insert(compact(one));
  };
  const latest = tables.read(record.id);
  const same = latest && 'body' in record ? tables.read(qualifyId(record)) : undefined;
  if (same !== undefined) {
    if (!replaces(same)) return;
    tables.remove(same);
    insert(hasLater(tables, record) ? compact(record as TaskRecord) : record);
  } else if (latest === undefined || replaces(latest)) {
    if (latest !== undefined && !isCompacted(latest.record)) {
      tables.remove(latest);
      if (!latest.isDamaged) keepEarlier(latest.record);
    }
    insert(record);
  } else if (isLater(latest.record, record)) keepEarlier(record);
}

/** Whether the id of a record that is not in the tables belongs to a later task. */
function hasLater(tables: Tables, record: HistoryRecord): boolean {
  const other = tables.read(record.id)?.record;
  return other !== undefined && (!isCompacted(other) || isLater(other, record));
}

/** Drops what only another run needs, which includes all that is encrypted. */
function compact(record: TaskRecord): TaskRecord {
  try {
    const state = JSON.parse(record.body);
    const { payload, encrypted, directoryAgents, directoryMarker, ...task } = state.task;
    // Only these say which element a retry stands for, and so how its output file is named.
    const { MESOZOO_ARRAY_ID, MESOZOO_INDEX, MESOZOO_VALUE } = task.request?.env ?? {};
    if (task.request) task.request.env = { MESOZOO_ARRAY_ID, MESOZOO_INDEX, MESOZOO_VALUE };
    const body = JSON.stringify({ ...state, directoryAgents: undefined, task });
    return { ...record, body, isCompacted: true };
  } catch {
    // The body is damaged, and its readers will say so. An error here would fail every write.
    return { ...record, body: '{}', isCompacted: true };
  }
}
