/** The running containers and their current usage, in Mesos' format. */

import {
  buildContainerStatus,
  deriveContainerId,
} from '#actors/shared/scheduler/container-status.ts';
import { MIB } from '#protocol/core/units.ts';
import { toLegacyResources } from '#protocol/mesos/codec/legacy-format.ts';
import type { Mesos } from '#protocol/mesos/messages.ts';
import type { AttemptRecord } from '../../attempts/attempt-history.ts';
import { toCgroupLimits } from '../../launch/cgroup-limits.ts';
import type { AgentContext } from '../context/context.ts';
import { collectResources, groupByExecutor } from './executors.ts';

export type ContainerView = Mesos<'agent.Response.GetContainers.Container'> & {
  readonly source?: string;
};

/**
 * Returns one container per executor. Nested containers are the tasks of default executors, and
 * exec commands, whose usage counts towards their task.
 */
export function containersView(context: AgentContext, showsNested: boolean): ContainerView[] {
  const records = context.history.live();
  const outer = groupByExecutor(records).map((executor) => {
    const { info, containerId, own, tasks } = executor;
    return {
      framework_id: info.framework_id,
      executor_id: info.executor_id,
      executor_name: info.name ?? '',
      source: info.source ?? '',
      container_id: containerId,
      container_status: own ? getStatus(context, own) : { container_id: containerId },
      resource_statistics: buildStatistics(
        context,
        own ? [own] : tasks,
        collectResources(executor),
      ),
    };
  });
  if (!showsNested) return outer;
  const grouped = records
    .filter(({ membership }) => membership?.isCustom === false)
    .map((record) => ({
      container_id: deriveContainerId(record),
      container_status: getStatus(context, record),
      resource_statistics: buildStatistics(context, [record], record.info.resources),
    }));
  const commands = context.consoles
    .runningNested()
    .map((container_id) => ({ container_id, container_status: { container_id } }));
  return [...outer, ...grouped, ...commands];
}

/** In this view Mesos reports an address only if the container has its own. */
function getStatus({ attempts }: AgentContext, record: AttemptRecord): Mesos<'ContainerStatus'> {
  const place = attempts.runner.getLocation(attempts.get(record.attemptId)!);
  const { container_id, executor_pid, network_infos } = buildContainerStatus({
    ...record,
    ...place,
  });
  return {
    container_id,
    executor_pid,
    ...(place.container?.address !== undefined && { network_infos }),
  };
}

function buildStatistics(
  { attempts, ports }: AgentContext,
  records: readonly AttemptRecord[],
  resources: Parameters<typeof toLegacyResources>[0],
): Mesos<'ResourceStatistics'> {
  const used = records.flatMap(
    ({ attemptId }) => attempts.runner.getUsage(attempts.get(attemptId)!) ?? [],
  );
  const { cpus, cpus_revocable = 0, mem } = toLegacyResources(resources);
  const cgroupLimits = records.length === 1 ? toCgroupLimits(records[0]!.info) : undefined;
  return {
    timestamp: ports.clock.wallMs() / 1000,
    // The agent measures user and system time together. Monitoring tools add the two fields.
    cpus_user_time_secs: used.reduce((sum, { cpuSeconds }) => sum + cpuSeconds, 0),
    cpus_system_time_secs: 0,
    cpus_limit: cgroupLimits?.cpusMax,
    cpus_soft_limit: Number(cpus) + Number(cpus_revocable),
    mem_limit_bytes: Math.round(Math.max(cgroupLimits?.memMiBMax ?? 0, Number(mem)) * MIB),
    mem_soft_limit_bytes: Math.round(Number(mem) * MIB),
    mem_rss_bytes: used.reduce((sum, { memBytes }) => sum + memBytes, 0),
  };
}
