/** What every policy must leave to everybody, whatever its order: the suite that is run for each of them. */
import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import type { AgentId, RequestId } from '../../../../../protocol/core/ids.ts';
import {
  addResources,
  contains,
  countPorts,
  fits,
  NOTHING,
  scalarNames,
} from '../../../../../protocol/resources/resources.ts';
import type { WaitingRequest } from '../../allocator/contract.ts';
import {
  agentOf,
  agentOfPlacement,
  frameworkId,
  requestOf,
  SmallMaster,
} from '../../allocator/testing/small-master.ts';
import { attemptsPerAgentMax, type Holding, type OpenAgent } from '../../ledger/ledger.ts';
import { Constraints } from '../../placement/constraints.ts';
import type { PolicyName } from '../contract.ts';

export function conformsToPolicy(name: PolicyName, isStrict = false): void {
  const started = () => new SmallMaster(name, isStrict);

  describe(`${name}${isStrict ? ', strict,' : ''} conforms`, () => {
    test('a task is placed once, on an agent that has room, and holds its resources from then on', () => {
      const master = started();
      master.addAgent(agentOf('a'));
      master.wait(requestOf('t', { cpus: 3, ports: 2 }));
      const [placement, ...others] = master.allocate();
      expect(others).toEqual([]);
      expect(placement?.request?.requestId).toBe('t');
      const resources = { cpus: 3, mem: 32, disk: 0, gpus: 0, ports: [[31000, 31001]] };
      expect(placement?.holding.resources).toEqual(resources);
      expect(master.allocator.waiting('t' as RequestId)).toBeUndefined();
      expect(master.free('a')).toMatchObject({ cpus: 1, ports: [[31002, 31009]] });
      expect(master.allocate()).toEqual([]);
    });

    test('what comes back is given again', () => {
      const master = started();
      master.addAgent(agentOf('a'));
      master.wait(requestOf('t1', { cpus: 4 }), requestOf('t2', { cpus: 4 }));
      expect(master.placed()).toEqual(['t1']);
      master.end('t1');
      expect(master.placed()).toEqual(['t2']);
    });

    test('an agent that is closed gets nothing, and has what it had when it opens again', () => {
      const master = started();
      master.addAgent(agentOf('a'));
      master.wait(requestOf('t1', { cpus: 3 }));
      expect(master.placed()).toEqual(['t1']);
      master.ledger.close('a' as AgentId);
      master.ledger.close('a' as AgentId);
      master.wait(requestOf('t2', { cpus: 2 }));
      expect(master.placed()).toEqual([]);
      master.ledger.open(agentOf('a'));
      expect(master.placed()).toEqual([]);
      expect(master.free('a')?.cpus).toBe(1);
      master.end('t1');
      expect(master.placed()).toEqual(['t2']);
    });

    test('one that came back smaller gets nothing until it fits again', () => {
      const master = started();
      const used = master.addAgent(agentOf('a', { cpus: 2 }), { cpus: 3 });
      master.wait(requestOf('t', { cpus: 0 }));
      expect(master.placed()).toEqual([]);
      expect(master.free('a')).toEqual(NOTHING);
      master.ledger.give(used);
      expect(master.placed()).toEqual(['t']);
    });

    test('an agent is not given more attempts than it can report, however small they are', () => {
      const master = started();
      master.addAgent(agentOf('a'), {}, attemptsPerAgentMax - 1);
      const none = { cpus: 0, mem: 0 };
      master.wait(requestOf('t1', none), requestOf('t2', none));
      expect(master.placed()).toEqual(['t1']);
      master.end('t1');
      expect(master.placed()).toEqual(['t2']);
    });

    test('a task that has left is not placed', () => {
      const master = started();
      master.wait(requestOf('t'));
      expect(master.allocator.requestLeaves('t' as RequestId)).toBe(true);
      expect(master.allocator.requestLeaves('t' as RequestId)).toBe(false);
      master.addAgent(agentOf('a'));
      expect(master.placed()).toEqual([]);
      expect(master.allocator.waitingCount).toBe(0);
    });

    test('a task that no agent could ever take holds up nobody, until such an agent comes', () => {
      const master = started();
      master.addAgent(agentOf('a'));
      master.wait(requestOf('big', { cpus: 100 }), requestOf('small'));
      expect(master.placed()).toEqual(['small']);
      expect(master.allocator.waiting('big' as RequestId)).toBeDefined();
      expect(master.allocator.isContended()).toBe(false);
      master.addAgent(agentOf('b', { cpus: 128 }));
      expect(master.allocate().map(agentOfPlacement)).toEqual(['b']);
    });

    test('a large task does not wait for ever while small ones come and go', () => {
      const master = started();
      for (const id of ['a', 'b']) master.addAgent(agentOf(id));
      for (let index = 0; index < 8; index++) master.wait(requestOf(`s${index}`));
      expect(master.placed()).toHaveLength(8);
      master.wait(requestOf('big', { cpus: 4 }));
      for (let index = 8; index < 200; index++) {
        master.wait(requestOf(`s${index}`));
        const oldest = [...master.held.keys()].find((id) => id !== 'big');
        if (oldest !== undefined) master.end(oldest);
        if (master.placed().includes('big')) return;
      }
      throw new Error('it has not run');
    });

    test('a framework that is not active gets nothing', () => {
      const master = started();
      master.addAgent(agentOf('a'));
      master.allocator.deactivateFramework(frameworkId);
      master.wait(requestOf('t'));
      expect(master.placed()).toEqual([]);
      master.allocator.activateFramework(frameworkId);
      expect(master.placed()).toEqual(['t']);
    });

    test('a bounded call says that there is more', () => {
      const master = started();
      master.addAgent(agentOf('a'));
      for (let index = 0; index < 10; index++) master.wait(requestOf(`t${index}`, { cpus: 0.1 }));
      const first = master.allocator.allocate({ placedMax: 4, takersToo: false });
      expect([first.placements.length, first.more]).toEqual([4, true]);
      expect(master.placed()).toHaveLength(6);
    });

    test('a role never passes its maximum, nor do its children together; others go on', () => {
      const master = started();
      master.roles.set('team', {
        weight: 1,
        priority: 0,
        maximum: { amounts: { cpus: 2000 } },
      });
      master.addAgent(agentOf('a'));
      for (const role of ['team/a', 'team/b', 'team', 'other'])
        master.wait(requestOf(role, {}, { role }));
      const placed = master.placed();
      expect(placed).toContain('other');
      expect(placed).toHaveLength(3);
      master.end(placed.find((id) => id !== 'other')!);
      expect(master.placed()).toHaveLength(1);
    });

    test('a role, and each user in it, has a bound on tasks that run at one time', () => {
      const master = started();
      const settings = { weight: 1, priority: 0, tasksMax: 3, tasksPerUserMax: 2 };
      master.roles.set('r', settings);
      master.addAgent(agentOf('a'));
      const of = (id: string, user: string) => requestOf(id, { cpus: 0.1 }, { role: 'r', user });
      master.wait(of('u1', 'u'), of('u2', 'u'), of('u3', 'u'), of('v1', 'v'), of('v2', 'v'));
      expect(master.placed()).toEqual(['u1', 'u2', 'v1']);
      master.end('u1');
      expect(master.placed()).toHaveLength(1);
    });

    test('another policy takes over what waits', () => {
      const master = started();
      for (const id of ['t1', 't2', 't3']) master.wait(requestOf(id));
      for (const other of ['lrf', 'drf', 'capacity', 'fcfs', name] as const)
        master.allocator.usePolicy(master.policy(other));
      master.addAgent(agentOf('a'));
      expect(master.placed()).toHaveLength(3);
    });

    test('many queues with many tasks: a call ends, and all get their turn', () => {
      const master = started();
      const [queues, tasks] = [1_000, 20_000];
      master.addAgent(agentOf('full', { cpus: 10 }), { cpus: 10 }, 1);
      for (let index = 0; index < tasks; index++)
        master.wait(requestOf(`t${index}`, { cpus: 5, mem: 0 }, { role: `q${index % queues}` }));
      expect(master.placed()).toEqual([]);
      const width = Math.ceil(tasks / attemptsPerAgentMax) + 1;
      for (let index = 0; index < width; index++)
        master.addAgent(agentOf(`a${index}`, { cpus: 1_000_000 }));
      expect(new Set(master.placed()).size).toBe(tasks);
      expect(master.allocator.waitingCount).toBe(0);
    });

    test('whatever happens: no resource is given twice, and in the end nothing waits that fits', () => {
      fc.assert(
        fc.property(fc.array(step, { maxLength: 60, size: 'max' }), (steps) => {
          const world = new NaiveWorld(started());
          for (const { kind, a, b } of steps) world.step(kind, a, b);
          world.everythingEnds();
        }),
        { numRuns: 150 },
      );
    });
  });
}

