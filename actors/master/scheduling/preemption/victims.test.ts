/** Selection of preemption victims, and that the pending request then really runs. */
import { describe, expect, test } from 'vitest';
import type { AgentId, FrameworkId } from '#protocol/core/ids.ts';
import { fromAmounts } from '#protocol/resources/quantities.ts';
import { NOTHING } from '#protocol/resources/resources.ts';
import { createAgent, createRequest, SmallMaster } from '../allocator/testing/small-master.ts';
import type { Allocation } from '../ledger/ledger.ts';
import type { PendingRequest } from '../placement/request.ts';
import type { PolicyName } from '../policies/contract.ts';
import { DEFAULT_SETTINGS, type RoleSettings } from '../roles/role.ts';
import { selectVictims } from './victims.ts';

const part = (share: number, more: Partial<RoleSettings> = {}) => ({
  ...DEFAULT_SETTINGS,
  guarantee: { fraction: share },
  ...more,
});

class World extends SmallMaster {
  private readonly policyName: PolicyName;

  constructor(policy: PolicyName, roles: Readonly<Record<string, RoleSettings>>, agents: number) {
    super(policy);
    this.policyName = policy;
    for (const [name, settings] of Object.entries(roles)) this.roles.set(name, settings);
    for (let number = 1; number <= agents; number++)
      this.ledger.open(createAgent(`n${number}`, { cpus: 4, mem: 4096 }));
  }

  /** Runs this many tasks of 1 cpu and 1 GB in the role, named `prefix1` and so on. */
  runs(role: string, prefix: string, count: number, more: Partial<PendingRequest> = {}): void {
    for (let index = 1; index <= count; index++)
      this.enqueue(createRequest(`${prefix}${index}`, { mem: 1024 }, { role, ...more }));
    expect(this.placed()).toHaveLength(count);
  }

  waits(role: string, prefix: string, count: number, resources = {}): void {
    for (let index = 1; index <= count; index++)
      this.enqueue(createRequest(`${prefix}${index}`, { mem: 1024, ...resources }, { role }));
    expect(this.placed()).toEqual([]);
  }

  offer(role: string, agent: string, cpus: number): Allocation {
    const consumer = { frameworkId: 'taker' as FrameworkId, role, user: '' };
    return this.ledger.allocate(
      agent as AgentId,
      consumer,
      { ...NOTHING, cpus, mem: cpus * 1024 },
      0,
    );
  }

  chosen(ending: readonly Allocation[] = []): readonly Allocation[] {
    const { ledger, policyName: policy } = this;
    return selectVictims({
      ledger,
      policy,
      demands: this.allocator.queries.listBlockedDemands(),
      ending,
    });
  }

  /** Releases the victims and returns their ids. */
  preempts(): readonly string[] {
    const ids = this.chosen().map(
      (allocation) => [...this.allocated].find(([, other]) => other === allocation)![0],
    );
    this.end(...ids);
    return ids;
  }
}

const halves = { a: part(0.5), b: part(0.5) };

test('planning stops after a bounded number of agents, also if none of them is feasible', () => {
  const { ledger, roles } = new World('capacity', halves, 1000);
  let tested = 0;
  const demands = Array.from({ length: 1000 }, (_, at) => ({
    role: roles.getOrCreate('b'),
    request: createRequest(`b${at}`),
    count: 1,
    isFeasible: () => ++tested < 0,
  }));
  selectVictims({ ledger, policy: 'capacity', demands });
  expect(tested).toBeGreaterThan(0);
  expect(tested).toBeLessThan(500_000);
});

