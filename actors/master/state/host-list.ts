/**
 * The one list of hosts (docs/design/hosts.md#the-list-of-hosts). It follows the supervisors' host
 * registry, stores what each host's agents last stated, and runs each host's chart
 * (machines/scheduling/host.ts).
 */

import { type HostEvent, hostMachine } from '#machines/scheduling/host.ts';
import { getAgentName } from '#protocol/agents/agent-ids.ts';
import type { HostNames } from '#protocol/agents/host-names.ts';
import type { AgentInfo } from '#protocol/agents/messages.ts';
import { listAgentProblems } from '#protocol/cluster/agent-problems.ts';
import type { HostCondition, HostSummary } from '#protocol/cluster/host-api.ts';
import type { AgentId } from '#protocol/core/ids.ts';
import { addResources, NOTHING, type Resources } from '#protocol/resources/resources.ts';
import type { AclEntry } from '#protocol/znodes/operations.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import type { CoordClient } from '../../client/contract.ts';
import type { WriteGroup } from '../../client/system/bundled-framework.ts';
import { RecordStore } from '../../client/system/record-store.ts';
import type { RecordReader } from '../../client/tree-reader.ts';
import { Lifecycle } from '../../core/lifecycle.ts';
import type { Ports } from '../../ports/actor.ts';
import type { MasterTiming } from '../config/options.ts';
import { type Agent, isConnected } from '../model/agent.ts';
import {
  type AgentRecord,
  agentRecord,
  decodeMembers,
  type Member,
  toAgentRecord,
} from '../model/host.ts';
import type { AgentRegistry } from './agent-registry.ts';
import type { MaintenanceStore } from './maintenance.ts';
import type { MaintenanceSchedule } from './maintenance-schedule.ts';

export interface HostListDeps extends Pick<Ports, 'clock' | 'log' | 'inspection'> {
  readonly client: CoordClient;
  readonly timing: MasterTiming;
  readonly agents: AgentRegistry;
  readonly maintenance: MaintenanceStore;
  readonly schedule: MaintenanceSchedule;
}

interface Host {
  readonly member: Member;
  readonly lifecycle: Lifecycle<typeof hostMachine>;
}

/** An agent that a host is configured to run. */
interface ExpectedAgent {
  readonly host: string;
  /** Monotonic time from which it is down, unless it is connected. */
  dueAtMs: number;
  /** The registration that its record was last compared with. */
  info?: AgentInfo | undefined;
}

export type ListedAgent = AgentRecord & HostNames & { readonly host: string };

const events = {
  awaited: 'AGENT_AWAITED',
  up: 'AGENTS_READY',
  unhealthy: 'AGENT_FAULTY',
  down: 'AGENTS_SILENT',
  drained: 'AGENTS_DRAINED',
  leaving: 'LEAVE_REQUESTED',
} as const satisfies Record<HostCondition, HostEvent['type']>;

export class HostList {
  /** Set by a higher layer, which withdraws the agent's resources. */
  onDrainInherited: ((agent: Agent) => void) | undefined;
  /** The agents that belong to a host, or did until they were replaced or their host left. */
  readonly listedAgents = new WeakSet<Agent>();
  private readonly deps: HostListDeps;
  private readonly hosts = new Map<string, Host>();
  private hostNames = new Set<string>();
  /** These three are keyed by the agent's name. */
  private expected = new Map<string, ExpectedAgent>();
  private readonly records = new Map<string, AgentRecord>();
  private readonly znodes = new RecordStore<AgentRecord>(treePaths.hostAgents);
  private recoveredRegistry: Uint8Array | undefined;

  constructor(deps: HostListDeps) {
    this.deps = deps;
  }

  recover(reader: RecordReader): void {
    this.znodes.recoverAll(reader, (name, data) => this.records.set(name, agentRecord.parse(data)));
    reader.get(treePaths.hostRegistry, (data) => {
      this.recoveredRegistry = data;
    });
  }

