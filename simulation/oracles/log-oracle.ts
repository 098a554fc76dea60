/**
 * Oracle for the replicated log, on which the other checkers build. It records each slot from the
 * first member that applies it. Every member that applies the slot later, also after a restart,
 * must have the same value and the same tree digest.
 */
import type { Applied } from '#actors/coord/znodes/model/contract.ts';
import type { TreeEvent } from '#protocol/znodes/operations.ts';
import { Hash64 } from '../core/hash.ts';
import type { Violations } from '../core/violations.ts';

/** A slot as one member applied it. */
export interface AppliedSlot {
  readonly slot: number;
  /** An entry's bytes; a noop or a configuration as text. */
  readonly value: Uint8Array | string;
  readonly applied: readonly Applied[];
  /** Digest of the znode tree after this slot. */
  readonly digest: string;
}

export interface TreeChange extends TreeEvent {
  readonly zxid: number;
  readonly slot: number;
}

interface KnownSlot {
  readonly value: string;
  readonly digest: string;
  readonly member: string;
}

export class LogOracle {
  private readonly violations: Violations;
  private readonly slots = new Map<number, KnownSlot>();
  private readonly listeners: ((slot: AppliedSlot, member: string) => void)[] = [];
  readonly changes = new Map<string, TreeChange[]>();
  lastSlot = 0;

  constructor(violations: Violations) {
    this.violations = violations;
  }

  /** The listener is called once per slot, in slot order, with the first member that applied it. */
  onSlot(listener: (slot: AppliedSlot, member: string) => void): void {
    this.listeners.push(listener);
  }

  applied(member: string, slot: AppliedSlot): void {
    const value = hashValue(slot.value);
    const known = this.slots.get(slot.slot);
    if (known !== undefined) {
      this.compare(member, slot, value, known);
      return;
    }
    this.slots.set(slot.slot, { value, digest: slot.digest, member });
    if (slot.slot !== this.lastSlot + 1)
      this.violations.report(
        'one-value-per-slot',
        `${member} applied slot ${slot.slot}, but the highest slot applied by any member was ${this.lastSlot}`,
      );
    this.lastSlot = Math.max(this.lastSlot, slot.slot);
    for (const { zxid, events } of slot.applied)
      for (const event of events) this.recordChange({ ...event, zxid, slot: slot.slot });
    for (const listener of this.listeners) listener(slot, member);
  }

  /** Whether a member has applied another value in the slot. */
  contradicts(slot: number, value: AppliedSlot['value']): boolean {
    const known = this.slots.get(slot);
    return known !== undefined && known.value !== hashValue(value);
  }

  private compare(member: string, slot: AppliedSlot, value: string, known: KnownSlot): void {
    if (known.value !== value)
      this.violations.report(
        'one-value-per-slot',
        `slot ${slot.slot} has different values at ${known.member} and ${member}`,
      );
    else if (known.digest !== slot.digest)
      this.violations.report(
        'equal-trees',
        `after slot ${slot.slot} the tree digest is ${slot.digest} at ${member} but ${known.digest} at ${known.member}`,
      );
  }

  private recordChange(change: TreeChange): void {
    const list = this.changes.get(change.path);
    if (list === undefined) this.changes.set(change.path, [change]);
    else list.push(change);
  }
}

function hashValue(value: Uint8Array | string): string {
  const hash = new Hash64();
  return (typeof value === 'string' ? hash.text(value) : hash.bytes(value)).digest();
}
