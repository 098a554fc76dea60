import { describe, expect, it } from 'vitest';
import { toGpuModelResource } from '#protocol/resources/gpu-models.ts';
import { Constraints } from '../placement/constraints.ts';
import { createShortfallFinder } from '../placement/reasons.ts';
import type { PendingRequest } from '../placement/request.ts';
import { createAgent, createRequest, getPlacedAgent, SmallMaster } from './testing/small-master.ts';

const [LARGE, SMALL, T4] = ['NVIDIA A100-SXM4-80GB', 'NVIDIA A100-PCIE-40GB', 'Tesla T4'];
const ofType = (equals: string) => ({ constraints: [{ attribute: 'gpu', equals }] });

it.each([
  [LARGE, 'a100', true],
  [LARGE, 'A100_80gb', true],
  [LARGE, LARGE, true],
  [LARGE, 'a10', false],
  [LARGE, '', false],
  ['1g.10gb', '1g.10gb', true],
  ['1c.3g.40gb', '3g.40gb', false],
  ['GeForce RTX 3090 Ti', 'GeForce RTX 3090', false],
])('%s has the type "%s": %s', (model, type, expected) => {
  const agent = createAgent('a', {}, { gpu: model, 'gpu.models': model });
  expect(new Constraints(ofType(type).constraints).allow(agent)).toBe(expected);
  expect(new Constraints([{ attribute: 'gpu', not: type }]).allow(agent)).toBe(!expected);
});

it('a written attribute is compared as a whole', () => {
  const agent = createAgent('a', {}, { gpu: 'a100-80' });
  const allows = (type: string) => new Constraints(ofType(type).constraints).allow(agent);
  expect(['a100-80', 'a100'].map(allows)).toEqual([true, false]);
});

describe('on an agent with several models', () => {
  const counts = { [T4]: 2, [LARGE]: 1, [SMALL]: 1 };
  const amounts = Object.entries(counts).map(([model, count]) => [
    toGpuModelResource(model),
    count,
  ]);
  const agent = createAgent(
    'a',
    { cpus: 16, gpus: 4, ...Object.fromEntries(amounts) },
    { gpu: T4, 'gpu.models': Object.keys(counts).join() },
  );
  function start(...requests: PendingRequest[]) {
    const master = new SmallMaster('fcfs');
    const { pool } = master.addAgent(agent);
    master.enqueue(...requests);
    return { master, pool };
  }

  it('a task waits for its type, which may cover several models, and is told why', () => {
    const both = createRequest('both', { gpus: 2 }, ofType('a100'));
    const late = createRequest('late', { gpus: 1 }, ofType('80gb'));
    const { master, pool } = start(both, late, createRequest('t4', { gpus: 1 }, ofType('t4')));
    expect(master.placed()).toEqual(['both', 't4']);
    expect(createShortfallFinder(late, master.ledger)(pool)).toMatchObject([
      { description: 'gpu-model.nvidia_a100-sxm4-80gb: 1 wanted, 0 available' },
    ]);
    master.end('both');
    expect(master.placed()).toEqual(['late']);
  });

  it('tasks without a type count against models, and leave a reserved one', () => {
    const limit = { timeLimitMs: 60_000 };
    const { master } = start(
      createRequest('first', { gpus: 1 }, { ...ofType('t4'), ...limit }),
      createRequest('pair', { gpus: 2 }, ofType('t4')),
      createRequest('any', { gpus: 2 }),
      createRequest('a100', { gpus: 1 }, { ...ofType('a100'), timeLimitMs: 1000 }),
    );
    expect(master.placed()).toEqual(['first', 'any']);
    master.end('first');
    expect(master.placed()).toEqual(['pair']);
  });

  it.each([
    ['t4', 2, 2],
    ['t4', 3, 0],
    ['a100', 2, 2],
    ['a100', 3, 0],
  ])('a gang on %s with %i ranks starts %i', (type, ranks, started) => {
    const { master } = start(
      createRequest('gang', { gpus: 1 }, { ...ofType(type), gang: { ranks, perAgent: ranks } }),
    );
    expect(master.placed()).toHaveLength(started);
  });
});

it.each<[string, number, number, Partial<PendingRequest>, string]>([
  ['tasks with GPUs are packed', 5, 1, {}, 'g1 g1 g1 g1 g2'],
  ['others use agents with GPUs last', 6, 0, {}, 'c1 c2 c1 c2 g1 g2'],
  ['so do gangs', 1, 0, { gang: { ranks: 3, perAgent: 1 } }, 'c1 c2 g1'],
  ['a written placement wins with GPUs', 2, 1, { placement: 'spread' }, 'g1 g2'],
  ['a written placement wins without GPUs', 4, 0, { placement: 'spread' }, 'g1 g2 c1 c2'],
])('%s', (_, count, gpus, more, expected) => {
  const master = new SmallMaster('fcfs');
  for (const id of ['g1', 'g2']) master.addAgent(createAgent(id, { gpus: 4 }));
  for (const id of ['c1', 'c2']) master.addAgent(createAgent(id, { cpus: 2 }));
  for (let at = 0; at < count; at++) master.enqueue(createRequest(`r${at}`, { gpus }, more));
  expect(master.allocate().map(getPlacedAgent).join(' ')).toBe(expected);
});

it('a reservation with GPUs is planned on an agent that an earlier one has just left', () => {
  const master = new SmallMaster('fcfs');
  master.addAgent(createAgent('a', { gpus: 1 }));
  master.enqueue(createRequest('long', { cpus: 3, gpus: 1 }, { timeLimitMs: 60_000 }));
  expect(master.placed()).toEqual(['long']);
  master.addAgent(createAgent('b'));
  master.enqueue(
    createRequest('longer', { cpus: 2 }, { timeLimitMs: 90_000 }),
    createRequest('short', { cpus: 2 }, { timeLimitMs: 30_000 }),
    createRequest('wide', { cpus: 4 }),
    createRequest('gpu', { cpus: 0, gpus: 1 }),
    createRequest('overtaker', { cpus: 0 }),
  );
  const listReserved = () =>
    master.allocator.reservations.all.map(({ plan }) => [...plan.claims.keys()][0]!.agentId);
  expect(master.placed()).toEqual(['longer', 'short', 'overtaker']);
  expect(listReserved()).toEqual(['a', 'a']);
  master.end('longer');
  master.nowMs += 1000;
  expect(master.placed()).toEqual([]);
  expect(listReserved()).toEqual(['b', 'a']);
});
