/**
 * Gives a task that names no memory its role's default for each cpu
 * (docs/design/scheduling.md#default-resources).
 */

import { limits } from '#protocol/core/limits.ts';
import { DEFAULT_CPUS } from '#protocol/resources/defaults.ts';
import type { TaskChanges, TaskRequest } from '#protocol/tasks/task-request.ts';

/** Only the master changes `memMiBPerCpu`; null removes it. */
export type RecordedChanges = TaskChanges & { readonly memMiBPerCpu?: number | null };

/** Returns the change that gives the request this default, or undefined if it needs none. */
export function toMemoryChange(
  request: TaskRequest,
  memMiBPerCpu: number | undefined,
): RecordedChanges | undefined {
  if (memMiBPerCpu === request.memMiBPerCpu || hasOwnMemory(request)) return undefined;
  return { memMiBPerCpu: memMiBPerCpu ?? null };
}

/** Returns the resources after the changes. A default memory follows the cpus until one is written. */
export function changeResources(
  request: TaskRequest,
  changes: RecordedChanges,
): Pick<TaskRequest, 'resources' | 'memMiBPerCpu'> {
  const resources = { ...request.resources, ...changes.resources };
  const { memMiBPerCpu = request.memMiBPerCpu } = changes;
  if (memMiBPerCpu === undefined) return { resources };
  if (changes.resources?.mem !== undefined || hasOwnMemory(request))
    return { resources, memMiBPerCpu: undefined };
  const { mem: _, ...others } = resources;
  if (memMiBPerCpu === null) return { resources: others, memMiBPerCpu: undefined };
  const mem = Math.ceil(memMiBPerCpu * (resources.cpus ?? DEFAULT_CPUS));
  return { resources: { ...others, mem: Math.min(mem, limits.memMiBMax) }, memMiBPerCpu };
}

/** An exclusive task is allocated all the memory of its agent. */
function hasOwnMemory(request: TaskRequest): boolean {
  const isWritten = request.resources.mem !== undefined && request.memMiBPerCpu === undefined;
  return isWritten || request.limits?.mem !== undefined || request.exclusive === true;
}
