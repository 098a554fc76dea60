/** What a service is, what an instance of it is, and the task that runs one. */

import type { ResourceRequest, Resources } from '../../../protocol/resources/resources.ts';
import type { CheckRequests } from '../../../protocol/tasks/spec/health.ts';
import type { ProcessLimits } from '../../../protocol/tasks/task-request.ts';
import type { AgentOffers } from '../sdk/agent-offers.ts';
import type { TaskInfoInput } from '../sdk/scheduler.ts';
import { taskInfo } from '../sdk/task-info.ts';

export interface ServiceSpec extends CheckRequests {
  /** Letters, digits, `-` and `_`: a name of a znode, and the beginning of every task id. */
  readonly name: string;
  /** Run by `/bin/sh -c`, with PORT0, PORT1, … of the ports that it was given. */
  readonly command: string;
  readonly env: Readonly<Record<string, string>>;
  /** Of one instance; `ports` is how many. */
  readonly resources: ResourceRequest;
  /** As in a task request. Without them an instance is killed above its `mem`. */
  readonly limits?: ProcessLimits;
  /** Between SIGTERM and SIGKILL. */
  readonly killGraceSeconds: number;
}

/** What others find under `/services/<name>/<id>`. */
export interface InstanceRecord {
  /** Its task's id. */
  readonly id: string;
  readonly agentId: string;
  readonly hostname: string;
  readonly ports: readonly number[];
  /** It was launched with a health check, whatever the service has by now. */
  readonly hasHealthCheck?: true;
  /** `running`: it passes the checks that it has, and may be sent work. `unhealthy`: it fails one, and had passed. */
  readonly state: 'starting' | 'running' | 'unhealthy';
}

/** Where the instances are told to the world. Both are told at once and written soon, in the end surely. */
export interface Registry {
  register(record: InstanceRecord): void;
  withdraw(id: string): void;
}

export function instanceTask(
  spec: ServiceSpec,
  id: string,
  on: AgentOffers,
  resources: Resources,
): TaskInfoInput {
  const { name, env } = spec;
  const withNames = { ...env, MESOZOO_SERVICE: name, MESOZOO_INSTANCE: id };
  return taskInfo({ ...spec, id, on, resources, env: withNames });
}

export function portsOf({ ports }: Resources): number[] {
  return ports.flatMap(([first, last]) =>
    Array.from({ length: last - first + 1 }, (_, index) => first + index),
  );
}