const step = fc.record({
  kind: fc.constantFrom(
    ...(['agent', 'leave', 'task', 'task', 'task', 'kill', 'end', 'end'] as const),
  ),
  a: fc.nat(5),
  b: fc.nat(7),
});

/** Keeps its own naive account of who holds what, and compares. */
class NaiveWorld {
  private readonly master: SmallMaster;
  private readonly agents = new Map<AgentId, OpenAgent>();
  private readonly waiting = new Map<RequestId, WaitingRequest>();
  private held: { readonly agentId: AgentId; readonly holding: Holding }[] = [];
  private tasks = 0;

  constructor(master: SmallMaster) {
    this.master = master;
  }

  step(kind: 'agent' | 'leave' | 'task' | 'kill' | 'end', a: number, b: number): void {
    if (kind === 'agent') this.addAgent(a, b);
    else if (kind === 'leave') this.removeAgent(a);
    else if (kind === 'task') this.addTask(a, b);
    else if (kind === 'kill') this.kill(b);
    else this.end(b);
    this.allocate();
  }

  /** Attempts end one after another: what fits any agent at all must get its turn. */
  everythingEnds(): void {
    this.addAgent(9, 7);
    for (let round = 0; round < 500 && (this.waiting.size > 0 || this.held.length > 0); round++) {
      this.end(0);
      this.allocate();
    }
    for (const { resources, constraints } of this.waiting.values())
      for (const agent of this.agents.values())
        expect(fits(agent.total, resources) && new Constraints(constraints).allow(agent)).toBe(
          false,
        );
  }

