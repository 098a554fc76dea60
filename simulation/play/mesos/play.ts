/**
 * Replays a Mesos scenario against our DRF policy and compares which framework is offered each
 * freed agent. A placeholder framework starts with all agents and releases one at a time; the
 * framework that is offered it keeps it. If the frameworks have tasks, there is no placeholder:
 * each launches one task on its offer and returns the rest.
 */
import { Allocator } from '#actors/master/scheduling/allocator/allocator.ts';
import { type Allocation, Ledger } from '#actors/master/scheduling/ledger/ledger.ts';
import type { Placement } from '#actors/master/scheduling/placement/request.ts';
import { policies } from '#actors/master/scheduling/policies/policies.ts';
import { selectVictims } from '#actors/master/scheduling/preemption/victims.ts';
import { DEFAULT_SETTINGS } from '#actors/master/scheduling/roles/role.ts';
import { Roles } from '#actors/master/scheduling/roles/roles.ts';
import type { AgentId, FrameworkId } from '#protocol/core/ids.ts';
import { fromAmounts } from '#protocol/resources/quantities.ts';
import { contains, getAmount, NOTHING, type Resources } from '#protocol/resources/resources.ts';
import { FAILED, PASSED, type ScenarioResult, type StepResult } from '../report/results.ts';
import type { Decision, MesosScenario, RecordedOffer } from './scenario.ts';

const PLACEHOLDER = { frameworkId: 'holder' as FrameworkId, role: 'zz-holder', user: '' };

export function playMesos(scenario: MesosScenario): ScenarioResult {
  const cluster = new Cluster(scenario);
  const { sequence, name } = scenario;
  const steps: StepResult[] = [];
  const compare = (
    step: string,
    recorded: Decision | undefined,
    ours: readonly RecordedOffer[],
  ) => {
    const isAlike = offersMatch(recorded?.offers ?? [], ours);
    const differences = [`recorded ${recorded?.text ?? 'nobody'}, ours ${formatOffers(ours)}`];
    steps.push({
      step,
      outcome: isAlike ? PASSED : FAILED,
      differences: isAlike ? [] : differences,
    });
    return isAlike;
  };
  const before = sequence.find(({ isBefore }) => isBefore);
  const offered = cluster.hasTasks ? [] : cluster.offer();
  if (before !== undefined || offered.length > 0)
    if (!compare('before the first agent is free', before, offered)) return { name, steps };
  let freed = 0;
  for (const recorded of sequence) {
    if (recorded.isBefore) continue;
    cluster.act(freed);
    const ours = cluster.hasTasks ? cluster.offerOne() : cluster.freeOne();
    freed += 1;
    // Stop at the first difference, because all later steps depend on it.
    if (!compare(`offer ${freed}`, recorded, ours)) break;
  }
  return { name, steps };
}

class Cluster {
  readonly hasTasks: boolean;
  private readonly scenario: MesosScenario;
  private readonly roles = new Roles();
  private readonly ledger = new Ledger(this.roles);
  private readonly allocator = new Allocator(
    this.ledger,
    policies.drf({ roles: this.roles, isStrict: false }),
  );
  private readonly agentTotal: Resources;
  private readonly placeholderAllocations = new Set<Allocation>();
  /** Resources that a framework declined as too small, by framework and agent. */
  private readonly refused = new Map<string, Resources>();

  constructor(scenario: MesosScenario) {
    this.scenario = scenario;
    this.agentTotal = toResources(scenario.resources);
    this.hasTasks = scenario.frameworks.some(({ task }) => task !== undefined);
    this.setRoles();
    for (let number = 1; number <= scenario.agents; number++) {
      const agentId = `agent${String(number).padStart(5, '0')}` as AgentId;
      this.ledger.open({ agentId, hostname: agentId, attributes: {}, total: this.agentTotal });
      if (!this.hasTasks)
        this.placeholderAllocations.add(
          this.ledger.allocate(agentId, PLACEHOLDER, this.agentTotal, 0),
        );
    }
    for (const { name, roles, suppressed } of scenario.frameworks) {
      this.allocator.activateFramework(this.getFrameworkId(name));
      for (const role of roles) if (!suppressed.includes(role)) this.startOffers(name, role);
    }
  }

  private setRoles(): void {
    const { weights, quotas } = this.scenario;
    for (const role of new Set([...Object.keys(weights), ...Object.keys(quotas)])) {
      const { guarantees, limits } = quotas[role] ?? {};
      this.roles.set(role, {
        ...DEFAULT_SETTINGS,
        weight: weights[role] ?? 1,
        ...(guarantees !== undefined && { guarantee: { amounts: fromAmounts(guarantees) } }),
        ...(limits !== undefined && { maximum: { amounts: fromAmounts(limits) } }),
      });
    }
  }

