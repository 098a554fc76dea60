/**
 * The headers of a replica's blocks, in memory on every master. It finds the blocks of a number, an
 * end or a key without reading the disk, and says which have expired.
 */

import {
  type BlockSummary,
  getBlockId,
  type HistoryStore,
  RECORD_OVERHEAD_BYTES,
} from '#actors/ports/history-store.ts';
import { OwnerCounts } from '#actors/shared/auth/shared-limit.ts';
import { BoundedMap } from '#actors/shared/bounded-map.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import type { NumberRanges } from '#protocol/tasks/in-use.ts';
import type { BlockHeader, BlockValues } from './block-codec.ts';
import { FINGERPRINT_BYTES, KeyTable } from './key-table.ts';
import { findRank, listNumbers, overlaps, type Span } from './number-set.ts';

const GROUP_BLOCKS = 128;
const LOADED_PER_PAGE = 1000;
/** Keeps the transaction that deletes them short. */
const EXPIRED_BYTES_MAX = 64 * 1024 * 1024;
/** What a key counts toward the size of the store, which so bounds the `KeyTable` too. */
const KEY_BYTES = 24;

export interface Block extends BlockHeader {
  readonly id: string;
  readonly epoch: number;
  readonly serial: number;
  readonly handle: number;
  readonly keyCount: number;
  readonly bytes: number;
  /** It is being deleted, so the store may lack it already. */
  isExpired: boolean;
}

/** Blocks that have arrived together. They have similar numbers, so a search skips most groups. */
interface Group {
  blocks: Block[];
  readonly numbers: { first: number; last: number };
  readonly ends: { first: number; last: number };
}

/** Of two blocks with one call, the later has its last run. */
export function compareLatestFirst(a: Block, b: Block): number {
  return b.epoch - a.epoch || b.serial - a.serial;
}

export class BlockIndex {
  readonly bytes = new OwnerCounts();
  /** A call that was archived twice counts twice. */
  calls = 0;
  /** The ids of the blocks whose header is damaged, so that nobody knows which calls they have. */
  readonly unreadable = new Set<string>();
  readonly keys = new KeyTable((handle) => this.byHandle.has(handle));
  private readonly store: HistoryStore;
  private readonly byId = new Map<string, Block>();
  private readonly byHandle = new Map<number, Block>();
  private readonly sharedValues = new BoundedMap<string, BlockValues>(1000);
  private groups: Group[] = [];
  private lastHandle = 0;
  private isLoaded = false;

  constructor(store: HistoryStore) {
    this.store = store;
    this.tryLoad();
  }

  /** Call before a search. Throws NO_HISTORY if the headers could not be read, and still cannot. */
  load(): void {
    for (let after = 0; !this.isLoaded;) {
      const page = this.store.listBlocks(after, LOADED_PER_PAGE);
      for (const { id, block } of page)
        if (block === undefined) this.unreadable.add(id);
        else this.add(block);
      this.isLoaded = page.length < LOADED_PER_PAGE;
      after = page.at(-1)?.slot ?? after;
    }
  }

  /** Call once the store has the block. */
  add(stored: BlockSummary): void {
    const id = getBlockId(stored);
    this.unreadable.delete(id);
    if (this.byId.has(id)) return;
    const { epoch, serial, keys, dataBytes } = stored;
    const header: BlockHeader = JSON.parse(stored.header);
    const valuesKey = JSON.stringify(header.values);
    const values = this.sharedValues.get(valuesKey) ?? header.values;
    this.sharedValues.set(valuesKey, values);
    const keyCount = keys.length / FINGERPRINT_BYTES;
    const bytes = RECORD_OVERHEAD_BYTES + stored.header.length + dataBytes + keyCount * KEY_BYTES;
    const handle = ++this.lastHandle;
    const block = {
      ...header,
      values,
      id,
      epoch,
      serial,
      handle,
      keyCount,
      bytes,
      isExpired: false,
    };
    this.byId.set(id, block);
    this.byHandle.set(handle, block);
    this.keys.add(keys, handle);
    this.count(block, 1);
    this.addToGroup(block);
  }

  /** Call once the store has deleted the blocks. Other ids are ignored. */
  remove(ids: readonly string[]): void {
    for (const id of ids) {
      this.unreadable.delete(id);
      const block = this.byId.get(id);
      if (block === undefined) continue;
      this.byId.delete(id);
      this.byHandle.delete(block.handle);
      this.count(block, -1);
    }
    for (const group of this.groups)
      group.blocks = group.blocks.filter(({ handle }) => this.byHandle.has(handle));
    this.groups = this.groups.filter(({ blocks }) => blocks.length > 0);
    this.keys.sweep();
  }

  /** Selects some blocks whose time is over and of which no call is in `live`, and returns their ids. */
  expire(nowMs: number, live: NumberRanges): string[] {
    this.tryLoad();
    const ids: string[] = [];
    let bytes = 0;
    for (const block of this.byId.values()) {
      const { untilMs, numbers } = block;
      if (untilMs >= nowMs || bytes >= EXPIRED_BYTES_MAX) continue;
      if (live.some(([first, last]) => listNumbers(numbers, { first, last }).length > 0)) continue;
      block.isExpired = true;
      ids.push(block.id);
      bytes += block.bytes;
    }
    return ids;
  }

  getByHandle(handle: number): Block {
    return this.byHandle.get(handle)!;
  }

  /** Returns all blocks, in the order of their arrival. */
  listAll(): Block[] {
    return [...this.byId.values()];
  }

  get lastNumber(): number {
    return this.groups.reduce((last, { numbers }) => Math.max(last, numbers.last), 0);
  }

  /** Returns the blocks that have this call, the latest first. */
  findByNumber(number: number): Block[] {
    const found: Block[] = [];
    this.visit('numbers', { first: number, last: number }, (block) => {
      if (findRank(block.numbers, number) >= 0) found.push(block);
    });
    return found.sort(compareLatestFirst);
  }

  /**
   * Visits at least the blocks that have numbers or ends within the span, in the order of their
   * arrival or its reverse. The visitor may narrow the span.
   */
  visit(
    column: 'numbers' | 'ends',
    span: Span,
    visit: (block: Block) => void,
    isReversed = false,
  ): void {
    for (const group of isReversed ? this.groups.toReversed() : this.groups)
      if (overlaps(group[column], span))
        for (const block of isReversed ? group.blocks.toReversed() : group.blocks) visit(block);
  }

  private tryLoad(): void {
    try {
      this.load();
    } catch (error) {
      if (!(error instanceof MesozooError)) throw error;
    }
  }

  private count({ owner, bytes, calls }: Block, sign: 1 | -1): void {
    this.bytes.add(owner, sign * bytes);
    this.calls += sign * calls;
  }

  private addToGroup(block: Block): void {
    const createSpan = () => ({ first: Number.POSITIVE_INFINITY, last: 0 });
    if ((this.groups.at(-1)?.blocks.length ?? GROUP_BLOCKS) >= GROUP_BLOCKS)
      this.groups.push({ blocks: [], numbers: createSpan(), ends: createSpan() });
    const { blocks, numbers, ends } = this.groups.at(-1)!;
    const widen = (span: Group['numbers'], { first, last }: Span) => {
      span.first = Math.min(span.first, first);
      span.last = Math.max(span.last, last);
    };
    blocks.push(block);
    widen(numbers, block.numbers);
    for (const set of block.ends) widen(ends, set);
  }
}
