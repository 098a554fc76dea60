/**
 * The port to one master's replica of the task history: completed tasks that were removed from the
 * znode tree (docs/design/tasks.md#the-history and docs/design/tasks.md#compaction). A record is
 * *full* at first. Later it is *compacted*: it loses the script, the environment and the files.
 * Calls have no record each, but are in *blocks*, whose content a store does not know.
 */
import type { NumberRanges } from '#protocol/tasks/in-use.ts';
import type { TaskKind } from '#protocol/tasks/task-search.ts';
import type { TaskState } from '#protocol/tasks/task-states.ts';
import type { SaveCallback } from './actor.ts';

/** The part of a task that is retained for its idempotency key after the rest has expired. */
export interface KeyRecord {
  /**
   * The epoch of the leadership that wrote the record. Of two records of one task the later wins.
   */
  readonly epoch: number;
  /** Increases within the epoch. */
  readonly serial: number;
  readonly id: string;
  readonly state: TaskState;
  /** The digest of the request, to detect reuse of its key. Empty without a key. */
  readonly digest: string;
  /** The wall time at which the key expires. 0 without a key. */
  readonly keyUntilMs: number;
}

/** The sort key of a task in a list. */
export interface ListPosition {
  readonly id: string;
  readonly number: number;
  /** The position in its array, or 0. */
  readonly position: number;
}

export interface TaskRecord extends KeyRecord, ListPosition {
  /** The id of the array that the task belongs to, or empty. */
  readonly array: string;
  readonly name: string;
  readonly queue: string;
  readonly owner: string;
  /** The agent of the last attempt, or empty. */
  readonly agentId: string;
  readonly endedAtMs: number;
  /** The task's znodes as JSON. */
  readonly body: string;
  readonly isCompacted?: true | undefined;
}

/** The fields by which tasks are filtered, both live and in the history. */
export type Columns = Omit<
  TaskRecord,
  'epoch' | 'serial' | 'digest' | 'keyUntilMs' | 'body' | 'isCompacted'
> & {
  /** Set for a call: the name of its function, without the owner. */
  readonly function?: string | undefined;
};

export type HistoryRecord = KeyRecord | TaskRecord;

/** Many ended calls (tasks/blocks/block-codec.ts). It has a serial as any other record. */
export interface BlockRecord extends Pick<KeyRecord, 'epoch' | 'serial'> {
  readonly header: string;
  /** The fingerprints of the calls' idempotency keys. */
  readonly keys: Uint8Array;
  readonly data: Uint8Array;
}

export type BlockSummary = Omit<BlockRecord, 'data'> & { readonly dataBytes: number };

export interface ListedBlock {
  /** The store's cursor, from 1. */
  readonly slot: number;
  readonly id: string;
  /** Omitted if it is damaged. */
  readonly block?: BlockSummary;
}

/**
 * States that a replica has all records of `epoch` up to serial `upTo`. Their keys have all
 * expired after `untilMs`. A store keeps the watermark until then, and while it has one of the records.
 */
export interface Watermark {
  readonly epoch: number;
  readonly upTo: number;
  readonly untilMs: number;
}

/** An entry of the list `ends` in the body of a full record. */
export interface ArchivedEnd extends Pick<TaskRecord, 'id' | 'owner'> {
  readonly number: number;
  readonly term: string;
}

/** The filters of `mz.task.list`. */
export interface HistoryQuery {
  /** A store ignores these two, and lists only commands. */
  readonly kind?: TaskKind | undefined;
  readonly function?: string | undefined;
  readonly states?: readonly TaskState[] | undefined;
  readonly name?: string | undefined;
  readonly queue?: string | undefined;
  readonly owner?: string | undefined;
  readonly owners?: readonly string[] | undefined;
  readonly agentId?: string | undefined;
  readonly array?: string | undefined;
  readonly numbers?: readonly number[] | undefined;
  readonly idPrefix?: string | undefined;
  readonly sinceMs?: number | undefined;
  /** A hint: tasks that were submitted later may be left out. */
  readonly untilMs?: number | undefined;
  /** Leaves out the compacted records. */
  readonly onlyFull?: boolean | undefined;
  readonly order: 'id' | 'oldest' | 'newest';
  readonly after?: ListPosition | undefined;
  /** The last task to examine, as `seek` returned it for the same query. */
  readonly until?: ListPosition | undefined;
  readonly limit: number;
}

/** What every match of a search has. A store may ignore any of it. */
export interface SearchHints extends Pick<HistoryQuery, 'states' | 'owners' | 'sinceMs' | 'kind'> {
  readonly functions?: readonly string[] | undefined;
  readonly numbers?: { readonly first: number; readonly last: number } | undefined;
  /** The task ended before this time. */
  readonly beforeMs?: number | undefined;
  /** The task's number, the beginning of its id with or without `key-`, or a part of its name in any case, with `*` and `?` as wildcards. */
  readonly text?: string | undefined;
  readonly queuePart?: string | undefined;
  readonly agentPart?: string | undefined;
}

export interface SearchPage {
  readonly rows: readonly Columns[];
  /** The store's cursor. Undefined after the last page. */
  readonly next?: { readonly endedAtMs: number; readonly slot: number } | undefined;
}

/**
 * Adds the records, then applies retention: tasks that ended before `oldestMs`, and the oldest
 * beyond `bytesMax`, are reduced to their key records. Key records are deleted only when they have
 * expired at `nowMs`. history/record-rules.ts has the order.
 */
