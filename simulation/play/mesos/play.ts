/**
 * Whom ours offers the next free agent, under DRF. A holder has all agents and gives back one at a time; whoever is
 * offered it keeps it. Where frameworks have tasks there is no holder: each puts one task on its offer and gives back the
 * rest.
 */
import { Allocator } from '../../../actors/master/scheduling/allocator/allocator.ts';
import { whoGivesBack } from '../../../actors/master/scheduling/allocator/preemption.ts';
import { type Holding, Ledger } from '../../../actors/master/scheduling/ledger/ledger.ts';
import type { Placement } from '../../../actors/master/scheduling/placement/request.ts';
import { policies } from '../../../actors/master/scheduling/policies/policies.ts';
import { DEFAULT_SETTINGS } from '../../../actors/master/scheduling/roles/role.ts';
import { Roles } from '../../../actors/master/scheduling/roles/roles.ts';
import type { AgentId, FrameworkId } from '../../../protocol/core/ids.ts';
import { ofAmounts } from '../../../protocol/resources/quantities.ts';
import {
  amountOf,
  contains,
  NOTHING,
  type Resources,
} from '../../../protocol/resources/resources.ts';
import { FAILED, PASSED, type ScenarioResult, type StepResult } from '../results.ts';
import type { Decision, MesosScenario, RecordedOffer } from './scenario.ts';

const HOLDER = { frameworkId: 'holder' as FrameworkId, role: 'zz-holder', user: '' };

export function playMesos(scenario: MesosScenario): ScenarioResult {
  const cluster = new Cluster(scenario);
  const { sequence, name } = scenario;
  const steps: StepResult[] = [];
  const compare = (
    step: string,
    recorded: Decision | undefined,
    ours: readonly RecordedOffer[],
  ) => {
    const isAlike = areAlike(recorded?.offers ?? [], ours);
    const differences = [`recorded ${recorded?.text ?? 'nobody'}, ours ${wordsOf(ours)}`];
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
    // What comes after a difference follows from it.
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
  private readonly whole: Resources;
  private readonly heldByHolder = new Set<Holding>();
  /** What a framework found too little, by framework and agent. */
  private readonly refused = new Map<string, Resources>();

  constructor(scenario: MesosScenario) {
    this.scenario = scenario;
    this.whole = resourcesOf(scenario.resources);
    this.hasTasks = scenario.frameworks.some(({ task }) => task !== undefined);
    this.setRoles();
    for (let number = 1; number <= scenario.agents; number++) {
      const agentId = `agent${String(number).padStart(5, '0')}` as AgentId;
      this.ledger.open({ agentId, hostname: agentId, attributes: {}, total: this.whole });
      if (!this.hasTasks) this.heldByHolder.add(this.ledger.take(agentId, HOLDER, this.whole, 0));
    }
    for (const { name, roles, suppressed } of scenario.frameworks) {
      this.allocator.activateFramework(this.idOf(name));
      for (const role of roles) if (!suppressed.includes(role)) this.take(name, role);
    }
  }

  private setRoles(): void {
    const { weights, quotas } = this.scenario;
    for (const role of new Set([...Object.keys(weights), ...Object.keys(quotas)])) {
      const { guarantees, limits } = quotas[role] ?? {};
      this.roles.set(role, {
        ...DEFAULT_SETTINGS,
        weight: weights[role] ?? 1,
        ...(guarantees !== undefined && { guarantee: { amounts: ofAmounts(guarantees) } }),
        ...(limits !== undefined && { maximum: { amounts: ofAmounts(limits) } }),
      });
    }
  }

  /** Ids in the order in which they subscribed, as those of Mesos: they settle ties. */
  private idOf(name: string): FrameworkId {
    const index = this.scenario.frameworks.findIndex((framework) => framework.name === name);
    return String(index).padStart(5, '0') as FrameworkId;
  }

  private take(name: string, role: string): void {
    this.allocator.addTaker(this.idOf(name), role, {
      refuses: (agentId, resources) => {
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
        if (call === 'REVIVE') this.take(framework, role);
        else this.allocator.removeTaker(this.idOf(framework), role);
    }
  }

  /** The holder gives one back, if it has any left. */
  freeOne(): readonly RecordedOffer[] {
    const [next] = this.heldByHolder;
    if (next !== undefined) this.giveBack(next);
    return this.offer();
  }

  /** Until nobody is offered anything more, also of what guarantees take back. */
  offer(): readonly RecordedOffer[] {
    const offers: RecordedOffer[] = [];
    for (;;) {
      const { placements } = this.allocator.allocate({ placedMax: 100_000, takersToo: true });
      offers.push(...placements.map((placement) => this.offerOf(placement)));
      const claims = this.allocator.withoutRoom();
      const holdings = whoGivesBack({ ledger: this.ledger, policy: 'drf', claims });
      if (holdings.length === 0) return offers;
      for (const holding of holdings) this.giveBack(holding);
    }
  }

  /** To a framework that puts a task on it, if that fits. */
  offerOne(): readonly RecordedOffer[] {
    const { placements } = this.allocator.allocate({ placedMax: 1, takersToo: true });
    const [placement] = placements;
    if (placement === undefined) return [];
    const { holding } = placement;
    const offer = this.offerOf(placement);
    const { task } = this.scenario.frameworks.find(({ name }) => name === offer.framework)!;
    if (task === undefined) return [offer];
    const needed = resourcesOf(task);
    const fits = contains(holding.resources, needed);
    if (fits) this.ledger.part(holding, needed);
    else this.refused.set(`${offer.framework} ${holding.books.agentId}`, holding.resources);
    const amounts = fits ? undefined : amountsOf(holding.resources, this.scenario.resources);
    this.ledger.give(holding);
    return [{ ...offer, amounts }];
  }

  private giveBack(holding: Holding): void {
    this.heldByHolder.delete(holding);
    this.ledger.give(holding);
  }

  private offerOf({ frameworkId, holding }: Placement): RecordedOffer {
    const { name, roles } = this.scenario.frameworks[Number(frameworkId)]!;
    const { account, resources } = holding;
    const isWhole = contains(resources, this.whole);
    return {
      framework: name,
      role: roles.find((role) => this.roles.obtain(role) === account.role),
      amounts: isWhole ? undefined : amountsOf(resources, this.scenario.resources),
    };
  }
}

function resourcesOf(amounts: Readonly<Record<string, number>>): Resources {
  return { ...NOTHING, ...amounts };
}

function amountsOf(resources: Resources, names: Readonly<Record<string, number>>) {
  return Object.fromEntries(Object.keys(names).map((name) => [name, amountOf(resources, name)]));
}

/** The order of offers that are made at one time says nothing. */
function areAlike(recorded: readonly RecordedOffer[], ours: readonly RecordedOffer[]): boolean {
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

function wordsOf(offers: readonly RecordedOffer[]): string {
  if (offers.length === 0) return 'nobody';
  return offers
    .map(({ framework, role, amounts }) => {
      const words = Object.entries(amounts ?? {}).map(([name, amount]) => `${amount} ${name}`);
      return `${framework}:${role}${words.length > 0 ? ` (${words.join(', ')})` : ''}`;
    })
    .join(' + ');
}
