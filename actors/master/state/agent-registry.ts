/**
 * The agents that the leading master knows, with their attempts. Runs each agent's chart
 * (machines/scheduling/agent-status.ts).
 */

import { agentStatusMachine } from '#machines/scheduling/agent-status.ts';
import type { AgentInfo, AgentMessages } from '#protocol/agents/messages.ts';
import { type AccountId, canRunAs } from '#protocol/auth/accounts.ts';
import type { AgentView, LendingView } from '#protocol/cluster/cluster-api.ts';
import { isOlderMinorRelease } from '#protocol/core/cluster-version.ts';
import { isSupported } from '#protocol/core/formats.ts';
import type { AgentId, AttemptId } from '#protocol/core/ids.ts';
import { inUnits, isNothing } from '#protocol/resources/quantities.ts';
import type { Resources } from '#protocol/resources/resources.ts';
import { InspectedCollection } from '../../core/inspected-collection.ts';
import type { Clock } from '../../ports/actor.ts';
import type { Inspection } from '../../ports/inspection.ts';
import { type Agent, type AgentEventType, agentChart, isOverdue } from '../model/agent.ts';
import type { Launch } from '../model/launch.ts';
import { MeasuredSum, NO_USAGE, toUsageQuantities } from '../model/measured-usage.ts';
import type { OpenAgent } from '../scheduling/ledger/allocation.ts';
import { subtractOrNothing } from '../scheduling/ledger/allocation.ts';
import type { Ledger } from '../scheduling/ledger/ledger.ts';
import type { ClusterVersionStore } from './cluster-version.ts';
import { getBackfillEndMs, type MaintenanceStore, toDrainView } from './maintenance.ts';

const LAUNCH_PROBLEMS_LISTED = 5;

export interface LaunchProblem {
  readonly message: string;
  /** Set if the only evidence is that this user's tasks have failed. */
  readonly owner?: string;
  /** The numbers of those tasks, unless they were run again. */
  readonly failedTasks?: readonly string[];
}

export class AgentRegistry {
  /**
   * A prerequisite is something that a task needs of a host, such as its account or directory.
   * These are the keys of those that each agent lacks, with the problem if its host is at fault.
   * They outlast the agent's record.
   */
  readonly avoided = new Map<AgentId, Map<string, LaunchProblem | undefined>>();
  private readonly agents = new Map<AgentId, Agent>();
  /** Total measured usage of all agents. */
  readonly usage = new MeasuredSum();
  private readonly ledger: Ledger;
  private readonly maintenance: MaintenanceStore;
  private readonly clusterVersion: ClusterVersionStore;

  private readonly clock: Clock;
  private inspected: InspectedCollection<Agent> | undefined;

  constructor(
    clock: Clock,
    ledger: Ledger,
    maintenance: MaintenanceStore,
    clusterVersion: ClusterVersionStore,
  ) {
    this.clock = clock;
    this.ledger = ledger;
    this.maintenance = maintenance;
    this.clusterVersion = clusterVersion;
  }

  get(id: AgentId): Agent | undefined {
    return this.agents.get(id);
  }

  /**
   * The view of services and external frameworks. An overdue agent has been unreachable for longer
   * than the removal timeout, and we keep it only for batch tasks, which wait longer.
   */
  getUnlessOverdue(id: AgentId): Agent | undefined {
    const agent = this.agents.get(id);
    return agent && isOverdue(agent) ? undefined : agent;
  }

  get size(): number {
    return this.agents.size;
  }

  all(): Iterable<Agent> {
    return this.agents.values();
  }

