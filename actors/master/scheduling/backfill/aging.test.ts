import { expect, test } from 'vitest';
import { createAgent, createRequest, SmallMaster } from '../allocator/testing/small-master.ts';
import { AGED_MS } from './aging.ts';

/** Ada holds most of the agent for good, so fair share always prefers Bob's small tasks. */
test('a request that fair share keeps behind others gets a reservation after a day', () => {
  const master = new SmallMaster('fcfs');
  master.ledger.open(createAgent('a', { cpus: 100 }));
  master.enqueue(createRequest('service', { cpus: 98 }, { user: 'ada' }));
  master.enqueue(createRequest('bob 0', {}, { user: 'bob' }));
  master.placed();
  master.enqueue(createRequest('large', { cpus: 2 }, { user: 'ada' }));
  const stepMs = AGED_MS / 10;
  for (let step = 1; step < 100 && !master.allocated.has('large'); step++) {
    master.enqueue(createRequest(`bob ${step}`, {}, { user: 'bob' }));
    master.placed();
    master.nowMs += stepMs;
    master.end(`bob ${step - 1}`);
    master.placed();
  }
  expect(master.nowMs).toBeGreaterThan(AGED_MS);
  expect(master.nowMs).toBeLessThan(1.5 * AGED_MS);
});
