/** The cost of a forecast. Its results are tested with backfill. */
import { expect, test, vi } from 'vitest';
import type { RequestId } from '#protocol/core/ids.ts';
import { createAgent, createRequest, SmallMaster } from '../allocator/testing/small-master.ts';
import { StartForecast } from './start-forecast.ts';

/** The agent runs one request at a time, each for a second. Their ids are their positions. */
function createQueue(count: number, getMem: (position: number) => number) {
  const master = new SmallMaster('fcfs');
  master.ledger.open(createAgent('a', { cpus: 1 }));
  for (let at = 0; at < count; at++)
    master.enqueue(createRequest(`${at}`, { mem: getMem(at) }, { timeLimitMs: 1000 }));
  const forecast = new StartForecast({ ...master, clock: { wallMs: () => master.nowMs } });
  const getStartMs = (at: number) => forecast.getExpectedStartMs(`${at}` as RequestId);
  return { master, getStartMs };
}

test('the budget ends sooner if each request has to search past all earlier ones', () => {
  const [equal, distinct] = [createQueue(2500, () => 1), createQueue(2500, (at) => 1 + at)];
  expect([1500, 2400].map(equal.getStartMs)).toEqual([1_500_000, 2_400_000]);
  expect([1500, 2400].map(distinct.getStartMs)).toEqual([1_500_000, undefined]);
});

test('a slow forecast is not repeated for each task of a list', () => {
  const { master, getStartMs } = createQueue(3, () => 1);
  const agents = [...master.ledger.openAgents()];
  const openAgents = vi.spyOn(master.ledger, 'openAgents').mockImplementation(function* () {
    master.nowMs += 60_000;
    yield* agents;
  });
  getStartMs(0);
  expect(openAgents).toHaveBeenCalled();
  openAgents.mockClear();
  getStartMs(1);
  expect(openAgents).not.toHaveBeenCalled();
});