  /** Returns the agent, creating it in the state `awaited` if it is unknown. */
  getOrCreate(id: AgentId): Agent {
    let agent = this.agents.get(id);
    if (agent === undefined) {
      agent = {
        id,
        chart: agentChart.restore({
          value: 'awaited',
          context: {
            isDrained: this.maintenance.getDrain(id) !== undefined,
            isStopping: false,
            isRestarting: this.maintenance.isRestarting(id),
            isInMassFailure: false,
          },
        }),
        sinceMs: this.clock.wallMs(),
        registeredAtMs: 0,
        registrationCount: 0,
        reportRequestedAtMs: 0,
        lastSeenAtMs: 0,
        pingedAtMs: 0,
        pingLatenessMs: 0,
        disconnectedAtMs: 0,
        removeAtMs: Number.POSITIVE_INFINITY,
        stopAnnouncedAtMs: 0,
        used: { cpus: 0, mem: 0 },
        recordUsage: NO_USAGE,
        revocableUsage: NO_USAGE,
        attempts: new Map(),
        orphans: new Map(),
        abandonSerial: 0,
        reportRequests: 0,

        missing: new Map(),
      };
      this.agents.set(id, agent);
      this.inspected?.added(agent);
    }
    return agent;
  }

  /** Sends an event to the agent's chart and runs its actions. Throws InvariantError if the state does not accept it. */
  send(agent: Agent, event: AgentEventType): void {
    const { next, actions } = agentChart.advance(agent.chart, event);
    if (next.value !== agent.chart.value) agent.sinceMs = this.clock.wallMs();
    agent.chart = next;
    this.inspected?.changed(agent, event);
    for (const action of actions)
      if (action === 'unregister') {
        this.releaseOrphans(agent);
        this.usage.subtract(agent.recordUsage);
        this.ledger.loans.setEstimate(agent.id, undefined);
        this.agents.delete(agent.id);
      } else this.maintenance.setRestarting(agent.id, action === 'saveRestart');
  }

  /** Shows the agents' charts in the inspector. */
  startInspection(inspection: Inspection): void {
    this.inspected = new InspectedCollection<Agent>(inspection, {
      kind: 'agent-status',
      machine: agentStatusMachine,
      store: this,
      describe: ({ id, chart, sinceMs }) => ({ id, snapshot: chart.snapshot, sinceMs }),
    });
  }

  /** Whether the agent has a known protocol version, and is not older than the cluster version. */
  isCompatible({ protocolVersion, version }: AgentInfo): boolean {
    return (
      isSupported('agentProtocol', protocolVersion) &&
      !isOlderMinorRelease(version, this.clusterVersion.current)
    );
  }

  /** Opens the agent for allocation, unless it is stopping, drained, unhealthy or incompatible. */
  open({ id, chart, info, externallyUsed, fault }: Agent): void {
    if (chart.state !== 'active' || info === undefined || !this.isCompatible(info)) return;
    const { hostname, machineName, alias, attributes, account } = info;
    const total = subtractExternalUse(info, externallyUsed);
    const agent: OpenAgent = {
      agentId: id,
      hostname,
      machineName,
      alias,
      attributes,
      total,
      account,
      externallyUsed,
      hasFailedGpus: fault?.scope === 'gpus',
      avoided: this.avoided.has(id) ? new Map(this.avoided.get(id)) : undefined,
    };
    const isHealthy = fault?.scope !== 'host';
    // An agent that takes no new tasks still has running ones. `locate` records its attributes
    // without opening it, because spread constraints must know where those tasks are.
    if (chart.value === 'active' && isHealthy) this.ledger.open(agent);
    else this.ledger.locate(agent);
    if (chart.value === 'draining' && isHealthy)
      this.ledger.draining.set(id, {
        agent,
        untilMs: getBackfillEndMs(this.maintenance.getDrain(id)!),
      });
  }

  avoid(id: AgentId, key: string, problem: LaunchProblem | undefined): void {
    const keys = this.avoided.get(id) ?? new Map();
    const isNew = !keys.has(key);
    this.avoided.set(id, keys.set(key, problem));
    if (isNew && this.agents.has(id)) this.open(this.agents.get(id)!);
  }

