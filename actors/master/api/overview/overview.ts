/** Builds the reply to `cluster.overview`; see protocol/cluster/overview-api.ts. */

import type { BundledFramework } from '#actors/client/system/bundled-framework.ts';
import { listAgentProblems } from '#protocol/cluster/agent-problems.ts';
import type { Overview } from '#protocol/cluster/overview-api.ts';
import { toAmounts, toQuantities } from '#protocol/resources/quantities.ts';
import type { Kernel } from '../../kernel/kernel.ts';
import { explainAbsentAgents } from '../../scheduling/placement/absent-agents.ts';
import { type AgentRowCache, buildColumns, countByState, sumResources } from './agent-rows.ts';
import { buildFrameworkRow } from './framework-rows.ts';

/** The maximum number of alerts of each kind. */
const ALERTS_MAX = 5;
/** The number of groups of requests that are compared with the hosts that are down. */
const GROUPS_EXAMINED_MAX = 100;

export function buildOverview(
  kernel: Kernel,
  agents: AgentRowCache,
  tasks: BundledFramework,
): Overview {
  const { clock, eventBus, operators } = kernel;
  const rows = agents.all().filter(({ state }) => state !== 'gone');
  const resources = sumResources(rows);
  const chartedResources = ['cpus', 'mem', 'gpus'].filter((name) =>
    rows.some(({ total }) => total[name]),
  );
  const first = (wantedState: string) =>
    rows.filter(({ state }) => state === wantedState).slice(0, ALERTS_MAX);
  return {
    agents: countByState(rows),
    resources,
    columns: Object.fromEntries(chartedResources.map((name) => [name, buildColumns(rows, name)])),
    unavailableAgents: [...first('unreachable'), ...first('draining')],
    downHosts: kernel.hosts
      .list()
      .filter(({ outage }) => outage)
      .slice(0, ALERTS_MAX),
    faultyAgents: rows.filter((row) => listAgentProblems(row).length > 0).slice(0, ALERTS_MAX),
    removedAgents: [...eventBus.recentlyLost.values()]
      .filter(
        ({ id }) => operators.maintenance.get(id) === undefined && !kernel.hosts.findAgent(id),
      )
      .map(({ id, info, lastSeenAtMs }) => ({
        agentId: id,
        hostname: info?.hostname ?? '',
        lastHeartbeatMs: Math.round(clock.wallMs() - clock.monotonicMs() + lastSeenAtMs),
      })),
    unschedulable:
      kernel.leader.isSettled() && rows.some(({ state }) => state === 'active')
        ? listUnschedulable(kernel, tasks).slice(0, ALERTS_MAX)
        : [],
    disconnectedFrameworks: listDisconnectedFrameworks(kernel).slice(0, ALERTS_MAX),
    problems: kernel.problems.list(),
    minutes: kernel.clusterMetrics.minutes(tasks),
  };
}

export function listDisconnectedFrameworks(kernel: Kernel): Overview['disconnectedFrameworks'] {
  return [...kernel.frameworks.all()]
    .filter((one) => !one.isEmpty && !one.isTornDown && !one.lifecycle.matches('subscribed'))
    .map((framework) => buildFrameworkRow(kernel, framework));
}

/**
 * Services report on their own instances. Such a request may be impossible on purpose: after a
 * crash, it looks for another agent than the one that is kept for the restart. A host that is down
 * has its own alert.
 */
export function listUnschedulable(
  { allocator, frameworks, hosts }: Kernel,
  tasks: BundledFramework,
): Overview['unschedulable'] {
  const absent = hosts.listAbsentAgents();
  const groups = allocator.queries
    .listPendingGroups()
    .filter(({ requestClass, isForInstances }) => !isForInstances && !requestClass.isPossible)
    .filter(({ first }) => !first!.request.constraints.some((one) => one.requirement === 'move'))
    .take(GROUPS_EXAMINED_MAX)
    .filter(
      ({ first, requestClass }) =>
        !explainAbsentAgents(first!.request, absent, () => requestClass.countPossible()),
    );
  return Array.from(groups, ({ first, size }) => {
    const { frameworkId, requestId, role, resources } = first!.request;
    const framework = frameworks.get(frameworkId)!;
    const taskId = framework.isBundled ? requestId : undefined;
    return {
      frameworkId,
      taskId,
      ...(taskId && tasks.identifyTask(taskId)),
      role,
      resources: toAmounts(toQuantities(resources)),
      count: size,
    };
  });
}
