/**
 * The reservation and volume calls. They return 202, or 409 if tasks hold the resources, and throw
 * BAD_REQUEST with Mesos' message.
 */

import type { Kernel } from '#actors/master/kernel/kernel.ts';
import type { ReservationOperation } from '#actors/master/model/calls.ts';
import {
  type Conversion,
  isVolume,
  type ResourcePart,
  toMesosEntries,
} from '#actors/master/operators/reservation-manager.ts';
import { getPoolKey } from '#actors/master/scheduling/ledger/by-reservation.ts';
import type { HttpResponse } from '#actors/ports/actor.ts';
import { emptyResponse, textResponse } from '#actors/shared/http/responses.ts';
import type { AgentId } from '#protocol/core/ids.ts';
import { parseRequest } from '#protocol/core/validation.ts';
import type { Mesos } from '#protocol/mesos/messages.ts';
import { formatMesosResources } from '#protocol/mesos/resource-format.ts';
import { fromMesos, getReservation, mesosResources } from '#protocol/resources/mesos-resources.ts';
import {
  addResources,
  contains,
  isNothing,
  NOTHING,
  type Resources,
  subtractResources,
} from '#protocol/resources/resources.ts';
import { validateReservationOperation } from '../validation/reservations.ts';
import { validateResources, validateResourceUsage } from '../validation/resources.ts';
import { formatAgentPid } from '../views/agents.ts';
import { isRegistered, type RegisteredAgent } from '../views/snapshot.ts';
import { reject, withErrorPrefix } from './errors.ts';

type Entries = readonly Mesos<'Resource'>[];

/**
 * `principal` is the authenticated principal. With `source`, moves resources from one reservation
 * to another.
 */
export function reserve(
  kernel: Kernel,
  call: Mesos<'master.Call.ReserveResources'>,
  principal?: string,
) {
  return convert(kernel, 'RESERVE', call, () => {
    const to = read(call.resources, 'RESERVE', principal);
    const from = call.source === undefined ? to.map(unreserved) : read(call.source);
    const volume = from.find(isVolume);
    if (volume) reject(`A persistent volume ${formatPart(volume)} must already be reserved`);
    const isSame = (part: ResourcePart, other?: ResourcePart) =>
      other &&
      contains(part.resources, other.resources) &&
      contains(other.resources, part.resources);
    if (from.length !== to.length || !from.every((part, index) => isSame(part, to[index])))
      reject("'source' and 'resources' must be the same but for their reservations");
    return { from, to };
  });
}

export function unreserve(kernel: Kernel, call: Mesos<'master.Call.UnreserveResources'>) {
  return convert(kernel, 'UNRESERVE', call, () => {
    const from = read(call.resources, 'UNRESERVE');
    return { from, to: from.map(unreserved) };
  });
}

export function createVolumes(
  kernel: Kernel,
  call: Mesos<'master.Call.CreateVolumes'>,
  principal?: string,
) {
  return convert(kernel, 'CREATE', call, ({ id }) => {
    const to = read(call.volumes, 'CREATE', principal);
    for (const { reservation } of to) {
      const name = reservation!.volume!.persistence.id;
      if (kernel.volumes.find(id, reservation!.role, name))
        reject(`Persistence ID '${name}' is not unique`);
    }
    return { from: to.map(plainDisk), to };
  });
}

export function destroyVolumes(kernel: Kernel, call: Mesos<'master.Call.DestroyVolumes'>) {
  return convert(kernel, 'DESTROY', call, ({ id, attempts }) => {
    const from = read(call.volumes, 'DESTROY');
    const keys = from.map(getPoolKey);
    if (!keys.every((key) => kernel.ledger.reservations.on(id).has(key)))
      reject('Persistent volumes not found');
    for (const { allocations } of attempts.values())
      if (allocations.some(({ pool }) => keys.includes(getPoolKey(pool))))
        reject('Persistent volumes in use');
    return { from, to: from.map(plainDisk) };
  });
}

