/** Handles `mz.volume.accept`, which lets a service continue after the loss of its volume. */

import type { z } from 'zod';
import type { VolumeView, volumeRequests } from '#protocol/cluster/volume-api.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import type { AgentId } from '#protocol/core/ids.ts';
import type { Caller } from '../../shared/auth/caller.ts';
import type { RequestContext } from '../../shared/scheduler/handlers.ts';
import type { VolumeController, VolumeControllerDeps } from './volume-controller.ts';

export interface AcceptanceDeps
  extends Pick<VolumeControllerDeps, 'ledger' | 'agents' | 'volumes'> {
  readonly relay: {
    probeVolume(
      agentId: AgentId,
      volumeId: string,
      respond: (hasFiles: boolean) => void,
      refuse: () => void,
    ): void;
  };
  readonly volumeController: VolumeController;
}

type Request = z.output<typeof volumeRequests.accept>;

/**
 * Changes nothing if the volume is not lost. Fails with NO_VOLUME, NO_AGENT, NOT_ALLOWED,
 * VOLUME_IN_USE or VOLUME_EMPTY.
 */
export function acceptVolume(
  deps: AcceptanceDeps,
  request: Request,
  { caller, respond, refuse }: RequestContext<VolumeView>,
): void {
  const { ledger, relay, volumeController } = deps;
  const { volume, current } = checkAcceptance(deps, request, caller);
  const view = volumeController.toView(current ?? volume);
  if (request.empty || ledger.reservations.getLostVolume(volume.name) === undefined) {
    ledger.reservations.removeLostVolume(volume.name);
    respond(view);
    return;
  }
  if (current === undefined) throw refuseEmpty(view, 'does not exist');
  // Only the directory tells: a task may have run there and failed, and the usage is seconds old.
  const onProbed = (hasFiles: boolean) => {
    // The volume may have been removed or replaced while the agent looked.
    const isSame = ledger.reservations.getNamedVolume(volume.name)?.id === current.id;
    if (!hasFiles || !isSame) return refuse(refuseEmpty(view, 'is empty'));
    // Someone may have restored the directory by hand. No launch may create it anew from now on.
    ledger.reservations.updateVolume(current, { wasUsed: true });
    ledger.reservations.removeLostVolume(volume.name);
    respond(volumeController.toView(current));
  };
  relay.probeVolume(current.agentId, current.id, onProbed, () =>
    refuse(refuseEmpty(view, `may be empty (${current.agentId} has not answered)`)),
  );
}

/** `current` is the volume that has the name now, if any. */
function checkAcceptance(deps: AcceptanceDeps, { name }: Request, caller: Caller) {
  const { ledger, agents, volumes, volumeController } = deps;
  const volume = volumeController.resolveManaged(name, caller, true);
  const current = ledger.reservations.getNamedVolume(volume.name);
  if (current !== undefined && !agents.isActive(current.agentId))
    throw new MesozooError(
      'NO_AGENT',
      `the volume "${name}" is on ${current.agentId}, which is away: wait for the agent, or if it will not return, run "mesozoo agent gone ${current.agentId} --lose-volumes" first`,
    );
  const scopes = new Set(volumes.listClaims(volume).map(({ scope }) => scope));
  if (current === undefined && scopes.has('external') && !scopes.has('application'))
    throw new MesozooError(
      'NO_VOLUME',
      `a service does not create its shared volume "${name}": run "mesozoo volume create ${name}" first`,
    );
  const isLost = ledger.reservations.getLostVolume(volume.name) !== undefined;
  const task = isLost && current && volumes.findBatchUser(current);
  if (task)
    throw new MesozooError(
      'VOLUME_IN_USE',
      `the task ${task} may still be filling the volume "${name}": wait for its end, or kill it`,
    );
  return { volume, current };
}

/** `finding` says why the volume cannot be taken to have data, such as "is empty". */
function refuseEmpty({ qualifiedName: name }: VolumeView, finding: string): MesozooError {
  return new MesozooError(
    'VOLUME_EMPTY',
    `the volume ${name} ${finding}, so its service would start without its data: restore it as "mesozoo status" says, or if you mean that, run "mesozoo volume accept ${name} --empty"`,
  );
}
