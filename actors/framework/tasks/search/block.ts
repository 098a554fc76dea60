/**
 * Tasks as a search goes through them: column by column, each in one piece of memory. To look into a hundred thousand
 * objects that lie all over the heap takes several times as long.
 */
import type { Columns } from '../../../ports/history-store.ts';

export const ROWS_A_BLOCK = 1024;

/** What many tasks have in common: it is judged once for all of them. */
export type Kind = Pick<Columns, 'state' | 'queue' | 'owner' | 'agentId' | 'array'>;

/** Never changes, so a search that has it sees one moment. */
export class Block {
  readonly rows: readonly Columns[];
  readonly kinds: Kind[] = [];
  /** For each row: its place in `kinds`. */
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

  /** In small letters. */
  get names(): Texts {
    this.madeNames ??= new Texts(this.rows.map(({ name }) => name.toLowerCase()));
    return this.madeNames;
  }

  get ids(): Texts {
    this.madeIds ??= new Texts(this.rows.map(({ id }) => id));
    return this.madeIds;
  }

  /** `places`: by agent, or else by queue. A key of all five fields would take longer to make than the rest of a block. */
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

/** One text for each row, all in one string. */
export class Texts {
  private readonly joined: string;
  /** Of each, and of what would come behind the last. */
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

  /** `piece` has no line break. */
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

/** Rows that come, change and go. Only a block in which something has changed is made again. */
export class Blocks {
  private readonly rows: (Columns | undefined)[] = [];
  private readonly made: ((() => Block) | undefined)[] = [];

  /** With the places of those that have gone. */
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

  /** Of the rows as they are now; each is made when it is first asked for, which takes a step's time. */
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
