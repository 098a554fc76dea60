/** The lending pass does a bounded amount of work in a large cluster. */
import { expect, test } from 'vitest';
import type { AgentId } from '#protocol/core/ids.ts';
import { createAgent, createRequest, SmallMaster } from '../allocator/testing/small-master.ts';
import { LendingPass } from './lending-pass.ts';

/** Every agent has one idle cpu and 96 MiB free. The first `large` requests need more memory. */
function start(agents: number, large: number) {
  const master = new SmallMaster('fcfs');
  const { ledger, allocator } = master;
  for (let number = 0; number < agents; number++) {
    master.addAgent(createAgent(`n${number}`), { cpus: 4, mem: 4000 }, 1);
    ledger.loans.setEstimate(`n${number}` as AgentId, { cpus: 1 });
  }
  for (let number = 0; number < large; number++)
    master.enqueue(createRequest(`large${number}`, { mem: 100 + number }, { revocable: 'always' }));
  const pass = new LendingPass({ ledger, allocator, nowMs: () => 0 });
  const lend = (isTick: boolean, isOutOfTime = false) =>
    pass.run(isTick, () => isOutOfTime).placed.map(({ request }) => request.requestId);
  const addSmall = () => master.enqueue(createRequest('small', {}, { revocable: 'always' }));
  return { lend, addSmall };
}

test('a pass that runs out of time continues behind the requests that it has tried', () => {
  const { lend, addSmall } = start(1, 3);
  addSmall();
  expect([1, 2, 3, 4].flatMap(() => lend(true, true))).toEqual(['small']);
});

test('a long search in vain is repeated at the next tick, and a short one at once', () => {
  const [small, large] = [start(10, 1), start(1000, 1)];
  for (const { lend, addSmall } of [small, large]) {
    expect(lend(false)).toEqual([]);
    addSmall();
  }
  expect([small.lend(false), large.lend(false)]).toEqual([['small'], []]);
  expect(large.lend(true)).toEqual(['small']);
});
