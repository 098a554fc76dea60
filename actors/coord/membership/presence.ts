/** Presence table: the latest announcement of each member and prospective member. Not persisted. */
import type { DiskId, MemberId, Slot } from '#protocol/core/ids.ts';
import type { QuorumMember } from '#protocol/znodes/operations.ts';
import { majoritySize } from '../paxos/model/quorum.ts';
import type { Announcement } from '../peers/peer-messages.ts';

interface MemberPresence {
  readonly disk: DiskId;
  readonly address: string;
  readonly storedUpTo: Slot;
  readonly lastSeenMs: number;
  /** The member counts as silent after this time. */
  readonly silentAfterMs: number;
}

/**
 * A member that is silent for this long counts as disconnected. Active members announce several
 * times per second.
 */
export const FRESH_MS = 2000;
/** Longer than the interval between two rounds of quiescence. */
const ROUND_MS_MAX = 1500;

export class PresenceTable {
  private readonly presence = new Map<MemberId, MemberPresence>();

  /**
   * `extraDelayMs`: how much later than usual the next announcement will be, as during quiescence.
   */
  record(announcement: Omit<Announcement, 'type'>, nowMs: number, extraDelayMs = 0): void {
    const { from, disk, address, storedUpTo } = announcement;
    const silentAfterMs = nowMs + extraDelayMs + FRESH_MS;
    this.presence.set(from, { disk, address, storedUpTo, lastSeenMs: nowMs, silentAfterMs });
  }

  /**
   * Extends a member's last announcement. A member that already counts as silent must announce
   * itself again.
   */
  renew(member: MemberId, nowMs: number, extraDelayMs: number): void {
    const presence = this.find(member, nowMs);
    if (presence !== undefined) this.record({ ...presence, from: member }, nowMs, extraDelayMs);
  }

  /**
   * Renews the members seen in the last round. One that missed a round has been silent for longer
   * when quiescence resumes.
   */
  renewAll(nowMs: number, extraDelayMs: number): void {
    for (const [member, { lastSeenMs }] of this.presence)
      if (nowMs - lastSeenMs < ROUND_MS_MAX) this.renew(member, nowMs, extraDelayMs);
  }

  /** Returns undefined for a silent or unknown member. */
  find(member: MemberId, nowMs: number): MemberPresence | undefined {
    const presence = this.presence.get(member);
    return presence === undefined || nowMs > presence.silentAfterMs ? undefined : presence;
  }

  /** The highest slot that a member has announced as decided and stored. */
  get highestStoredSlot(): number {
    return Math.max(0, ...this.presence.values().map(({ storedUpTo }) => storedUpTo));
  }

  /** Whether a member that is not yet removed as silent was last seen before `sinceMs`. */
  isAnyQuietSince(sinceMs: number): boolean {
    return this.presence.values().some(({ lastSeenMs }) => lastSeenMs < sinceMs);
  }

  /** Removes and returns the members that have gone silent, so each is returned once. */
  takeSilent(nowMs: number): readonly MemberId[] {
    const silent = [...this.presence.keys()].filter((id) => this.find(id, nowMs) === undefined);
    for (const id of silent) this.presence.delete(id);
    return silent;
  }

  /** Whether a majority of `members`, on the given disks, has stored everything up to `slot`. */
  isStored(members: readonly QuorumMember[], slot: number, nowMs: number): boolean {
    const count = members.filter(({ id, disk }) => {
      const presence = this.find(id, nowMs);
      return presence?.disk === disk && presence.storedUpTo >= slot;
    }).length;
    return count >= majoritySize(members.length);
  }
}
