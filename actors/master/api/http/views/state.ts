/** The long answers of the operator's API. */
import { Long, type Steps } from '../../../../../protocol/mesos/codec/long-messages.ts';
import { portsFirst } from '../../../../../protocol/mesos/resource-forms.ts';
import type { Caller } from '../../../../shared/auth/caller.ts';
import type { Kernel } from '../../../leadership/kernel.ts';
import { agentInfoView, agentView } from './agents.ts';
import { frameworkView } from './frameworks.ts';
import { offerFor } from './offer.ts';
import { type ShownFramework, Snapshot } from './snapshot.ts';
import { executorView, taskView } from './tasks.ts';

/** The snapshot is taken in the first step. */
export function* ofSnapshot(
  kernel: Kernel,
  caller: Caller,
  view: (snapshot: Snapshot) => Long,
): Steps<Long> {
  return view(yield* Snapshot.withUsage(kernel, caller));
}

export function stateView(snapshot: Snapshot): Long {
  return new Long({
    get_tasks: tasksView(snapshot),
    get_executors: executorsView(snapshot),
    get_frameworks: frameworksView(snapshot),
    get_agents: agentsView(snapshot),
  });
}

export function tasksView(snapshot: Snapshot): Long {
  const all = snapshot.allFrameworks();
  const listOf = (kind: 'tasks' | 'unreachable' | 'completed') =>
    all.values().flatMap((shown) => shown[kind].values().map(taskView));
  return new Long({
    tasks: listOf('tasks'),
    unreachable_tasks: listOf('unreachable'),
    completed_tasks: listOf('completed'),
  });
}

export function executorsView({ frameworks }: Snapshot): Long {
  const launches = frameworks.values().flatMap(({ executors }) => executors);
  return new Long({
    executors: launches.map((launch) => ({
      executor_info: executorView(launch),
      agent_id: { value: launch.agentId },
    })),
  });
}

export function frameworksView({ kernel, frameworks, completed }: Snapshot): Long {
  const view = ({ framework, offers, usage }: ShownFramework) =>
    new Long({
      ...frameworkView(framework),
      offers: offers[0] && offers.values().map((offer) => offerFor(kernel, offer, framework)),
      allocated_resources: usage.used.entries(),
      offered_resources: usage.offered.entries(portsFirst),
      offer_constraints: framework.wishes?.constraints ?? {},
    });
  return new Long({
    frameworks: frameworks.values().map(view),
    completed_frameworks: completed.values().map(view),
  });
}

export function agentsView(snapshot: Snapshot): Long {
  const { kernel, agents, awaited } = snapshot;
  return new Long({
    agents: agents.values().map((agent) => agentView(kernel, agent, snapshot.usageOn(agent.id))),
    recovered_agents: awaited.values().map(agentInfoView),
  });
}

/** Those whose outcome their frameworks have not acknowledged. Of what was asked for only the id is kept. */
export function operationsView({ frameworks }: Snapshot): Long {
  const some = frameworks.filter(({ framework }) => framework.operations.size > 0);
  const operations = some.values().flatMap(({ framework }) =>
    Array.from(framework.operations.values(), (status) => ({
      framework_id: { value: framework.id },
      agent_id: status.agent_id,
      info: { id: status.operation_id },
      latest_status: status,
      statuses: [status],
      uuid: status.uuid,
    })),
  );
  return new Long({ operations: some[0] && operations });
}
