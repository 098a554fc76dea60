/**
 * Random histories of operator and agent actions under changing policies, checked against a naive
 * model: no placement violates a quota or a spread constraint, and no request that could be placed
 * stays pending.
 */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import type { AgentId, FrameworkId, RequestId } from '#protocol/core/ids.ts';
import type { Constraint } from '#protocol/resources/constraints.ts';
import { fits, type Resources } from '#protocol/resources/resources.ts';
import { scaleRuns } from '#tests/long-form.ts';
import type { Allocation, OpenAgent } from '../ledger/ledger.ts';
import { Constraints, getAttribute } from '../placement/constraints.ts';
import { SINGLE_RANK } from '../placement/gang.ts';
import type { PendingRequest } from '../placement/request.ts';
import { policyNames } from '../policies/contract.ts';
import { DEFAULT_SETTINGS, type Quota, type RoleSettings } from '../roles/role.ts';
import { createAgent, createRequest, SmallMaster } from './testing/small-master.ts';

const roleNames = ['x', 'x/y', 'x/z', 'w'] as const;
const kinds: readonly (readonly Constraint[])[] = [
  [],
  [],
  [{ attribute: 'hostname', unique: true }],
  [{ attribute: 'rack', unique: true }],
  [{ attribute: 'rack', atMost: 2 }],
  [{ attribute: 'rack', equals: 'r1' }],
];
const settings: readonly Partial<RoleSettings>[] = [
  {},
  { tasksMax: 2 },
  { tasksPerUserMax: 1 },
  { maximum: { amounts: { cpus: 3000 } } },
  { maximum: { fraction: 0.5 } },
  { guarantee: { fraction: 0.3 }, weight: 3, priority: 2 },
];

const step = fc.record({
  kind: fc.constantFrom(
    ...(['open', 'open', 'close', 'ask', 'ask', 'ask', 'ask', 'end', 'end', 'withdraw'] as const),
    ...(['role', 'policy', 'take', 'leave', 'return'] as const),
  ),
  a: fc.nat(5),
  b: fc.nat(5),
});

interface Held {
  readonly request: PendingRequest | undefined;
  readonly allocation: Allocation;
}

class World {
  private readonly master = new SmallMaster('fcfs');
  private isStrict = false;
  private readonly agents = new Map<string, OpenAgent>();
  /** Includes closed agents. */
  private readonly known = new Map<string, OpenAgent>();
  private readonly waiting = new Map<string, PendingRequest>();
  private readonly settings = new Map<string, Partial<RoleSettings>>();
  private allocated: Held[] = [];
  private count = 0;

  step(kind: string, a: number, b: number): void {
    const { master } = this;
    const name = roleNames[a % roleNames.length]!;
    if (kind === 'open') this.open(a, b);
    else if (kind === 'close') {
      this.agents.delete(`a${a}`);
      master.ledger.close(`a${a}` as AgentId);
    } else if (kind === 'ask') this.submitRequest(name, a, b);
    else if (kind === 'end') this.end(a);
    else if (kind === 'withdraw') {
      const id = [...this.waiting.keys()][a];
      if (id !== undefined && this.waiting.delete(id)) master.allocator.dequeue(id as RequestId);
    } else if (kind === 'role') {
      this.settings.set(name, settings[b]!);
      master.roles.set(name, { ...DEFAULT_SETTINGS, ...settings[b] });
      master.allocator.settingsChanged();
    } else if (kind === 'policy') {
      const policy = policyNames[a % policyNames.length]!;
      this.isStrict = policy === 'fcfs' && b === 0;
      master.allocator.usePolicy(master.policy(policy, this.isStrict));
    } else if (kind === 'take') {
      master.allocator.removeOfferConsumer('taker' as FrameworkId, name);
      master.addOfferConsumer('taker', name);
    } else if (kind === 'leave') master.allocator.removeOfferConsumer('taker' as FrameworkId, name);
    else this.returnOffers();
    this.allocate();
  }

  /** Ends all tasks one by one. Every request that can run at all must be placed. */
  end(which: number): void {
    const [ended] = this.allocated.splice(which, 1);
    if (ended !== undefined) this.master.ledger.release(ended.allocation);
  }

  finish(): void {
    for (const name of roleNames) this.step('leave', roleNames.indexOf(name), 0);
    for (let round = 0; round < 300 && this.allocated.length > 0; round++) {
      this.end(0);
      this.allocate();
    }
    for (const request of this.waiting.values())
      expect(this.couldRun(request, [...this.agents.values()], ({ total }) => total)).toBe(false);
  }

  private open(a: number, b: number): void {
    const agent = createAgent(`a${a}`, { cpus: 1 + b }, { rack: `r${a % 2}` });
    this.agents.set(agent.agentId, agent);
    this.known.set(agent.agentId, agent);
    this.master.ledger.open(agent);
  }

  private submitRequest(role: string, a: number, b: number): void {
    const constraints = kinds[(a + b) % kinds.length]!;
    const request = createRequest(
      `t${this.count++}`,
      { cpus: 1 + (b % 3) },
      {
        role,
        constraints,
        kind: `kind${(a + b) % kinds.length}`,
        user: b % 2 === 0 ? 'u' : 'v',
        priority: a % 2,
        ...(constraints.length === 0 && a > 3 && { gang: { ranks: a - 2, perAgent: 1 + (b % 2) } }),
      },
    );
    this.waiting.set(request.requestId, request);
    this.master.enqueue(request);
  }

  private returnOffers(): void {
    for (const { request, allocation } of this.allocated)
      if (request === undefined) this.master.ledger.release(allocation);
    this.allocated = this.allocated.filter(({ request }) => request !== undefined);
  }

