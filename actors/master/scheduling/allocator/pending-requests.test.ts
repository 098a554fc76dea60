/** No request starves, and no agent is held idle for a request that could not use it. */
import { describe, expect, test } from 'vitest';
import type { AgentId } from '#protocol/core/ids.ts';
import { fromAmounts } from '#protocol/resources/quantities.ts';
import { policyNames } from '../policies/contract.ts';
import { DEFAULT_SETTINGS } from '../roles/role.ts';
import { createAgent, createRequest, getPlacedAgent, SmallMaster } from './testing/small-master.ts';

const unique = (attribute: string) => ({
  kind: 'web',
  constraints: [{ attribute, unique: true as const }],
});

describe.each(policyNames)('%s', (policy) => {
  test('no backfill reservation is made for a request that a spread constraint blocks', () => {
    const master = new SmallMaster(policy);
    for (const id of ['a', 'b']) master.addAgent(createAgent(id));
    for (const id of ['w1', 'w2', 'w3']) master.enqueue(createRequest(id, {}, unique('hostname')));
    expect(master.placed()).toEqual(['w1', 'w2']);
    for (let index = 0; index < 6; index++) master.enqueue(createRequest(`t${index}`));
    expect(master.placed()).toHaveLength(6);
    master.end('w1');
    expect(master.placed()).toEqual(['w3']);
  });

  test('a request that is blocked by quota does not shorten offer timeouts', () => {
    const master = new SmallMaster(policy);
    master.roles.set('r', { ...DEFAULT_SETTINGS, tasksMax: 1 });
    master.addAgent(createAgent('a'));
    master.enqueue(createRequest('t1', {}, { role: 'r' }), createRequest('t2', {}, { role: 'r' }));
    expect(master.placed()).toEqual(['t1']);
    expect(master.allocator.queries.isContended()).toBe(false);
    master.enqueue(createRequest('t3', { cpus: 4 }));
    expect(master.placed()).toEqual([]);
    expect(master.allocator.queries.isContended()).toBe(true);
  });

  test('a fractional maximum grows with the cluster', () => {
    const master = new SmallMaster(policy);
    master.roles.set('r', { ...DEFAULT_SETTINGS, maximum: { fraction: 0.5 } });
    master.addAgent(createAgent('a'));
    for (let index = 0; index < 4; index++)
      master.enqueue(createRequest(`t${index}`, {}, { role: 'r' }));
    expect(master.placed()).toHaveLength(2);
    master.addAgent(createAgent('b'));
    expect(master.placed()).toHaveLength(2);
  });

  test("an offer-based framework gets more when its role's allocation shrinks on any agent", () => {
    const master = new SmallMaster(policy);
    master.roles.set('r', {
      ...DEFAULT_SETTINGS,
      maximum: { amounts: fromAmounts({ cpus: 2, mem: 64 }) },
    });
    master.addAgent(createAgent('a'));
    master.enqueue(createRequest('t', { cpus: 2, mem: 64 }, { role: 'r' }));
    expect(master.placed()).toEqual(['t']);
    master.addAgent(createAgent('b'));
    master.addOfferConsumer('f', 'r');
    expect(master.allocate(true)).toEqual([]);
    master.ledger.close('a' as AgentId);
    master.end('t');
    expect(master.allocate(true).map(getPlacedAgent)).toEqual(['b']);
  });

  test('a large task does not wait for an agent that never becomes free', () => {
    const master = new SmallMaster(policy);
    // This agent has more free resources now, but its tasks never end.
    master.addAgent(createAgent('a'), { cpus: 2 });
    master.addAgent(createAgent('b'));
    for (let index = 0; index < 6; index++) master.enqueue(createRequest(`s${index}`));
    expect(master.placed()).toHaveLength(6);
    master.end('s0');
    master.enqueue(createRequest('big', { cpus: 4 }));
    for (let index = 6; index < 2000; index++) {
      master.enqueue(createRequest(`s${index}`));
      const oldest = [...master.allocated.keys()][0];
      if (oldest !== undefined) master.end(oldest);
      if (master.placed().includes('big')) return;
    }
    throw new Error('it has not run');
  });
});

test('strict: the first request does not wait for an agent that never becomes free either', () => {
  const master = new SmallMaster('fcfs', true);
  master.addAgent(createAgent('a'), { cpus: 2 });
  const used = master.addAgent(createAgent('b'), { cpus: 3 });
  master.enqueue(createRequest('big', { cpus: 4 }), createRequest('small'));
  expect(master.placed()).toEqual([]);
  master.ledger.release(used);
  expect(master.placed()).toEqual(['big', 'small']);
});

test('strict: a request that is blocked by more than capacity blocks no other', () => {
  const master = new SmallMaster('fcfs', true);
  master.addAgent(createAgent('a'));
  for (const id of ['w1', 'w2']) master.enqueue(createRequest(id, {}, unique('hostname')));
  master.enqueue(createRequest('t'));
  expect(master.placed()).toEqual(['w1', 't']);
});

describe('no two tasks of a kind violate their spread constraint', () => {
  test('even if the agent of the first is closed', () => {
    const master = new SmallMaster('fcfs');
    master.addAgent(createAgent('a', {}, { rack: 'r1' }));
    master.enqueue(createRequest('w1', {}, unique('rack')));
    expect(master.placed()).toEqual(['w1']);
    master.ledger.close('a' as AgentId);
    master.addAgent(createAgent('b', {}, { rack: 'r1' }));
    master.enqueue(createRequest('w2', {}, unique('rack')));
    expect(master.placed()).toEqual([]);
    master.addAgent(createAgent('c', {}, { rack: 'r2' }));
    expect(master.placed()).toEqual(['w2']);
  });
});

test('an amended request stays nominated for preempted resources', () => {
  const master = new SmallMaster('capacity');
  const { allocator } = master;
  const nominated = createRequest('nominated', { cpus: 4 });
  master.enqueue(nominated, createRequest('urgent', { cpus: 3 }, { priority: 5 }));
  allocator.pending.nominate(allocator.pending.get(nominated.requestId)!.group, 1);
  allocator.amend({ ...nominated, constraints: [{ attribute: 'hostname', not: 'b' }] });
  master.addAgent(createAgent('a'));
  expect(master.placed()).toEqual(['nominated']);
});
