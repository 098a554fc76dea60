/** `/state`, and the endpoints that return parts of it. */

import { Counter } from '#actors/master/model/activity.ts';
import { MASTER_CAPABILITIES, versionInfo } from '#actors/shared/http/version.ts';
import { LazyMessage, type Steps } from '#protocol/mesos/codec/incremental-writer.ts';
import type { CallerContext } from '../core/context.ts';
import { agentInfoView, agentView, isActive } from '../views/agents.ts';
import { flagsView } from '../views/flags.ts';
import { masterInfoView } from '../views/master-info.ts';
import { type FrameworkSnapshot, type RegisteredAgent, Snapshot } from '../views/snapshot.ts';
import {
  toLegacyAgent,
  toLegacyAgentInfo,
  toLegacyFramework,
  toLegacyFrameworkSummary,
  toLegacyFullAgent,
} from './legacy-format.ts';

export type Query = Readonly<Record<string, string | undefined>>;

export function* state(context: CallerContext): Steps<LazyMessage> {
  const { leadership, options, startedAtMs, caller } = context;
  const snapshot = yield* Snapshot.withUsage(leadership.kernel, caller);
  const { agents, awaited, unreachable, frameworks, completed } = snapshot;
  const { id, pid, port, hostname } = masterInfoView(options);
  const { maintenance } = leadership.kernel.operators;
  const active = agents.filter((agent) => isActive(agent, maintenance.getDrain(agent.id)));
  return new LazyMessage({
    ...versionInfo,
    start_time: startedAtMs / 1000,
    elected_time: leadership.sinceMs / 1000,
    id,
    pid,
    hostname,
    capabilities: MASTER_CAPABILITIES,
    activated_slaves: active.length,
    deactivated_slaves: agents.length - active.length,
    unreachable_slaves: unreachable.length,
    leader: pid,
    leader_info: { id, pid, port, hostname },
    flags: flagsView(context),
    slaves: agents.values().map((agent) => toLegacyAgent(toAgentView(snapshot, agent))),
    recovered_slaves: awaited.values().map(agentInfoView).map(toLegacyAgentInfo),
    frameworks: frameworks.values().map(toLegacyFramework),
    completed_frameworks: completed.values().map(toLegacyFramework),
    orphan_tasks: [],
    unregistered_frameworks: [],
  });
}

export function* slaves(
  { leadership, caller }: CallerContext,
  { slave_id }: Query,
): Steps<LazyMessage> {
  const snapshot = yield* Snapshot.withUsage(leadership.kernel, caller);
  const isSelected = ({ id }: { id: string }) => id === (slave_id ?? id);
  const [agents, awaited] = [
    snapshot.agents.filter(isSelected),
    snapshot.awaited.filter(isSelected),
  ];
  return new LazyMessage({
    slaves: agents.values().map((agent) => toLegacyFullAgent(toAgentView(snapshot, agent))),
    recovered_slaves: awaited.values().map(agentInfoView).map(toLegacyAgentInfo),
  });
}

export function* frameworks(
  { leadership, caller }: CallerContext,
  { framework_id }: Query,
): Steps<LazyMessage> {
  const snapshot = yield* Snapshot.withUsage(leadership.kernel, caller);
  const isSelected = ({ framework: { id } }: FrameworkSnapshot) => id === (framework_id ?? id);
  return new LazyMessage({
    frameworks: snapshot.frameworks.values().filter(isSelected).map(toLegacyFramework),
    completed_frameworks: snapshot.completed.values().filter(isSelected).map(toLegacyFramework),
    unregistered_frameworks: [],
  });
}

const SUMMED_STATES = [
  ...['TASK_STAGING', 'TASK_STARTING', 'TASK_RUNNING', 'TASK_KILLING', 'TASK_FINISHED'],
  ...['TASK_KILLED', 'TASK_FAILED', 'TASK_LOST', 'TASK_ERROR', 'TASK_UNREACHABLE'],
];

/**
 * Task counts by state, either per agent (with its frameworks) or per framework (with its agents).
 */
class Summaries {
  private readonly byId = new Map<string, { states: Counter; others: Set<string> }>();

  add(id: string, state: string, other: string): void {
    const found = this.byId.get(id) ?? { states: new Counter(), others: new Set<string>() };
    this.byId.set(id, found);
    found.states.add(state);
    found.others.add(other);
  }

  of(id: string, othersName: string) {
    const { states, others = [] } = this.byId.get(id) ?? {};
    const counts = SUMMED_STATES.map((name) => [name, states?.count(name) ?? 0]);
    return Object.fromEntries([...counts, [othersName, [...others]]]);
  }
}

export function* stateSummary({ leadership, options, caller }: CallerContext): Steps<LazyMessage> {
  const snapshot = yield* Snapshot.withUsage(leadership.kernel, caller);
  const [byAgent, byFramework] = [new Summaries(), new Summaries()];
  for (const entry of snapshot.frameworks)
    for (const { launch, state } of entry.allTasks()) {
      byAgent.add(launch.agentId, state, entry.framework.id);
      byFramework.add(entry.framework.id, state, launch.agentId);
      yield;
    }
  return new LazyMessage({
    hostname: options.hostname,
    slaves: snapshot.agents.values().map((agent) => ({
      ...toLegacyAgent(toAgentView(snapshot, agent)),
      ...byAgent.of(agent.id, 'framework_ids'),
    })),
    frameworks: snapshot.frameworks.values().map((entry) => ({
      ...toLegacyFrameworkSummary(entry),
      ...byFramework.of(entry.framework.id, 'slave_ids'),
    })),
  });
}

function toAgentView(snapshot: Snapshot, agent: RegisteredAgent) {
  return agentView(snapshot.kernel, agent, snapshot.usageOn(agent.id));
}
