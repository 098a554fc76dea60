/** Resolves a task's volumes to host directories and to the paths at which the task sees them. */

import { createHash } from 'node:crypto';
import type { LaunchVolume, Membership } from '#protocol/agents/messages.ts';
import { toVolumeVariable } from '#protocol/resources/volumes.ts';
import { type ContainerVolume, getImage } from '#protocol/tasks/spec/container-info.ts';
import { withVariables } from '../launch/launch-spec.ts';
import type { AssignedTask, AssignedVolume } from '../model/task.ts';

/**
 * The id prefix of directories that the tasks of one default executor share, and that are removed
 * after the last of them. No volume id contains a dot.
 */
export const SHARED_PREFIX = 'shared.';

export function withVolumes(
  task: AssignedTask,
  requested: readonly LaunchVolume[],
  getPath: (id: string) => string,
): AssignedTask {
  const { info, membership } = task;
  const byPath = new Map<string, Omit<AssignedVolume, 'directory'>>(
    requested.map((one) => [one.path, one]),
  );
  const mounts: ContainerVolume[] = [];
  for (const mount of info.container?.volumes ?? []) {
    const shared = membership && resolveSharedVolume(membership, mount, requested);
    if (shared === undefined) mounts.push(mount);
    else byPath.set(shared.path, shared);
  }
  if (byPath.size === 0) return task;
  const volumes = Array.from(byPath.values(), (one) => ({ ...one, directory: getPath(one.id) }));
  const container = { ...info.container, volumes: mounts.length > 0 ? mounts : undefined };
  // A symbolic link can be neither read-only nor at an absolute path, so these need a mount
  // namespace.
  const needsView = volumes.some(({ path, isReadOnly }) => path.startsWith('/') || isReadOnly);
  if (needsView && getImage(container) === undefined) container.sandbox ??= {};
  // The remaining `disk` limits the sandbox.
  const resources = info.resources.filter(({ disk }) => !disk);
  const variables = Object.fromEntries(
    volumes.map(({ name, directory }) => [toVolumeVariable(name), directory]),
  );
  return { ...task, volumes, info: withVariables({ ...info, container, resources }, variables) };
}

/**
 * Resolves a path in the default executor's sandbox, which does not exist here, to one of its
 * volumes or to a shared directory.
 */
function resolveSharedVolume(
  { executor }: Membership,
  { source, container_path: path, mode }: ContainerVolume,
  requested: readonly LaunchVolume[],
): Omit<AssignedVolume, 'directory'> | undefined {
  if (source?.type !== 'SANDBOX_PATH' || source.sandbox_path.type !== 'PARENT') return undefined;
  const name = source.sandbox_path.path;
  const hash = createHash('sha256').update(`${executor} ${name}`).digest('hex').slice(0, 32);
  const volume = requested.findLast((one) => one.path === name) ?? {
    id: SHARED_PREFIX + hash,
    name,
  };
  return { ...volume, path, isReadOnly: mode === 'RO' };
}
