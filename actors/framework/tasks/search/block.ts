/**
 * Columnar storage for searches. Each column of a block is contiguous in memory, which scans
 * several times faster than 100,000 objects on the heap.
 */
import type { Columns } from '#actors/ports/history-store.ts';

export const ROWS_PER_BLOCK = 1024;

/**
 * The low-cardinality columns. They are dictionary-encoded, so a predicate is evaluated once per
 * distinct combination.
 */
export type Kind = Pick<Columns, 'state' | 'queue' | 'owner' | 'agentId' | 'array'>;

/** An immutable block of rows, so a search sees a consistent snapshot. */
export class Block {
  readonly rows: readonly Columns[];
  readonly kinds: Kind[] = [];
  /** For each row, its index in `kinds`. */
  readonly kindIndices: Uint16Array;
  readonly numbers: Float64Array;
  readonly positions: Uint32Array;
  readonly endedAtMs: Float64Array;
  private cachedNames: TextColumn | undefined;
  private cachedIds: TextColumn | undefined;

  constructor(rows: readonly Columns[]) {
    this.rows = rows;
    this.kindIndices = new Uint16Array(rows.length);
    this.numbers = new Float64Array(rows.length);
    this.positions = new Uint32Array(rows.length);
    this.endedAtMs = new Float64Array(rows.length);
    const indices = new Map<string, number[]>();
    rows.forEach((task, row) => {
      this.kindIndices[row] = this.internKind(task, indices);
      this.numbers[row] = task.number;
      this.positions[row] = task.position;
      this.endedAtMs[row] = task.endedAtMs;
    });
  }

  /** The task names in lower case. */
  get names(): TextColumn {
    this.cachedNames ??= new TextColumn(this.rows.map(({ name }) => name.toLowerCase()));
    return this.cachedNames;
  }

  get ids(): TextColumn {
    this.cachedIds ??= new TextColumn(this.rows.map(({ id }) => id));
    return this.cachedIds;
  }

  /**
   * Dictionary-encodes a row. The lookup key is only the agent or queue: building a key from all
   * five fields would dominate the cost of a block.
   */
  private internKind(task: Kind, indices: Map<string, number[]>): number {
    const { kinds } = this;
    const key = task.agentId || task.queue;
    const known = indices.get(key) ?? [];
    if (known.length === 0) indices.set(key, known);
    for (const index of known) if (isSameKind(kinds[index]!, task)) return index;
    known.push(kinds.length);
    return kinds.push(task) - 1;
  }
}

function isSameKind(one: Kind, other: Kind): boolean {
  return (
    one.queue === other.queue &&
    one.state === other.state &&
    one.owner === other.owner &&
    one.array === other.array &&
    one.agentId === other.agentId
  );
}

/** A string column, stored as one concatenated string. */
export class TextColumn {
  private readonly joined: string;
  /** The start offset of each row, plus the end offset. */
  private readonly starts: Uint32Array;

  constructor(texts: readonly string[]) {
    this.joined = texts.join('\n');
    this.starts = new Uint32Array(texts.length + 1);
    texts.forEach((text, row) => {
      this.starts[row + 1] = this.starts[row]! + text.length + 1;
    });
  }

  at(row: number): string {
    return this.joined.slice(this.starts[row], this.starts[row + 1]! - 1);
  }

  /** Returns the rows that contain `piece`, which must not contain a newline. */
  rowsWith(substring: string): number[] {
    const { joined, starts } = this;
    const rows: number[] = [];
    for (let row = 0; row < starts.length - 1; row++) {
      const at = joined.indexOf(substring, starts[row]);
      if (at < 0) break;
      while (starts[row + 1]! <= at) row++;
      rows.push(row);
    }
    return rows;
  }
}

/** A mutable table of rows. Only the blocks that have changed are rebuilt. */
export class BlockTable {
  private readonly rows: (Columns | undefined)[] = [];
  private readonly builders: ((() => Block) | undefined)[] = [];

  /** Includes the slots of deleted rows. */
  get length(): number {
    return this.rows.length;
  }

  push(task: Columns): void {
    this.set(this.length, task);
  }

  set(index: number, task: Columns | undefined): void {
    this.rows[index] = task;
    this.builders[Math.floor(index / ROWS_PER_BLOCK)] = undefined;
  }

  /** Returns a snapshot of the rows as lazy blocks. Building one takes about one time slice. */
  blocks(): readonly (() => Block)[] {
    return Array.from(this.builders, (builders, at) => {
      this.builders[at] = builders ?? this.createBuilder(at * ROWS_PER_BLOCK);
      return this.builders[at];
    });
  }

  private createBuilder(from: number): () => Block {
    const rows = this.rows.slice(from, from + ROWS_PER_BLOCK).filter((task) => task !== undefined);
    let block: Block | undefined;
    return () => {
      block ??= new Block(rows);
      return block;
    };
  }
}
