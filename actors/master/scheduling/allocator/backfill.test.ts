/** Backfill: which requests may overtake one that waits for resources. */
import { describe, expect, test } from 'vitest';
import type { RequestId } from '#protocol/core/ids.ts';
import { createAgent, createRequest, SmallMaster } from './testing/small-master.ts';

function withLargeOnes(isStrict: boolean) {
  const master = new SmallMaster('fcfs', isStrict);
  for (const id of ['a', 'b']) master.addAgent(createAgent(id), { cpus: 2 });
  master.enqueue(createRequest('first', { cpus: 4 }), createRequest('second', { cpus: 4 }));
  expect(master.placed()).toEqual([]);
  return master;
}

describe.each([
  [
    'a request',
    (master: SmallMaster) =>
      master.enqueue(createRequest('x', { cpus: 2 }), createRequest('y', { cpus: 2 })),
  ],
  [
    'a framework that takes anything',
    (master: SmallMaster) => master.addOfferConsumer('f', 'default'),
  ],
])('%s', (_, come) => {
  test('gets only the agent that the first does not need', () => {
    const master = withLargeOnes(false);
    come(master);
    expect(master.allocate(true)).toHaveLength(1);
  });

  test('does not overtake a request that was pending before the policy became strict', () => {
    const master = withLargeOnes(false);
    master.allocator.usePolicy(master.policy('fcfs', true));
    come(master);
    expect(master.allocate(true)).toHaveLength(0);
  });

  test('does not overtake the second request of a strict queue when the first is withdrawn', () => {
    const master = withLargeOnes(true);
    master.allocator.dequeue('first' as RequestId);
    come(master);
    expect(master.allocate(true)).toHaveLength(0);
  });
});
