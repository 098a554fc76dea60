/** What a container is to see: its `volumes`, and its parameters `volume`, as directories to mount and volumes of the engine. */
import type {
  ContainerInfo,
  ContainerVolume,
} from '../../../protocol/tasks/spec/container-info.ts';
import { valuesOf } from '../../../protocol/tasks/spec/docker-parameters.ts';
import type { EngineVolume, Mount } from '../../ports/containers.ts';

/** `makesHostPaths`: those that are missing are made, as Mesos has it for the type DOCKER. */
export function volumesOf({ volumes = [], docker }: ContainerInfo, makesHostPaths = false) {
  const all = [
    ...volumes.map((volume) => ofVolume(volume, makesHostPaths)),
    ...valuesOf(docker?.parameters, 'volume').map((text) => {
      const [name, target, mode] = text.split(':');
      return asDockerReads({ name: name!, target: target!, readOnly: mode === 'ro' });
    }),
  ];
  return {
    mounts: all.filter((one) => 'source' in one),
    engineVolumes: all.filter((one) => 'name' in one),
  };
}

function ofVolume(volume: ContainerVolume, isMade: boolean): Mount | EngineVolume {
  const { container_path: target, mode, host_path, source } = volume;
  const readOnly = mode === 'RO';
  if (source?.type === 'DOCKER_VOLUME') {
    const { name, driver, driver_options } = source.docker_volume;
    const options = driver_options?.parameter.map(({ key, value }) => [key, value]) ?? [];
    return asDockerReads({ name, driver, options: Object.fromEntries(options), target, readOnly });
  }
  const named = source?.type === 'HOST_PATH' ? source.host_path : source?.sandbox_path;
  return { source: named?.path ?? host_path!, target, readOnly, ...(isMade && { isMade }) };
}

/** To `docker run -v` a name with a slash is a path. */
function asDockerReads(volume: EngineVolume): Mount | EngineVolume {
  const { name, target, readOnly } = volume;
  return /^\.|\//.test(name) ? { source: name, target, readOnly, isMade: true } : volume;
}
