/** The containers that run, and what they use now. */
import type { Mesos } from '../../../../protocol/mesos/messages.ts';
import { oldResources } from '../../../../protocol/mesos/old-forms.ts';
import { containerIdOf, containerStatusOf } from '../../../shared/scheduler/container-status.ts';
import type { AttemptRecord } from '../../attempts/chronicle.ts';
import { boundsOf } from '../../launch/bounds.ts';
import type { AgentContext } from '../contract.ts';
import { executorsOf, resourcesOf } from './executors.ts';

const MIB = 1024 * 1024;

export type ShownContainer = Mesos<'agent.Response.GetContainers.Container'> & {
  readonly source?: string;
};

/** One for each executor. Nested are the tasks of default executors, and commands, whose use counts as their task's. */
export function containersView(context: AgentContext, showsNested: boolean): ShownContainer[] {
  const records = context.chronicle.live();
  const outer = executorsOf(records).map((executor) => {
    const { info, containerId, own, tasks } = executor;
    return {
      framework_id: info.framework_id,
      executor_id: info.executor_id,
      executor_name: info.name ?? '',
      source: info.source ?? '',
      container_id: containerId,
      container_status: own ? statusOf(context, own) : { container_id: containerId },
      resource_statistics: statisticsOf(context, own ? [own] : tasks, resourcesOf(executor)),
    };
  });
  if (!showsNested) return outer;
  const grouped = records
    .filter(({ membership }) => membership?.isCustom === false)
    .map((record) => ({
      container_id: containerIdOf(record),
      container_status: statusOf(context, record),
      resource_statistics: statisticsOf(context, [record], record.info.resources),
    }));
  const commands = context.consoles
    .runningNested()
    .map((container_id) => ({ container_id, container_status: { container_id } }));
  return [...outer, ...grouped, ...commands];
}

/** Here Mesos names an address only where the container has one of its own. */
function statusOf({ attempts }: AgentContext, record: AttemptRecord): Mesos<'ContainerStatus'> {
  const place = attempts.execution.placeOf(attempts.get(record.attemptId)!);
  const { container_id, executor_pid, network_infos } = containerStatusOf({ ...record, ...place });
  return {
    container_id,
    executor_pid,
    ...(place.container?.address !== undefined && { network_infos }),
  };
}

function statisticsOf(
  { attempts, ports }: AgentContext,
  records: readonly AttemptRecord[],
  resources: Parameters<typeof oldResources>[0],
): Mesos<'ResourceStatistics'> {
  const used = records.flatMap(
    ({ attemptId }) => attempts.execution.usageOf(attempts.get(attemptId)!) ?? [],
  );
  const { cpus, mem } = oldResources(resources);
  const bounds = records.length === 1 ? boundsOf(records[0]!.info) : undefined;
  return {
    timestamp: ports.clock.wallMs() / 1000,
    // The agent measures the two as one; monitors add them up.
    cpus_user_time_secs: used.reduce((sum, { cpuSeconds }) => sum + cpuSeconds, 0),
    cpus_system_time_secs: 0,
    cpus_limit: bounds?.cpusMax,
    cpus_soft_limit: Number(cpus),
    mem_limit_bytes: Math.round(Math.max(bounds?.memMiBMax ?? 0, Number(mem)) * MIB),
    mem_soft_limit_bytes: Math.round(Number(mem) * MIB),
    mem_rss_bytes: used.reduce((sum, { memBytes }) => sum + memBytes, 0),
  };
}