  /** Call when agents can register, so that a long recovery does not count against them. */
  begin(): void {
    this.applyRegistry(this.recoveredRegistry);
    this.deps.client.follow('get', treePaths.hostRegistry, (answer) => {
      // The read fails while no registry exists, or when our session has expired. Neither shows
      // that a host has left, so we keep the list.
      if (answer.ok && answer.value.kind === 'get') this.applyRegistry(answer.value.data);
    });
  }

  takeChanges(acl: AclEntry[]): readonly WriteGroup[] {
    return this.znodes.takeChanges(acl);
  }

  /** Brings the records and charts up to date with the agents. */
  refresh(): void {
    if (this.hosts.size === 0) return;
    for (const agent of this.deps.agents.all()) if (isConnected(agent)) this.recordPresence(agent);
    for (const [name, record] of this.records)
      if (record.downSinceMs === undefined && this.isDown(name))
        this.store(name, { ...record, downSinceMs: this.deps.clock.wallMs() });
    for (const host of this.hosts.values()) {
      const condition = this.assessHost(host.member);
      if (condition !== 'leaving' && getCondition(host) === 'leaving')
        host.lifecycle.send({ type: 'LEAVE_CANCELLED' });
      if (condition !== getCondition(host)) host.lifecycle.trySend({ type: events[condition] });
    }
  }

  has(name: string): boolean {
    return this.hostNames.has(name);
  }

  listLeaving(): Member[] {
    return Array.from(this.hosts.values(), ({ member }) => member).filter((one) => one.isLeaving);
  }

  findName(id: string): string | undefined {
    return this.hosts.get(id)?.member.name;
  }

  /** The name of the host that began the cluster, unless it has left. */
  get firstName(): string | undefined {
    return this.hosts.values().find(({ member }) => !member.isJoined)?.member.name;
  }

  /** Returns undefined for an agent that was started by hand, or that another has replaced. */
  findAgent(agentId: AgentId): ListedAgent | undefined {
    const name = getAgentName(agentId);
    const [record, expected] = [this.records.get(name), this.expected.get(name)];
    if (expected === undefined || record?.agentId !== agentId) return undefined;
    return { ...record, ...this.getNames(agentId, record.hostname), host: expected.host };
  }

  /**
   * Decides the name of an agent's host. A machine that was installed again may report the name of
   * a host that is still listed. That is no proof that it is that host, so it gets no alias, and
   * none of the tasks that ask for that name, until an operator has removed the other.
   */
  getNames(agentId: AgentId, machineName: string): HostNames {
    const host = this.expected.get(getAgentName(agentId))?.host;
    const hasAlias = host !== undefined && !this.hostNames.has(machineName);
    return {
      hostname: host ?? machineName,
      machineName,
      alias: hasAlias ? machineName : undefined,
    };
  }

  /** Lists the agents that are expected back, and that admission must therefore count. */
  listAbsentAgents(): ListedAgent[] {
    const { agents, maintenance } = this.deps;
    return [...this.records.values()].flatMap(({ agentId }) => {
      const chart = agents.get(agentId)?.chart;
      const isPresent = chart?.state === 'active' && !chart.context.isStopping;
      return isPresent || maintenance.isGone(agentId) ? [] : (this.findAgent(agentId) ?? []);
    });
  }

  list(): HostSummary[] {
    this.refresh();
    return Array.from(this.hosts.values(), (host) => this.summarize(host));
  }

  private applyRegistry(data: Uint8Array | undefined): void {
    let members: Member[];
    try {
      // There is no registry until a supervisor has written one.
      members = data === undefined ? [] : decodeMembers(data);
    } catch (error) {
      // The supervisors report it, with the remedy.
      this.deps.log.warn('ignoring an invalid host registry', { error: String(error) });
      return;
    }
    this.updateCharts(members);
    // An agent may need one timeout to notice that its NATS server has failed with the last leader.
    const dueAtMs = this.deps.clock.monotonicMs() + 2 * this.deps.timing.pingTimeoutMs;
    const previous = this.expected;
    this.expected = new Map();
    for (const { name: host, agentNames } of members)
      for (const name of agentNames)
        this.expected.set(name, { dueAtMs, ...previous.get(name), host });
    for (const name of this.records.keys()) {
      if (this.expected.has(name)) continue;
      this.records.delete(name);
      this.znodes.delete(name);
    }
    this.hostNames = new Set(members.map(({ name }) => name));
    for (const agent of this.deps.agents.all()) this.updateNames(agent);
    this.refresh();
  }

