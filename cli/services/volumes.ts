/** Lists volumes, and deletes those of an application. */
import type { VolumeView } from '#protocol/cluster/volume-api.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { limits } from '#protocol/core/limits.ts';
import { readAllPages } from '#runtime/nats/pages.ts';
import type { Context } from '../core/context.ts';
import { formatDeletion } from '../format/volumes.ts';
import { formatMessage } from './format.ts';
import { send } from './requests.ts';

export interface EmptyVolumesOptions {
  /** New services may start with empty volumes, although data that seems to be theirs exists. */
  readonly emptyVolumes?: boolean | undefined;
}

export const START_EMPTY: string = 'To start with empty volumes, pass --empty-volumes';

/** Returns the existing and the lost volumes of all users. */
export async function listVolumes({ connection }: Context): Promise<readonly VolumeView[]> {
  return (await readAllPages(connection, 'volume.list', { limit: limits.listPage })).volumes;
}

/** Like `listVolumes`, for one user: by default the caller. */
export async function listOwnVolumes(context: Context, owner?: string): Promise<VolumeView[]> {
  const name = owner ?? (await send(context, 'user.get', {})).name;
  return (await listVolumes(context)).filter((one) => one.owner === name && !one.role);
}

/** Returns the volumes that are deleted, and reports those that are in use. */
export async function deleteVolumes(
  context: Context,
  volumes: readonly VolumeView[],
): Promise<VolumeView[]> {
  const deleted: VolumeView[] = [];
  for (const volume of volumes) {
    try {
      // An id is never reused, so a repeated request cannot delete another volume.
      await send(context, 'volume.remove', { name: volume.id }, { idempotent: true });
    } catch (error) {
      if (!(error instanceof MesozooError)) throw error;
      if (error.code === 'VOLUME_IN_USE') {
        context.report(`mesozoo: ${volume.name} is kept, since ${formatMessage(error.message)}`);
        continue;
      }
      if (error.code !== 'NO_VOLUME') throw error;
    }
    deleted.push(volume);
    if (!context.json) context.print(formatDeletion(volume));
  }
  return deleted;
}
