/**
 * Builds Mesos' ContainerID and ContainerStatus. In Mesos every task has a container, even a plain
 * process.
 */
import { hash } from 'node:crypto';
import type { Membership, StatusUpdate } from '#protocol/agents/messages.ts';
import type { AttemptId } from '#protocol/core/ids.ts';
import type { ContainerId, ContainerStatus } from '#protocol/tasks/spec/container-info.ts';

interface Placed {
  readonly attemptId: AttemptId;
  readonly membership?: Membership | undefined;
}

/**
 * Deterministic, so masters and agents agree on the id without storing it. A custom executor's task
 * runs in the executor's container; a default executor's task runs in a nested one.
 */
export function deriveContainerId({ attemptId, membership }: Placed): ContainerId {
  if (membership === undefined) return { value: deriveUuid(attemptId) };
  const parent = { value: deriveUuid(membership.executor) };
  return membership.isCustom ? parent : { value: deriveUuid(attemptId), parent };
}

/**
 * Builds the status from the agent's report. Defaults to loopback, because some clients fail
 * without an address.
 */
export function buildContainerStatus(
  task: Placed & Pick<StatusUpdate, 'pid' | 'container'> & { readonly agentIp?: string },
): ContainerStatus {
  const { agentIp = '127.0.0.1', pid, container } = task;
  const ip_address = container?.address ?? agentIp;
  const protocol = ip_address.includes(':') ? 'IPv6' : 'IPv4';
  const network = container?.address === undefined ? undefined : { name: container.network };
  return {
    container_id: deriveContainerId(task),
    network_infos: [{ ...network, ip_addresses: [{ protocol, ip_address }] }],
    ...(pid !== undefined && { executor_pid: pid }),
    ...(container !== undefined && { docker_id: container.id }),
  };
}

/** Formatted as an RFC 4122 version 4 UUID. */
function deriveUuid(attemptId: AttemptId): string {
  return hash('sha256', `container ${attemptId}`).replace(
    /^(.{8})(.{4})(.{3})(.{3})(.{12}).*/,
    '$1-$2-4$3-8$4-$5',
  );
}
