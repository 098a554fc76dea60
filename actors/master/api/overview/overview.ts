/** Builds the reply to `cluster.overview`; see protocol/cluster/overview-api.ts. */
import type { Overview } from '../../../../protocol/cluster/overview-api.ts';
import { toAmounts, toQuantities } from '../../../../protocol/resources/quantities.ts';
import type { BundledFramework } from '../../../client/system/bundled-framework.ts';
import type { Kernel } from '../../kernel/kernel.ts';
import { nameOfRequest } from '../../model/framework.ts';
import { type AgentRowCache, buildColumns, countByState, sumResources } from './agent-rows.ts';
import { buildFrameworkRow } from './framework-rows.ts';

/** The maximum number of alerts of each kind. */
const ALERTS_MAX = 5;

export function buildOverview(
  kernel: Kernel,
  agents: AgentRowCache,
  tasks: BundledFramework,
): Overview {
  const { clock, chronicle, frameworks, operators } = kernel;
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
    removedAgents: [...chronicle.vanished.values()]
      .filter(({ id }) => operators.maintenance.get(id) === undefined)
      .map(({ id, info, heardAtMs }) => ({
        agentId: id,
        hostname: info?.hostname ?? '',
        lastHeartbeatMs: Math.round(clock.wallMs() - clock.monotonicMs() + heardAtMs),
      })),
    unschedulable:
      kernel.leader.isSettled() && rows.some(({ state }) => state === 'active')
        ? listUnschedulable(kernel)
        : [],
    disconnectedFrameworks: [...frameworks.all()]
      .filter((one) => !one.isEmpty && !one.isTornDown && !one.lifecycle.matches('subscribed'))
      .slice(0, ALERTS_MAX)
      .map((one) => buildFrameworkRow(kernel, one)),
    warnings: tasks.warnings(),
    minutes: kernel.clusterMetrics.minutes(tasks),
  };
}

function listUnschedulable({ allocator, frameworks }: Kernel): Overview['unschedulable'] {
  const groups = allocator.waitingGroups().filter(({ shape }) => !shape.isPossible);
  return Array.from(groups.take(ALERTS_MAX), ({ first, size }) => {
    const { frameworkId, requestId, role, resources } = first!.request;
    const framework = frameworks.get(frameworkId)!;
    const taskId = framework.isBundled ? nameOfRequest(framework, requestId) : undefined;
    return {
      frameworkId,
      taskId,
      role,
      resources: toAmounts(toQuantities(resources)),
      count: size,
    };
  });
}