export interface HistoryChange {
  readonly records: readonly HistoryRecord[];
  /** They do not count toward `bytesMax`. Once there was one, release 1.5 cannot read the store. */
  readonly blocks?: readonly BlockRecord[] | undefined;
  /** The ids of blocks to delete. A store deletes none by itself. */
  readonly deletedBlocks?: readonly string[] | undefined;
  readonly watermark?: Watermark | undefined;
  readonly nowMs: number;
  readonly oldestMs: number;
  /** Tasks that ended before it are compacted. Once it was given, release 1.3 cannot read the store. */
  readonly compactBeforeMs?: number | undefined;
  /** These tasks are neither compacted nor deleted for their age, and are the last to be evicted. */
  readonly inUse?: NumberRanges | undefined;
  /** The ids of records to delete if they are still damaged. */
  readonly discarded?: readonly string[] | undefined;
  readonly bytesMax: number;
}

export interface HistorySummary {
  readonly watermarks: readonly Watermark[];
  readonly tasks: number;
  /** A part of `tasks`. */
  readonly compactedTasks: number;
  /** The size that `bytesMax` limits. */
  readonly bytes: number;
  /** The last write has left some pruning to the next, to keep its transaction short. */
  readonly hasBacklog?: true | undefined;
}

/** Reads are synchronous. All except `summary` and `listDamaged` throw MesozooError NO_HISTORY if the disk fails. */
export interface HistoryStore {
  summary(): HistorySummary;
  /**
   * Returns the latest task with this id, or the one that a qualified id names; `listDamaged` and
   * `after` may return those. Also throws NO_HISTORY if the record is damaged.
   */
  get(id: string): HistoryRecord | undefined;
  /** Also throws NO_HISTORY if the block is damaged. */
  getBlock(id: string): BlockRecord | undefined;
  /** Pages through the blocks, in the order in which they were written. */
  listBlocks(afterSlot: number, limit: number): readonly ListedBlock[];
  /** Returns the ids of records and blocks that are known to be damaged. Writing a record repairs it. */
  listDamaged(): readonly string[];
  list(query: HistoryQuery): readonly ListPosition[];
  /**
   * Returns the `count`th task that `list` would examine, whether it matches or not. Undefined if
   * `list` is cheap without `until`.
   */
  seek(query: HistoryQuery, count: number): ListPosition | undefined;
  /**
   * Pages through the full records, descending by array, number and position, so that array elements come
   * before any array.
   */
  columns(after: Columns | undefined, limit: number): readonly Columns[];
  /** Examines the next `count` compacted records, the latest ends first, and returns those that may match. */
  searchCompacted(hints: SearchHints, after: SearchPage['next'], count: number): SearchPage;
  /** Returns the ids of the first `limit` records and blocks of the epoch after `serial`, in order. */
  after(epoch: number, serial: number, limit: number): readonly string[];
  /** Returns the ends whose numbers are above `after` and at most `upTo`, in any order. */
  listEnds(after: number, upTo: number): readonly ArchivedEnd[];
  /** Returns the lowest number above `after` among the ends of this owner. */
  findNextEnd(owner: string, after: number): number | undefined;
  /**
   * Writes are atomic and applied in call order. `saved` is called asynchronously when the change
   * is durable. A write may succeed after an earlier one has failed.
   */
  write(change: HistoryChange, saved: SaveCallback): void;
}

/** The approximate size per task of the other columns, the indexes and unused page space. */
export const RECORD_OVERHEAD_BYTES = 1024;

export function estimateRecordBytes(record: HistoryRecord): number {
  return RECORD_OVERHEAD_BYTES + ('body' in record ? Buffer.byteLength(record.body) : 0);
}

/** No task has such an id. */
const BLOCK_ID_PREFIX = 'block:';

export function getBlockId({ epoch, serial }: Pick<BlockRecord, 'epoch' | 'serial'>): string {
  return `${BLOCK_ID_PREFIX}${epoch}.${serial}`;
}

export function isBlockId(id: string): boolean {
  return String(id).startsWith(BLOCK_ID_PREFIX);
}

export function summarizeBlock({ data, ...block }: BlockRecord): BlockSummary {
  return { ...block, dataBytes: data.length };
}

export function isCompacted(record: HistoryRecord): record is TaskRecord & { isCompacted: true } {
  return 'body' in record && record.isCompacted === true;
}

/** A peer's compacted record also proves that the upgrade is finalized. */
export function enablesCompaction({ compactBeforeMs, records }: HistoryChange): boolean {
  return compactBeforeMs !== undefined || records.some(isCompacted);
}

/**
 * Ids derive from idempotency keys, so a key that is reused after its expiry gives two tasks one id.
 * A *qualified id* includes the number, and is itself a valid id: `key-…-000000002a_7` for `key-…_7`.
 */
export function qualifyId({ id, number }: Pick<ListPosition, 'id' | 'number'>): string {
  return String(id).replace(/(_\d+)?$/, `-${Number(number).toString(16).padStart(10, '0')}$1`);
}

/** An id that is generated from a name has this form too, so look up an id as it is first. */
export function parseQualifiedId(text: string): Pick<ListPosition, 'id' | 'number'> | undefined {
  const [, id, digits, index = ''] = /^(.+)-([0-9a-f]{10})(_\d+)?$/.exec(text) ?? [];
  return digits ? { id: id + index, number: Number.parseInt(digits, 16) } : undefined;
}

export function isLater(a: KeyRecord, b: KeyRecord): boolean {
  return (a.epoch - b.epoch || a.serial - b.serial) > 0;
}

export const comparisons: Readonly<
  Record<HistoryQuery['order'], (a: ListPosition, b: ListPosition) => number>
> = {
  id: (a, b) => (a.id < b.id ? -1 : a.id > b.id ? 1 : b.number - a.number),
  oldest: (a, b) => a.number - b.number || a.position - b.position,
  newest: (a, b) => b.number - a.number || b.position - a.position,
};