test("promotions that cannot be served do not use up the search for another role's guarantee", () => {
  const roles = { batch: part(0.1), claimant: part(0.1), owner: part(0.8) };
  const world = new World('capacity', roles, 2000);
  // These are within their guarantee, so no promotion beside one can get its whole agent.
  world.runs('owner', 'o', 6400);
  world.runs('claimant', 'c', 1);
  world.runs('other', 'x', 1599);
  for (const { agentId, allocations } of world.ledger.openAgents()) {
    if (![...allocations].some(({ account }) => account.role.name === 'owner')) continue;
    const request = createRequest(`p${agentId}`, { cpus: 4 }, { role: 'batch' });
    const promotes = world.ledger.lend(agentId, request, { ...NOTHING, cpus: 4, mem: 32 });
    world.enqueue({ ...request, promotes });
  }
  world.waits('claimant', 'w', 1);
  expect(world.preempts()).toHaveLength(1);
  expect(world.placed()).toEqual(['w1']);
});

describe('capacity', () => {
  test('a role that has less than its guarantee gets it back, the newest tasks first', () => {
    const world = new World('capacity', halves, 2);
    world.runs('a', 'a', 8);
    world.waits('b', 'b', 6);
    // Four of the eight are the guarantee of a.
    expect(world.preempts()).toEqual(['a8', 'a7', 'a6', 'a5']);
    expect(world.placed()).toEqual(['b1', 'b2', 'b3', 'b4']);
    expect(world.preempts()).toEqual([]);
  });

  test('nothing is preempted while the tasks that are already ending free enough', () => {
    const world = new World('capacity', halves, 1);
    world.runs('a', 'a', 4);
    world.waits('b', 'b', 1);
    const ending = world.chosen();
    expect(ending).toHaveLength(1);
    expect(world.chosen(ending)).toEqual([]);
  });

  test('the victims are on one agent, where the request can then run', () => {
    const world = new World('capacity', halves, 3);
    world.runs('a', 'a', 12);
    world.waits('b', 'big', 1, { cpus: 4, mem: 4096 });
    const gone = world.chosen();
    expect(new Set(gone.map(({ pool }) => pool.agentId)).size).toBe(1);
    expect(world.preempts()).toHaveLength(4);
    expect(world.placed()).toEqual(['big1']);
  });

  test('nothing is preempted in vain', () => {
    const world = new World('capacity', halves, 1);
    world.runs('a', 'a', 4);
    // Only two tasks may be preempted, which is not enough.
    world.waits('b', 'b', 1, { cpus: 3 });
    expect(world.preempts()).toEqual([]);
    // Nor is anything preempted for a request that could not run there.
    world.enqueue(
      createRequest('far', {}, { role: 'b', constraints: [{ attribute: 'rack', equals: 'r1' }] }),
    );
    expect(world.placed()).toEqual([]);
    expect(world.preempts()).toEqual([]);
  });

  test('no more is preempted than needed, also with tasks of different sizes', () => {
    const world = new World('capacity', { a: part(0.25), b: part(0.75) }, 1);
    world.runs('a', 'old', 1);
    world.enqueue(createRequest('large', { cpus: 2, mem: 2048 }, { role: 'a' }));
    expect(world.placed()).toEqual(['large']);
    world.runs('a', 'small', 1);
    world.waits('b', 'b', 1, { cpus: 2, mem: 2048 });
    // The small task would be first, but does not suffice; the large one does.
    expect(world.preempts()).toEqual(['large']);
    expect(world.placed()).toEqual(['b1']);
  });

  test('the role with the lowest priority loses first, and none falls below its guarantee', () => {
    const roles = { low: part(0.25), high: part(0.25, { priority: 5 }), b: part(0.5) };
    const world = new World('capacity', roles, 2);
    world.runs('low', 'l', 4);
    world.runs('high', 'h', 4);
    world.waits('b', 'b', 8);
    expect(world.preempts()).toEqual(['l4', 'l3', 'h4', 'h3']);
  });

  test('among equal roles, the one furthest above its guarantee loses its lowest-priority task', () => {
    const world = new World('capacity', { a: part(0.25), b: part(0.25), c: part(0.5) }, 4);
    world.runs('a', 'keen', 5, { priority: 1 });
    world.runs('a', 'old', 5);
    world.runs('b', 'b', 6);
    world.waits('c', 'c', 6);
    const gone = world.preempts();
    expect(gone.filter((id) => id.startsWith('old'))).toHaveLength(5);
    expect(gone.filter((id) => id.startsWith('b'))).toEqual(['b6']);
  });

  test('siblings preempt only each other if their parent has its guarantee', () => {
    const roles = { x: part(0.5), 'x/one': part(0.5), 'x/two': part(0.5), y: part(0.5) };
    const world = new World('capacity', roles, 2);
    world.runs('x/one', 'one', 4);
    world.runs('y', 'y', 4);
    world.waits('x/two', 'two', 4);
    expect(world.preempts()).toEqual(['one4', 'one3']);
  });

  test('outstanding offers are revoked before tasks', () => {
    const world = new World('capacity', halves, 2);
    world.runs('a', 'a', 6);
    const offer = world.offer('a', 'n1', 1);
    world.offer('a', 'n2', 1);
    world.waits('b', 'b', 1);
    expect(world.chosen()).toHaveLength(1);
    expect(world.chosen()[0]!.attempts).toBe(0);
    world.ledger.release(offer);
    expect(world.placed()).toEqual(['b1']);
  });

  test('a maximum is respected', () => {
    const roles = {
      a: part(0.5),
      b: part(0.5, { maximum: { amounts: fromAmounts({ cpus: 1 }) } }),
    };
    const world = new World('capacity', roles, 1);
    world.runs('a', 'a', 4);
    world.waits('b', 'b', 2);
    expect(world.preempts()).toHaveLength(1);
    expect(world.placed()).toEqual(['b1']);
    expect(world.preempts()).toEqual([]);
  });

  test('offers are revoked for an offer-based framework, but no tasks', () => {
    const world = new World('capacity', halves, 1);
    world.runs('a', 'a', 3);
    world.addOfferConsumer('f', 'b');
    world.offer('a', 'n1', 1);
    expect(world.allocate(true)).toEqual([]);
    const gone = world.chosen();
    expect(gone.map(({ attempts }) => attempts)).toEqual([0]);
    world.ledger.release(gone[0]!);
    expect(world.allocate(true)).toHaveLength(1);
    expect(world.chosen()).toEqual([]);
  });

  test('with many agents and requests, a call is bounded and the next one continues', () => {
    const world = new World('capacity', halves, 500);
    world.runs('a', 'a', 2000);
    world.waits('b', 'b', 1000);
    let calls = 0;
    for (let ended = world.preempts(); ended.length > 0; ended = world.preempts()) {
      expect(world.placed()).toHaveLength(ended.length);
      calls += 1;
    }
    expect(calls).toBeGreaterThan(1);
    expect(world.roles.find('b')?.tasks).toBe(1000);
  });
});

