/**
 * An immutable set of integers, as JSON. Consecutive numbers take no space, and a scattered one
 * takes two or three characters, so that a master can keep the numbers of all archived calls.
 */

export interface Span {
  readonly first: number;
  readonly last: number;
}

export interface NumberSet extends Span {
  /** For each run but the last: how far it reaches beyond its start, and the step to the next. */
  readonly runs: string;
}

/** A value is written in base 32, lowest digit first. A digit from `BASE` on has a successor. */
const BASE = 32;
const ZERO = '0'.charCodeAt(0);

/** `sorted` must be ascending, distinct and not empty. */
export function toNumberSet(sorted: readonly number[]): NumberSet {
  const codes: number[] = [];
  const add = (value: number) => {
    let rest = value;
    for (; rest >= BASE; rest = Math.floor(rest / BASE)) codes.push(ZERO + BASE + (rest % BASE));
    codes.push(ZERO + rest);
  };
  const first = sorted[0]!;
  let [start, last] = [first, first];
  for (const number of sorted) {
    if (number > last + 1) {
      add(last - start);
      add(number - last);
      start = number;
    }
    last = number;
  }
  return { first, last, runs: Buffer.from(codes).toString('latin1') };
}

/** Visits the runs in ascending order, until `visit` returns true. */
function visitRuns(set: NumberSet, visit: (first: number, last: number) => boolean): void {
  let at = 0;
  const read = () => {
    for (let value = 0, weight = 1; ; weight *= BASE) {
      const digit = set.runs.charCodeAt(at++) - ZERO;
      value += (digit % BASE) * weight;
      if (!(digit >= BASE)) return value;
    }
  };
  let first = set.first;
  while (at < set.runs.length) {
    const last = first + read();
    if (visit(first, last)) return;
    first = last + read();
  }
  visit(first, set.last);
}

/** Returns how many lower numbers the set has, or -1 if it lacks this one. */
export function findRank(set: NumberSet, number: number): number {
  if (number < set.first || number > set.last) return -1;
  let rank = 0;
  visitRuns(set, (first, last) => {
    rank = number < first ? -1 : rank + Math.min(number, last + 1) - first;
    return number <= last;
  });
  return rank;
}

/** Returns the numbers within the span, ascending. */
export function listNumbers(set: NumberSet, within: Span = set): number[] {
  const numbers: number[] = [];
  if (!overlaps(set, within)) return numbers;
  visitRuns(set, (first, last) => {
    const end = Math.min(last, within.last);
    for (let number = Math.max(first, within.first); number <= end; number++) numbers.push(number);
    return last >= within.last;
  });
  return numbers;
}

export function overlaps(a: Span, b: Span): boolean {
  return a.first <= b.last && b.first <= a.last;
}
