/**
 * Who stands in a line: ephemeral sequential children with the names that Curator gives them, for example
 * `_c_e3a2…-lock-0000000007`. The counter says who came first; the part before `_c_…-` and the counter is the kind.
 */
import type { Random } from '../../ports/actor.ts';

export interface Contestant {
  readonly name: string;
  /** `lock-`, `lease-`, `__READ__`, `__WRIT__`. */
  readonly kind: string;
  readonly sequence: number;
}

const PROTECTION = '_c_';
/** With a UUID and a dash behind it. */
const PROTECTED_LENGTH = PROTECTION.length + 37;

/**
 * A prefix that nobody else has (Curator's protection): after a lost answer its owner finds by it whether the node was
 * made.
 */
export function ownPrefix(random: Random): string {
  const hex = Array.from(random.bytes(16), (byte) => byte.toString(16).padStart(2, '0')).join('');
  return `${PROTECTION}${hex.replace(/^(.{8})(.{4})(.{4})(.{4})(.{12})$/, '$1-$2-$3-$4-$5')}-`;
}

/**
 * The counter that the server has put behind a name: ten digits of 32 bits, which go on as `-2147483648` after
 * `2147483647`. Undefined for what is none.
 */
export function counterOf(digits: string): number | undefined {
  const number = /^(\d{10}|-\d{9,10})$/.test(digits) ? Number(digits) : Number.NaN;
  return number === (number | 0) ? number : undefined;
}

/** Nobody waits while so many others come. */
const APART_MAX = 2 ** 30;

/**
 * Orders counters by the way from one to the other, over the end of the 32 bits where that is shorter. Of two that are too
 * far apart to have stood in one line the smaller is the first.
 */
export function byCounter(a: number, b: number): number {
  const distance = (a - b) | 0;
  return Math.abs(distance) > APART_MAX ? a - b : distance;
}

/** Those of the kinds, the first first. Other lines may stand beside them, also of kinds that end alike. */
export function lineOf(names: readonly string[], kinds: readonly string[]): Contestant[] {
  return names
    .flatMap((name) => {
      for (const kind of kinds) {
        const start = name.startsWith(PROTECTION) ? PROTECTED_LENGTH : 0;
        if (!name.startsWith(kind, start)) continue;
        const sequence = counterOf(name.slice(start + kind.length));
        if (sequence !== undefined) return [{ name, kind, sequence }];
      }
      return [];
    })
    .sort((a, b) => byCounter(a.sequence, b.sequence));
}
