/** The large responses of the operator API. */

import type { Kernel } from '#actors/master/kernel/kernel.ts';
import type { Caller } from '#actors/shared/auth/caller.ts';
import { LazyMessage, type Steps } from '#protocol/mesos/codec/incremental-writer.ts';
import { sortPortsFirst } from '#protocol/mesos/resource-format.ts';
import { agentInfoView, agentView } from './agents.ts';
import { frameworkView } from './frameworks.ts';
import { formatOffer } from './offer.ts';
import { type FrameworkSnapshot, Snapshot } from './snapshot.ts';
import { executorView, taskView } from './tasks.ts';

/** The snapshot is taken in the first step. */
export function* buildFromSnapshot(
  kernel: Kernel,
  caller: Caller,
  view: (snapshot: Snapshot) => LazyMessage,
): Steps<LazyMessage> {
  return view(yield* Snapshot.withUsage(kernel, caller));
}

export function stateView(snapshot: Snapshot): LazyMessage {
  return new LazyMessage({
    get_tasks: tasksView(snapshot),
    get_executors: executorsView(snapshot),
    get_frameworks: frameworksView(snapshot),
    get_agents: agentsView(snapshot),
  });
}

export function tasksView(snapshot: Snapshot): LazyMessage {
  const all = snapshot.allFrameworks();
  const listTasks = (kind: 'tasks' | 'unreachable' | 'completed') =>
    all.values().flatMap((entry) => entry[kind].values().map(taskView));
  return new LazyMessage({
    tasks: listTasks('tasks'),
    unreachable_tasks: listTasks('unreachable'),
    completed_tasks: listTasks('completed'),
  });
}

export function executorsView({ frameworks }: Snapshot): LazyMessage {
  const launches = frameworks.values().flatMap(({ executors }) => executors);
  return new LazyMessage({
    executors: launches.map((launch) => ({
      executor_info: executorView(launch),
      agent_id: { value: launch.agentId },
    })),
  });
}

export function frameworksView({ kernel, frameworks, completed }: Snapshot): LazyMessage {
  const view = ({ framework, offers, usage }: FrameworkSnapshot) =>
    new LazyMessage({
      ...frameworkView(framework),
      offers: offers[0] && offers.values().map((offer) => formatOffer(kernel, offer, framework)),
      allocated_resources: usage.used.entries(),
      offered_resources: usage.offered.entries(sortPortsFirst),
      offer_constraints: framework.offerConstraints?.constraints ?? {},
    });
  return new LazyMessage({
    frameworks: frameworks.values().map(view),
    completed_frameworks: completed.values().map(view),
  });
}

export function agentsView(snapshot: Snapshot): LazyMessage {
  const { kernel, agents, awaited } = snapshot;
  return new LazyMessage({
    agents: agents.values().map((agent) => agentView(kernel, agent, snapshot.usageOn(agent.id))),
    recovered_agents: awaited.values().map(agentInfoView),
  });
}

/**
 * Lists the operations whose status the framework has not acknowledged. Only the id of an
 * operation's request is stored.
 */
export function operationsView({ frameworks }: Snapshot): LazyMessage {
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
  return new LazyMessage({ operations: some[0] && operations });
}
