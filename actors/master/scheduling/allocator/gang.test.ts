/** Gang scheduling in the allocator. */
import { describe, expect, it } from 'vitest';
import type { RequestId } from '#protocol/core/ids.ts';
import type { Gang } from '#protocol/tasks/task-request.ts';
import { type PolicyName, policyNames } from '../policies/contract.ts';
import { createAgent, createRequest, getPlacedAgent, SmallMaster } from './testing/small-master.ts';

const createGang = (id: string, gang: Gang, resources = {}, more = {}) =>
  createRequest(id, { cpus: 4, ...resources }, { gang, ...more });
const four = { ranks: 4, perAgent: 1 };
const listAgents = (master: SmallMaster) =>
  master
    .allocate()
    .map(
      (placement, at, all) =>
        `${placement.request?.requestId} ${at - all.findIndex(({ request }) => request === placement.request)} ${getPlacedAgent(placement)}`,
    );

function masterWith(agents: number, policy: PolicyName = 'fcfs'): SmallMaster {
  const master = new SmallMaster(policy);
  for (let index = 0; index < agents; index++) master.addAgent(createAgent(`a${index}`));
  return master;
}

describe.each(policyNames)('a gang under %s', (policy) => {
  it('starts on all its agents at once', () => {
    const master = masterWith(4, policy);
    master.enqueue(createGang('gang', four));
    expect(listAgents(master)).toEqual(['gang 0 a0', 'gang 1 a1', 'gang 2 a2', 'gang 3 a3']);
    expect(master.allocator.pendingCount).toBe(0);
    master.allocator.invariants();
  });

  it('starts on none while one is missing', () => {
    const master = masterWith(3, policy);
    master.enqueue(createGang('gang', four));
    expect(listAgents(master)).toEqual([]);
    expect(master.allocator.queries.countPossible('gang' as RequestId)).toBe(3);
    master.addAgent(createAgent('a3'));
    expect(listAgents(master)).toHaveLength(4);
  });

  it('is not starved by small tasks', () => {
    const master = masterWith(4, policy);
    const small = (id: string) => createRequest(id, { cpus: 4 });
    master.enqueue(small('s0'), small('s1'), small('s2'), small('s3'));
    expect(master.placed()).toHaveLength(4);
    master.enqueue(createGang('gang', four));
    let running = ['s0', 's1', 's2', 's3'];
    // Under lrf a hundred may overtake it.
    for (let round = 0; round < 150 && running.length > 0; round++) {
      master.enqueue(small(`later${round}`));
      master.end(running.shift()!);
      const placed = master.placed();
      if (placed.includes('gang')) {
        expect(placed.filter((id) => id === 'gang')).toHaveLength(4);
        return;
      }
      running = [...running, ...placed];
    }
    expect.unreachable('the gang has not started');
  });
});

it('has as many ranks on one agent as it allows', () => {
  const master = masterWith(2);
  master.enqueue(createGang('gang', { ranks: 4, perAgent: 3 }, { cpus: 1 }));
  expect(listAgents(master)).toEqual(['gang 0 a0', 'gang 1 a0', 'gang 2 a0', 'gang 3 a1']);
});

it('counts its own ranks in spread constraints', () => {
  const master = new SmallMaster('fcfs');
  for (const [index, rack] of ['r1', 'r1', 'r2', 'r3'].entries())
    master.addAgent(createAgent(`a${index}`, {}, { rack }));
  const apart = { constraints: [{ attribute: 'rack', unique: true }], kind: 'db' };
  master.enqueue(createGang('gang', { ranks: 3, perAgent: 1 }, {}, apart));
  expect(listAgents(master)).toEqual(['gang 0 a0', 'gang 1 a2', 'gang 2 a3']);
  master.enqueue(createGang('more', { ranks: 4, perAgent: 1 }, {}, apart));
  expect(master.allocator.queries.countPossible('more' as RequestId)).toBe(3);
});

it('counts with all its ranks against the quota of its role', () => {
  const master = masterWith(4);
  master.roles.set('default', { weight: 1, priority: 0, tasksMax: 3 });
  master.enqueue(createGang('gang', four), createGang('small', { ranks: 3, perAgent: 1 }));
  expect(new Set(master.placed())).toEqual(new Set(['small']));
  expect(master.allocator.queries.explainQuota('gang' as RequestId)?.description).toMatch(
    /may run 3, and this one has 4 ranks/,
  );
});
