/** Derives the cgroup limits of a task from its resources and limits. */
import { fromMesos } from '#protocol/resources/mesos-resources.ts';
import type { TaskInfo } from '#protocol/tasks/spec/task-info.ts';
import { PROCESSES_MAX, UNLIMITED } from '#protocol/tasks/spec/task-limits.ts';
import type { CgroupLimits } from '../../ports/processes.ts';

/** More than programs need, but few enough that a fork bomb leaves pids for others. */
const PROCESSES_PER_CPU = 1024;
const PROCESSES_MIN = 4096;

/**
 * Memory is limited to the allocation unless that is 0. CPU is capped only if the task sets a
 * limit.
 */
export function toCgroupLimits({
  resources,
  limits,
}: Pick<TaskInfo, 'resources' | 'limits'>): CgroupLimits {
  const { cpus, mem } = fromMesos(resources);
  const processes = Math.max(PROCESSES_MIN, Math.round(cpus * PROCESSES_PER_CPU));
  return {
    cpus,
    cpusMax: finite(limits?.cpus?.value),
    memMiBMax: finite(limits?.mem?.value ?? (mem || undefined)),
    processesMax: finite(limits?.processes?.value ?? Math.min(processes, PROCESSES_MAX)),
  };
}

function finite(amount: number | typeof UNLIMITED | undefined): number | undefined {
  return amount === UNLIMITED ? undefined : amount;
}
