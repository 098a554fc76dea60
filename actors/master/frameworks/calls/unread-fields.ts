/**
 * The fields of Mesos' `TaskInfo` and `ExecutorInfo` that a launch cannot obey. Our schemas drop the
 * fields that they lack, so the task would run without them: for example, with every capability.
 * Each such field is therefore refused, unless the test lists it as a preference, which changes no
 * result. The test compares both lists with Mesos' messages.
 */

import { MIB } from '#protocol/core/units.ts';
import { getImage } from '#protocol/tasks/spec/container-info.ts';
import type { TaskInfo } from '#protocol/tasks/spec/task-info.ts';

/** What tasks and executors have in common. */
type Launched = Pick<TaskInfo, 'command' | 'container'>;

interface Refusal {
  /** The cause and the remedy. */
  readonly text: string;
  /** Whether the value asks for what the task gets anyway. */
  isMet?(value: unknown, launched: Launched): boolean;
}

const hasImage = ({ container }: Launched) => getImage(container) !== undefined;
/** A container and a sandbox both have their own pid and IPC namespaces. */
const isIsolated = (launched: Launched) => {
  const { sandbox, hostname, volumes = [] } = launched.container ?? {};
  return hasImage(launched) || (sandbox ?? hostname ?? volumes[0]) !== undefined;
};

const CAPABILITIES =
  'run an image with the docker parameters cap-drop and cap-add, or run as an account other than root';
const NAMESPACES =
  'a task has its own namespaces exactly if it has an image or bubblewrap isolation; the docker parameters pid and ipc share those of the host';
const REGISTRY_LOGIN: Refusal = { text: 'the agent pulls images: run docker login on its host' };
const VOLUME_SOURCE: Refusal = {
  text: 'a volume is a path on the host or in the sandbox, or a Docker volume: use one of those',
};

/** Below the command of a check. */
const checkCommandFields: Readonly<Record<string, Refusal>> = {
  uris: { text: "a check fetches nothing: add the files to the task's uris" },
  user: {
    text: "a check runs under its task's account: remove the field",
    isMet: (user, { command }) => user === command?.user,
  },
  'environment.variables.secret': { text: 'secrets are not supported: give a value' },
};

/** By path, without the indices of lists. An empty string or list counts as absent. */
export const REFUSED_FIELDS: Readonly<Record<string, Refusal>> = {
  'container.linux_info.capability_info': { text: CAPABILITIES },
  'container.linux_info.bounding_capabilities': { text: CAPABILITIES },
  'container.linux_info.effective_capabilities': {
    text: CAPABILITIES,
    // mesos-compose repeats its parameters in this field. In Mesos, too, only they count for Docker.
    isMet: (_, { container }) =>
      container?.docker?.image !== undefined &&
      container.docker.parameters?.some(({ key }) => key.startsWith('cap-')) === true,
  },
  'container.linux_info.seccomp.profile_name': {
    text: 'agents have no named profiles: run an image with the docker parameter security-opt',
  },
  'container.linux_info.seccomp.unconfined': {
    text: 'use the docker parameter security-opt, with seccomp=unconfined',
    isMet: (isUnconfined, launched) => !isUnconfined || !hasImage(launched),
  },
  'container.linux_info.share_pid_namespace': {
    text: NAMESPACES,
    isMet: (isShared, launched) => isShared === !isIsolated(launched),
  },
  'container.linux_info.ipc_mode': {
    text: NAMESPACES,
    isMet: (mode, launched) => mode !== (isIsolated(launched) ? 'SHARE_PARENT' : 'PRIVATE'),
  },
  'container.linux_info.shm_size': { text: 'run an image with the docker parameter shm-size' },
  'container.docker.volume_driver': { text: 'use the docker parameter volume-driver' },
  'container.mesos.image.appc': { text: 'only Docker images run: use image.docker' },
  'container.mesos.image.docker.credential': REGISTRY_LOGIN,
  'container.mesos.image.docker.config': REGISTRY_LOGIN,
  'container.volumes.image': VOLUME_SOURCE,
  'container.volumes.source.secret': VOLUME_SOURCE,
  'container.volumes.source.csi_volume': VOLUME_SOURCE,
  'container.volumes.source.host_path.mount_propagation.mode': {
    text: 'run an image with the docker parameter volume, such as /mnt:/mnt:rslave',
    isMet: (mode) => mode === 'UNKNOWN',
  },
  'container.network_infos.ip_addresses.ip_address': {
    text: 'the network assigns addresses: remove the field, or use the docker parameter ip',
  },
  'container.network_infos.ip_addresses.protocol': {
    text: "the network's settings decide on IPv6: remove the field",
    isMet: (protocol) => protocol === 'IPv4',
  },
  'container.network_infos.groups': {
    text: 'there are no network groups: give each group a Docker network of its own',
  },
  'health_check.http.statuses': {
    text: 'every status from 200 to 399 is healthy: remove the field, or use a COMMAND check',
  },
  'resources.set': { text: 'resources are scalars or ranges: remove the field' },
  'resources.provider_id': { text: 'there are no resource providers: remove the field' },
  ...prefixPaths('resources.disk.volume', {
    host_path: VOLUME_SOURCE,
    image: VOLUME_SOURCE,
    source: VOLUME_SOURCE,
  }),
  ...prefixPaths('health_check.command', checkCommandFields),
  ...prefixPaths('check.command.command', checkCommandFields),
};

