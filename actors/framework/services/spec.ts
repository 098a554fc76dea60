/** Defines a service and its instances, and builds the task that runs one instance. */

import type { ResourceRequest, Resources } from '../../../protocol/resources/resources.ts';
import type { CheckRequests } from '../../../protocol/tasks/spec/health.ts';
import type { ProcessLimits } from '../../../protocol/tasks/task-request.ts';
import type { AgentOffers } from '../sdk/agent-offers.ts';
import type { TaskInfoInput } from '../sdk/scheduler.ts';
import { taskInfo } from '../sdk/task-info.ts';

export interface ServiceSpec extends CheckRequests {
  /** Letters, digits, `-` and `_`. Used as a znode name and as the prefix of task ids. */
  readonly name: string;
  /** Run by `/bin/sh -c`, with the allocated ports in PORT0, PORT1, … */
  readonly command: string;
  readonly env: Readonly<Record<string, string>>;
  /** Per instance; `ports` is a count. */
  readonly resources: ResourceRequest;
  /** As in a task request. By default an instance is killed when it exceeds its `mem`. */
  readonly limits?: ProcessLimits;
  /** The grace period between SIGTERM and SIGKILL. */
  readonly killGraceSeconds: number;
}

/** The data of `/services/<name>/<id>`. */
export interface InstanceRecord {
  /** The id of the instance's task. */
  readonly id: string;
  readonly agentId: string;
  readonly hostname: string;
  readonly ports: readonly number[];
  /** The instance was launched with a health check, regardless of the service's current spec. */
  readonly hasHealthCheck?: true;
  /**
   * `running`: passes its checks and may receive traffic. `unhealthy`: passed them earlier and now
   * fails one.
   */
  readonly state: 'starting' | 'running' | 'unhealthy';
}

/**
 * Publishes instances for discovery. Both methods return immediately; the change is written
 * eventually.
 */
export interface Registry {
  register(record: InstanceRecord): void;
  withdraw(id: string): void;
}

export function buildInstanceTask(
  spec: ServiceSpec,
  id: string,
  on: AgentOffers,
  resources: Resources,
): TaskInfoInput {
  const { name, env } = spec;
  const withNames = { ...env, MESOZOO_SERVICE: name, MESOZOO_INSTANCE: id };
  return taskInfo({ ...spec, id, on, resources, env: withNames });
}

export function listPorts({ ports }: Resources): number[] {
  return ports.flatMap(([first, last]) =>
    Array.from({ length: last - first + 1 }, (_, index) => first + index),
  );
}
