/** The advice for a lost or stranded volume. */

import type { Problem } from '#protocol/cluster/problems.ts';
import type { VolumeView } from '#protocol/cluster/volume-api.ts';
import { formatVolumeName, UNLIMITED_SIZE } from '#protocol/cluster/volume-usage.ts';
import type { LostVolume, Volume } from '../scheduling/ledger/reservations.ts';

/**
 * Says how the volume was lost, and how to restore it. `current` has its name now. Every
 * command has the qualified name, so that it means the same volume for the owner and an operator.
 */
export function describeLoss(
  lost: LostVolume,
  view: VolumeView,
  current: Volume | undefined,
  isWanted: boolean,
): Problem {
  const { cause, agentId, id, sizeMiB, owner } = lost;
  const name = view.qualifiedName!;
  const how = {
    agentGone: `its agent ${agentId} is gone`,
    directoryMissing: `its directory volumes/${id} is missing on ${agentId}`,
    removed: 'it was removed',
  }[cause];
  const size = sizeMiB === UNLIMITED_SIZE ? 'unlimited' : `${sizeMiB}M`;
  const steps = [
    ...(current ? [] : [`create ${name} --size ${size}`]),
    `fill ${name} < BACKUP.tar`,
    `accept ${name}`,
  ].map((step) => `"mesozoo volume ${step}"`);
  // The target of a move was lost, and the copy on its source counts again.
  const hasOldCopy = current?.move?.state === 'failed' && current.move.spareId === id;
  const withoutData =
    isWanted || current
      ? `to start without the data, run "mesozoo volume accept ${name} --empty"`
      : `no instance needs it now, so to forget it, run "mesozoo volume rm ${name}"`;
  return {
    code: 'VOLUME_LOST',
    severity: 'warning',
    object: `volume/${formatVolumeName(view)}`,
    owner,
    message: `the volume ${formatVolumeName(view)} is lost, because ${how}`,
    remedy: hasOldCopy
      ? `to continue with its data from before the move, run "mesozoo volume accept ${name}"`
      : `to restore it, run ${steps.join(', then ')}; ${withoutData}`,
  };
}

export function describeStranded(view: VolumeView): Problem {
  const { id, owner, agentId, hostname } = view;
  return {
    code: 'VOLUME_STRANDED',
    severity: 'warning',
    object: `volume/${formatVolumeName(view)}`,
    owner,
    message: `the volume ${formatVolumeName(view)} is on the agent ${agentId} of ${hostname}, which is away, and which no host of the cluster runs`,
    remedy: `start that agent; or save volumes/${id} from its data directory, and run "mesozoo agent gone ${agentId} --lose-volumes"`,
  };
}