  /** An agent can register before its host is listed, and an alias can become free or taken. */
  private updateNames(agent: Agent): void {
    const { id, info } = agent;
    if (info === undefined) return;
    const names = this.getNames(id, info.machineName);
    if (names.hostname === info.hostname && names.alias === info.alias) return;
    agent.info = { ...info, ...names };
    this.deps.agents.open(agent);
  }

  private updateCharts(members: readonly Member[]): void {
    const { clock, inspection } = this.deps;
    const ids = new Set(members.map(({ id }) => id));
    for (const [id, { lifecycle }] of this.hosts) {
      if (ids.has(id)) continue;
      lifecycle.send({ type: 'REMOVED' });
      this.hosts.delete(id);
    }
    for (const member of members) {
      const lifecycle =
        this.hosts.get(member.id)?.lifecycle ??
        new Lifecycle(hostMachine, { id: `host.${member.name}`, clock, inspection });
      this.hosts.set(member.id, { member, lifecycle });
    }
  }

  /** Also call this at a registration, so that a drain is inherited before any launch. */
  recordPresence(agent: Agent): void {
    const { id, info } = agent;
    const name = getAgentName(id);
    const [expected, record] = [this.expected.get(name), this.records.get(name)];
    // No host is configured to run this agent, for example because it was started by hand.
    if (expected === undefined) return;
    this.listedAgents.add(agent);
    // The agent has the name of a recorded one but another id, for example because its data were
    // replaced. It succeeds the recorded agent, unless that is still connected.
    if (record !== undefined && record.agentId !== id) {
      if (this.findConnected(name) !== undefined) return;
      this.moveDrain(record.agentId, agent);
    }
    expected.dueAtMs = this.deps.clock.monotonicMs() + this.deps.timing.pingTimeoutMs;
    if (expected.info === info) return;
    expected.info = info;
    const current = toAgentRecord(id, info!);
    if (JSON.stringify(current) !== JSON.stringify(record)) this.store(name, current);
  }

  /**
   * The host was drained for a repair, which has replaced the agent's data, so it returns with a
   * new id. Only the operator knows when the repair is over, so the new agent inherits the drain.
   */
  private moveDrain(agentId: AgentId, successor: Agent): void {
    const { agents, maintenance } = this.deps;
    const drain = maintenance.getDrain(agentId);
    // A drain with `thenGone` removes the former agent for good, and is not for a repair.
    // Inheriting it would mark the new agent as gone too.
    if (drain === undefined || drain.thenGone) return;
    maintenance.remove(agentId);
    const agent = agents.get(agentId);
    if (agent !== undefined) agents.send(agent, 'UNDRAINED');
    // The new id is already drained or marked as gone, and we must not overwrite that.
    if (maintenance.get(successor.id) !== undefined) return;
    maintenance.set(successor.id, drain);
    this.onDrainInherited?.(successor);
  }

  private store(name: string, record: AgentRecord): void {
    this.records.set(name, record);
    this.znodes.put(name, record);
  }

  private findConnected(name: string): Agent | undefined {
    const record = this.records.get(name);
    const agent = record && this.deps.agents.get(record.agentId);
    return agent && isConnected(agent) ? agent : undefined;
  }

  private isDown(name: string): boolean {
    const { agents, clock } = this.deps;
    if (this.findConnected(name) !== undefined) return false;
    const record = this.records.get(name);
    if (record?.downSinceMs !== undefined) return true;
    if (record && agents.get(record.agentId)?.chart.state === 'unreachable') return true;
    return clock.monotonicMs() >= this.expected.get(name)!.dueAtMs;
  }

