/**
 * Default cpus and memory for a task that does not specify them. They depend on the agent
 * (docs/design/scheduling.md#default-resources).
 */
import type { ResourceRequest, Resources } from './resources.ts';

export const DEFAULT_CPUS = 1;
/**
 * The other half is left to the tasks that borrow the same cpus
 * (docs/design/scheduling.md#default-resources).
 */
const DEFAULT_MEMORY_PART = 0.5;

/** The amounts that the submitter omitted. */
export interface OmittedAmounts {
  readonly cpus: boolean;
  readonly mem: boolean;
}

export interface RequestedResources {
  /** For an omitted amount, the upper limit of its default. A memory of 0 means no limit. */
  readonly resources: ResourceRequest;
  readonly unnamed?: OmittedAmounts | undefined;
}

/**
 * Resolves the defaults for an agent with `total`: one cpu, or all cpus if it has less; and half
 * of that fraction of its memory which the task has of its cpus, in whole MiB.
 */
export function resolveDefaults(
  total: Resources,
  { resources, unnamed }: RequestedResources,
): ResourceRequest {
  if (unnamed === undefined || total.cpus === 0) return resources;
  const cpus = unnamed.cpus ? Math.min(resources.cpus, total.cpus) : resources.cpus;
  const partMiB = Math.floor(
    (DEFAULT_MEMORY_PART * total.mem * Math.min(cpus, total.cpus)) / total.cpus,
  );
  return {
    ...resources,
    cpus,
    mem: unnamed.mem ? Math.min(partMiB, resources.mem || partMiB) : resources.mem,
  };
}
