/** What a task's resources and limits mean for all its processes together, whichever executor runs it. */
import { fromMesos } from '../../../protocol/resources/entries.ts';
import type { TaskInfo } from '../../../protocol/tasks/spec/task-info.ts';
import { PROCESSES_MAX, UNLIMITED } from '../../../protocol/tasks/spec/task-limits.ts';
import type { Bounds } from '../../ports/processes.ts';

/** More than programs need, and few enough that one which forks without end leaves pids for others. */
const PROCESSES_PER_CPU = 1024;
const PROCESSES_LEAST = 4096;

/** Memory is limited to what is booked, unless that is nothing; cpus only where a limit is named. */
export function boundsOf({ resources, limits }: Pick<TaskInfo, 'resources' | 'limits'>): Bounds {
  const { cpus, mem } = fromMesos(resources);
  const processes = Math.max(PROCESSES_LEAST, Math.round(cpus * PROCESSES_PER_CPU));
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
