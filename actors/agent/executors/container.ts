/**
 * The executors *container* and *sandbox*: which tasks are theirs, and what `container` of a TaskInfo means. They share
 * the rest with *process*, since a process stands for each (runtime/agent/containers/).
 */

import type { StatusUpdate } from '../../../protocol/agents/orders.ts';
import { fromMesos } from '../../../protocol/resources/entries.ts';
import { imageOf } from '../../../protocol/tasks/spec/container-info.ts';
import type { TaskInfo } from '../../../protocol/tasks/spec/task-info.ts';
import type { ImageSpec, Mount, PublishedPort } from '../../ports/containers.ts';
import type { ProbeTarget } from '../../ports/inside.ts';
import type { LaunchSpec, ProcessIdentity } from '../../ports/processes.ts';
import type { Inputs } from '../../ports/task-files.ts';
import { volumesOf } from './container-volumes.ts';

type Container = NonNullable<TaskInfo['container']>;

/** `spec`: of the task as a plain process, which it stays where it asks for nothing else. */
export function contained(spec: LaunchSpec, info: TaskInfo): LaunchSpec {
  const { container } = info;
  if (container === undefined) return spec;
  const { docker, mesos, sandbox, hostname, volumes = [] } = container;
  // Frameworks count on what `docker run` does. Only a submitted task has the id of its attempt.
  const isAsInMesos = docker !== undefined && info.task_id.value !== spec.sandbox;
  const { mounts, engineVolumes } = volumesOf(container, isAsInMesos);
  const common = { mounts, hostname, prelude: [] };
  const image = imageOf(container);
  if (image === undefined) {
    if (sandbox === undefined && volumes.length === 0 && hostname === undefined) return spec;
    const network = sandbox?.network === 'NONE' ? 'none' : 'host';
    return { ...spec, container: { kind: 'sandbox', ...common, network } };
  }
  const { argv, entrypoint } = commandOf(info);
  const { makes, inputs } = info.command!;
  const ofImage: ImageSpec = {
    kind: 'image',
    ...common,
    image,
    entrypoint,
    engineVolumes,
    prefersImagesUser: isAsInMesos,
    alwaysPull: docker?.force_pull_image ?? mesos?.image?.cached === false,
    startsInSandbox: (makes ?? inputs ?? spec.files) !== undefined,
    network: networkOf(container),
    published: publishedOf(container),
    privileged: docker?.privileged === true,
    parameters: docker?.parameters ?? [],
  };
  return { ...spec, argv, container: ofImage };
}

/** What the schema cannot say; undefined where all is well. */
export function containerProblem({ container, resources }: TaskInfo): string | undefined {
  if (container === undefined) return undefined;
  const isNamed = container.network_infos?.[0]?.name !== undefined;
  if (container.type === 'DOCKER' && container.docker?.image === undefined)
    return 'container.docker: the type DOCKER needs it, with an image';
  if (container.docker?.network === 'USER' && !isNamed)
    return 'container.network_infos: the network USER needs a name there';
  if (imageOf(container) === undefined) {
    if (networkOf(container) !== 'host')
      return 'container.network_infos: only a task with an image can join a network';
    if (volumesOf(container).engineVolumes.length > 0)
      return 'container.volumes: only a task with an image can have a volume of Docker';
  }
  const published = publishedOf(container);
  if (published.length > 0 && ['host', 'none'].includes(networkOf(container)))
    return 'port_mappings: they need the network BRIDGE or USER';
  const { ports } = fromMesos(resources);
  const foreign = published.find(
    ({ hostPort }) => !ports.some(([first, last]) => first <= hostPort && hostPort <= last),
  );
  return foreign && `port_mappings: the port ${foreign.hostPort} is not among the task's resources`;
}

/** What the agent keeps for it outside of its sandbox is mounted where its variables say, a volume at its path too. */
export function seeing(
  spec: LaunchSpec,
  inputs: Inputs | undefined,
  volumes: readonly { directory: string; path: string; isReadOnly?: boolean }[] = [],
): LaunchSpec {
  const { container } = spec;
  if (container === undefined) return spec;
  const mount = (source: string, target: string, readOnly = false): Mount => ({
    source,
    target,
    readOnly,
    isAgents: true,
  });
  const mounts = [
    ...container.mounts,
    ...(inputs === undefined ? [] : [mount(inputs.byTask, inputs.byTask, true)]),
    ...volumes.flatMap(({ directory, path, isReadOnly }) =>
      [directory, path].map((target) => mount(directory, target, isReadOnly)),
    ),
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

/** As `LastingExecutor.addressOf`. A published port may be named by either of its numbers. */
export function addressOf(
  { container }: ProcessIdentity,
  own: ProbeTarget,
): ProbeTarget | undefined {
  if (container === undefined || container.network === 'host') return own;
  const { port } = own;
  const published = container.published?.find((one) => one.hostPort === port || one.port === port);
  // The engine's proxy takes connections also while nobody listens behind it.
  if (container.address !== undefined)
    return { host: container.address, port: published?.port ?? port };
  return published && { host: '127.0.0.1', port: published.hostPort };
}

export function containerStatusOf({ container }: ProcessIdentity): StatusUpdate['container'] {
  const { id, network = 'host', address } = container ?? {};
  return id === undefined ? undefined : { id, network, ...(address !== undefined && { address }) };
}

/** As the two containerizers of Mesos read it: to Docker's, `value` is one more argument for the entry point. */
function commandOf({ command, container }: TaskInfo): {
  argv: string[];
  entrypoint?: string | undefined;
} {
  const { shell, value, umask, arguments: rest = [] } = command!;
  const entrypoint = container?.docker?.parameters?.findLast(
    ({ key }) => key === 'entrypoint',
  )?.value;
  if (!value) return { argv: rest, entrypoint };
  if (shell) {
    const line = umask === undefined || entrypoint ? value : `umask ${umask}; ${value}`;
    return { argv: ['-c', line], entrypoint: entrypoint || '/bin/sh' };
  }
  return container?.docker === undefined
    ? { argv: rest.slice(1), entrypoint: value }
    : { argv: [value, ...rest], entrypoint };
}

function networkOf({ docker, network_infos }: Container): string {
  const network = docker === undefined ? 'USER' : (docker.network ?? 'HOST');
  return network === 'USER' ? (network_infos?.[0]?.name ?? 'host') : network.toLowerCase();
}

function publishedOf({ docker, network_infos }: Container): PublishedPort[] {
  return [...(docker?.port_mappings ?? []), ...(network_infos?.[0]?.port_mappings ?? [])].map(
    ({ host_port, container_port, protocol = 'tcp' }) => ({
      hostPort: host_port,
      port: container_port,
      protocol,
    }),
  );
}
