/**
 * Under the policy `capacity`, a role below its guarantee regains it whenever that is possible.
 * Checked against an exhaustive search over the victims on each agent.
 */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import type { RequestId } from '#protocol/core/ids.ts';
import { fromAmounts, subtract, toQuantities } from '#protocol/resources/quantities.ts';
import { fits } from '#protocol/resources/resources.ts';
import { scaleRuns } from '#tests/long-form.ts';
import { createAgent, createRequest, SmallMaster } from '../allocator/testing/small-master.ts';
import type { Allocation, ResourcePool } from '../ledger/ledger.ts';
import type { PendingRequest } from '../placement/request.ts';
import { computeFraction } from '../policies/capacity.ts';
import { DEFAULT_SETTINGS, type Quota, type Role } from '../roles/role.ts';
import { selectVictims } from './victims.ts';

const parts = { a: 0.25, b: 0.25, c: 0.5 } as const;

class World extends SmallMaster {
  private readonly waiting = new Map<string, PendingRequest>();
  private count = 0;

  constructor(agents: number) {
    super('capacity');
    for (const [name, part] of Object.entries(parts))
      this.roles.set(name, { ...DEFAULT_SETTINGS, guarantee: { fraction: part } });
    for (let number = 0; number < agents; number++)
      this.ledger.open(createAgent(`n${number}`, { mem: 4096 }));
  }

  submitRequest(role: string, cpus: number): void {
    const request = createRequest(`t${this.count++}`, { cpus, mem: cpus * 1024 }, { role });
    this.waiting.set(request.requestId, request);
    this.enqueue(request);
    this.place();
  }

  endOne(which: number): void {
    const id = [...this.allocated.keys()][which];
    if (id !== undefined) this.end(id);
    this.place();
  }

  /** Repeats until there are no more victims. */
  settle(): void {
    for (let round = 0; round < 50; round++) {
      const demands = this.allocator.queries.listBlockedDemands();
      const gone = selectVictims({ ledger: this.ledger, policy: 'capacity', demands });
      if (gone.length === 0) return;
      for (const allocation of gone) this.allocator.backfiller.onPreempted(allocation);
      for (const allocation of gone)
        this.end([...this.allocated].find(([, other]) => other === allocation)![0]);
      this.place();
    }
    throw new Error('it does not come to rest');
  }

  /** Finds a pending request within its role's guarantee that preemption could satisfy. */
  owed(): readonly string[] {
    return [...this.waiting.values()]
      .filter(({ role }) => this.isBelow(this.roles.find(role)!))
      .filter((request) => [...this.ledger.all()].some((pool) => this.couldRun(request, pool)))
      .map(({ requestId, role }) => `${requestId} of ${role}`);
  }

  private place(): void {
    for (const id of this.placed()) this.waiting.delete(id as RequestId);
  }

  private couldRun({ role, resources }: PendingRequest, pool: ResourcePool): boolean {
    if (this.allocator.reservations.has(pool)) return false;
    const others = [...pool.allocations].filter(({ account }) => account.role.name !== role);
    return listSubsets(others).some((gone) => {
      const free = { ...pool.free, ports: [[1, 10]] as const };
      for (const { resources: given } of gone) {
        free.cpus += given.cpus;
        free.mem += given.mem;
      }
      return (
        fits(free, resources) && gone.every(({ account }) => !this.isBelow(account.role, gone))
      );
    });
  }

  private isBelow(role: Role, gone: readonly Allocation[] = []): boolean {
    const allocated = { ...role.allocated.quantities };
    for (const { account, resources } of gone)
      if (account.role === role) subtract(allocated, toQuantities(resources));
    return computeFraction(allocated, this.roles.getGuarantee(role)) < 1;
  }
}

function listSubsets<Item>(items: readonly Item[]): readonly (readonly Item[])[] {
  const [first, ...others] = items;
  if (first === undefined) return [[]];
  const without = listSubsets(others);
  return [...without, ...without.map((some) => [first, ...some])];
}

test('a request within its guarantee waits only if no preemption can satisfy it', async () => {
  const step = fc.record({
    role: fc.constantFrom('a', 'b', 'c', 'a', 'b', undefined),
    cpus: fc.integer({ min: 1, max: 3 }),
  });
  await fc.assert(
    fc.property(
      fc.integer({ min: 2, max: 4 }),
      fc.array(step, { minLength: 5, maxLength: 40, size: 'max' }),
      (agents, steps) => {
        const world = new World(agents);
        for (const { role, cpus } of steps)
          if (role === undefined) world.endOne(cpus);
          else world.submitRequest(role, cpus);
        world.settle();
        expect(world.owed()).toEqual([]);
      },
    ),
    { numRuns: scaleRuns(200) },
  );
});

test('preemption comes to rest although every victim is queued again', async () => {
  const guarantee = fc.constantFrom<Quota | undefined>(
    undefined,
    { fraction: 0.25 },
    { amounts: fromAmounts({ cpus: 1 }) },
    { amounts: fromAmounts({ cpus: 2 }) },
    { amounts: fromAmounts({ mem: 1024 }) },
  );
  const task = fc.record({
    role: fc.constantFrom('a', 'b', 'c', 'c/x'),
    cpus: fc.integer({ min: 1, max: 4 }),
    mem: fc.constantFrom(32, 1024, 3072),
  });
  await fc.assert(
    fc.property(
      fc.integer({ min: 1, max: 3 }),
      fc.record({ a: guarantee, b: guarantee, c: guarantee, 'c/x': guarantee }),
      fc.array(task, { maxLength: 12, size: 'max' }),
      (agents, guarantees, tasks) => {
        const master = new SmallMaster('capacity');
        const { ledger, allocator, roles } = master;
        for (const [name, quota] of Object.entries(guarantees))
          roles.set(name, { ...DEFAULT_SETTINGS, ...(quota && { guarantee: quota }) });
        for (let number = 0; number < agents; number++) ledger.open(createAgent(`n${number}`));
        const running = new Map<Allocation, PendingRequest>();
        const place = () => {
          for (const { allocation, request } of master.allocate())
            running.set(allocation, request!);
          const demands = allocator.queries.listBlockedDemands();
          return selectVictims({ ledger, policy: 'capacity', demands });
        };
        for (const [index, { role, ...resources }] of tasks.entries()) {
          master.enqueue(createRequest(`t${index}`, resources, { role }));
          for (let round = 0, victims = place(); victims.length > 0; victims = place()) {
            expect(++round).toBeLessThan(20);
            for (const victim of victims) allocator.backfiller.onPreempted(victim);
            for (const victim of victims) ledger.release(victim);
            master.enqueue(...victims.map((victim) => running.get(victim)!));
          }
        }
      },
    ),
    { numRuns: scaleRuns(500) },
  );
});