const refusals = Object.entries(REFUSED_FIELDS).map(
  ([path, refusal]) => [path.split('.'), refusal] as const,
);

/**
 * Returns the first field that would have no effect, with cause and remedy. `input` is the task or
 * executor as it was received, and `launched` the same after parsing.
 */
export function findUnreadField(input: unknown, launched: Launched): string | undefined {
  for (const [path, { text, isMet }] of refusals)
    if (listValues(input, path).some((value) => !isMet?.(value, launched)))
      return `${path.join('.')} is not supported: ${text}`;
  return findUnreadCombination(launched);
}

/** Fields of our schemas that have no effect with certain values, or beside certain others. */
function findUnreadCombination(launched: Launched): string | undefined {
  const { docker, sandbox, rlimit_info } = launched.container ?? {};
  for (const { type, soft, hard = soft } of rlimit_info?.rlimits ?? []) {
    if (soft !== undefined && soft !== hard)
      return `container.rlimit_info is not supported with different soft and hard limits: give ${type} one value for both`;
    if (type !== 'RLMT_NOFILE' && hard !== undefined && hard < MIB)
      return `container.rlimit_info is not supported with less than 1 MiB: raise ${type} to ${MIB}`;
  }
  if (hasImage(launched))
    return sandbox?.network === 'NONE'
      ? 'container.sandbox.network is not supported with an image: use docker.network'
      : undefined;
  // Some frameworks send these two with every task. Without an image, no network or volume uses them.
  const unused = docker?.parameters?.find(({ key }) => !/-alias$|^volume-driver$/.test(key));
  return (
    unused &&
    `container.docker.parameters is not supported without an image: name one, or remove ${unused.key}`
  );
}

/** A default executor has no process, and its tasks inherit nothing from its container. */
export function findUnreadByDefaultExecutor({ container }: Launched): string | undefined {
  const paths =
    'docker.image mesos.image sandbox hostname volumes rlimit_info.rlimits network_infos.name network_infos.port_mappings';
  const path = paths.split(' ').find((one) => listValues(container, one.split('.')).length > 0);
  return (
    path &&
    `container.${path} is not supported for a DEFAULT executor: give it to each task of the group`
  );
}

/** A custom executor's tasks run in its process, whose memory limit is the sum of their `mem`. */
export function findUnreadByCustomExecutor({ limits }: TaskInfo): string | undefined {
  const name = (['cpus', 'processes'] as const).find(
    (one) => typeof limits?.[one]?.value === 'number',
  );
  return (
    name &&
    `limits.${name} is not supported for a task of a CUSTOM executor: remove it, or launch the task with a command`
  );
}

function listValues(value: unknown, path: readonly string[], depth = 0): unknown[] {
  if (value === undefined || value === null || value === '') return [];
  if (Array.isArray(value)) return value.flatMap((item) => listValues(item, path, depth));
  if (depth === path.length) return [value];
  return listValues((value as Record<string, unknown>)[path[depth]!], path, depth + 1);
}

function prefixPaths(prefix: string, fields: Readonly<Record<string, Refusal>>) {
  return Object.fromEntries(
    Object.entries(fields).map(([path, refusal]) => [`${prefix}.${path}`, refusal]),
  );
}