const amounts = (named: Record<string, number>) => ({
  ...DEFAULT_SETTINGS,
  guarantee: { amounts: fromAmounts(named) },
});

describe('capacity, with one large task', () => {
  const large = (role: string, resources = {}) =>
    createRequest('large', { cpus: 4, mem: 1024, ...resources }, { role });
  const withLarge = (roles: Readonly<Record<string, RoleSettings>>, resources = {}) => {
    const world = new World('capacity', roles, 1);
    world.enqueue(large('lo', resources));
    expect(world.placed()).toEqual(['large']);
    return world;
  };

  test.each([
    ['no guarantee', { vip: amounts({ cpus: 4 }) }],
    ['no guarantee, and an unused remainder', { vip: amounts({ cpus: 1 }) }],
    ['a smaller guarantee', { vip: part(0.25), lo: part(0.75) }],
  ])('it is preempted if its role has %s, and does not get the room again', (_, roles) => {
    const world = withLarge(roles);
    world.waits('vip', 'v', 1);
    expect(world.preempts()).toEqual(['large']);
    world.enqueue(large('lo'));
    expect(world.placed()).toEqual(['v1']);
    expect(world.preempts()).toEqual([]);
  });

  test('it is preempted for the memory that a guarantee of cpus needs', () => {
    const world = withLarge({ vip: amounts({ cpus: 2 }) }, { cpus: 1, mem: 4096 });
    world.waits('vip', 'v', 1);
    expect(world.preempts()).toEqual(['large']);
  });

  test.each([
    ['no role has a guarantee', {}],
    ['the request exceeds the guarantee', { vip: amounts({ cpus: 0.5 }), lo: part(0.5) }],
    ['the guarantee is of another resource', { vip: amounts({ disk: 100 }) }],
    ['it is within its own guarantee', { vip: amounts({ mem: 2048 }), lo: amounts({ cpus: 4 }) }],
  ])('it stays if %s', (_, roles) => {
    const world = withLarge(roles);
    world.waits('vip', 'v', 1);
    expect(world.preempts()).toEqual([]);
  });

  test('it stays if smaller victims suffice', () => {
    const world = withLarge({ vip: amounts({ cpus: 1 }), lo: part(0.25), other: part(0.25) });
    world.ledger.open(createAgent('n2'));
    world.runs('other', 'o', 4);
    world.waits('vip', 'v', 1);
    expect(world.preempts()).toEqual(['o4']);
  });
});

