/**
 * What has happened of late, in pieces of time, so that it can be told of the last minute and the last hour. Whatever is
 * counted has a key, and amounts by name. Times are wall times in milliseconds, as the tree has them.
 */
import {
  add,
  isNothing,
  type Quantities,
  type Tally,
} from '../../protocol/resources/quantities.ts';

export type Span = 'lastMinute' | 'lastHour';
/** By key. */
export type Sums = ReadonlyMap<string, Quantities>;

/** Something that went on for some time. */
export interface Stretch {
  /** Whole numbers. */
  readonly perSecond: Quantities;
  readonly fromMs: number;
  readonly toMs: number;
}

export class RecentSums {
  /** The present piece has only begun: a span is that much longer. */
  private readonly rings: Readonly<Record<Span, Ring>> = {
    lastMinute: new Ring(5_000, 13),
    lastHour: new Ring(60_000, 61),
  };

  /** What lies in the future, by another machine's clock, has happened now; what is too old is left out. */
  add(key: string, amounts: Quantities, atMs: number, nowMs: number): void {
    this.rings.lastMinute.add(key, amounts, atMs, nowMs);
    this.rings.lastHour.add(key, amounts, atMs, nowMs);
  }

  /** Under each of the keys. A long one costs no more than a short one. */
  addStretches(keys: readonly string[], stretches: readonly Stretch[], nowMs: number): void {
    for (const ring of Object.values(this.rings)) ring.addStretches(keys, stretches, nowMs);
  }

  over(span: Span, nowMs: number): Sums {
    return this.rings[span].sums(nowMs);
  }

  /** Of the last hour, the oldest first, from `beginningOf` on: what each minute has, by key. */
  minutes(nowMs: number): readonly Sums[] {
    return this.rings.lastHour.inOrder(nowMs);
  }

  /** When the span begins. */
  beginningOf(span: Span, nowMs: number): number {
    return this.rings[span].beginning(nowMs);
  }
}

interface Piece {
  /** Since 1970. */
  readonly number: number;
  readonly sums: Map<string, Tally>;
}

class Ring {
  private readonly pieceMs: number;
  private readonly pieces: (Piece | undefined)[];

  constructor(pieceMs: number, count: number) {
    this.pieceMs = pieceMs;
    this.pieces = new Array<Piece | undefined>(count).fill(undefined);
  }

  beginning(nowMs: number): number {
    return (this.numberAt(nowMs) - this.pieces.length + 1) * this.pieceMs;
  }

  add(key: string, amounts: Quantities, atMs: number, nowMs: number): void {
    if (atMs < this.beginning(nowMs)) return;
    const number = Math.min(this.numberAt(atMs), this.numberAt(nowMs));
    const place = number % this.pieces.length;
    let piece = this.pieces[place];
    if (piece?.number !== number) {
      piece = { number, sums: new Map() };
      this.pieces[place] = piece;
    }
    addTo(piece.sums, key, amounts);
  }

  addStretches(keys: readonly string[], stretches: readonly Stretch[], nowMs: number): void {
    const { pieceMs } = this;
    const beginningMs = this.beginning(nowMs);
    // In each piece: how many of a kind begin less how many end, and what that makes until the piece is over.
    const steps = this.pieces.map(() => new Map<Quantities, { count: number; ms: number }>());
    const note = (perSecond: Quantities, atMs: number, count: 1 | -1) => {
      const ofPiece = steps[Math.floor((atMs - beginningMs) / pieceMs)]!;
      const step = ofPiece.get(perSecond) ?? { count: 0, ms: 0 };
      step.count += count;
      step.ms += count * (pieceMs - ((atMs - beginningMs) % pieceMs));
      ofPiece.set(perSecond, step);
    };
    for (const stretch of stretches) {
      const fromMs = Math.max(stretch.fromMs, beginningMs);
      const toMs = Math.min(stretch.toMs, nowMs);
      if (fromMs >= toMs) continue;
      note(stretch.perSecond, fromMs, 1);
      note(stretch.perSecond, toMs, -1);
    }
    const level: Tally = {};
    for (const [index, ofPiece] of steps.entries()) {
      const sum: Tally = { ...times(level, pieceMs / 1000) };
      for (const [perSecond, { count, ms }] of ofPiece) {
        add(sum, times(perSecond, ms / 1000));
        add(level, times(perSecond, count));
      }
      if (isNothing(sum)) continue;
      for (const key of keys) this.add(key, sum, beginningMs + index * pieceMs, nowMs);
    }
  }

  sums(nowMs: number): Sums {
    const sums = new Map<string, Tally>();
    const last = this.numberAt(nowMs);
    for (const piece of this.pieces) {
      if (piece === undefined || piece.number > last) continue;
      if (piece.number <= last - this.pieces.length) continue;
      for (const [key, amounts] of piece.sums) addTo(sums, key, amounts);
    }
    return sums;
  }

  inOrder(nowMs: number): readonly Sums[] {
    const { length } = this.pieces;
    return this.pieces.map((_, index) => {
      const number = this.numberAt(nowMs) - length + 1 + index;
      const piece = this.pieces[number % length];
      return piece?.number === number ? piece.sums : new Map();
    });
  }

  private numberAt(atMs: number): number {
    return Math.floor(atMs / this.pieceMs);
  }
}

export function addTo<Key>(sums: Map<Key, Tally>, key: Key, amounts: Quantities): void {
  const sum = sums.get(key);
  if (sum === undefined) sums.set(key, { ...amounts });
  else add(sum, amounts);
}

/** Without what is 0. */
export function times(amounts: Quantities, factor: number): Tally {
  const product: Tally = {};
  for (const name in amounts) if (amounts[name] !== 0) product[name] = amounts[name]! * factor;
  return product;
}