  private allocate(): void {
    const { master } = this;
    // Once more: a request may have lost its agent to tasks of its kind that were placed elsewhere.
    const placements = [...master.allocate(true), ...master.allocate(true)];
    for (const [at, { request, allocation }] of placements.entries()) {
      this.allocated.push({ request, allocation });
      if (request === undefined || request === placements[at - 1]?.request) continue;
      expect(this.waiting.delete(request.requestId)).toBe(true);
      const ofIt = placements.filter((other) => other.request === request);
      expect(ofIt).toHaveLength(request.gang?.ranks ?? 1);
    }
    master.allocator.invariants();
    expect(master.ledger.takeUnbalanced()).toEqual([]);
    if (!this.isStrict) this.checkNothingIdle();
  }

  private checkNothingIdle(): void {
    const backfillAgents = [...this.master.allocator.reservations.pools].map(
      ({ agentId }) => agentId,
    );
    const wants = (request: PendingRequest, agent: OpenAgent) =>
      fits(agent.total, request.resources) && this.allows(request, agent);
    for (const agentId of backfillAgents)
      expect([...this.waiting.values()].some((one) => wants(one, this.agents.get(agentId)!))).toBe(
        true,
      );
    const others = [...this.agents.values()].filter(
      ({ agentId }) => !backfillAgents.includes(agentId),
    );
    for (const request of this.waiting.values())
      if (this.couldRun(request, others, (agent) => this.freeOn(agent)))
        throw new Error(`${request.requestId} waits, and there is room for it`);
  }

  private couldRun(
    request: PendingRequest,
    agents: readonly OpenAgent[],
    getFree: (agent: OpenAgent) => Resources,
  ): boolean {
    const { ranks, perAgent } = request.gang ?? SINGLE_RANK;
    const { cpus, mem } = request.resources;
    let fitting = 0;
    for (const agent of agents) {
      const available = getFree(agent);
      if (!fits(available, request.resources) || !this.allows(request, agent)) continue;
      fitting += Math.min(
        perAgent,
        Math.floor(available.cpus / cpus),
        Math.floor(available.mem / mem),
      );
    }
    return (
      fitting >= ranks &&
      this.findQuota(request, ranks) === undefined &&
      !this.needsHeadroom(request, ranks)
    );
  }

  /** Under `drf`, the unused guarantee of the other top-level role stays free. */
  private needsHeadroom({ role, resources }: PendingRequest, ranks: number): boolean {
    const other = role === 'w' ? 'x' : 'w';
    const guarantee = this.settings.get(other)?.guarantee;
    if (this.master.allocator.policyName !== 'drf' || guarantee === undefined) return false;
    return (['cpus', 'mem'] as const).some((name) => {
      let lack = this.getMaximum(guarantee, name);
      let free = this.getMaximum({ fraction: 1 }, name);
      for (const { allocation } of this.allocated) {
        if (allocation.account.role.name.startsWith(other)) lack -= allocation.resources[name];
        if (this.agents.has(allocation.pool.agentId)) free -= allocation.resources[name];
      }
      return lack > 0 && ranks * resources[name] > free - lack;
    });
  }

  private freeOn({ agentId }: OpenAgent): Resources {
    return this.master.free(agentId)!;
  }

  private allows({ constraints, kind }: PendingRequest, agent: OpenAgent): boolean {
    return (
      new Constraints(constraints).allow(agent) &&
      constraints.every(({ attribute, unique, atMost = 1000 }) => {
        if (attribute === undefined) return true;
        const value = getAttribute(agent, attribute);
        const near = this.allocated.filter(
          ({ request, allocation }) =>
            request?.kind === kind &&
            getAttribute(this.known.get(allocation.pool.agentId)!, attribute) === value,
        );
        return near.length < (unique === true ? 1 : atMost);
      })
    );
  }

  private findQuota({ role, user, resources }: PendingRequest, more: number): string | undefined {
    return roleNames.find((name) => {
      const own = this.settings.get(name);
      if (own === undefined || !`${role}/`.startsWith(`${name}/`)) return false;
      const allocated = this.allocated.filter(({ allocation }) =>
        `${allocation.account.role.name}/`.startsWith(`${name}/`),
      );
      const tasks = allocated.filter(({ request }) => request !== undefined);
      const ofUser = tasks.filter(({ request }) => request?.user === user);
      const { tasksMax = 1000, tasksPerUserMax = 1000, maximum } = own;
      // For x and its children, a fraction refers to the nearest maximum above, which the model
      // does not track.
      if (maximum !== undefined && 'fraction' in maximum && name.includes('/')) return true;
      const isPassed = (['cpus', 'mem'] as const).some((resource) => {
        const sum = allocated.reduce(
          (all, { allocation }) => all + allocation.resources[resource],
          0,
        );
        return sum + more * resources[resource] > this.getMaximum(maximum, resource);
      });
      return tasks.length + more > tasksMax || ofUser.length + more > tasksPerUserMax || isPassed;
    });
  }

  private getMaximum(maximum: Quota | undefined, resource: 'cpus' | 'mem'): number {
    if (maximum === undefined) return Number.POSITIVE_INFINITY;
    if ('amounts' in maximum) return (maximum.amounts[resource] ?? Number.POSITIVE_INFINITY) / 1000;
    const whole = [...this.agents.values()].reduce((sum, { total }) => sum + total[resource], 0);
    return maximum.fraction * whole;
  }
}

test('in random histories, no request that could be placed stays pending', async () => {
  await fc.assert(
    fc.property(fc.boolean(), fc.array(step, { maxLength: 70, size: 'max' }), (takes, steps) => {
      const world = new World();
      for (const { kind, a, b } of steps) if (takes || kind !== 'take') world.step(kind, a, b);
      world.finish();
    }),
    { numRuns: scaleRuns(100) },
  );
});
