import { formatMebibytes } from '#protocol/core/format.ts';
import { DEFAULT_CPUS } from '#protocol/resources/defaults.ts';
import { groupOfState } from '#protocol/tasks/task-groups.ts';
import type { TaskView } from '#protocol/tasks/task-views.ts';

/**
 * The resources of each rank: as requested, or else as allocated. Unspecified memory (MiB) is
 * unknown until the task is placed.
 */
export function getAllocation({ request, attempt }: TaskView): { cpus: number; mem?: number } {
  const allocated = (attempt?.ranks?.[0] ?? attempt)?.resources;
  const { cpus = allocated?.cpus ?? DEFAULT_CPUS, mem = allocated?.mem } = request.resources;
  return { cpus, mem };
}

export function formatAllocatedMemory(task: TaskView): string {
  const { mem } = getAllocation(task);
  return mem === undefined ? '-' : formatMebibytes(mem);
}

/** Whether the task runs on lent cpus now. */
export function isRevocable({ state, attempt }: TaskView): boolean {
  return groupOfState[state] === 'running' && attempt?.revocable === true;
}
