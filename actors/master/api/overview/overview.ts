/** Builds the reply to `cluster.overview`; see protocol/cluster/overview-api.ts. */

import type { BundledFramework } from '#actors/client/system/bundled-framework.ts';
import type { Overview } from '#protocol/cluster/overview-api.ts';
import { toAmounts, toQuantities } from '#protocol/resources/quantities.ts';
import type { Kernel } from '../../kernel/kernel.ts';
import { type AgentRowCache, buildColumns, countByState, sumResources } from './agent-rows.ts';
import { buildFrameworkRow } from './framework-rows.ts';

/** The maximum number of alerts of each kind. */
const ALERTS_MAX = 5;

export function buildOverview(
  kernel: Kernel,
  agents: AgentRowCache,
  tasks: BundledFramework,
  warnings: readonly string[],
): Overview {
  const { clock, eventBus, frameworks, operators } = kernel;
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
    faultyAgents: rows.filter(({ fault }) => fault).slice(0, ALERTS_MAX),
    removedAgents: [...eventBus.recentlyLost.values()]
      .filter(({ id }) => operators.maintenance.get(id) === undefined)
      .map(({ id, info, lastSeenAtMs }) => ({
        agentId: id,
        hostname: info?.hostname ?? '',
        lastHeartbeatMs: Math.round(clock.wallMs() - clock.monotonicMs() + lastSeenAtMs),
      })),
    unschedulable:
      kernel.leader.isSettled() && rows.some(({ state }) => state === 'active')
        ? listUnschedulable(kernel)
        : [],
    disconnectedFrameworks: [...frameworks.all()]
      .filter(
        (framework) =>
          !framework.isEmpty && !framework.isTornDown && !framework.lifecycle.matches('subscribed'),
      )
      .slice(0, ALERTS_MAX)
      .map((framework) => buildFrameworkRow(kernel, framework)),
    warnings: [...warnings, ...kernel.volumeController.listWarnings()],
    minutes: kernel.clusterMetrics.minutes(tasks),
  };
}

function listUnschedulable({ allocator, frameworks }: Kernel): Overview['unschedulable'] {
  const groups = allocator.queries
    .listPendingGroups()
    .filter(({ requestClass }) => !requestClass.isPossible);
  return Array.from(groups.take(ALERTS_MAX), ({ first, size }) => {
    const { frameworkId, requestId, role, resources } = first!.request;
    const framework = frameworks.get(frameworkId)!;
    const taskId = framework.isBundled ? requestId : undefined;
    return {
      frameworkId,
      taskId,
      role,
      resources: toAmounts(toQuantities(resources)),
      count: size,
    };
  });
}