test('capacity: a guarantee of cpus alone is reclaimed in full, and then kept', () => {
  const world = new World('capacity', { vip: amounts({ cpus: 4 }) }, 1);
  world.runs('lo', 'l', 4);
  world.waits('vip', 'v', 5);
  expect(world.preempts()).toHaveLength(4);
  world.enqueue(createRequest('again', {}, { role: 'lo' }));
  expect(world.placed()).toEqual(['v1', 'v2', 'v3', 'v4']);
  expect(world.preempts()).toEqual([]);
});

test.each(['capacity', 'drf'] as const)('%s: one large offer is revoked', (policy) => {
  const world = new World(policy, {}, 1);
  const offer = world.offer('lo', 'n1', 4);
  world.roles.set('vip', amounts({ cpus: 1 }));
  world.roles.set('lo', amounts({ cpus: 3 }));
  world.waits('vip', 'v', 1);
  expect(world.chosen()).toEqual([offer]);
});

describe('drf', () => {
  test('revokes just enough offers to keep the guarantee of an idle role free', () => {
    const world = new World('drf', {}, 4);
    world.addOfferConsumer('f', 'b');
    expect(world.allocate(true)).toHaveLength(4);
    world.roles.set('idle', amounts({ cpus: 6 }));
    const gone = world.chosen();
    expect(gone).toHaveLength(2);
    for (const offer of gone) world.ledger.release(offer);
    expect(world.allocate(true)[0]!.allocation.resources.cpus).toBe(2);
    expect(world.chosen()).toEqual([]);
  });

  const guaranteed = {
    a: { ...DEFAULT_SETTINGS, guarantee: { amounts: fromAmounts({ cpus: 4 }) } },
  };

  test('revokes offers for an explicit guarantee, but no tasks', () => {
    const world = new World('drf', {}, 3);
    world.offer('b', 'n1', 4);
    world.offer('b', 'n2', 4);
    world.runs('b', 'b', 4);
    world.roles.set('a', guaranteed.a);
    world.addOfferConsumer('f', 'a');
    expect(world.allocate(true)).toEqual([]);
    const gone = world.chosen();
    expect(gone).toHaveLength(1);
    world.ledger.release(gone[0]!);
    expect(world.allocate(true)).toHaveLength(1);
    expect(world.chosen()).toEqual([]);
  });

  test('a role without a guarantee waits', () => {
    const world = new World('drf', {}, 1);
    world.offer('b', 'n1', 4);
    world.waits('a', 'a', 1);
    expect(world.chosen()).toEqual([]);
  });
});

test.each(['fcfs', 'lrf'] as const)('%s preempts nothing', (policy) => {
  const world = new World(policy, halves, 1);
  world.runs('a', 'a', 4);
  world.waits('b', 'b', 1);
  expect(world.chosen()).toEqual([]);
});
