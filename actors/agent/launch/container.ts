/**
 * Translates the `container` of a TaskInfo into a Docker container or a bubblewrap sandbox. Both
 * run through the process executor, because a process represents each (runtime/agent/containers/).
 */

import type { StatusUpdate } from '#protocol/agents/messages.ts';
import { fromMesos } from '#protocol/resources/mesos-resources.ts';
import { getImage } from '#protocol/tasks/spec/container-info.ts';
import type { TaskInfo } from '#protocol/tasks/spec/task-info.ts';
import type { ImageSpec, Mount, PublishedPort } from '../../ports/containers.ts';
import type { ProbeTarget } from '../../ports/exec.ts';
import type { LaunchSpec, ProcessIdentity } from '../../ports/processes.ts';
import type { Inputs } from '../../ports/task-files.ts';
import { translateVolumes } from './container-volumes.ts';

type Container = NonNullable<TaskInfo['container']>;

/**
 * Adds the container to the spec of a plain process. Returns `spec` unchanged if the task needs
 * none.
 */
export function withContainer(spec: LaunchSpec, info: TaskInfo): LaunchSpec {
  const { container } = info;
  if (container === undefined) return spec;
  const { docker, mesos, sandbox, hostname, volumes = [] } = container;
  // Frameworks rely on the behaviour of `docker run`. Only a submitted task has its attempt's id as
  // its task id.
  const isAsInMesos = docker !== undefined && info.task_id.value !== spec.sandbox;
  const { mounts, engineVolumes } = translateVolumes(container, isAsInMesos);
  const common = { mounts, hostname, prelude: [] };
  const image = getImage(container);
  if (image === undefined) {
    if (sandbox === undefined && volumes.length === 0 && hostname === undefined) return spec;
    const network = sandbox?.network === 'NONE' ? 'none' : 'host';
    return { ...spec, container: { kind: 'sandbox', ...common, network } };
  }
  const { argv, entrypoint } = buildCommand(info);
  const { artifacts, inputs } = info.command!;
  const ofImage: ImageSpec = {
    kind: 'image',
    ...common,
    image,
    entrypoint,
    engineVolumes,
    prefersImageUser: isAsInMesos,
    alwaysPull: docker?.force_pull_image ?? mesos?.image?.cached === false,
    startsInSandbox: (artifacts ?? inputs ?? spec.files) !== undefined,
    network: getNetwork(container),
    published: getPublishedPorts(container),
    privileged: docker?.privileged === true,
    parameters: docker?.parameters ?? [],
  };
  return { ...spec, argv, container: ofImage };
}

/** Checks what the schema cannot express. Returns the error, or undefined. */
export function validateContainer({ container, resources }: TaskInfo): string | undefined {
  if (container === undefined) return undefined;
  const isNamed = container.network_infos?.[0]?.name !== undefined;
  if (container.type === 'DOCKER' && container.docker?.image === undefined)
    return 'container.docker: the type DOCKER requires this field, with an image';
  if (container.docker?.network === 'USER' && !isNamed)
    return 'container.network_infos: the network USER requires a network name';
  if (getImage(container) === undefined) {
    if (getNetwork(container) !== 'host')
      return 'container.network_infos: only a task with an image can join a network';
    if (translateVolumes(container).engineVolumes.length > 0)
      return 'container.volumes: only a task with an image can have a Docker volume';
  }
  const published = getPublishedPorts(container);
  if (published.length > 0 && ['host', 'none'].includes(getNetwork(container)))
    return 'port_mappings: they need the network BRIDGE or USER';
  const { ports } = fromMesos(resources);
  const foreign = published.find(
    ({ hostPort }) => !ports.some(([first, last]) => first <= hostPort && hostPort <= last),
  );
  return foreign && `port_mappings: the port ${foreign.hostPort} is not among the task's resources`;
}

/**
 * Mounts inputs and volumes into the container at the paths that its variables name. A volume is
 * also mounted at its own `path`.
 */
export function withAgentMounts(
  spec: LaunchSpec,
  inputs: Inputs | undefined,
  volumes: readonly { name?: string; directory: string; path: string; isReadOnly?: boolean }[] = [],
): LaunchSpec {
  const { container } = spec;
  if (container === undefined) return spec;
  const mount = (source: string, target: string, readOnly = false): Mount => ({
    source,
    target,
    readOnly,
    isAgentManaged: true,
  });
  const mounts = [
    ...container.mounts,
    ...(inputs === undefined ? [] : [mount(inputs.byTask, inputs.byTask, true)]),
    ...volumes.flatMap(({ name, directory, path, isReadOnly }) => [
      mount(directory, directory, isReadOnly),
      { ...mount(directory, path, isReadOnly), volumeName: name },
    ]),
  ];
  return {
    ...spec,
    env: { ...spec.env, ...(inputs && { MESOZOO_INPUTS: inputs.byTask }) },
    container: {
      ...container,
      mounts: [...new Map(mounts.map((one) => [one.target, one])).values()],
    },
  };
}

/**
 * Implements `ProcessBackedExecutor.resolveAddress`. A published port may be named by its host or
 * its container number.
 */
export function resolveAddress(
  { container }: ProcessIdentity,
  own: ProbeTarget,
): ProbeTarget | undefined {
  if (container === undefined || container.network === 'host') return own;
  const { port } = own;
  const published = container.published?.find((one) => one.hostPort === port || one.port === port);
  // Prefer the container's address: Docker's proxy accepts connections even if nothing listens
  // behind it.
  if (container.address !== undefined)
    return { host: container.address, port: published?.port ?? port, sandbox: container.sandbox };
  // We know no address of the container, and the port is not bound on the host either: it is not
  // published, or a service uses it only within its private network.
  if (published === undefined || published.isUnbound) return undefined;
  return { host: published.hostAddress ?? '127.0.0.1', port: published.hostPort };
}

/** Returns undefined for a task without an image: only an engine's container has an id. */
export function getContainerStatus({ container }: ProcessIdentity): StatusUpdate['container'] {
  const { id, network = 'host', address } = container ?? {};
  return id === undefined ? undefined : { id, network, ...(address !== undefined && { address }) };
}

/**
 * Follows Mesos' two containerizers. For Docker's, `value` is one more argument to the entry point.
 */
function buildCommand({ command, container }: TaskInfo): {
  argv: string[];
  entrypoint?: string | undefined;
} {
  const { shell, value, umask, arguments: rest = [] } = command!;
  const entrypoint = container?.docker?.parameters?.findLast(
    ({ key }) => key === 'entrypoint',
  )?.value;
  // The task names no program, so the image's entry point runs.
  if (!value) return { argv: rest, entrypoint };
  if (shell) {
    const line = umask === undefined || entrypoint ? value : `umask ${umask}; ${value}`;
    return { argv: ['-c', line], entrypoint: entrypoint || '/bin/sh' };
  }
  return container?.docker === undefined
    ? { argv: rest.slice(1), entrypoint: value }
    : { argv: [value, ...rest], entrypoint };
}

function getNetwork({ docker, network_infos }: Container): string {
  const network = docker === undefined ? 'USER' : (docker.network ?? 'HOST');
  return network === 'USER' ? (network_infos?.[0]?.name ?? 'host') : network.toLowerCase();
}

function getPublishedPorts({ docker, network_infos }: Container): PublishedPort[] {
  return [...(docker?.port_mappings ?? []), ...(network_infos?.[0]?.port_mappings ?? [])].map(
    ({ host_port, container_port, protocol = 'tcp' }) => ({
      hostPort: host_port,
      port: container_port,
      protocol,
    }),
  );
}
