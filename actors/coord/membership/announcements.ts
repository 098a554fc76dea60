/** What the members, and those who could become members, have lately said of themselves. In memory alone. */
import type { DiskId, MemberId, Slot } from '../../../protocol/core/ids.ts';
import type { QuorumMember } from '../../../protocol/znodes/operations.ts';
import { majoritySize } from '../paxos/quorum.ts';
import type { Announced } from '../peers/member-messages.ts';

interface Heard {
  readonly disk: DiskId;
  readonly address: string;
  readonly storedUpTo: Slot;
  readonly heardMs: number;
  /** It is taken for silent after this. */
  readonly silentAfterMs: number;
}

/** Who has said nothing for so long is not connected; outside of lulls they say it several times a second. */
const FRESH_MS = 2000;
/** More than between two rounds of a lull. */
const ROUND_MS_MAX = 1500;

export class Announcements {
  private readonly heard = new Map<MemberId, Heard>();

  /** `restMs`: so much later than usual it will speak again, as in a lull. */
  hear(said: Omit<Announced, 'type'>, nowMs: number, restMs = 0): void {
    const { from, disk, address, storedUpTo } = said;
    const silentAfterMs = nowMs + restMs + FRESH_MS;
    this.heard.set(from, { disk, address, storedUpTo, heardMs: nowMs, silentAfterMs });
  }

  /** What it said last still holds. Who is taken for silent has to announce itself. */
  renew(member: MemberId, nowMs: number, restMs: number): void {
    const heard = this.of(member, nowMs);
    if (heard !== undefined) this.hear({ ...heard, from: member }, nowMs, restMs);
  }

  /** Of those who were there a round ago. One that was missed has been quiet for longer when the next lull begins. */
  renewAll(nowMs: number, restMs: number): void {
    for (const [member, { heardMs }] of this.heard)
      if (nowMs - heardMs < ROUND_MS_MAX) this.renew(member, nowMs, restMs);
  }

  /** Undefined for whom nothing was heard of lately. */
  of(member: MemberId, nowMs: number): Heard | undefined {
    const heard = this.heard.get(member);
    return heard === undefined || nowMs > heard.silentAfterMs ? undefined : heard;
  }

  /** Whether somebody has not been heard since then, and is not yet taken for silent. */
  isAnyQuietSince(sinceMs: number): boolean {
    return this.heard.values().some(({ heardMs }) => heardMs < sinceMs);
  }

  /** Who was heard once and not lately; each is named once, until it is heard again. */
  takeSilent(nowMs: number): readonly MemberId[] {
    const silent = [...this.heard.keys()].filter((id) => this.of(id, nowMs) === undefined);
    for (const id of silent) this.heard.delete(id);
    return silent;
  }

  /** Whether a majority of these members, with the disks that are named, has everything up to the slot on disk. */
  isStored(members: readonly QuorumMember[], slot: number, nowMs: number): boolean {
    const count = members.filter(({ id, disk }) => {
      const heard = this.of(id, nowMs);
      return heard?.disk === disk && heard.storedUpTo >= slot;
    }).length;
    return count >= majoritySize(members.length);
  }
}
