/**
 * Checks the ledger against a naive model: a list of allocations that is summed again after every
 * step of a random history. Agents come, go and return with fewer resources; allocations are made,
 * split, merged and released; some resources are reserved.
 */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import type { AgentId, FrameworkId } from '#protocol/core/ids.ts';
import { fromAmounts, toAmounts } from '#protocol/resources/quantities.ts';
import { countPorts, NOTHING, type Resources } from '#protocol/resources/resources.ts';
import { scaleRuns } from '#tests/long-form.ts';
import { DEFAULT_SETTINGS } from '../roles/role.ts';
import { Roles } from '../roles/roles.ts';
import { type Allocation, Ledger, type ResourcePool } from './ledger.ts';

const agentIds = ['a', 'b'] as const;
const frameworks = ['f', 'g'] as const;
const roleNames = ['x', 'x/y', 'x/z', 'default'] as const;
const users = ['', 'u', 'v'] as const;
const kinds = [undefined, 'web'] as const;

interface Entry {
  readonly allocation: Allocation;
  readonly agent: string;
  readonly framework: string;
  readonly role: string;
  user: string;
  kind: string | undefined;
  /** In tenths, so that sums are exact. */
  cpus: number;
  ports: number[];
  attempts: number;
}

const step = fc.record({
  kind: fc.constantFrom(
    ...(['take', 'take', 'take', 'give', 'give', 'part', 'part', 'join', 'join'] as const),
    ...(['open', 'close', 'reserve', 'unreserve', 'reserved'] as const),
  ),
  which: fc.nat(11),
  other: fc.nat(11),
  tenths: fc.nat(30),
  agent: fc.constantFrom(...agentIds),
  framework: fc.constantFrom(...frameworks),
  role: fc.constantFrom(...roleNames),
  user: fc.constantFrom(...users),
  taskKind: fc.constantFrom(...kinds),
});
type Step = typeof step extends fc.Arbitrary<infer Queue> ? Queue : never;

class Histories {
  readonly roles = new Roles();
  readonly ledger = new Ledger(this.roles);
  private entries: Entry[] = [];
  private readonly totals = new Map<string, number>();
  private lastPort = 0;
  /** The open pools, including reserved ones. */
  private readonly opened = new Set<ResourcePool>();

  constructor() {
    // This role's user totals are maintained incrementally from now on; those of other roles are
    // computed on demand.
    const userLimit = { factor: 1, partMin: 1, step: fromAmounts({ cpus: 1 }) };
    this.roles.set('x', { ...DEFAULT_SETTINGS, userLimit });
    const nothing = () => undefined;
    this.ledger.listener = {
      onOpened: (pool) => this.opened.add(pool),
      onClosed: (pool) => this.opened.delete(pool),
      onLocated: nothing,
      onCapacityIncreased: nothing,
      onReleased: nothing,
      onKindEnded: () => undefined,
    };
  }

  step({ kind, ...given }: Step): void {
    if (kind === 'open') this.open(given.agent, given.tenths);
    else if (kind === 'close') this.close(given.agent);
    else if (kind === 'take') this.take(given);
    else if (kind === 'give') this.give(given.which);
    else if (kind === 'reserve') this.reserve(given);
    else if (kind === 'unreserve') this.unreserve(given);
    else if (kind === 'reserved') this.takeReserved(given);
    else if (kind === 'part') this.part(given.which, given.tenths);
    else this.join(given.which, given.other);
  }

  end(): void {
    while (this.entries.length > 0) this.give(0);
    this.check();
    this.roles.unset('x');
    expect([...this.roles.all()]).toEqual([]);
  }

  check(): void {
    const { ledger, roles, entries } = this;
    expect(ledger.takeUnbalanced()).toEqual([]);
    for (const agent of agentIds) this.checkAgent(agent);
    for (const framework of frameworks)
      expect(ledger.sumByFramework(framework as FrameworkId).cpus * 10).toBeCloseTo(
        sumCpus(entries.filter((entry) => entry.framework === framework)),
      );
    for (const name of roleNames) this.checkRole(name);
    const whole = [...this.opened].reduce((sum, { agent }) => sum + agent!.total.cpus, 0);
    expect(roles.clusterTotal.cpus).toBeCloseTo(whole * 1000);
  }

  // ── What happens ────────────────────────────────────────────────────────────────────────────────────────────

