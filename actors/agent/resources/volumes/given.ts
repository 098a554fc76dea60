/** What its volumes mean for a task: which directories it is given, and where it sees them. */
import { createHash } from 'node:crypto';
import type { Membership, OrderedVolume } from '../../../../protocol/agents/orders.ts';
import { type ContainerVolume, imageOf } from '../../../../protocol/tasks/spec/container-info.ts';
import { type OrderedTask, withVariables } from '../../launch/task-process.ts';

export interface GivenVolume {
  readonly id: string;
  readonly name: string;
  /** On the machine. */
  readonly directory: string;
  /** For the task: below its sandbox, or from "/" on. */
  readonly path: string;
  /** Undefined for a shared directory. */
  readonly sizeMiB?: number;
  readonly isReadOnly?: boolean;
}

/** Of the directories that tasks of one default executor share, which go with the last of them. No volume's id has a dot. */
export const SHARED_PREFIX = 'shared.';

export function withVolumes(
  task: OrderedTask,
  ordered: readonly OrderedVolume[],
  pathOf: (id: string) => string,
): OrderedTask {
  const { info, membership } = task;
  const byPath = new Map<string, Omit<GivenVolume, 'directory'>>(
    ordered.map((one) => [one.path, one]),
  );
  const mounts: ContainerVolume[] = [];
  for (const mount of info.container?.volumes ?? []) {
    const shared = membership && sharedBy(membership, mount, ordered);
    if (shared === undefined) mounts.push(mount);
    else byPath.set(shared.path, shared);
  }
  if (byPath.size === 0) return task;
  const volumes = Array.from(byPath.values(), (one) => ({ ...one, directory: pathOf(one.id) }));
  const container = { ...info.container, volumes: mounts.length > 0 ? mounts : undefined };
  // A link can do neither.
  const needsView = volumes.some(({ path, isReadOnly }) => path.startsWith('/') || isReadOnly);
  if (needsView && imageOf(container) === undefined) container.sandbox ??= {};
  // What is left of `disk` bounds the sandbox.
  const resources = info.resources.filter(({ disk }) => !disk);
  const variables = Object.fromEntries(
    volumes.map(({ name, directory }) => [variableOf(name), directory]),
  );
  return { ...task, volumes, info: withVariables({ ...info, container, resources }, variables) };
}

/** A path in the sandbox of the default executor, which has none here: one of its volumes, or a directory for the purpose. */
function sharedBy(
  { executor }: Membership,
  { source, container_path: path, mode }: ContainerVolume,
  ordered: readonly OrderedVolume[],
): Omit<GivenVolume, 'directory'> | undefined {
  if (source?.type !== 'SANDBOX_PATH' || source.sandbox_path.type !== 'PARENT') return undefined;
  const name = source.sandbox_path.path;
  const hash = createHash('sha256').update(`${executor} ${name}`).digest('hex').slice(0, 32);
  const volume = ordered.findLast((one) => one.path === name) ?? { id: SHARED_PREFIX + hash, name };
  return { ...volume, path, isReadOnly: mode === 'RO' };
}

function variableOf(name: string): string {
  return `MESOZOO_VOLUME_${name.replace(/[^A-Za-z0-9]/g, '_').toUpperCase()}`;
}
