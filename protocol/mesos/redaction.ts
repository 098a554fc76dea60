/**
 * Redacts task and executor settings for the master and agent APIs. Environments are removed
 * because they often contain secrets.
 */

import type { ExecutorInfo } from '../frameworks/executor-api.ts';
import type { ContainerVolume } from '../tasks/spec/container-info.ts';
import type { TaskInfo } from '../tasks/spec/task-info.ts';
import { maskUrisOf } from '../tasks/spec/uris.ts';

type StoredTaskInfo = Omit<TaskInfo, 'agent_id' | 'command'> & {
  readonly command?: { readonly user?: string };
};

/**
 * Returns the settings fields of a Mesos Task. For a submitted task, also removes the health check
 * command, which is private to its owner.
 */
export function redactTaskSettings(info: StoredTaskInfo, isSubmitted: boolean) {
  const {
    name,
    task_id,
    labels,
    discovery,
    container,
    health_check: check,
    kill_policy,
    limits,
  } = info;
  return {
    name,
    task_id,
    labels,
    discovery,
    kill_policy,
    limits,
    user: info.command?.user,
    container: container && redactContainer(container),
    health_check: check && {
      ...check,
      command: isSubmitted ? undefined : redactCommand(check.command),
    },
  };
}

export function redactExecutorSettings(info: ExecutorInfo) {
  const { command, container } = info;
  return {
    ...info,
    command: redactCommand(command),
    container: container && redactContainer(container),
  };
}

function redactCommand(command: object | undefined) {
  return command && { ...maskUrisOf(command), environment: undefined };
}

/**
 * Removes `env` and `log-opt` parameters and volume driver options, which can contain tokens and
 * passwords.
 */
function redactContainer(container: NonNullable<TaskInfo['container']>) {
  const { docker, type = docker ? 'DOCKER' : 'MESOS' } = container;
  const parameters = docker?.parameters?.filter(({ key }) => key !== 'env' && key !== 'log-opt');
  const volumes = container.volumes?.map(redactVolume);
  return { ...container, type, volumes, docker: docker && { ...docker, parameters } };
}

function redactVolume(volume: ContainerVolume): ContainerVolume {
  if (volume.source?.type !== 'DOCKER_VOLUME') return volume;
  const { driver_options: _, ...docker_volume } = volume.source.docker_volume;
  return { ...volume, source: { ...volume.source, docker_volume } };
}