  allow(id: AgentId, key: string): void {
    const keys = this.avoided.get(id);
    if (!keys?.delete(key)) return;
    if (keys.size === 0) this.avoided.delete(id);
    if (this.agents.has(id)) this.open(this.agents.get(id)!);
  }

  /** Whether there are agents, and none can run tasks as this account. */
  noneRunsAs(account: AccountId): boolean {
    for (const { info } of this.agents.values()) if (canRunAs(info?.account, account)) return false;
    return this.agents.size > 0;
  }

  isActive(id: AgentId): boolean {
    return this.agents.get(id)?.chart.state === 'active';
  }

  /** Whether there are agents, and all of them are active. */
  areAllActive(): boolean {
    for (const { chart } of this.agents.values()) if (chart.state !== 'active') return false;
    return this.agents.size > 0;
  }

  /** Whether the cluster's total lacks an agent that is probably about to register again. */
  isAnyReturning(): boolean {
    return this.agents
      .values()
      .some(({ chart: { state, context } }) =>
        state === 'active' ? context.isStopping : state !== 'unreachable',
      );
  }

  /** Records an agent's periodic usage report. */
  recordUsage(agent: Agent, usage: AgentMessages['usage']): void {
    const { cpus, memMiB, attempts } = usage;
    this.recordLendable(agent, usage);
    const [sum, revocable] = [new MeasuredSum(), new MeasuredSum()];
    for (const attempt of attempts) {
      const launch = agent.attempts.get(attempt.attemptId);
      if (launch !== undefined) launch.measured = attempt;
      // There is no role if the attempt belongs to no launch, if its launch has ended since the
      // agent measured it, or while another launch of its series holds the allocation.
      const role = (launch?.loan ?? launch?.allocations[0])?.account.role;
      if (role === undefined) continue;
      const used = toUsageQuantities(attempt.cpus ?? 0, attempt.memMiB);
      const ofAttempt = { all: used, byRole: new Map([[role, used]]) };
      sum.add(ofAttempt);
      if (attempt.revocable) revocable.add(ofAttempt);
    }
    // The agent's figure also has the attempts that have ended since its last report.
    const all = { ...revocable.all, cpus: toUsageQuantities(usage.revocableCpus ?? 0, 0).cpus! };
    agent.revocableUsage = isNothing(all) ? NO_USAGE : { all, byRole: revocable.byRole };
    this.usage.subtract(agent.recordUsage);
    agent.used = { cpus, mem: memMiB };
    agent.recordUsage = { all: toUsageQuantities(cpus, memMiB), byRole: sum.byRole };
    this.usage.add(agent.recordUsage);
  }

  /**
   * Records how many cpus the agent's tasks leave unused, which revocable tasks may borrow. A
   * registration passes no `usage`: the agent then lends nothing until its next report.
   */
  recordLendable({ id, info }: Agent, usage?: AgentMessages['usage']): void {
    const { loans } = this.ledger;
    const cpus = usage?.lendableCpus ?? 0;
    const reason = usage?.whyNotLending ?? info?.whyNotLending;
    const before = loans.getEstimate(id);
    if (cpus !== before?.cpus || reason !== before.reason) loans.setEstimate(id, { cpus, reason });
  }

  assign(agentId: AgentId, attemptId: AttemptId, launch: Launch): void {
    this.getOrCreate(agentId).attempts.set(attemptId, launch);
  }

  unassign(agentId: AgentId, attemptId: AttemptId): void {
    this.agents.get(agentId)?.attempts.delete(attemptId);
  }

  /**
   * Call when the agent reports that an orphaned attempt has ended. An *orphan* is an attempt that
   * the agent has reported, but that belongs to no launch. For any other attempt this does nothing.
   */
  releaseOrphan(agentId: AgentId, attemptId: AttemptId): void {
    const agent = this.agents.get(agentId);
    const allocation = agent?.orphans.get(attemptId);
    if (agent === undefined || allocation === undefined) return;
    agent.orphans.delete(attemptId);
    this.ledger.release(allocation);
  }

