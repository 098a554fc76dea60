/**
 * Parses and orders the wait queue of a lock: ephemeral sequential children named as Curator names
 * them, for example `_c_e3a2…-lock-0000000007`. The sequence number gives the order. The text
 * between the `_c_<uuid>-` prefix and the sequence number is the kind.
 */
import type { Random } from '../../ports/actor.ts';

export interface QueuedNode {
  readonly name: string;
  /** `lock-`, `lease-`, `__READ__`, `__WRIT__`. */
  readonly kind: string;
  readonly sequence: number;
}

const PROTECTION = '_c_';
/** Length of the prefix, including the UUID and the dash after it. */
const PROTECTED_LENGTH = PROTECTION.length + 37;

/**
 * Generates a unique name prefix (Curator's protected mode). If the reply to a create is lost, the
 * client searches for this prefix to learn whether its znode was created.
 */
export function createProtectedPrefix(random: Random): string {
  const hex = Array.from(random.bytes(16), (byte) => byte.toString(16).padStart(2, '0')).join('');
  return `${PROTECTION}${hex.replace(/^(.{8})(.{4})(.{4})(.{4})(.{12})$/, '$1-$2-$3-$4-$5')}-`;
}

/**
 * Parses the sequence number that the server appends to a name: a ten-digit signed 32-bit integer,
 * which wraps from `2147483647` to `-2147483648`. Returns undefined for anything else.
 */
export function parseSequence(digits: string): number | undefined {
  const number = /^(\d{10}|-\d{9,10})$/.test(digits) ? Number(digits) : Number.NaN;
  return number === (number | 0) ? number : undefined;
}

/** No contender waits while this many others join the queue. */
const SEQUENCE_DISTANCE_MAX = 2 ** 30;

/**
 * Compares sequence numbers with 32-bit wraparound (serial number arithmetic). Numbers too far
 * apart to belong to one queue are compared by value.
 */
export function compareSequences(a: number, b: number): number {
  const distance = (a - b) | 0;
  return Math.abs(distance) > SEQUENCE_DISTANCE_MAX ? a - b : distance;
}

/**
 * Returns the children of the given kinds in queue order. Other children are ignored, including
 * those whose kind merely has the same suffix.
 */
export function parseWaitQueue(names: readonly string[], kinds: readonly string[]): QueuedNode[] {
  return names
    .flatMap((name) => {
      for (const kind of kinds) {
        const start = name.startsWith(PROTECTION) ? PROTECTED_LENGTH : 0;
        if (!name.startsWith(kind, start)) continue;
        const sequence = parseSequence(name.slice(start + kind.length));
        if (sequence !== undefined) return [{ name, kind, sequence }];
      }
      return [];
    })
    .sort((a, b) => compareSequences(a.sequence, b.sequence));
}
