/**
 * Checks the scheduler's steady state by sampling during quiet periods:
 *
 * - no task waits while it fits on an agent;
 * - under the `capacity` policy, a role below its guarantee gets resources by preemption;
 * - a drained agent is empty after its deadline.
 *
 * The checks are conservative and skip cases that they cannot decide.
 */
import { Constraints } from '#actors/master/scheduling/placement/constraints.ts';
import { computeFraction } from '#actors/master/scheduling/policies/capacity.ts';
import { DEFAULT_SETTINGS, type Role } from '#actors/master/scheduling/roles/role.ts';
import { Roles } from '#actors/master/scheduling/roles/roles.ts';
import {
  add,
  type Quantities,
  subtract,
  type Tally,
  toQuantities,
} from '#protocol/resources/quantities.ts';
import { addResources, fits, type Resources } from '#protocol/resources/resources.ts';
import { DEFAULT_ROLE } from '#protocol/resources/role-names.ts';
import { parseQuota } from '#protocol/resources/role-quota.ts';
import { WALL_START_MS } from '../../core/clock.ts';
import type { CheckerName, Violations } from '../../core/violations.ts';
import type { AgentNode } from '../../nodes/agent.ts';
import type { NamedRequest, SchedulingOracle } from '../../oracles/scheduling-oracle.ts';
import { type AgentView, type AgentViews, countColocated } from './agent-views.ts';
import { findExceededLimit, sumAllocation } from './role-quota.ts';

/** Interval between two samples. */
export const SAMPLE_INTERVAL_MS = 1_000;
/** Time for sessions, agents and frameworks to recover from earlier faults. */
const SETTLED_AFTER_MS = 10_000;
/** A finding is a violation once it appears in this many consecutive samples. */
const SAMPLES_MIN = 8;
/** Allows for the masters' clock skew and for the time that a kill takes. */
const DRAIN_MARGIN_MS = 12_000;

export class SteadyStateChecker {
  private readonly oracle: SchedulingOracle;
  private readonly agentViews: AgentViews;
  private readonly agents: readonly AgentNode[];
  private readonly violations: Violations;
  /** Number of consecutive samples, by finding. */
  private counts = new Map<string, number>();

  constructor(
    oracle: SchedulingOracle,
    agentViews: AgentViews,
    agents: readonly AgentNode[],
    violations: Violations,
  ) {
    this.oracle = oracle;
    this.agentViews = agentViews;
    this.agents = agents;
    this.violations = violations;
  }

  sample(nowMs: number, quietForMs: number): void {
    const before = this.counts;
    this.counts = new Map();
    if (quietForMs < SETTLED_AFTER_MS) return;
    const found: [CheckerName, string][] = [
      ...this.findUndrainedTasks(nowMs),
      ...this.findStarvedTasks(),
      ...this.findUnmetGuarantees(),
    ];
    for (const [checker, text] of found) {
      const key = `${checker} ${text}`;
      const count = (before.get(key) ?? 0) + 1;
      this.counts.set(key, count);
      if (count === SAMPLES_MIN)
        this.violations.report(checker, `${text}, for ${SAMPLES_MIN} samples`);
    }
  }

  private *findUndrainedTasks(nowMs: number): Generator<[CheckerName, string]> {
    for (const { name, taskProcesses, process } of this.agents) {
      const maintained = this.oracle.maintained.get(process.actor?.agentId ?? '');
      if (maintained === undefined || !process.isRunning) continue;
      const { record, sinceMs } = maintained;
      const until =
        record.state === 'gone'
          ? sinceMs
          : (record.untilMs ?? Number.POSITIVE_INFINITY) - WALL_START_MS;
      if (nowMs < until + DRAIN_MARGIN_MS) continue;
      for (const { sandbox } of taskProcesses.running())
        yield ['drained-agent-idle', `${name} is ${record.state} but still runs ${sandbox}`];
    }
  }

  /**
   * The task must fit on two agents, because one agent may be held by a backfill reservation. If
   * other requests have stored reservations on all of those agents, it may wait too.
   */
  private *findStarvedTasks(): Generator<[CheckerName, string]> {
    if (this.oracle.policy?.strict === true) return;
    const open = this.agentViews.listAvailable(this.oracle);
    for (const [taskId, request] of this.oracle.waiting) {
      if (this.isLimitedByQuota(request)) continue;
      const { resources } = request;
      const found = open.filter(
        ({ agent, free }) => fits(free, resources) && this.mayRunOn(taskId, request, agent),
      );
      const areAllReserved = found.every(({ agent }) =>
        this.oracle.reservations.some(
          ([holder, agentIds]) => holder !== taskId && agentIds.includes(agent.agentId),
        ),
      );
      if (found.length >= 2 && !areAllReserved && !this.needsHeadroom(request))
        yield ['work-conserving', `${taskId} waits although it fits`];
    }
  }

