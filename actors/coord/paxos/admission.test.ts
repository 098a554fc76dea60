import { describe, expect, test } from 'vitest';
import { type DiskId, type MemberId, makeBallot, type Slot } from '#protocol/core/ids.ts';
import type { LogRecord } from './model/contract.ts';
import { TestMember } from './testing/test-member.ts';

const members = [1, 2, 3].map((id) => ({ id: id as MemberId, disk: `d${id}` as DiskId }));
const ballot = makeBallot(1, 1 as MemberId);
const slot = 1 as Slot;
const admission: LogRecord = {
  kind: 'accept',
  slot,
  ballot,
  value: {
    kind: 'configuration',
    configuration: {
      members: [...members.slice(0, 2), { id: 3 as MemberId, disk: 'e3' as DiskId }],
    },
  },
};

/**
 * A new disk that has saved the entry admitting it, but lost the following commit index record in a
 * crash.
 */
function withoutCommitIndex(): TestMember {
  const member = new TestMember({
    id: 3 as MemberId,
    configuration: { members },
    random: () => 0,
  });
  member.crash();
  member.wipe('e3' as DiskId);
  member.disk.records.push({ kind: 'promise', ballot }, admission);
  member.restart();
  return member;
}

const notified = { type: 'fetched', from: 1 as MemberId, last: true, decidedUpTo: slot } as const;

describe('a disk that learns that its admission is decided', () => {
  test('votes only after that commit index is saved', () => {
    const member = withoutCommitIndex();
    expect(member.core.status().role).toBe('catchingUp');
    member.core.receive({ ...notified, entries: [{ slot, ballot }] });
    expect(member.takeOutput().records).toEqual([{ kind: 'decided', slot }]);
    expect(member.core.status().role).toBe('catchingUp');
    member.save();
    expect(member.core.status().role).toBe('following');
  });

  test('recovers its vote at the next startup, without any message from peers', () => {
    const member = withoutCommitIndex();
    member.core.receive({ ...notified, entries: [{ slot, ballot }] });
    member.takeOutput();
    member.save();
    member.crash();
    member.restart();
    expect(member.core.status().role).toBe('following');
  });
});
