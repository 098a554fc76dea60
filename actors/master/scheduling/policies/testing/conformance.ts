/** The conformance suite: guarantees that every scheduling policy must give, whatever its order. */

import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import type { AgentId, RequestId } from '#protocol/core/ids.ts';
import {
  addResources,
  contains,
  countPorts,
  fits,
  NOTHING,
  scalarNames,
} from '#protocol/resources/resources.ts';
import { isLong, scaleRuns } from '#tests/long-form.ts';
import {
  createAgent,
  createRequest,
  frameworkId,
  getPlacedAgent,
  SmallMaster,
} from '../../allocator/testing/small-master.ts';
import { type Allocation, attemptsPerAgentMax, type OpenAgent } from '../../ledger/ledger.ts';
import { Constraints } from '../../placement/constraints.ts';
import type { PendingRequest } from '../../placement/request.ts';
import type { PolicyName } from '../contract.ts';

export function conformsToPolicy(name: PolicyName, isStrict = false): void {
  const started = () => new SmallMaster(name, isStrict);

  describe(`${name}${isStrict ? ', strict,' : ''} conforms`, () => {
    test('a task is placed once, on an agent that has room, and holds its resources from then on', () => {
      const master = started();
      master.addAgent(createAgent('a'));
      master.enqueue(createRequest('t', { cpus: 3, ports: 2 }));
      const [placement, ...others] = master.allocate();
      expect(others).toEqual([]);
      expect(placement?.request?.requestId).toBe('t');
      const resources = { cpus: 3, mem: 32, disk: 0, gpus: 0, ports: [[31000, 31001]] };
      expect(placement?.allocation.resources).toEqual(resources);
      expect(master.allocator.getPending('t' as RequestId)).toBeUndefined();
      expect(master.free('a')).toMatchObject({ cpus: 1, ports: [[31002, 31009]] });
      expect(master.allocate()).toEqual([]);
    });

    test('released resources are allocated again', () => {
      const master = started();
      master.addAgent(createAgent('a'));
      master.enqueue(createRequest('t1', { cpus: 4 }), createRequest('t2', { cpus: 4 }));
      expect(master.placed()).toEqual(['t1']);
      master.end('t1');
      expect(master.placed()).toEqual(['t2']);
    });

    test('a closed agent gets no tasks, and keeps its allocations when it reopens', () => {
      const master = started();
      master.addAgent(createAgent('a'));
      master.enqueue(createRequest('t1', { cpus: 3 }));
      expect(master.placed()).toEqual(['t1']);
      master.ledger.close('a' as AgentId);
      master.ledger.close('a' as AgentId);
      master.enqueue(createRequest('t2', { cpus: 2 }));
      expect(master.placed()).toEqual([]);
      master.ledger.open(createAgent('a'));
      expect(master.placed()).toEqual([]);
      expect(master.free('a')?.cpus).toBe(1);
      master.end('t1');
      expect(master.placed()).toEqual(['t2']);
    });

    test('an agent that returns with fewer resources gets no tasks while it is overcommitted', () => {
      const master = started();
      const used = master.addAgent(createAgent('a', { cpus: 2 }), { cpus: 3 });
      master.enqueue(createRequest('t', { cpus: 0 }));
      expect(master.placed()).toEqual([]);
      expect(master.free('a')).toEqual(NOTHING);
      master.ledger.release(used);
      expect(master.placed()).toEqual(['t']);
    });

    test('an agent is not given more attempts than it can report, however small they are', () => {
      const master = started();
      master.addAgent(createAgent('a'), {}, attemptsPerAgentMax - 1);
      const none = { cpus: 0, mem: 0 };
      master.enqueue(createRequest('t1', none), createRequest('t2', none));
      expect(master.placed()).toEqual(['t1']);
      master.end('t1');
      expect(master.placed()).toEqual(['t2']);
    });

    test('a dequeued request is not placed', () => {
      const master = started();
      master.enqueue(createRequest('t'));
      expect(master.allocator.dequeue('t' as RequestId)).toBe(true);
      expect(master.allocator.dequeue('t' as RequestId)).toBe(false);
      master.addAgent(createAgent('a'));
      expect(master.placed()).toEqual([]);
      expect(master.allocator.pendingCount).toBe(0);
    });

    test('a task that fits no agent blocks no other, and is placed when a large enough agent arrives', () => {
      const master = started();
      master.addAgent(createAgent('a'));
      master.enqueue(createRequest('big', { cpus: 100 }), createRequest('small'));
      expect(master.placed()).toEqual(['small']);
      expect(master.allocator.getPending('big' as RequestId)).toBeDefined();
      expect(master.allocator.queries.isContended()).toBe(false);
      master.addAgent(createAgent('b', { cpus: 128 }));
      expect(master.allocate().map(getPlacedAgent)).toEqual(['b']);
    });

    test('a large task is not starved by a stream of small ones', () => {
      const master = started();
      for (const id of ['a', 'b']) master.addAgent(createAgent(id));
      for (let index = 0; index < 8; index++) master.enqueue(createRequest(`s${index}`));
      expect(master.placed()).toHaveLength(8);
      master.enqueue(createRequest('big', { cpus: 4 }));
      for (let index = 8; index < 200; index++) {
        master.enqueue(createRequest(`s${index}`));
        const oldest = [...master.allocated.keys()].find((id) => id !== 'big');
        if (oldest !== undefined) master.end(oldest);
        if (master.placed().includes('big')) return;
      }
      throw new Error('the large task was never placed');
    });

    test('an inactive framework is allocated nothing', () => {
      const master = started();
      master.addAgent(createAgent('a'));
      master.allocator.deactivateFramework(frameworkId);
      master.enqueue(createRequest('t'));
      expect(master.placed()).toEqual([]);
      master.allocator.activateFramework(frameworkId);
      expect(master.placed()).toEqual(['t']);
    });

    test('a call that reaches its placement limit reports that there is more', () => {
      const master = started();
      master.addAgent(createAgent('a'));
      for (let index = 0; index < 10; index++)
        master.enqueue(createRequest(`t${index}`, { cpus: 0.1 }));
      const first = master.allocator.allocate({ placedMax: 4, includeOfferQueues: false });
      expect([first.placements.length, first.more]).toEqual([4, true]);
      expect(master.placed()).toHaveLength(6);
    });

    test('a role and its children together never exceed its maximum; other roles are not blocked', () => {
      const master = started();
      master.roles.set('team', {
        weight: 1,
        priority: 0,
        maximum: { amounts: { cpus: 2000 } },
      });
      master.addAgent(createAgent('a'));
      for (const role of ['team/a', 'team/b', 'team', 'other'])
        master.enqueue(createRequest(role, {}, { role }));
      const placed = master.placed();
      expect(placed).toContain('other');
      expect(placed).toHaveLength(3);
      master.end(placed.find((id) => id !== 'other')!);
      expect(master.placed()).toHaveLength(1);
    });

    test('limits on running tasks apply per role and per user', () => {
      const master = started();
      const settings = { weight: 1, priority: 0, tasksMax: 3, tasksPerUserMax: 2 };
      master.roles.set('r', settings);
      master.addAgent(createAgent('a'));
      const of = (id: string, user: string) =>
        createRequest(id, { cpus: 0.1 }, { role: 'r', user });
      master.enqueue(of('u1', 'u'), of('u2', 'u'), of('u3', 'u'), of('v1', 'v'), of('v2', 'v'));
      expect(master.placed().toSorted()).toEqual(['u1', 'u2', 'v1']);
      master.end('u1');
      expect(master.placed()).toHaveLength(1);
    });

    test('a user at the maximum waits, also in subroles, and delays nobody', () => {
      const master = started();
      master.roles.set('r', {
        weight: 1,
        priority: 0,
        maximumPerUser: { amounts: { cpus: 1000 } },
      });
      master.addAgent(createAgent('a'));
      const gang = { ranks: 2, perAgent: 2 };
      master.enqueue(createRequest('u1', { cpus: 0.5 }, { role: 'r/a', user: 'u' }));
      master.allocate();
      master.enqueue(
        createRequest('u2', { cpus: 0.5 }, { role: 'r/b', user: 'u', gang }),
        createRequest('v1', { cpus: 1 }, { role: 'r/b', user: 'v' }),
      );
      expect(master.placed()).toEqual(['v1']);
      expect(master.allocator.reservations.all).toEqual([]);
      master.end('u1');
      expect(master.placed()).toEqual(['u2', 'u2']);
    });

    test('pending requests survive a change of policy', () => {
      const master = started();
      for (const id of ['t1', 't2', 't3']) master.enqueue(createRequest(id));
      for (const other of ['lrf', 'drf', 'capacity', 'fcfs', name] as const)
        master.allocator.usePolicy(master.policy(other));
      master.addAgent(createAgent('a'));
      expect(master.placed()).toHaveLength(3);
    });

    test('with many queues and tasks, allocation terminates and places all of them', () => {
      const master = started();
      const [queues, tasks] = isLong ? [1_000, 20_000] : [250, 5_000];
      master.addAgent(createAgent('full', { cpus: 10 }), { cpus: 10 }, 1);
      for (let index = 0; index < tasks; index++)
        master.enqueue(
          createRequest(`t${index}`, { cpus: 5, mem: 0 }, { role: `q${index % queues}` }),
        );
      expect(master.placed()).toEqual([]);
      const width = Math.ceil(tasks / attemptsPerAgentMax) + 1;
      for (let index = 0; index < width; index++)
        master.addAgent(createAgent(`a${index}`, { cpus: 1_000_000 }));
      expect(new Set(master.placed()).size).toBe(tasks);
      expect(master.allocator.pendingCount).toBe(0);
    });

    test('in random histories no resource is allocated twice, and no request that fits stays pending', async () => {
      await fc.assert(
        fc.property(fc.array(step, { maxLength: 60, size: 'max' }), (steps) => {
          const world = new NaiveWorld(started());
          for (const { kind, a, b } of steps) world.step(kind, a, b);
          world.everythingEnds();
        }),
        { numRuns: scaleRuns(150) },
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

/** A naive reference model of the allocations, which is compared with the ledger. */
class NaiveWorld {
  private readonly master: SmallMaster;
  private readonly agents = new Map<AgentId, OpenAgent>();
  private readonly waiting = new Map<RequestId, PendingRequest>();
  private allocated: { readonly agentId: AgentId; readonly allocation: Allocation }[] = [];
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

  /** Ends attempts one by one. Every request that fits some agent must eventually be placed. */
  everythingEnds(): void {
    this.addAgent(9, 7);
    for (
      let round = 0;
      round < 500 && (this.waiting.size > 0 || this.allocated.length > 0);
      round++
    ) {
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
    const agent = createAgent(`a${a}`, { cpus: b, ports: [[1, 1 + b]] }, { rack: `r${b % 2}` });
    this.removeAgent(a);
    this.agents.set(agent.agentId, agent);
    this.master.ledger.open(agent);
  }

  private removeAgent(a: number): void {
    const id = `a${a}` as AgentId;
    this.agents.delete(id);
    this.master.ledger.close(id);
    for (const { agentId, allocation } of this.allocated)
      if (agentId === id) this.master.ledger.release(allocation);
    this.allocated = this.allocated.filter(({ agentId }) => agentId !== id);
  }

  private addTask(a: number, b: number): void {
    const request = createRequest(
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
    this.master.enqueue(request);
  }

  private kill(b: number): void {
    const id = [...this.waiting.keys()][b];
    if (id === undefined) return;
    this.waiting.delete(id);
    expect(this.master.allocator.dequeue(id)).toBe(true);
  }

  private end(b: number): void {
    const [ended] = this.allocated.splice(b, 1);
    if (ended !== undefined) this.master.ledger.release(ended.allocation);
  }

  private allocate(): void {
    for (const { request, allocation } of this.master.allocate()) {
      const waited = this.waiting.get(request!.requestId);
      const { agentId } = allocation.pool;
      const agent = this.agents.get(agentId);
      expect(waited).toBeDefined();
      expect(agent).toBeDefined();
      this.waiting.delete(request!.requestId);
      this.allocated.push({ agentId, allocation });
      for (const name of scalarNames)
        expect(allocation.resources[name]).toBe(waited!.resources[name]);
      expect(countPorts(allocation.resources.ports)).toBe(waited!.resources.ports);
      expect(new Constraints(waited!.constraints).allow(agent!)).toBe(true);
    }
    for (const agent of this.agents.values()) this.checkAgent(agent);
    this.checkNothingIdle();
    this.master.allocator.invariants();
    expect(this.master.ledger.takeUnbalanced()).toEqual([]);
    expect(this.master.allocator.pendingCount).toBe(this.waiting.size);
  }

  /**
   * Only agents under the backfill reservation may have free resources that a pending request could
   * use.
   */
  private checkNothingIdle(): void {
    const kept = new Set(
      [...this.master.allocator.reservations.pools].map(({ agentId }) => agentId),
    );
    for (const agent of this.agents.values()) {
      if (kept.has(agent.agentId)) continue;
      const free = this.master.free(agent.agentId)!;
      for (const { requestId, resources, constraints } of this.waiting.values())
        if (fits(free, resources) && new Constraints(constraints).allow(agent))
          throw new Error(`${requestId} is pending although it fits on ${agent.agentId}`);
    }
  }

  private checkAgent({ agentId, total }: OpenAgent): void {
    const own = this.allocated.filter((one) => one.agentId === agentId);
    const sum = own.reduce(
      (all, { allocation }) => addResources(all, allocation.resources),
      NOTHING,
    );
    expect(contains(total, sum)).toBe(true);
    // Overlapping ports would merge, and the sum would have fewer.
    const ports = own.reduce((count, one) => count + countPorts(one.allocation.resources.ports), 0);
    expect(countPorts(sum.ports)).toBe(ports);
    expect(this.master.ledger.get(agentId)?.allocated).toEqual(sum);
  }
}