  private addAgent(a: number, b: number): void {
    const agent = agentOf(`a${a}`, { cpus: b, ports: [[1, 1 + b]] }, { rack: `r${b % 2}` });
    this.removeAgent(a);
    this.agents.set(agent.agentId, agent);
    this.master.ledger.open(agent);
  }

  private removeAgent(a: number): void {
    const id = `a${a}` as AgentId;
    this.agents.delete(id);
    this.master.ledger.close(id);
    for (const { agentId, holding } of this.held)
      if (agentId === id) this.master.ledger.give(holding);
    this.held = this.held.filter(({ agentId }) => agentId !== id);
  }

  private addTask(a: number, b: number): void {
    const request = requestOf(
      `t${this.tasks++}`,
      { cpus: a, ports: b % 3 },
      {
        role: `q${b % 3}`,
        priority: b % 2,
        constraints: b === 7 ? [{ attribute: 'rack', equals: 'r1' }] : [],
        placement: ([undefined, 'pack', 'spread'] as const)[b % 3],
      },
    );
    this.waiting.set(request.requestId, request);
    this.master.wait(request);
  }

  private kill(b: number): void {
    const id = [...this.waiting.keys()][b];
    if (id === undefined) return;
    this.waiting.delete(id);
    expect(this.master.allocator.requestLeaves(id)).toBe(true);
  }

  private end(b: number): void {
    const [ended] = this.held.splice(b, 1);
    if (ended !== undefined) this.master.ledger.give(ended.holding);
  }

  private allocate(): void {
    for (const { request, holding } of this.master.allocate()) {
      const waited = this.waiting.get(request!.requestId);
      const { agentId } = holding.books;
      const agent = this.agents.get(agentId);
      expect(waited).toBeDefined();
      expect(agent).toBeDefined();
      this.waiting.delete(request!.requestId);
      this.held.push({ agentId, holding });
      for (const name of scalarNames) expect(holding.resources[name]).toBe(waited!.resources[name]);
      expect(countPorts(holding.resources.ports)).toBe(waited!.resources.ports);
      expect(new Constraints(waited!.constraints).allow(agent!)).toBe(true);
    }
    for (const agent of this.agents.values()) this.checkAgent(agent);
    this.checkNothingIdle();
    this.master.allocator.invariants();
    expect(this.master.ledger.takeUnbalanced()).toEqual([]);
    expect(this.master.allocator.waitingCount).toBe(this.waiting.size);
  }

  /** Room that somebody who waits could use is there on the agent alone that is kept for the first. */
  private checkNothingIdle(): void {
    const kept = new Set([...this.master.allocator.keptAgents].map(({ agentId }) => agentId));
    for (const agent of this.agents.values()) {
      if (kept.has(agent.agentId)) continue;
      const free = this.master.free(agent.agentId)!;
      for (const { requestId, resources, constraints } of this.waiting.values())
        if (fits(free, resources) && new Constraints(constraints).allow(agent))
          throw new Error(`${requestId} waits, and ${agent.agentId} has room for it`);
    }
  }

  private checkAgent({ agentId, total }: OpenAgent): void {
    const own = this.held.filter((one) => one.agentId === agentId);
    const sum = own.reduce((all, { holding }) => addResources(all, holding.resources), NOTHING);
    expect(contains(total, sum)).toBe(true);
    // Ports that overlap would be merged, and fewer in the sum.
    const ports = own.reduce((count, one) => count + countPorts(one.holding.resources.ports), 0);
    expect(countPorts(sum.ports)).toBe(ports);
    expect(this.master.ledger.get(agentId)?.held).toEqual(sum);
  }
}
