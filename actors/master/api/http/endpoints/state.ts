/** `/state`, and the endpoints that show parts of it. */
import { Long, type Steps } from '../../../../../protocol/mesos/codec/long-messages.ts';
import { MASTER_CAPABILITIES, versionInfo } from '../../../../shared/http/version.ts';
import { Counter } from '../../../metrics/recent/activity.ts';
import type { AskedContext } from '../contract.ts';
import { agentInfoView, agentView, isActive } from '../views/agents.ts';
import { flagsView } from '../views/flags.ts';
import { masterInfoView } from '../views/master-info.ts';
import { type RegisteredAgent, type ShownFramework, Snapshot } from '../views/snapshot.ts';
import {
  oldAgent,
  oldAgentInfo,
  oldFramework,
  oldFrameworkSummary,
  oldFullAgent,
} from './forms.ts';

export type Query = Readonly<Record<string, string | undefined>>;

export function* state(context: AskedContext): Steps<Long> {
  const { term, options, startedAtMs, caller } = context;
  const snapshot = yield* Snapshot.withUsage(term.kernel, caller);
  const { agents, awaited, unreachable, frameworks, completed } = snapshot;
  const { id, pid, port, hostname } = masterInfoView(options);
  const { maintenance } = term.kernel.operators;
  const active = agents.filter((agent) => isActive(agent, maintenance.drainOf(agent.id)));
  return new Long({
    ...versionInfo,
    start_time: startedAtMs / 1000,
    elected_time: term.sinceMs / 1000,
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
    slaves: agents.values().map((agent) => oldAgent(viewIn(snapshot, agent))),
    recovered_slaves: awaited.values().map(agentInfoView).map(oldAgentInfo),
    frameworks: frameworks.values().map(oldFramework),
    completed_frameworks: completed.values().map(oldFramework),
    orphan_tasks: [],
    unregistered_frameworks: [],
  });
}

export function* slaves({ term, caller }: AskedContext, { slave_id }: Query): Steps<Long> {
  const snapshot = yield* Snapshot.withUsage(term.kernel, caller);
  const isMeant = ({ id }: { id: string }) => id === (slave_id ?? id);
  const [agents, awaited] = [snapshot.agents.filter(isMeant), snapshot.awaited.filter(isMeant)];
  return new Long({
    slaves: agents.values().map((agent) => oldFullAgent(viewIn(snapshot, agent))),
    recovered_slaves: awaited.values().map(agentInfoView).map(oldAgentInfo),
  });
}

export function* frameworks({ term, caller }: AskedContext, { framework_id }: Query): Steps<Long> {
  const snapshot = yield* Snapshot.withUsage(term.kernel, caller);
  const isMeant = ({ framework: { id } }: ShownFramework) => id === (framework_id ?? id);
  return new Long({
    frameworks: snapshot.frameworks.values().filter(isMeant).map(oldFramework),
    completed_frameworks: snapshot.completed.values().filter(isMeant).map(oldFramework),
    unregistered_frameworks: [],
  });
}

const SUMMED_STATES = [
  ...['TASK_STAGING', 'TASK_STARTING', 'TASK_RUNNING', 'TASK_KILLING', 'TASK_FINISHED'],
  ...['TASK_KILLED', 'TASK_FAILED', 'TASK_LOST', 'TASK_ERROR', 'TASK_UNREACHABLE'],
];

/** Of each agent its tasks by state and whose they are; or the same of each framework, and where they are. */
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
    const counts = SUMMED_STATES.map((name) => [name, states?.of(name) ?? 0]);
    return Object.fromEntries([...counts, [othersName, [...others]]]);
  }
}

export function* stateSummary({ term, options, caller }: AskedContext): Steps<Long> {
  const snapshot = yield* Snapshot.withUsage(term.kernel, caller);
  const [ofAgents, ofFrameworks] = [new Summaries(), new Summaries()];
  for (const shown of snapshot.frameworks)
    for (const { launch, state } of shown.allTasks()) {
      ofAgents.add(launch.agentId, state, shown.framework.id);
      ofFrameworks.add(shown.framework.id, state, launch.agentId);
      yield;
    }
  return new Long({
    hostname: options.hostname,
    slaves: snapshot.agents.values().map((agent) => ({
      ...oldAgent(viewIn(snapshot, agent)),
      ...ofAgents.of(agent.id, 'framework_ids'),
    })),
    frameworks: snapshot.frameworks.values().map((shown) => ({
      ...oldFrameworkSummary(shown),
      ...ofFrameworks.of(shown.framework.id, 'slave_ids'),
    })),
  });
}

function viewIn(snapshot: Snapshot, agent: RegisteredAgent) {
  return agentView(snapshot.kernel, agent, snapshot.usageOn(agent.id));
}