  /** Under `drf`, the unused guarantees of other roles are kept free as headroom. */
  private needsHeadroom({ queue, resources }: NamedRequest): boolean {
    if (this.oracle.policy?.policy !== 'drf') return false;
    const open = this.agentViews.listAvailable(this.oracle);
    const roles = this.buildRoles(open.map(({ agent }) => agent.total));
    const others = [...roles.root.children.values()].filter(
      ({ name, settings }) => settings.guarantee && name !== queue.split('/')[0],
    );
    const left: Tally = {};
    for (const { free } of open) add(left, toQuantities(free));
    for (const role of others)
      for (const [name, guarantee] of Object.entries(roles.getGuarantee(role)))
        subtract(left, {
          [name]: Math.max(0, guarantee - (sumAllocation(this.oracle, role.name).held[name] ?? 0)),
        });
    return Object.entries(toQuantities(resources)).some(
      ([name, need]) => need > Math.max(0, left[name] ?? 0),
    );
  }

  /**
   * Reports a waiting task only if, on each of two agents, preempting one task of a role above its
   * guarantee would make it fit.
   */
  private *findUnmetGuarantees(): Generator<[CheckerName, string]> {
    const { oracle } = this;
    if (oracle.policy?.policy !== 'capacity') return;
    const open = this.agentViews.listAvailable(oracle);
    const roles = this.buildRoles(open.map(({ agent }) => agent.total));
    for (const [taskId, request] of oracle.waiting) {
      if (this.isLimitedByQuota(request)) continue;
      const role = roles.getOrCreate(request.queue);
      const need = toQuantities(request.resources);
      const isOwed = role.path.every((above) => {
        const held: Tally = { ...sumAllocation(oracle, above.name).held };
        add(held, need);
        return computeFraction(held, roles.getGuarantee(above)) <= 1;
      });
      if (!isOwed) continue;
      const found = open.filter(
        ({ agent, free }) =>
          this.mayRunOn(taskId, request, agent) &&
          [...oracle.launches.values()].some(
            ({ node }) =>
              node.agentId === agent.agentId &&
              fits(addResources(free, node.resources), request.resources) &&
              this.keepsGuaranteeWithout(
                roles,
                roles.getOrCreate(node.role ?? DEFAULT_ROLE),
                role,
                node.resources,
              ),
          ),
      );
      if (found.length >= 2)
        yield ['guarantee-met', `${taskId} waits, and ${role.name} has less than its guarantee`];
    }
  }

  /** Whether the role still has its full guarantee after losing these resources. */
  private keepsGuaranteeWithout(
    roles: Roles,
    role: Role,
    findUnmetGuarantees: Role,
    less: Resources,
  ): boolean {
    const apart = role.path.filter((above) => !findUnmetGuarantees.path.includes(above));
    return (
      apart.length > 0 &&
      apart.every((above) => {
        const held: Tally = { ...sumAllocation(this.oracle, above.name).held };
        subtract(held, toQuantities(less));
        return computeFraction(held, roles.getGuarantee(above)) >= 1;
      })
    );
  }

  /**
   * Builds the role tree as the master has it, including roles that are in use but have no
   * settings.
   */
  private buildRoles(totals: readonly Resources[]): Roles {
    const { oracle } = this;
    const roles = new Roles();
    for (const total of totals) roles.addCapacity(toQuantities(total) as Quantities);
    for (const [name, { guarantee, weight, priority }] of oracle.roles)
      roles.set(name, {
        ...DEFAULT_SETTINGS,
        weight,
        priority,
        ...(guarantee !== undefined && { guarantee: parseQuota(guarantee) }),
      });
    for (const { node } of oracle.launches.values()) roles.getOrCreate(node.role ?? DEFAULT_ROLE);
    for (const { queue } of oracle.waiting.values()) roles.getOrCreate(queue);
    roles.getOrCreate(DEFAULT_ROLE);
    return roles;
  }

  private isLimitedByQuota({ queue, resources }: NamedRequest): boolean {
    const { oracle } = this;
    const isPercentage = ({ maximum = '' }: { readonly maximum?: string } = {}) =>
      maximum.endsWith('%');
    return (
      findExceededLimit(oracle, queue, { resources, isHeld: false }) !== undefined ||
      queue
        .split('/')
        .some((_, index, parts) =>
          isPercentage(oracle.roles.get(parts.slice(0, index + 1).join('/'))),
        )
    );
  }

  private mayRunOn(taskId: string, { name, constraints }: NamedRequest, agent: AgentView): boolean {
    return (
      !this.oracle.mayAvoid(taskId, agent.hostname) &&
      new Constraints(constraints).allow(agent) &&
      constraints.every((constraint) => {
        const { count, limit } = countColocated(
          this.oracle,
          this.agentViews,
          name,
          constraint,
          agent,
        );
        return count < limit;
      })
    );
  }
}
