/**
 * A role that has less than its guarantee gets it back under the policy `capacity`, whenever that can be done: compared with
 * trying out everything that could end on an agent.
 */
import fc from 'fast-check';
import { expect, test } from 'vitest';
import type { RequestId } from '../../../../protocol/core/ids.ts';
import { quantitiesOf, subtract } from '../../../../protocol/resources/quantities.ts';
import { fits } from '../../../../protocol/resources/resources.ts';
import type { AgentBooks, Holding } from '../ledger/ledger.ts';
import { partOf } from '../policies/capacity.ts';
import { DEFAULT_SETTINGS, type Role } from '../roles/role.ts';
import type { WaitingRequest } from './contract.ts';
import { whoGivesBack } from './preemption.ts';
import { agentOf, requestOf, SmallMaster } from './testing/small-master.ts';

const parts = { a: 0.25, b: 0.25, c: 0.5 } as const;

class World extends SmallMaster {
  private readonly waiting = new Map<string, WaitingRequest>();
  private count = 0;

  constructor(agents: number) {
    super('capacity');
    for (const [name, part] of Object.entries(parts))
      this.roles.set(name, { ...DEFAULT_SETTINGS, guarantee: { part } });
    for (let number = 0; number < agents; number++)
      this.ledger.open(agentOf(`n${number}`, { mem: 4096 }));
  }

  ask(role: string, cpus: number): void {
    const request = requestOf(`t${this.count++}`, { cpus, mem: cpus * 1024 }, { role });
    this.waiting.set(request.requestId, request);
    this.wait(request);
    this.place();
  }

  endOne(which: number): void {
    const id = [...this.held.keys()][which];
    if (id !== undefined) this.end(id);
    this.place();
  }

  /** Until nobody has to go any more. */
  settle(): void {
    for (let round = 0; round < 50; round++) {
      const claims = this.allocator.withoutRoom();
      const gone = whoGivesBack({ ledger: this.ledger, policy: 'capacity', claims });
      if (gone.length === 0) return;
      for (const holding of gone)
        this.end([...this.held].find(([, other]) => other === holding)![0]);
      this.place();
    }
    throw new Error('it does not come to rest');
  }

  /** Who waits although he is owed what he asks for, and others could give it. */
  owed(): readonly string[] {
    return [...this.waiting.values()]
      .filter(({ role }) => this.isBelow(this.roles.find(role)!))
      .filter((request) => [...this.ledger.all()].some((books) => this.couldRun(request, books)))
      .map(({ requestId, role }) => `${requestId} of ${role}`);
  }

  private place(): void {
    for (const id of this.placed()) this.waiting.delete(id as RequestId);
  }

  private couldRun({ role, resources }: WaitingRequest, books: AgentBooks): boolean {
    // It is kept for somebody.
    if (this.allocator.keptAgents.has(books)) return false;
    const others = [...books.holdings].filter(({ account }) => account.role.name !== role);
    return subsetsOf(others).some((gone) => {
      const free = { ...books.free, ports: [[1, 10]] as const };
      for (const { resources: given } of gone) {
        free.cpus += given.cpus;
        free.mem += given.mem;
      }
      return (
        fits(free, resources) && gone.every(({ account }) => !this.isBelow(account.role, gone))
      );
    });
  }

  private isBelow(role: Role, gone: readonly Holding[] = []): boolean {
    const held = { ...role.held.quantities };
    for (const { account, resources } of gone)
      if (account.role === role) subtract(held, quantitiesOf(resources));
    return partOf(held, this.roles.guaranteeOf(role)) < 1;
  }
}

function subsetsOf<Item>(items: readonly Item[]): readonly (readonly Item[])[] {
  const [first, ...others] = items;
  if (first === undefined) return [[]];
  const without = subsetsOf(others);
  return [...without, ...without.map((some) => [first, ...some])];
}

test('whoever is owed something waits only where nobody can give it', () => {
  const step = fc.record({
    role: fc.constantFrom('a', 'b', 'c', 'a', 'b', undefined),
    cpus: fc.integer({ min: 1, max: 3 }),
  });
  fc.assert(
    fc.property(
      fc.integer({ min: 2, max: 4 }),
      fc.array(step, { minLength: 5, maxLength: 40, size: 'max' }),
      (agents, steps) => {
        const world = new World(agents);
        for (const { role, cpus } of steps)
          if (role === undefined) world.endOne(cpus);
          else world.ask(role, cpus);
        world.settle();
        expect(world.owed()).toEqual([]);
      },
    ),
    { numRuns: 200 },
  );
});