  private open(agent: string, tenths: number): void {
    this.totals.set(agent, tenths);
    this.ledger.open({
      agentId: agent as AgentId,
      hostname: agent,
      attributes: {},
      total: { ...sumResources(tenths, []), ports: [[1, 1000]] },
    });
  }

  private close(agent: string): void {
    this.totals.delete(agent);
    this.ledger.close(agent as AgentId);
  }

  private take({ agent, framework, role, user, taskKind, ...step }: Omit<Step, 'kind'>): void {
    const ports = Array.from({ length: step.which % 3 }, () => ++this.lastPort);
    const attempts = user === '' ? 0 : 1 + (step.which % 2);
    const consumer = { frameworkId: framework as FrameworkId, role, user, kind: taskKind };
    // Overcommit only while the agent is closed, as agent reports and recovered launches can.
    const free = this.totals.has(agent) ? this.ledger.get(agent as AgentId)!.free.cpus * 10 : 1000;
    const cpus = Math.min(step.tenths, Math.round(free));
    const resources = sumResources(cpus, ports);
    const allocation = this.ledger.allocate(agent as AgentId, consumer, resources, attempts);
    const entry = { allocation, agent, framework, role, user, kind: taskKind };
    this.entries.push({ ...entry, cpus, ports, attempts });
  }

  /** All that is free in the pool, or half of it. */
  private reserve({ agent, role, which }: Omit<Step, 'kind'>): void {
    const free = this.ledger.get(agent as AgentId)?.free;
    if (free === undefined || free.cpus === 0) return;
    const tenths = Math.ceil((free.cpus * 10) / (1 + (which % 2)));
    this.ledger.reserve(agent as AgentId, { role }, sumResources(tenths, []));
  }

  private unreserve({ agent, role }: Omit<Step, 'kind'>): void {
    const pool = this.reservedFor(agent, role);
    if (pool !== undefined && pool.free.cpus > 0)
      this.ledger.unreserve(agent as AgentId, { role }, { ...pool.free, ports: [] });
  }

  private takeReserved({ agent, framework, role, tenths }: Omit<Step, 'kind'>): void {
    const pool = this.reservedFor(agent, role);
    const cpus = Math.min(tenths, Math.round((pool?.free.cpus ?? 0) * 10));
    if (cpus === 0) return;
    const consumer = { frameworkId: framework as FrameworkId, role, user: 'u' };
    const resources = sumResources(cpus, []);
    const allocation = this.ledger.allocate(agent as AgentId, consumer, resources, 1, { role });
    const entry = { allocation, agent, framework, role, user: 'u', kind: undefined };
    this.entries.push({ ...entry, cpus, ports: [], attempts: 1 });
  }

  private reservedFor(agent: string, role: string): ResourcePool | undefined {
    return [...this.opened].find(
      ({ agentId, reservation }) => agentId === agent && reservation?.role === role,
    );
  }

  private give(which: number): void {
    const [entry] = this.entries.splice(which, 1);
    if (entry !== undefined) this.ledger.release(entry.allocation);
  }

  private part(which: number, tenths: number): void {
    const whole = this.entries[which];
    if (whole === undefined) return;
    const cpus = Math.min(tenths, whole.cpus);
    const ports = whole.ports.slice(0, 1);
    const allocation = this.ledger.split(whole.allocation, sumResources(cpus, ports))!;
    whole.cpus -= cpus;
    whole.ports = whole.ports.slice(1);
    // Counts one more attempt if the allocation had none to give.
    whole.attempts = Math.max(0, whole.attempts - 1);
    this.entries.push({ ...whole, allocation, cpus, ports, attempts: 1 });
  }

  private join(which: number, second: number): void {
    const [into, other] = [this.entries[which], this.entries[second]];
    if (into === undefined || other === undefined || into === other) return;
    if (into.agent !== other.agent || into.framework !== other.framework) return;
    if (into.role !== other.role || into.allocation.pool !== other.allocation.pool) return;
    this.ledger.merge(into.allocation, other.allocation);
    into.cpus += other.cpus;
    into.ports = [...into.ports, ...other.ports];
    into.attempts += other.attempts;
    this.entries = this.entries.filter((entry) => entry !== other);
  }

  // ── What has to be true ─────────────────────────────────────────────────────────────────────────────────────

