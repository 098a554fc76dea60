/** What masters and agents show of how a task or an executor was set up. No environment: it is where people put their secrets. */

import type { ExecutorInfo } from '../frameworks/executor-api.ts';
import type { ContainerVolume } from '../tasks/spec/container-info.ts';
import type { TaskInfo } from '../tasks/spec/task-info.ts';

type KeptInfo = Omit<TaskInfo, 'agent_id' | 'command'> & {
  readonly command?: { readonly user?: string };
};

/** Fields of Mesos' Task. What a submitted task runs is its owner's business. */
export function taskSettings(info: KeptInfo, isSubmitted: boolean) {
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
    container: container && shownContainer(container),
    health_check: check && {
      ...check,
      command: isSubmitted ? undefined : shownCommand(check.command),
    },
  };
}

export function executorSettings(info: ExecutorInfo) {
  const { command, container } = info;
  return {
    ...info,
    command: shownCommand(command),
    container: container && shownContainer(container),
  };
}

function shownCommand(command: object | undefined) {
  return command && { ...command, environment: undefined };
}

/** The options of drivers for logs and volumes carry tokens and passwords. */
function shownContainer(container: NonNullable<TaskInfo['container']>) {
  const { docker, type = docker ? 'DOCKER' : 'MESOS' } = container;
  const parameters = docker?.parameters?.filter(({ key }) => key !== 'env' && key !== 'log-opt');
  const volumes = container.volumes?.map(shownVolume);
  return { ...container, type, volumes, docker: docker && { ...docker, parameters } };
}

function shownVolume(volume: ContainerVolume): ContainerVolume {
  if (volume.source?.type !== 'DOCKER_VOLUME') return volume;
  const { driver_options: _, ...docker_volume } = volume.source.docker_volume;
  return { ...volume, source: { ...volume.source, docker_volume } };
}
