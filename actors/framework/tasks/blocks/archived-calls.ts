/** Reads single calls from the blocks of the history. All methods throw NO_HISTORY. */

import type { HistoryStore } from '#actors/ports/history-store.ts';
import type { Seal } from '#actors/shared/auth/seal.ts';
import { BoundedMap } from '#actors/shared/bounded-map.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { CallRows } from '../model/call-codec.ts';
import { type Call, parseCallNumber } from '../model/calls.ts';
import { type Block, type BlockIndex, compareLatestFirst } from './block-index.ts';
import { toFingerprint, toIdPrefix } from './key-table.ts';
import { findRank, listNumbers } from './number-set.ts';

/** Each takes up to a megabyte or two. */
const CACHED_BLOCKS = 32;

export interface CallEnd {
  readonly number: number;
  readonly term: string;
  readonly owner: string;
  readonly block: Block;
}

/** The results are read-only copies that are not in the task store. */
export class ArchivedCalls {
  private readonly blocks: BlockIndex;
  private readonly store: HistoryStore;
  private readonly seal: Seal;
  private readonly cache = new BoundedMap<Block, CallRows>(CACHED_BLOCKS);
  /** For cached rows: the row of each end. */
  private readonly endRanks = new WeakMap<CallRows, Map<number, number>>();
  private wasUsed = false;

  constructor(blocks: BlockIndex, store: HistoryStore, seal: Seal) {
    this.blocks = blocks;
    this.store = store;
    this.seal = seal;
  }

  get index(): BlockIndex {
    this.blocks.load();
    return this.blocks;
  }

  /** Does not throw. */
  get lastNumber(): number {
    return this.blocks.lastNumber;
  }

  /** Of several calls with one key, returns the latest. */
  get(id: string): Call | undefined {
    const fingerprint = toFingerprint(id);
    if (fingerprint !== undefined) {
      const handles = this.index.keys.find(fingerprint);
      if (handles.length === 0) return undefined;
      return handles
        .map((handle) => this.index.getByHandle(handle))
        .sort(compareLatestFirst)
        .flatMap((block) => this.listByFingerprint(block, fingerprint))
        .filter((task) => task.id === id)
        .sort((a, b) => b.order - a.order)[0];
    }
    const number = parseCallNumber(id);
    const task = number === undefined ? undefined : this.getByNumber(number);
    return task?.id === id ? task : undefined;
  }

  getByNumber(number: number): Call | undefined {
    const [block] = this.index.findByNumber(number);
    return block && this.read(block, number);
  }

  /** The block must have the number. Returns undefined if it has just been deleted. */
  read(block: Block, number: number): Call | undefined {
    return this.open(block)?.restore(findRank(block.numbers, number));
  }

  /** Whether the block still exists, and the call was not archived again after it. */
  isLatest(block: Block, number: number): boolean {
    return this.index.findByNumber(number)[0] === block;
  }

  listByFingerprint(block: Block, fingerprint: number): Call[] {
    const prefix = toIdPrefix(fingerprint);
    const rows = this.open(block);
    return (rows?.search(prefix) ?? [])
      .map((rank) => rows!.restore(rank))
      .filter(({ id }) => id.startsWith(prefix));
  }

  /** Returns the ends whose numbers are above `after` and at most `upTo`. Reads no block. */
  listEnds(after: number, upTo: number): CallEnd[] {
    const span = { first: after + 1, last: upTo };
    const ends: CallEnd[] = [];
    this.index.visit('ends', span, (block) => {
      for (const set of block.ends)
        for (const number of listNumbers(set, span))
          ends.push({ number, term: set.term, owner: block.owner, block });
    });
    return ends;
  }

  /** Returns the lowest number above `after` among the ends of this owner, or else infinity. */
  findNextEnd(owner: string, after: number): number {
    const span = { first: after + 1, last: Number.POSITIVE_INFINITY };
    this.index.visit('ends', span, (block) => {
      if (block.owner === owner)
        for (const set of block.ends) span.last = listNumbers(set, span)[0] ?? span.last;
    });
    return span.last;
  }

  getByEnd({ block, number }: Pick<CallEnd, 'block' | 'number'>): Call | undefined {
    const rows = this.open(block);
    const rank = rows && this.endRanks.getOrInsertComputed(rows, indexEnds).get(number);
    return rank === undefined ? undefined : rows!.restore(rank);
  }

  /** Empties the cache if it was not used since the last tick. */
  tick(): void {
    if (!this.wasUsed) this.cache.clear();
    this.wasUsed = false;
  }

  private open(block: Block): CallRows | undefined {
    this.wasUsed = true;
    const cached = this.cache.get(block);
    if (cached !== undefined) return cached;
    const record = this.store.getBlock(block.id);
    if (record === undefined && block.isExpired) return undefined;
    if (record === undefined)
      throw new MesozooError(
        'NO_HISTORY',
        `the history's record ${block.id} of calls is missing: check the leading master's disk`,
      );
    try {
      const rows = new CallRows(record.data, this.seal);
      this.cache.set(block, rows);
      return rows;
    } catch (cause) {
      if (!(cause instanceof MesozooError)) throw cause;
      const message = `the history's record ${block.id} cannot be read: ${cause.message}`;
      throw new MesozooError('NO_HISTORY', message, { cause });
    }
  }
}

function indexEnds(rows: CallRows): Map<number, number> {
  const ranks = new Map<number, number>();
  for (let rank = 0; rank < rows.count; rank++)
    for (const { number } of rows.restore(rank).ends ?? []) ranks.set(number!, rank);
  return ranks;
}