  /** As in Mesos, ids follow the subscription order and break ties. */
  private getFrameworkId(name: string): FrameworkId {
    const index = this.scenario.frameworks.findIndex((framework) => framework.name === name);
    return String(index).padStart(5, '0') as FrameworkId;
  }

  private startOffers(name: string, role: string): void {
    this.allocator.addOfferConsumer(this.getFrameworkId(name), role, {
      excludes: (agentId, resources) => {
        const refused = this.refused.get(`${name} ${agentId}`);
        return refused !== undefined && contains(refused, resources);
      },
      isFull: () => false,
    });
  }

  act(freed: number): void {
    for (const { after, framework, call, roles } of this.scenario.acts) {
      if (after !== freed) continue;
      const all = this.scenario.frameworks.find(({ name }) => name === framework)!.roles;
      for (const role of roles ?? all)
        if (call === 'REVIVE') this.startOffers(framework, role);
        else this.allocator.removeOfferConsumer(this.getFrameworkId(framework), role);
    }
  }

  /** Releases one of the placeholder's agents, if any is left, and returns the resulting offers. */
  freeOne(): readonly RecordedOffer[] {
    const [next] = this.placeholderAllocations;
    if (next !== undefined) this.release(next);
    return this.offer();
  }

  /**
   * Allocates until no more offers are possible, including resources that are rescinded to meet
   * guarantees.
   */
  offer(): readonly RecordedOffer[] {
    const offers: RecordedOffer[] = [];
    for (;;) {
      const { placements } = this.allocator.allocate({
        placedMax: 100_000,
        includeOfferQueues: true,
      });
      offers.push(...placements.map((placement) => this.toRecordedOffer(placement)));
      const claims = this.allocator.queries.listBlockedDemands();
      const allocations = selectVictims({ ledger: this.ledger, policy: 'drf', demands: claims });
      if (allocations.length === 0) return offers;
      for (const allocation of allocations) this.release(allocation);
    }
  }

  /** Makes one offer, on which the framework launches a task if it fits. */
  offerOne(): readonly RecordedOffer[] {
    const { placements } = this.allocator.allocate({ placedMax: 1, includeOfferQueues: true });
    const [placement] = placements;
    if (placement === undefined) return [];
    const { allocation } = placement;
    const offer = this.toRecordedOffer(placement);
    const { task } = this.scenario.frameworks.find(({ name }) => name === offer.framework)!;
    if (task === undefined) return [offer];
    const needed = toResources(task);
    const fits = contains(allocation.resources, needed);
    if (fits) this.ledger.split(allocation, needed);
    else this.refused.set(`${offer.framework} ${allocation.pool.agentId}`, allocation.resources);
    const amounts = fits ? undefined : toAmounts(allocation.resources, this.scenario.resources);
    this.ledger.release(allocation);
    return [{ ...offer, amounts }];
  }

  private release(allocation: Allocation): void {
    this.placeholderAllocations.delete(allocation);
    this.ledger.release(allocation);
  }

  private toRecordedOffer({ frameworkId, allocation }: Placement): RecordedOffer {
    const { name, roles } = this.scenario.frameworks[Number(frameworkId)]!;
    const { account, resources } = allocation;
    const isWhole = contains(resources, this.agentTotal);
    return {
      framework: name,
      role: roles.find((role) => this.roles.getOrCreate(role) === account.role),
      amounts: isWhole ? undefined : toAmounts(resources, this.scenario.resources),
    };
  }
}

function toResources(amounts: Readonly<Record<string, number>>): Resources {
  return { ...NOTHING, ...amounts };
}

function toAmounts(resources: Resources, names: Readonly<Record<string, number>>) {
  return Object.fromEntries(Object.keys(names).map((name) => [name, getAmount(resources, name)]));
}

/** Compares simultaneous offers regardless of their order. */
function offersMatch(recorded: readonly RecordedOffer[], ours: readonly RecordedOffer[]): boolean {
  const left = [...ours];
  for (const offer of recorded) {
    const index = left.findIndex((other) => isAlike(offer, other));
    if (index === -1) return false;
    left.splice(index, 1);
  }
  return left.length === 0;
}

function isAlike(recorded: RecordedOffer, ours: RecordedOffer): boolean {
  if (recorded.framework !== ours.framework) return false;
  if (recorded.role !== undefined && recorded.role !== ours.role) return false;
  if (recorded.amounts === undefined || ours.amounts === undefined)
    return recorded.amounts === ours.amounts;
  const { amounts } = ours;
  return Object.entries(recorded.amounts).every(([name, amount]) => amounts[name] === amount);
}

function formatOffers(offers: readonly RecordedOffer[]): string {
  if (offers.length === 0) return 'nobody';
  return offers
    .map(({ framework, role, amounts }) => {
      const words = Object.entries(amounts ?? {}).map(([name, amount]) => `${amount} ${name}`);
      return `${framework}:${role}${words.length > 0 ? ` (${words.join(', ')})` : ''}`;
    })
    .join(' + ');
}
