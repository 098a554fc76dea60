/** Where a task runs, in Mesos' words. To Mesos every task has a container, also one that is a plain process. */
import { hash } from 'node:crypto';
import type { Membership, StatusUpdate } from '../../../protocol/agents/orders.ts';
import type { AttemptId } from '../../../protocol/core/ids.ts';
import type { ContainerId, ContainerStatus } from '../../../protocol/tasks/spec/container-info.ts';

interface Placed {
  readonly attemptId: AttemptId;
  readonly membership?: Membership | undefined;
}

/**
 * The same for masters and agents, so nobody has to keep it. The task of a custom executor runs in that one's container,
 * the task of a default executor in a container below it.
 */
export function containerIdOf({ attemptId, membership }: Placed): ContainerId {
  if (membership === undefined) return { value: uuidOf(attemptId) };
  const parent = { value: uuidOf(membership.executor) };
  return membership.isCustom ? parent : { value: uuidOf(attemptId), parent };
}

/** Of what its agent has told. Agents of earlier versions tell no address, and some clients fail without one. */
export function containerStatusOf(
  task: Placed & Pick<StatusUpdate, 'pid' | 'container'> & { readonly agentIp?: string },
): ContainerStatus {
  const { agentIp = '127.0.0.1', pid, container } = task;
  const ip_address = container?.address ?? agentIp;
  const protocol = ip_address.includes(':') ? 'IPv6' : 'IPv4';
  const network = container?.address === undefined ? undefined : { name: container.network };
  return {
    container_id: containerIdOf(task),
    network_infos: [{ ...network, ip_addresses: [{ protocol, ip_address }] }],
    ...(pid !== undefined && { executor_pid: pid }),
    ...(container !== undefined && { docker_id: container.id }),
  };
}

/** In the form of version 4 of RFC 4122. */
function uuidOf(attemptId: AttemptId): string {
  return hash('sha256', `container ${attemptId}`).replace(
    /^(.{8})(.{4})(.{3})(.{3})(.{12}).*/,
    '$1-$2-4$3-8$4-$5',
  );
}