  private checkAgent(agent: string): void {
    const own = this.entries.filter((entry) => entry.agent === agent);
    const total = this.totals.get(agent);
    const parts = new Set(own.map(({ allocation }) => allocation.pool));
    for (const pool of this.opened) if (pool.agentId === agent) parts.add(pool);
    for (const pool of parts) this.checkPool(pool);
    // Whatever is reserved, free and allocated resources never exceed the total.
    const free = [...parts].reduce((sum, pool) => sum + pool.free.cpus * 10, 0);
    const allocated = sumCpus(own);
    expect(free).toBeCloseTo(total === undefined || total < allocated ? 0 : free);
    if (total !== undefined && total >= allocated)
      expect(free + allocated).toBeLessThan(total + 0.001);
    if (total !== undefined && this.ledger.reservations.on(agent as AgentId).size === 0)
      expect(free).toBeCloseTo(Math.max(0, total - allocated));
  }

  private checkPool(pool: ResourcePool): void {
    const own = this.entries.filter(({ allocation }) => allocation.pool === pool);
    expect(pool.allocated.cpus * 10).toBeCloseTo(sumCpus(own));
    expect(countPorts(pool.allocated.ports)).toBe(own.flatMap(({ ports }) => ports).length);
    expect(pool.attempts).toBe(sumAttempts(own));
    expect(pool.allocations.size).toBe(own.length);
    const ofKind = own.filter((entry) => entry.kind === 'web' && entry.user !== '');
    expect(this.ledger.getSpread('web')?.get(pool) ?? 0).toBe(sumAttempts(ofKind));
  }

  private checkRole(name: string): void {
    const role = this.roles.find(name);
    const own = this.entries.filter((entry) => entry.role === name);
    const all = this.entries.filter((entry) => `${entry.role}/`.startsWith(`${name}/`));
    if (role === undefined) {
      expect(all).toEqual([]);
      return;
    }
    expect(role.allocated.quantities.cpus).toBe(sumCpus(all) * 100);
    expect(role.own.quantities.cpus).toBe(sumCpus(own) * 100);
    expect(role.allocated.quantities.ports).toBe(all.flatMap(({ ports }) => ports).length * 1000);
    expect(role.tasks).toBe(sumAttempts(all.filter(({ user }) => user !== '')));
    const byUser = this.ledger.getTotalsByUser(role);
    for (const user of users) {
      const ofUser = all.filter((entry) => entry.user === user);
      expect(toAmounts(byUser.get(user) ?? {}).cpus ?? 0).toBe(sumCpus(ofUser) / 10);
      if (user !== '') expect(role.tasksByUser.get(user) ?? 0).toBe(sumAttempts(ofUser));
    }
    for (const framework of frameworks) {
      const ofFramework = own.filter((entry) => entry.framework === framework);
      const account = role.accounts.get(framework as FrameworkId);
      expect(account?.allocated.quantities.cpus ?? 0).toBe(sumCpus(ofFramework) * 100);
      expect(account?.refCount ?? 0).toBe(ofFramework.length);
    }
  }
}

function sumResources(tenths: number, ports: readonly number[]): Resources {
  return { ...NOTHING, cpus: tenths / 10, mem: tenths, ports: ports.map((port) => [port, port]) };
}

function sumCpus(entries: readonly Entry[]): number {
  return entries.reduce((sum, { cpus }) => sum + cpus, 0);
}

function sumAttempts(entries: readonly Entry[]): number {
  return entries.reduce((sum, { attempts }) => sum + attempts, 0);
}

test('in random histories, the ledger agrees with a plain list of allocations', async () => {
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 60, size: 'max' }), (steps) => {
      const histories = new Histories();
      for (const each of steps) {
        histories.step(each);
        histories.check();
      }
      histories.end();
    }),
    { numRuns: scaleRuns(60) },
  );
});

test('a reservation that was all in use is not free afterwards on an agent that has become too small', () => {
  const histories = new Histories();
  const same = {
    which: 0,
    other: 0,
    agent: 'a',
    framework: 'f',
    role: 'x',
    user: '',
    taskKind: undefined,
  } as const;
  for (const kind of ['open', 'reserve', 'reserved'] as const)
    histories.step({ ...same, kind, tenths: 20 });
  histories.step({ ...same, kind: 'open', tenths: 10 });
  histories.end();
});