export function growVolume(kernel: Kernel, call: Mesos<'master.Call.GrowVolume'>) {
  return convert(kernel, 'GROW_VOLUME', call, () => {
    const [volume, [addition]] = [readVolume(call.volume), read([call.addition])];
    if (!addition) reject("The size of 'GrowVolume.addition' field must be greater than zero");
    if (call.addition.name !== 'disk' || getPoolKey(addition) !== getPoolKey(plainDisk(volume)))
      reject("Incompatible resources in 'GrowVolume.volume' and 'GrowVolume.addition' fields");
    const grown = resized(volume, addResources(volume.resources, addition.resources));
    return { from: [volume, addition], to: [grown] };
  });
}

export function shrinkVolume(kernel: Kernel, call: Mesos<'master.Call.ShrinkVolume'>) {
  return convert(kernel, 'SHRINK_VOLUME', call, () => {
    const volume = readVolume(call.volume);
    const left = subtractResources(volume.resources, { ...NOTHING, disk: call.subtract.value });
    const freed = subtractResources(volume.resources, left);
    if (freed.disk <= 0) reject("Value of 'ShrinkVolume.subtract' must be greater than zero");
    if (left.disk <= 0)
      reject(
        "Value of 'ShrinkVolume.subtract' must be smaller than the size of 'ShrinkVolume.volume'",
      );
    return {
      from: [volume],
      to: [resized(volume, left), { ...plainDisk(volume), resources: freed }],
    };
  });
}

function convert(
  { agents, reservationManager }: Kernel,
  type: Mesos<'Offer.Operation.Type'>,
  call: { readonly agent_id?: Mesos<'AgentID'> },
  buildConversion: (agent: RegisteredAgent) => Conversion,
): HttpResponse {
  const agent = agents.get(call.agent_id?.value as AgentId);
  if (!isRegistered(agent)) reject('No agent found with specified ID');
  const isUndone = type === 'UNRESERVE' || type === 'DESTROY';
  const where = isUndone
    ? ''
    : ` on agent ${agent.id} at ${formatAgentPid(agent)} (${agent.info.machineName})`;
  const shortage = withErrorPrefix(`Invalid ${type} operation${where}`, () =>
    reservationManager.convert(agent, buildConversion(agent)),
  );
  if (shortage === undefined) return emptyResponse(202);
  const { free, wanted } = shortage;
  return textResponse(
    409,
    `${formatMesosResources(free)} does not contain ${formatMesosResources(wanted)}`,
  );
}

/** Validates and converts resources. With `type`, also applies the rules of that operation. */
function read(
  resources: Entries = [],
  type?: ReservationOperation['type'],
  principal?: string,
): readonly ResourcePart[] {
  const error = validateResources(resources) ?? validateResourceUsage(resources);
  if (error !== undefined) reject(`Invalid resources: ${error}`);
  const entries = parseRequest(mesosResources, resources);
  const ruleError = type && validateReservationOperation(type, entries, { principal });
  if (ruleError !== undefined) reject(ruleError);
  return entries
    .map((entry) => ({ reservation: getReservation(entry), resources: fromMesos([entry]) }))
    .filter((part) => !isNothing(part.resources));
}

/** Parses a reference to an existing volume. */
function readVolume(volume: Mesos<'Resource'>): ResourcePart {
  return read([volume], 'DESTROY')[0]!;
}

function unreserved({ resources }: ResourcePart): ResourcePart {
  return { reservation: undefined, resources };
}

function plainDisk({ reservation, resources }: ResourcePart): ResourcePart {
  return { reservation: { ...reservation!, volume: undefined }, resources };
}

function resized({ reservation }: ResourcePart, resources: Resources): ResourcePart {
  const volume = { ...reservation!.volume!, sizeMiB: resources.disk };
  return { reservation: { ...reservation!, volume }, resources };
}

function formatPart(part: ResourcePart): string {
  return formatMesosResources(toMesosEntries([part]));
}
