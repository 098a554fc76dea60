import { describe, expect, it } from 'vitest';
import type { Ballot, DiskId, MemberId } from '#protocol/core/ids.ts';
import { LatencyTracker } from './latency-tracker.ts';

const ballot = 257 as Ballot;
const leader = 1 as MemberId;
const own = 2 as MemberId;

function createConfiguration(members: number) {
  return {
    members: Array.from({ length: members }, (_, index) => ({
      id: (index + 1) as MemberId,
      disk: `d${index + 1}` as DiskId,
    })),
  };
}

/**
 * Member 2 probes for a number of rounds; each other member replies with the given latency, or
 * never.
 */
function isSlow(
  members: number,
  rounds: number,
  tookMs: (member: number, round: number) => number | undefined,
): boolean {
  const tracker = new LatencyTracker(own, 100);
  const leading = { leader, ballot, configuration: createConfiguration(members) };
  for (let round = 0; round < rounds; round++) {
    const sentMs = 5000 * round;
    const id = tracker.startRound(ballot, sentMs);
    for (const { id: member } of leading.configuration.members) {
      const ms = member === own ? undefined : tookMs(member, round);
      if (ms !== undefined) tracker.recordReply(member, id, sentMs + ms);
    }
  }
  return tracker.isLeaderSlow(leading, 5000 * rounds);
}

describe('a leader is detected as slow', () => {
  it.each<[string, number, (member: number, round: number) => number | undefined, boolean]>([
    ['when it takes far longer than the other one', 3, (m) => (m === 1 ? 100 : 1), true],
    ['and not when both take as long', 3, () => 100, false],
    ['nor when it takes a few times as long', 3, (m) => (m === 1 ? 180 : 30), false],
    ['unless that is 200 ms longer', 3, (m) => (m === 1 ? 350 : 150), true],
    ['nor when it is quick, if not so quick as the other', 3, (m) => (m === 1 ? 15 : 0.2), false],
    ['when it does not answer at all', 3, (m) => (m === 1 ? undefined : 1), true],
    ['and not when no member replies', 3, () => undefined, false],
    ['nor when the other one does not', 3, (m) => (m === 1 ? 100 : undefined), false],
    ['nor when it is so now and then', 3, (m, r) => (m === 1 && r % 2 === 0 ? 100 : 1), false],
    ['when it is so mostly', 3, (m, r) => (m === 1 && r % 4 !== 0 ? 100 : 1), true],
    ['of five, when a majority is quick', 5, (m) => (m === 1 || m === 5 ? 100 : 1), true],
    ['and not of five, when only a minority is', 5, (m) => (m === 3 ? 1 : 100), false],
    ['of two, never: the other cannot do without it', 2, () => 100, false],
  ])('%s', (_, members, tookMs, expected) => {
    expect(isSlow(members, 16, tookMs)).toBe(expected);
  });

  it('only after several rounds', () => {
    const slow = (m: number) => (m === 1 ? 100 : 1);
    expect(isSlow(3, 10, slow)).toBe(false);
    expect(isSlow(3, 11, slow)).toBe(true);
  });

  it('only from complete rounds', () => {
    const tracker = new LatencyTracker(own, 0);
    const leading = { leader, ballot, configuration: createConfiguration(3) };
    for (let round = 0; round < 16; round++)
      tracker.recordReply(3 as MemberId, tracker.startRound(ballot, 0), 1);
    expect(tracker.isLeaderSlow(leading, 500)).toBe(false);
    expect(tracker.isLeaderSlow(leading, 1000)).toBe(true);
  });

  it('only from rounds under its own ballot', () => {
    const tracker = new LatencyTracker(own, 0);
    const later = 513 as Ballot;
    const leading = { leader, ballot, configuration: createConfiguration(3) };
    for (let round = 0; round < 16; round++)
      tracker.recordReply(3 as MemberId, tracker.startRound(ballot, 0), 1);
    expect(tracker.isLeaderSlow({ ...leading, ballot: later }, 5000)).toBe(false);
    tracker.startRound(later, 5000);
    expect(tracker.isLeaderSlow({ ...leading, ballot: later }, 9000)).toBe(false);
  });

  it('ignoring unsolicited and duplicate replies', () => {
    const tracker = new LatencyTracker(own, 0);
    const leading = { leader, ballot, configuration: createConfiguration(3) };
    for (let round = 0; round < 16; round++) {
      const id = tracker.startRound(ballot, 0);
      tracker.recordReply(3 as MemberId, id, 1);
      tracker.recordReply(leader, id, 2);
      tracker.recordReply(leader, id, 900);
      tracker.recordReply(leader, id + 1000, 900);
    }
    expect(tracker.isLeaderSlow(leading, 5000)).toBe(false);
  });
});
