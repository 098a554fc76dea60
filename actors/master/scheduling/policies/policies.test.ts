/** Each policy's own order, and the suite that all have in common. */
import { describe, expect, test } from 'vitest';
import {
  createAgent,
  createRequest,
  getPlacedAgent,
  SmallMaster,
} from '../allocator/testing/small-master.ts';
import { DEFAULT_SETTINGS } from '../roles/role.ts';
import type { PolicyName } from './contract.ts';
import { conformsToPolicy } from './testing/conformance.ts';

for (const name of ['fcfs', 'lrf', 'capacity', 'drf'] as const) conformsToPolicy(name);

/** Places the requests one by one on an agent that fits them all. */
function order(policy: PolicyName, prepare: (master: SmallMaster) => void): readonly string[] {
  const master = new SmallMaster(policy);
  prepare(master);
  master.addAgent(createAgent('a', { cpus: 1000, mem: 1_000_000 }));
  return master.placed();
}

describe('fcfs', () => {
  test('goes by the order of submission across roles, and by priority within one', () => {
    const placed = order('fcfs', (master) =>
      master.enqueue(
        createRequest('x1', {}, { role: 'x' }),
        createRequest('y1', {}, { role: 'y' }),
        createRequest('y2', {}, { role: 'y', priority: 5 }),
        createRequest('x2', {}, { role: 'x' }),
      ),
    );
    // y2 goes before y1 in its role, and its own submission came after x1's.
    expect(placed).toEqual(['x1', 'y2', 'y1', 'x2']);
  });

  test('makes a backfill reservation for the first request that does not fit; others use the remaining agents', () => {
    const master = new SmallMaster('fcfs');
    const used = master.addAgent(createAgent('a'), { cpus: 1 });
    master.addAgent(createAgent('b'), { cpus: 2 });
    master.enqueue(createRequest('big', { cpus: 4 }));
    expect(master.placed()).toEqual([]);
    for (let index = 0; index < 4; index++) master.enqueue(createRequest(`s${index}`));
    // Agent a has more free resources and is reserved, so the small tasks get b.
    const placements = master.allocate();
    expect(placements.map(({ request }) => request?.requestId)).toEqual(['s0', 's1']);
    expect(placements.map(getPlacedAgent)).toEqual(['b', 'b']);
    master.ledger.release(used);
    expect(master.placed()).toEqual(['big']);
    master.end('s0', 's1');
    expect(master.placed()).toEqual(['s2', 's3']);
  });

  test('the backfill reservation ends when its request becomes blocked by quota', () => {
    const master = new SmallMaster('fcfs');
    const boundedTo = (cpus: number) =>
      master.roles.set('r', { ...DEFAULT_SETTINGS, maximum: { amounts: { cpus: cpus * 1000 } } });
    boundedTo(8);
    master.addAgent(createAgent('a'), { cpus: 3 });
    master.enqueue(createRequest('big', { cpus: 4 }, { role: 'r' }));
    master.enqueue(createRequest('small', {}, { role: 'r' }));
    expect(master.placed()).toEqual([]);
    boundedTo(3);
    master.allocator.settingsChanged();
    expect(master.placed()).toEqual(['small']);
  });

  test('strict: no request of any role overtakes the first', () => {
    const master = new SmallMaster('fcfs', true);
    const used = master.addAgent(createAgent('a'), { cpus: 2 });
    master.enqueue(
      createRequest('big', { cpus: 4 }),
      createRequest('small', {}, { role: 'other' }),
    );
    expect(master.placed()).toEqual([]);
    expect(master.placed()).toEqual([]);
    master.ledger.release(used);
    expect(master.placed()).toEqual(['big']);
    master.end('big');
    expect(master.placed()).toEqual(['small']);
  });

  test('agents are used round robin', () => {
    const master = new SmallMaster('fcfs');
    for (const id of ['a', 'b', 'c']) master.addAgent(createAgent(id));
    for (let index = 0; index < 6; index++) master.enqueue(createRequest(`t${index}`));
    expect(master.allocate().map(getPlacedAgent)).toEqual(['a', 'b', 'c', 'a', 'b', 'c']);
  });

  test('an offer-based framework is queued among the requests', () => {
    const master = new SmallMaster('fcfs');
    master.enqueue(createRequest('t1', { cpus: 2 }));
    master.addOfferConsumer('f', 'default');
    master.enqueue(createRequest('t2', { cpus: 2 }));
    master.addAgent(createAgent('a'));
    expect(master.allocate().map(({ request }) => request?.requestId)).toEqual(['t1', undefined]);
  });
});

describe('lrf', () => {
  test('the smallest dominant share goes first, whichever resource is dominant', () => {
    const placed = order('lrf', (master) =>
      master.enqueue(
        createRequest('processors', { cpus: 100, mem: 0 }),
        createRequest('memory', { cpus: 0, mem: 50_000 }),
        createRequest('little', { cpus: 1, mem: 1 }, { role: 'other' }),
      ),
    );
    expect(placed).toEqual(['little', 'memory', 'processors']);
  });

  test('a request that a hundred later ones have overtaken goes first', () => {
    const placed = order('lrf', (master) => {
      for (let index = 0; index < 150; index++) master.enqueue(createRequest(`before${index}`));
      master.enqueue(createRequest('big', { cpus: 2 }));
      for (let index = 0; index < 150; index++) master.enqueue(createRequest(`after${index}`));
    });
    expect(placed.indexOf('big')).toBe(250);
  });
});

/** The fairness properties are tested in fairness.test.ts. */
describe('drf', () => {
  test('weights, level by level', () => {
    const master = new SmallMaster('drf');
    master.roles.set('x', { ...DEFAULT_SETTINGS, weight: 3 });
    master.addAgent(createAgent('a', { cpus: 12 }));
    for (let index = 0; index < 12; index++)
      for (const role of ['x/one', 'x/two', 'y'])
        master.enqueue(createRequest(`${role}${index}`, { mem: 0 }, { role }));
    const count = (role: string) => master.roles.find(role)?.tasks;
    expect(master.placed()).toHaveLength(12);
    expect(['x', 'x/one', 'x/two', 'y'].map(count)).toEqual([9, 5, 4, 3]);
  });
});

describe('capacity', () => {
  const part = (share: number) => ({ ...DEFAULT_SETTINGS, guarantee: { fraction: share } });

  test('the role that uses the smallest fraction of its guarantee goes first', () => {
    const master = new SmallMaster('capacity');
    master.roles.set('a', part(0.25));
    master.roles.set('b', part(0.75));
    master.addAgent(createAgent('n', { cpus: 8 }));
    for (let index = 0; index < 8; index++)
      for (const role of ['a', 'b'])
        master.enqueue(createRequest(`${role}${index}`, { mem: 0 }, { role }));
    expect(master.placed()).toEqual(['b0', 'a0', 'b1', 'b2', 'b3', 'a1', 'b4', 'b5']);
  });

  test('a role below its guarantee precedes a higher-priority role that has reached its own', () => {
    const master = new SmallMaster('capacity');
    master.roles.set('low', part(0.5));
    master.roles.set('high', { ...part(0.25), priority: 5 });
    master.addAgent(createAgent('n', { cpus: 8 }));
    for (let index = 0; index < 8; index++)
      for (const role of ['low', 'high'])
        master.enqueue(createRequest(`${role}${index}`, { mem: 0 }, { role }));
    expect(master.placed()).toEqual([
      ...['high0', 'high1', 'low0', 'low1', 'low2', 'low3'],
      ...['high2', 'high3'],
    ]);
  });
});
