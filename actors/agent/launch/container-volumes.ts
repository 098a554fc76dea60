/**
 * Translates a container's `volumes` and its Docker `volume` parameters into mounts and Docker
 * volumes.
 */
import type { ContainerInfo, ContainerVolume } from '#protocol/tasks/spec/container-info.ts';
import {
  getParameterValues,
  parseVolumeParameter,
} from '#protocol/tasks/spec/docker-parameters.ts';
import type { EngineVolume, Mount } from '../../ports/containers.ts';

/** With `createsHostPaths`, missing host paths are created, as Mesos does for the type DOCKER. */
export function translateVolumes(
  { volumes = [], docker }: ContainerInfo,
  createsHostPaths = false,
) {
  const all = [
    ...volumes.map((volume) => translateVolume(volume, createsHostPaths)),
    ...getParameterValues(docker?.parameters, 'volume').map(translateParameter),
  ];
  return {
    mounts: all.filter((one) => 'source' in one),
    engineVolumes: all.filter((one) => 'name' in one),
  };
}

function translateParameter(text: string): Mount | EngineVolume {
  const { source, target, readOnly, options } = parseVolumeParameter(text);
  const mount = toMountOrVolume({ name: source, target, readOnly });
  if (options.length === 0 || 'name' in mount) return mount;
  const bindOptions = options.filter((option) => option !== 'nocreate');
  return { ...mount, bindOptions, isMade: !options.includes('nocreate') };
}

function translateVolume(volume: ContainerVolume, isMade: boolean): Mount | EngineVolume {
  const { container_path: target, mode, host_path, source } = volume;
  const readOnly = mode === 'RO';
  if (source?.type === 'DOCKER_VOLUME') {
    const { name, driver, driver_options } = source.docker_volume;
    const options = driver_options?.parameter.map(({ key, value }) => [key, value]) ?? [];
    return toMountOrVolume({
      name,
      driver,
      options: Object.fromEntries(options),
      target,
      readOnly,
    });
  }
  const named = source?.type === 'HOST_PATH' ? source.host_path : source?.sandbox_path;
  return { source: named?.path ?? host_path!, target, readOnly, ...(isMade && { isMade }) };
}

/** As in `docker run -v`, a name with a slash is a path. */
function toMountOrVolume(volume: EngineVolume): Mount | EngineVolume {
  const { name, target, readOnly } = volume;
  return /^\.|\//.test(name) ? { source: name, target, readOnly, isMade: true } : volume;
}
