/** The work of one allocation does not grow with the number of distinct requests. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { constraints } from '#protocol/resources/constraints.ts';
import { EquivalenceClass } from './equivalence-class.ts';
import { createAgent, createRequest, SmallMaster } from './testing/small-master.ts';

function withOversizedRequests(): SmallMaster {
  const master = new SmallMaster('fcfs');
  for (let index = 0; index < 50; index++) master.addAgent(createAgent(`a${index}`));
  for (let index = 0; index < 20; index++)
    master.enqueue(createRequest(`large${index}`, { cpus: 100 + index }));
  return master;
}

test('an allocation that runs out of time is continued by the next', () => {
  const master = withOversizedRequests();
  master.enqueue(createRequest('small'));
  const options = { placedMax: 500, includeOfferQueues: false, isOutOfTime: () => true };
  for (let turn = 0; turn < 20; turn++)
    expect(master.allocator.allocate(options)).toEqual({ placements: [], more: true });
  expect(master.allocator.allocate(options).placements).toHaveLength(1);
});

test('when an agent joins, requests that fit nowhere are tried only on that agent', () => {
  const master = withOversizedRequests();
  master.allocate();
  const fits = vi.spyOn(EquivalenceClass.prototype, 'fitsIfEmpty');
  onTestFinished(() => fits.mockRestore());
  master.addAgent(createAgent('new'));
  master.enqueue(createRequest('small'));
  expect(master.placed()).toEqual(['small']);
  expect(fits.mock.calls.length).toBeLessThan(50);
});

test('patterns are limited in number and size', () => {
  const isValid = (like: string, count: number) =>
    constraints.safeParse(Array(count).fill({ attribute: 'hostname', like })).success;
  expect([isValid('n\\d{1,9}', 8), isValid('n.*', 9), isValid('(.?){999}', 1)]).toEqual([
    true,
    false,
    false,
  ]);
});
