/**
 * Quorum arithmetic. A member's vote counts only if it comes from the disk listed in the
 * configuration.
 */

import type { DiskId, MemberId } from '#protocol/core/ids.ts';
import type { Configuration, QuorumObserver } from '#protocol/znodes/operations.ts';

/** The members that voted, each with the disk that stored the vote. */
export type Votes = ReadonlyMap<MemberId, DiskId>;

export function majoritySize(memberCount: number): number {
  return Math.floor(memberCount / 2) + 1;
}

export function countVotes(configuration: Configuration, votes: Votes): number {
  let count = 0;
  for (const { id, disk } of configuration.members) {
    if (votes.get(id) === disk) count++;
  }
  return count;
}

/** False for an empty configuration, which means that the members are not known yet. */
export function isMajority(configuration: Configuration, votes: Votes): boolean {
  const size = configuration.members.length;
  if (size === 0) return false;
  return countVotes(configuration, votes) >= majoritySize(size);
}

export function votesIn(configuration: Configuration, member: MemberId, disk: DiskId): boolean {
  return configuration.members.some((one) => one.id === member && one.disk === disk);
}

/** Ignores the disk. */
export function isMember(configuration: Configuration, member: MemberId): boolean {
  return configuration.members.some(({ id }) => id === member);
}

/** Whether members and observers are equal in order, disks and addresses. */
export function sameServers(a: Configuration, b: Configuration): boolean {
  return (
    sameList(a.members, b.members, (one, other) => one.disk === other.disk) &&
    sameList(a.observers ?? [], b.observers ?? [], () => true)
  );
}

function sameList<Server extends QuorumObserver>(
  a: readonly Server[],
  b: readonly Server[],
  isSame: (one: Server, other: Server) => boolean,
): boolean {
  if (a.length !== b.length) return false;
  return a.every((one, index) => {
    const other = b[index]!;
    return one.id === other.id && one.address === other.address && isSame(one, other);
  });
}

/**
 * Returns the greatest value that a majority has reached, such as an acknowledged round or a time
 * of last contact. Members missing from `reached` count as -Infinity.
 */
export function reachedByMajority(
  configuration: Configuration,
  reached: ReadonlyMap<MemberId, number>,
): number {
  const size = configuration.members.length;
  if (size === 0) return Number.NEGATIVE_INFINITY;
  const values = configuration.members
    .map(({ id }) => reached.get(id) ?? Number.NEGATIVE_INFINITY)
    .sort((a, b) => b - a);
  return values[majoritySize(size) - 1] ?? Number.NEGATIVE_INFINITY;
}
