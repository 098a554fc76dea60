/** What the clients of one HTTP port may take together. When it runs out, whoever takes the most is cut off. */

export interface Cuttable {
  destroy(): unknown;
}

/** `arriving`: its request is not whole, or not begun; `answering` includes streams; `idle`: between two requests. */
export type Activity = 'arriving' | 'answering' | 'idle';

/** A newcomer always gets in, at the cost of the kind of which there are most: a flood displaces itself. */
export class Connections {
  private readonly countMax: number;
  /** Each in the order in which they came to it. */
  private readonly doing: Readonly<Record<Activity, Set<Cuttable>>> = {
    arriving: new Set(),
    idle: new Set(),
    answering: new Set(),
  };

  constructor(countMax: number) {
    this.countMax = countMax;
  }

  admit(connection: Cuttable): void {
    const { arriving, idle, answering } = this.doing;
    if (arriving.size + idle.size + answering.size >= this.countMax) {
      const most = [arriving, idle, answering].reduce((a, b) => (b.size > a.size ? b : a));
      // Of streams the youngest: a framework that was there before the flood stays.
      const displaced = most === answering ? [...most].at(-1)! : most.values().next().value!;
      this.forget(displaced);
      displaced.destroy();
    }
    arriving.add(connection);
  }

  /** Nothing happens for one that is forgotten. */
  note(connection: Cuttable, activity: Activity): void {
    if (this.forget(connection)) this.doing[activity].add(connection);
  }

  /** False if it was already. */
  forget(connection: Cuttable): boolean {
    const { arriving, idle, answering } = this.doing;
    return arriving.delete(connection) || answering.delete(connection) || idle.delete(connection);
  }
}

/** Bytes, or what stands for so many. */
interface Piece {
  readonly length: number;
}

/** What a piece costs beside its bytes: a body may come one byte at a time. */
const PIECE_OVERHEAD_BYTES = 256;

/** Memory that is held for connections. A piece that several hold, such as a shared answer, counts once. */
export class MemoryBudget {
  private readonly bytesMax: number;
  private readonly holders = new Map<Cuttable, { readonly pieces: Set<Piece>; bytes: number }>();
  private readonly holderCounts = new Map<Piece, number>();
  private bytes = 0;

  constructor(bytesMax: number) {
    this.bytesMax = bytesMax;
  }

  /** May cut off any connection, this one too. */
  hold(connection: Cuttable, piece: Piece): void {
    const held = this.holders.get(connection) ?? { pieces: new Set(), bytes: 0 };
    if (held.pieces.has(piece)) return;
    this.holders.set(connection, held);
    held.pieces.add(piece);
    held.bytes += costOf(piece);
    const others = this.holderCounts.get(piece) ?? 0;
    this.holderCounts.set(piece, others + 1);
    if (others === 0) this.bytes += costOf(piece);
    while (this.bytes > this.bytesMax) this.cutOffOne();
  }

  release(connection: Cuttable, piece: Piece): void {
    const held = this.holders.get(connection);
    if (!held?.pieces.delete(piece)) return;
    held.bytes -= costOf(piece);
    if (held.pieces.size === 0) this.holders.delete(connection);
    const others = this.holderCounts.get(piece)! - 1;
    if (others > 0) this.holderCounts.set(piece, others);
    else {
      this.holderCounts.delete(piece);
      this.bytes -= costOf(piece);
    }
  }

  forget(connection: Cuttable): void {
    for (const piece of this.holders.get(connection)?.pieces ?? []) this.release(connection, piece);
  }

  /** Of those who hold much, the one who has done so longest: the newest may be about to take its answer. */
  private cutOffOne(): void {
    const much = this.bytes / this.holders.size / 2;
    const [connection] = this.holders.entries().find(([, { bytes }]) => bytes >= much)!;
    this.forget(connection);
    connection.destroy();
  }
}

function costOf({ length }: Piece): number {
  return length + PIECE_OVERHEAD_BYTES;
}

/** Thousands may ask at the same moment. A master that served them all before it looked at its session would lose the lead. */
export class Turns {
  private readonly countMax: number;
  private readonly waiting = new Map<Cuttable, () => void>();
  private count = 0;

  /** `countMax`: of one turn of Node's loop. */
  constructor(countMax: number) {
    this.countMax = countMax;
  }

  /** At once, or in a later turn; a connection has one that waits at the most. */
  take(connection: Cuttable, run: () => void): void {
    if (this.count === this.countMax) this.waiting.set(connection, run);
    else {
      if (this.count++ === 0) setImmediate(() => this.next());
      run();
    }
  }

  forget(connection: Cuttable): void {
    this.waiting.delete(connection);
  }

  private next(): void {
    this.count = 0;
    for (const [connection, run] of this.waiting) {
      if (this.count === this.countMax) return;
      this.forget(connection);
      this.take(connection, run);
    }
  }
}
