/**
 * Columnar storage for searches. Each column of a block is contiguous in memory, which scans
 * several times faster than 100,000 objects on the heap.
 */
import type { Columns } from '../../../ports/history-store.ts';

export const ROWS_A_BLOCK = 1024;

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
  readonly kindOf: Uint16Array;
  readonly numbers: Float64Array;
  readonly positions: Uint32Array;
  readonly endedAtMs: Float64Array;
  private madeNames: Texts | undefined;
  private madeIds: Texts | undefined;

  constructor(rows: readonly Columns[]) {
    this.rows = rows;
    this.kindOf = new Uint16Array(rows.length);
    this.numbers = new Float64Array(rows.length);
    this.positions = new Uint32Array(rows.length);
    this.endedAtMs = new Float64Array(rows.length);
    const places = new Map<string, number[]>();
    rows.forEach((task, row) => {
      this.kindOf[row] = this.placeOfKind(task, places);
      this.numbers[row] = task.number;
      this.positions[row] = task.position;
      this.endedAtMs[row] = task.endedAtMs;
    });
  }

  /** The task names in lower case. */
  get names(): Texts {
    this.madeNames ??= new Texts(this.rows.map(({ name }) => name.toLowerCase()));
    return this.madeNames;
  }

  get ids(): Texts {
    this.madeIds ??= new Texts(this.rows.map(({ id }) => id));
    return this.madeIds;
  }

  /**
   * Dictionary-encodes a row. The lookup key is only the agent or queue: building a key from all
   * five fields would dominate the cost of a block.
   */
  private placeOfKind(task: Kind, places: Map<string, number[]>): number {
    const { kinds } = this;
    const key = task.agentId || task.queue;
    const known = places.get(key) ?? [];
    if (known.length === 0) places.set(key, known);
    for (const place of known) if (isSameKind(kinds[place]!, task)) return place;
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
export class Texts {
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
  rowsWith(piece: string): number[] {
    const { joined, starts } = this;
    const rows: number[] = [];
    for (let row = 0; row < starts.length - 1; row++) {
      const at = joined.indexOf(piece, starts[row]);
      if (at < 0) break;
      while (starts[row + 1]! <= at) row++;
      rows.push(row);
    }
    return rows;
  }
}

/** A mutable table of rows. Only the blocks that have changed are rebuilt. */
export class Blocks {
  private readonly rows: (Columns | undefined)[] = [];
  private readonly made: ((() => Block) | undefined)[] = [];

  /** Includes the slots of deleted rows. */
  get length(): number {
    return this.rows.length;
  }

  push(task: Columns): void {
    this.set(this.length, task);
  }

  set(place: number, task: Columns | undefined): void {
    this.rows[place] = task;
    this.made[Math.floor(place / ROWS_A_BLOCK)] = undefined;
  }

  /** Returns a snapshot of the rows as lazy blocks. Building one takes about one time slice. */
  blocks(): readonly (() => Block)[] {
    return Array.from(this.made, (made, at) => {
      this.made[at] = made ?? this.later(at * ROWS_A_BLOCK);
      return this.made[at];
    });
  }

  private later(from: number): () => Block {
    const rows = this.rows.slice(from, from + ROWS_A_BLOCK).filter((task) => task !== undefined);
    let block: Block | undefined;
    return () => {
      block ??= new Block(rows);
      return block;
    };
  }
}
