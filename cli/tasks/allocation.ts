import { formatMebibytes } from '#protocol/core/format.ts';
import { DEFAULT_CPUS } from '#protocol/resources/defaults.ts';
import { groupOfState } from '#protocol/tasks/task-groups.ts';
import type { TaskWith } from '#protocol/tasks/task-views.ts';

type AllocatedTask = TaskWith<'request.resources' | 'attempt'>;

/**
 * The resources of each rank: as requested, or else as allocated. Unspecified memory (MiB) is
 * unknown until the task is placed.
 */
export function getAllocation({ request, attempt }: AllocatedTask): { cpus: number; mem?: number } {
  const allocated = (attempt?.ranks?.[0] ?? attempt)?.resources;
  const { cpus = allocated?.cpus ?? DEFAULT_CPUS, mem = allocated?.mem } = request.resources;
  return { cpus, mem };
}

export function formatAllocatedMemory(task: AllocatedTask): string {
  const { mem } = getAllocation(task);
  return mem === undefined ? '-' : formatMebibytes(mem);
}

/** Whether the task runs on lent cpus now. */
export function isRevocable({ state, attempt }: TaskWith<'state' | 'attempt'>): boolean {
  return groupOfState[state] === 'running' && attempt?.revocable === true;
}