  /** Releases all orphans of the agent, which its next report lists again if they still run. */
  releaseOrphans(agent: Agent): void {
    for (const attemptId of [...agent.orphans.keys()]) this.releaseOrphan(agent.id, attemptId);
  }

  /** Lists the agents that have registered with this leader. */
  listViews(): AgentView[] {
    return [...this.agents.values()]
      .map((agent) => this.getView(agent))
      .filter((view) => view !== undefined);
  }

  /** Lists only the agents that may have a problem, because a view is costly to build. */
  listImpairedViews(): AgentView[] {
    return [...this.agents.values()]
      .filter(({ id, chart, fault }) => chart.state !== 'active' || fault || this.avoided.has(id))
      .flatMap((agent) => this.getView(agent) ?? []);
  }

  /** Lists the reachable agents that have withdrawn resources because of a fault. */
  listFaulty(): Agent[] {
    return [...this.agents.values()].filter(
      ({ chart, fault }) => fault && chart.state === 'active',
    );
  }

  countDrained(): number {
    return [...this.agents.values()].filter(({ chart }) => chart.context.isDrained).length;
  }

  /** Returns undefined for an agent that has not registered with this leader. */
  getView(agent: Agent): AgentView | undefined {
    const { id, info } = agent;
    const { state } = agent.chart;
    if (info === undefined || state === 'awaited' || state === 'removed') return undefined;
    const drain = this.maintenance.getDrain(id);
    const lending = state === 'unreachable' ? undefined : this.getLendingView(agent);
    const problems = [...(this.avoided.get(id)?.values() ?? [])].filter((one) => one !== undefined);
    return {
      agentId: id,
      hostname: info.hostname,
      ...(info.alias && { alias: info.alias }),
      state,
      total: info.total,
      available: this.ledger.computeFree(id, subtractExternalUse(info, agent.externallyUsed)),
      used: agent.used,
      ...(lending && { lending }),
      attributes: info.attributes,
      attempts: agent.attempts.size,
      registeredAtMs: agent.registeredAtMs,
      version: info.version,
      ...(drain !== undefined && { drain: toDrainView(drain, this.clock.wallMs()) }),
      ...(agent.fault && state !== 'unreachable' && { fault: agent.fault }),
      ...(problems.length > 0 && state !== 'unreachable' && toLaunchProblemsView(problems)),
    };
  }

  private getLendingView({ id, revocableUsage }: Agent): LendingView | undefined {
    const { loans } = this.ledger;
    const lendableCpus = loans.getEstimate(id)?.cpus ?? 0;
    if (lendableCpus === 0 && loans.listOn(id).size === 0) return undefined;
    const { cpus, mem } = loans.sumOn(id);
    const { cpus: usedCpus = 0, mem: usedMem = 0 } = revocableUsage.all;
    return {
      lendableCpus,
      lent: { cpus, mem },
      used: { cpus: inUnits(usedCpus), mem: inUnits(usedMem) },
    };
  }
}

function subtractExternalUse(
  { total }: AgentInfo,
  externallyUsed: Resources | undefined,
): Resources {
  return externallyUsed === undefined ? total : subtractOrNothing(total, externallyUsed);
}

function toLaunchProblemsView(
  problems: readonly LaunchProblem[],
): Pick<AgentView, 'launchProblems' | 'launchProblemsOwner' | 'failedTasks'> {
  const messages = new Set(problems.map(({ message }) => message));
  const { owner } = problems[0]!;
  const failed = problems.flatMap(({ failedTasks }) => (failedTasks ? [failedTasks] : []));
  const hasOneOwner = owner !== undefined && problems.every((one) => one.owner === owner);
  return {
    launchProblems: [...messages].slice(0, LAUNCH_PROBLEMS_LISTED),
    ...(hasOneOwner && { launchProblemsOwner: owner }),
    ...(failed.length > 0 && { failedTasks: failed.slice(0, LAUNCH_PROBLEMS_LISTED).flat() }),
  };
}
