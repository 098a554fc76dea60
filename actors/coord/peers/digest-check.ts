/**
 * Digest check: members compare the digests of their trees at the same slots.
 *
 * Equal logs yield equal trees, unless a bug, faulty memory or an undetected bad snapshot has
 * changed one of them. A member whose digest differs from that of a majority stops, so that it
 * neither serves nor replicates its tree.
 */
import { MesozooError } from '#protocol/core/errors.ts';
import type { MemberId, Slot } from '#protocol/core/ids.ts';
import type { Logger } from '../../ports/actor.ts';
import type { DigestReport } from './peer-messages.ts';

/** Often enough to locate the write that caused a divergence, and rarely enough to cost nothing. */
export const SLOTS_BETWEEN_DIGESTS = 128;
/**
 * Digests are kept for this many checks. A member that lags further is compared once it has caught
 * up.
 */
const SLOTS_KEPT = 64;

export interface DigestCheckerDeps {
  readonly member: MemberId;
  readonly log: Logger;
  /** The current voting members. */
  readonly members: () => readonly MemberId[];
  /** Version of the digest. Reports with another version are ignored. */
  readonly format: number;
}

export class DigestChecker {
  private readonly deps: DigestCheckerDeps;
  /** The digest that each member, including this one, reported for a slot. */
  private readonly digestsBySlot = new Map<Slot, Map<MemberId, string>>();
  private unsentReport: DigestReport | undefined;

  constructor(deps: DigestCheckerDeps) {
    this.deps = deps;
  }

  /** Called after each slot. Throws STATE_DIVERGED. */
  onApplied(slot: Slot, digest: () => string): void {
    if (slot % SLOTS_BETWEEN_DIGESTS !== 0) return;
    const { member: from, format } = this.deps;
    this.unsentReport = { type: 'digestReport', from, slot, format, digest: digest() };
    this.record(this.unsentReport);
  }

  /**
   * Returns the report to broadcast. Only the latest is sent, because a member that catches up
   * passes many checks.
   */
  takeReport(): DigestReport | undefined {
    const message = this.unsentReport;
    this.unsentReport = undefined;
    return message;
  }

  /** Throws STATE_DIVERGED. */
  onReport(message: DigestReport): void {
    if (message.format === this.deps.format) this.record(message);
  }

  private record({ from, slot, digest }: DigestReport): void {
    const known = this.digestsBySlot.get(slot);
    if (known === undefined) this.digestsBySlot.set(slot, new Map([[from, digest]]));
    else known.set(from, digest);
    if (this.digestsBySlot.size > SLOTS_KEPT)
      this.digestsBySlot.delete(Math.min(...this.digestsBySlot.keys()) as Slot);
    this.compare(slot);
  }

  private compare(slot: Slot): void {
    const { member, log, members } = this.deps;
    const digests = this.digestsBySlot.get(slot);
    const ownDigest = digests?.get(member);
    if (digests === undefined || ownDigest === undefined) return;
    const voters = members().filter((id) => digests.has(id));
    const differing = voters.filter((id) => digests.get(id) !== ownDigest);
    if (differing.length === 0) return;
    log.error('tree digests differ', { slot, digests: Object.fromEntries(digests) });
    for (const id of differing) {
      const digest = digests.get(id);
      const agreeing = voters.filter((other) => digests.get(other) === digest);
      if (2 * agreeing.length > members().length)
        throw new MesozooError(
          'STATE_DIVERGED',
          `tree digest mismatch at slot ${slot}: this member has ${ownDigest}, a majority has ${digest}`,
        );
    }
  }
}
