/** Handles `mz.volume.move` and `mz.volume.cancelMove`. A refused request changes nothing. */

import type { z } from 'zod';
import { getAgentName } from '#protocol/agents/agent-ids.ts';
import { parseQualifiedName } from '#protocol/auth/owned-names.ts';
import type { VolumeView, volumeRequests } from '#protocol/cluster/volume-api.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import type { AgentId } from '#protocol/core/ids.ts';
import { DEFAULT_ROLE } from '#protocol/resources/role-names.ts';
import type { Caller } from '../../shared/auth/caller.ts';
import type { UserStore } from '../auth/user-store.ts';
import type { OfferManager } from '../offers/offer-manager.ts';
import type { Ledger } from '../scheduling/ledger/ledger.ts';
import type { Volume } from '../scheduling/ledger/reservations.ts';
import type { AgentRegistry } from '../state/agent-registry.ts';
import type { MoveStore } from './move-store.ts';
import type { VolumeController } from './volume-controller.ts';
import type { VolumeManager } from './volume-manager.ts';

export interface MoveRequestDeps {
  readonly users: Pick<UserStore, 'getHolder'>;
  readonly ledger: Ledger;
  readonly agents: AgentRegistry;
  readonly offers: OfferManager;
  readonly volumes: VolumeManager;
  readonly moves: MoveStore;
  readonly volumeController: VolumeController;
}

type Request<Name extends keyof typeof volumeRequests> = z.output<(typeof volumeRequests)[Name]>;

/**
 * Changes nothing if the volume is on the agent, or on its way there. Throws NO_VOLUME, NOT_ALLOWED,
 * BAD_REQUEST, VOLUME_IN_USE, NO_AGENT or NO_SPACE_FOR_VOLUME.
 */
export function startMove(
  deps: MoveRequestDeps,
  { name, agentId }: Request<'move'>,
  caller: Caller,
): VolumeView {
  const { ledger, offers, volumes, moves, volumeController } = deps;
  const toAgentId = agentId as AgentId;
  const volume = volumeController.resolveManaged(name, caller, true);
  if (volume.role !== DEFAULT_ROLE)
    throw new MesozooError(
      'BAD_REQUEST',
      `the volume "${name}" belongs to a framework, which places its data itself`,
    );
  requireNotLost(deps, volume);
  const destination = moves.get(volume.move?.id) ? volume.move!.toAgentId : volume.agentId;
  if (destination === toAgentId) return volumeController.toView(volume);

  const { owner, agentId: fromAgentId } = volume;
  const own = { names: [parseQualifiedName(volume.name).name], owner, fromAgentId, toAgentId };
  const services = volumes.services?.listener;
  const names = services?.listTiedVolumes(own) ?? own.names;
  const group = names.map((one) => volumes.findNamed(one, owner)!);
  for (const one of group) requireMovable(deps, one);
  requireRoom(deps, group, toAgentId);
  const refusal = services?.findMoveRefusal({ ...own, names });
  if (refusal !== undefined) throw new MesozooError('BAD_REQUEST', refusal);

  // An earlier move may still wait for its instances, perhaps because they cannot run there.
  for (const one of group) {
    const earlier = moves.get(one.move?.id);
    if (earlier !== undefined) moves.send(earlier, 'MOVED_AGAIN');
  }
  offers.rescindOfAgent(toAgentId);
  moves.start(group, toAgentId, ledger.get(toAgentId)!.agent!.hostname);
  return volumeController.toView(ledger.reservations.getNamedVolume(volume.name)!);
}

/** Changes nothing if the volume does not move. Throws NO_VOLUME, NOT_ALLOWED or BAD_REQUEST. */
export function cancelMove(
  { ledger, moves, volumeController }: MoveRequestDeps,
  { name }: Request<'cancelMove'>,
  caller: Caller,
): VolumeView {
  const volume = volumeController.resolveManaged(name, caller);
  const move = moves.get(volume.move?.id);
  if (move === undefined) return volumeController.toView(volume);
  const { state, fromAgentId, toAgentId } = moves.getRecord(move);
  if (state === 'starting')
    throw new MesozooError(
      'BAD_REQUEST',
      `the volume "${name}" is on ${getAgentName(toAgentId)} already, and may have new data there: move it back with "mesozoo volume move ${name} --to ${getAgentName(fromAgentId)}"`,
    );
  moves.send(move, 'CANCELLED');
  return volumeController.toView(ledger.reservations.getNamedVolume(volume.name)!);
}

function requireNotLost({ ledger }: MoveRequestDeps, volume: Volume): void {
  if (ledger.reservations.getLostVolume(volume.name) === undefined) return;
  throw new MesozooError(
    'NO_VOLUME',
    `the volume ${parseQualifiedName(volume.name).name} is lost, and cannot move: see "mesozoo status"`,
  );
}

function requireMovable(deps: MoveRequestDeps, volume: Volume): void {
  const subject = `the volume ${parseQualifiedName(volume.name).name}`;
  const { move, agentId } = volume;
  requireNotLost(deps, volume);
  if (deps.moves.get(move?.id) && move!.state !== 'starting')
    throw new MesozooError(
      'VOLUME_IN_USE',
      `${subject} is moving to ${getAgentName(move!.toAgentId)}: wait for that move, or end it with --cancel`,
    );
  if (!deps.agents.isActive(agentId))
    throw new MesozooError(
      'NO_AGENT',
      `${subject} is on ${getAgentName(agentId)}, which is away: start that agent first`,
    );
}

/** Checks the allocatable disk. Only the target can tell its real free space, and does so next. */
function requireRoom(deps: MoveRequestDeps, group: readonly Volume[], toAgentId: AgentId): void {
  const { users, volumes, moves, volumeController } = deps;
  const target = getAgentName(toAgentId);
  const freeMiB = volumeController.countFreeDisk().get(toAgentId);
  if (freeMiB === undefined)
    throw new MesozooError(
      'NO_AGENT',
      `${target} takes no tasks, because it is unknown, away, drained or unhealthy: see "mesozoo agent ls"`,
    );
  const incoming = moves
    .all()
    .flatMap((move) => moves.listVolumes(move))
    .filter(({ agentId, move }) => move.toAgentId === toAgentId && agentId !== toAgentId);
  const count = group.length + incoming.length;
  const refusal = volumes.findRefusal(toAgentId, users.getHolder(group[0]!.owner), count);
  if (refusal !== undefined) throw refusal;
  // A volume that returns takes over the reservation of its old copy.
  const neededMiB = group
    .filter(({ move }) => move?.state !== 'starting' || move.fromAgentId !== toAgentId)
    .reduce((sum, { sizeMiB }) => sum + sizeMiB, 0);
  if (neededMiB > freeMiB)
    throw new MesozooError(
      'NO_SPACE_FOR_VOLUME',
      `the move needs ${neededMiB} MiB of disk, and ${target} has ${freeMiB} unallocated: remove a volume there, or choose another host`,
    );
}
