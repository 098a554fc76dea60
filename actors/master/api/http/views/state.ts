/** The large responses of the operator API. */
import { Long, type Steps } from '../../../../../protocol/mesos/codec/long-messages.ts';
import { portsFirst } from '../../../../../protocol/mesos/resource-forms.ts';
import type { Caller } from '../../../../shared/auth/caller.ts';
import type { Kernel } from '../../../kernel/kernel.ts';
import { agentInfoView, agentView } from './agents.ts';
import { frameworkView } from './frameworks.ts';
import { formatOffer } from './offer.ts';
import { type FrameworkSnapshot, Snapshot } from './snapshot.ts';
import { executorView, taskView } from './tasks.ts';

/** The snapshot is taken in the first step. */
export function* buildFromSnapshot(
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
  const listTasks = (kind: 'tasks' | 'unreachable' | 'completed') =>
    all.values().flatMap((entry) => entry[kind].values().map(taskView));
  return new Long({
    tasks: listTasks('tasks'),
    unreachable_tasks: listTasks('unreachable'),
    completed_tasks: listTasks('completed'),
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
  const view = ({ framework, offers, usage }: FrameworkSnapshot) =>
    new Long({
      ...frameworkView(framework),
      offers: offers[0] && offers.values().map((offer) => formatOffer(kernel, offer, framework)),
      allocated_resources: usage.used.entries(),
      offered_resources: usage.offered.entries(portsFirst),
      offer_constraints: framework.offerConstraints?.constraints ?? {},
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

/**
 * Lists the operations whose status the framework has not acknowledged. Only the id of an
 * operation's request is stored.
 */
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
