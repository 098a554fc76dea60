import { expect, test, vi } from 'vitest';
import type { Slot } from '#protocol/core/ids.ts';
import type { Paxos } from '../paxos/model/contract.ts';
import { ReadIndex } from './read-index.ts';

test.each([
  { when: 'under the same ballot', leaderBallot: 1, calls: 1 },
  { when: 'after a re-election', leaderBallot: 2, calls: 0 },
])('a lease confirmation whose slot is applied $when counts $calls times', (each) => {
  const slot = 5 as Slot;
  const status = { role: 'leading', leaderBallot: 1 };
  const confirmLeadership = vi.fn();
  const readIndex = new ReadIndex({
    paxos: () => ({ status: () => status, confirmLeadership }) as unknown as Paxos,
    sendRequest: () => undefined,
    sendReply: () => undefined,
    firstId: 0,
    resendMs: 100,
  });
  const done = vi.fn();
  readIndex.whenLeasesConfirmed(done);
  readIndex.onConfirmed(confirmLeadership.mock.calls[0]![0], slot);
  readIndex.onApplied((slot - 1) as Slot);
  expect(done).not.toHaveBeenCalled();

  status.leaderBallot = each.leaderBallot;
  readIndex.onApplied(slot);
  expect(done).toHaveBeenCalledTimes(each.calls);
});
