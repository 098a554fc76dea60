/** Gives an empty volume what the image has at its path, as Docker does for its own volumes. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { basename, isAbsolute } from 'node:path';
import { text } from 'node:stream/consumers';
import { pipeline } from 'node:stream/promises';
import type { Mount } from '#actors/ports/containers.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { closeVolume, isKnownEmpty } from '../../host/closed-volumes.ts';
import { wrapWithUser } from '../../host/user-processes.ts';
import { findProgram } from '../../linux/programs.ts';
import type { LaunchContext } from '../launch/prepared.ts';
import type { ContainerDeps } from './container.ts';
import type { EngineError } from './engine.ts';
import type { UserMode } from './image-user.ts';

type Deps = Pick<ContainerDeps, 'engine' | 'inventory'>;

/** The copies in progress, by volume id. A second service must not start on half of the content. */
const copies = new Map<string, Promise<void>>();

/** Rejects with LAUNCH_FAILED or a system error. */
export async function prepareVolumes(
  deps: Deps,
  image: string,
  userMode: UserMode,
  { mounts, user }: LaunchContext,
): Promise<void> {
  for (const mount of mounts.filter(({ volumeName }) => volumeName !== undefined)) {
    const id = basename(mount.source);
    while (copies.has(id)) await copies.get(id);
    // Docker's mode for a path that the image lacks. No image can name an owner in the sandbox.
    const mode = isAbsolute(mount.target) ? 0o755 : 0o777;
    const closed =
      userMode === 'image' && closeVolume(mount.source, { mode, mayReplace: user !== undefined });
    if (!isAbsolute(mount.target) || !isKnownEmpty(mount.source)) continue;
    const copy = closed
      ? copyByEngine(deps, image, { ...mount, source: closed })
      : copyAsAccount(deps, image, mount, user);
    copies.set(id, copy);
    await copy.finally(() => copies.delete(id));
  }
}

/** The engine copies owner, mode and content when it creates a container, and leaves them there. */
async function copyByEngine(deps: Deps, image: string, { source, target }: Mount): Promise<void> {
  const DriverConfig = { Name: 'local', Options: { type: 'none', o: 'bind', device: source } };
  const volume = { Type: 'volume', Target: target, VolumeOptions: { DriverConfig } };
  await deps.inventory.remove(await createIdle(deps, image, [volume]));
}

/** The account unpacks the content itself, so that a container that runs as it owns the files. */
async function copyAsAccount(
  deps: Deps,
  image: string,
  { source, target, volumeName }: Mount,
  user: LaunchContext['user'],
): Promise<void> {
  const id = await createIdle(deps, image, []);
  try {
    const archive = await deps.engine
      .stream(`GET /containers/${id}/archive?path=${encodeURIComponent(`${target}/.`)}`)
      .catch((error: EngineError) => (error.status === 404 ? undefined : Promise.reject(error)));
    if (archive === undefined) return;
    // Without the archive's first entry, the directory keeps its own mode.
    const options = ['--strip-components=1', '--no-same-owner', '--no-same-permissions'];
    const [program, ...args] = wrapWithUser([findProgram('tar'), '-xif', '-', ...options], user);
    const tar = spawn(program!, args, { cwd: source, env: {}, detached: true });
    const [[status], errors, interruption] = await Promise.all([
      once(tar, 'close'),
      text(tar.stderr),
      pipeline(archive, tar.stdin).catch(String),
    ]);
    if (status !== 0 || interruption)
      throw new MesozooError(
        'LAUNCH_FAILED',
        `the image's ${target} could not be copied into the volume ${volumeName}: ${errors.split('\n')[0] || interruption}`,
      );
  } finally {
    await deps.inventory.remove(id);
  }
}

/** Creates a container that is never started. */
function createIdle({ inventory }: Deps, Image: string, Mounts: readonly object[]) {
  const HostConfig = { NetworkMode: 'none', Mounts };
  return inventory.create('volume', { Image, Cmd: ['none'], Labels: inventory.labels, HostConfig });
}