  /** Whether an operator has drained the agent, marked it as gone, or begun its maintenance. */
  private isOutOfService(name: string): boolean {
    const { maintenance, schedule } = this.deps;
    const record = this.records.get(name);
    // An agent that has been away since release 1.2 has no record, but its drain is still stored.
    if (record === undefined)
      return [...maintenance.all()].some(([agentId]) => getAgentName(agentId) === name);
    return maintenance.get(record.agentId) !== undefined || schedule.isMachineDown(record);
  }

  private assessAgent(name: string): HostCondition {
    if (this.isOutOfService(name)) return 'drained';
    const agent = this.findConnected(name);
    if (agent === undefined) return this.isDown(name) ? 'down' : 'awaited';
    // A view is too costly to build for every agent in every tick.
    if (agent.fault === undefined && !this.deps.agents.avoided.has(agent.id)) return 'up';
    return listAgentProblems(this.deps.agents.getView(agent)!).length > 0 ? 'unhealthy' : 'up';
  }

  private assessHost({ isLeaving, agentNames }: Member): HostCondition {
    if (isLeaving) return 'leaving';
    const found = new Set(agentNames.map((name) => this.assessAgent(name)));
    if (found.has('down'))
      return agentNames.some((name) => this.findConnected(name)) ? 'unhealthy' : 'down';
    const byUrgency = ['unhealthy', 'awaited', 'up', 'drained'] as const;
    return byUrgency.find((condition) => found.has(condition)) ?? 'up';
  }

  private summarize(host: Host): HostSummary {
    const { agents, maintenance } = this.deps;
    const { name, address, coords, masters, agentNames, isLeaving } = host.member;
    const records = agentNames
      .flatMap((each) => this.records.get(each) ?? [])
      .filter(({ agentId }) => !maintenance.isGone(agentId));
    const connected = agentNames.flatMap((each) => this.findConnected(each) ?? []);
    const presence = connected.length > 0 || agentNames.length === 0 ? 'up' : 'away';
    const outage = this.describeOutage(host);
    return {
      name,
      address,
      coords,
      masters,
      state: isLeaving ? 'leaving' : presence,
      condition: getCondition(host),
      agents: records.map(({ agentId }) => agentId),
      tasks: records.reduce((sum, one) => sum + (agents.get(one.agentId)?.attempts.size ?? 0), 0),
      total: sumAmounts(records.map(({ total }) => total)),
      available: sumAmounts(connected.map((agent) => agents.getView(agent)!.available)),
      ...(outage && { outage }),
    };
  }

  private describeOutage(host: Host): HostSummary['outage'] {
    const { name, agentNames, isLeaving } = host.member;
    const down = agentNames.filter((each) => this.assessAgent(each) === 'down');
    if (down.length === 0 || isLeaving) return undefined;
    const sinceMs = this.records.get(down[0]!)?.downSinceMs;
    const hasOther = (test: (member: Member) => boolean) =>
      this.hosts.values().some((other) => other !== host && test(other.member));
    // The only host with coords or masters is running, and cannot leave.
    const mayBeOff = hasOther((one) => one.masters > 0) && hasOther((one) => one.coords.length > 0);
    if (mayBeOff && getCondition(host) === 'down') {
      const remedy = `run "mesozoo up" there, or remove it for good with "mesozoo leave ${name} --now"`;
      return { summary: `host ${name} is down`, remedy, sinceMs };
    }
    const summary = `host ${name} has no answer from ${down.join(', ')}`;
    return { summary, remedy: 'run "mesozoo doctor" there, and see the logs', sinceMs };
  }
}

function getCondition({ lifecycle }: Host): HostCondition {
  return lifecycle.state().split('.').at(-1) as HostCondition;
}

function sumAmounts(resources: readonly Resources[]): HostSummary['total'] {
  const { cpus, mem, gpus } = resources.reduce(addResources, NOTHING);
  return { cpus, mem, gpus };
}
