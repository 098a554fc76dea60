import { DEFAULT_CPUS } from '../../protocol/resources/unnamed.ts';
import type { TaskView } from '../../protocol/tasks/task-api.ts';
import { mebibytes } from '../format/table.ts';

/** Of each part of a task: what it named, or else what it got. Unnamed memory (MiB) is not known before it has an agent. */
export function bookedFor({ request, attempt }: TaskView): { cpus: number; mem?: number } {
  const got = (attempt?.parts?.[0] ?? attempt)?.resources;
  const { cpus = got?.cpus ?? DEFAULT_CPUS, mem = got?.mem } = request.resources;
  return { cpus, mem };
}

export function bookedMemoryText(task: TaskView): string {
  const { mem } = bookedFor(task);
  return mem === undefined ? '-' : mebibytes(mem);
}
