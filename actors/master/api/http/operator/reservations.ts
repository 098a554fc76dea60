/** Reservations and volumes: 202, or 409 where tasks hold what is needed. Each throws BAD_REQUEST with Mesos' text. */

import type { AgentId } from '../../../../../protocol/core/ids.ts';
import type { Mesos } from '../../../../../protocol/mesos/messages.ts';
import { resourcesText } from '../../../../../protocol/mesos/resource-forms.ts';
import {
  fromMesos,
  mesosResources,
  reservationOf,
} from '../../../../../protocol/resources/entries.ts';
import {
  addResources,
  contains,
  isNothing,
  NOTHING,
  type Resources,
  subtractResources,
} from '../../../../../protocol/resources/resources.ts';
import type { HttpAnswer } from '../../../../ports/actor.ts';
import { emptyAnswer, textAnswer } from '../../../../shared/http/answers.ts';
import { keyOf, type Reserving } from '../../../frameworks/calls/reserving.ts';
import type { Kernel } from '../../../leadership/kernel.ts';
import {
  type Conversion,
  entriesOf,
  isVolume,
  type Part,
} from '../../../operators/reservation-keeper.ts';
import { reservingProblem } from '../scheduler/reserving-problems.ts';
import { formProblem, useProblem } from '../scheduler/resource-problems.ts';
import { pidOf } from '../views/agents.ts';
import { isRegistered, type RegisteredAgent } from '../views/snapshot.ts';
import { checked, prefixed, refuse } from './refusals.ts';

type Entries = readonly Mesos<'Resource'>[];

/** `principal`: of who asks. With `source` what is reserved goes to another reservation. */
export function reserve(
  kernel: Kernel,
  call: Mesos<'master.Call.ReserveResources'>,
  principal?: string,
) {
  return convert(kernel, 'RESERVE', call, () => {
    const to = read(call.resources, 'RESERVE', principal);
    const from = call.source === undefined ? to.map(unreserved) : read(call.source);
    const volume = from.find(isVolume);
    if (volume) refuse(`A persistent volume ${textOf(volume)} must already be reserved`);
    const isSame = (part: Part, other?: Part) =>
      other &&
      contains(part.resources, other.resources) &&
      contains(other.resources, part.resources);
    if (from.length !== to.length || !from.every((part, index) => isSame(part, to[index])))
      refuse("'source' and 'resources' must be the same but for their reservations");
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
        refuse(`Persistence ID '${name}' is not unique`);
    }
    return { from: to.map(plainDisk), to };
  });
}

export function destroyVolumes(kernel: Kernel, call: Mesos<'master.Call.DestroyVolumes'>) {
  return convert(kernel, 'DESTROY', call, ({ id, attempts }) => {
    const from = read(call.volumes, 'DESTROY');
    const keys = from.map(keyOf);
    if (!keys.every((key) => kernel.ledger.reservations.on(id).has(key)))
      refuse('Persistent volumes not found');
    for (const { holdings } of attempts.values())
      if (holdings.some(({ books }) => keys.includes(keyOf(books))))
        refuse('Persistent volumes in use');
    return { from, to: from.map(plainDisk) };
  });
}

export function growVolume(kernel: Kernel, call: Mesos<'master.Call.GrowVolume'>) {
  return convert(kernel, 'GROW_VOLUME', call, () => {
    const [volume, [addition]] = [readVolume(call.volume), read([call.addition])];
    if (!addition) refuse("The size of 'GrowVolume.addition' field must be greater than zero");
    if (call.addition.name !== 'disk' || keyOf(addition) !== keyOf(plainDisk(volume)))
      refuse("Incompatible resources in 'GrowVolume.volume' and 'GrowVolume.addition' fields");
    const grown = resized(volume, addResources(volume.resources, addition.resources));
    return { from: [volume, addition], to: [grown] };
  });
}

export function shrinkVolume(kernel: Kernel, call: Mesos<'master.Call.ShrinkVolume'>) {
  return convert(kernel, 'SHRINK_VOLUME', call, () => {
    const volume = readVolume(call.volume);
    const left = subtractResources(volume.resources, { ...NOTHING, disk: call.subtract.value });
    const freed = subtractResources(volume.resources, left);
    if (freed.disk <= 0) refuse("Value of 'ShrinkVolume.subtract' must be greater than zero");
    if (left.disk <= 0)
      refuse(
        "Value of 'ShrinkVolume.subtract' must be smaller than the size of 'ShrinkVolume.volume'",
      );
    return {
      from: [volume],
      to: [resized(volume, left), { ...plainDisk(volume), resources: freed }],
    };
  });
}

function convert(
  { agents, reservationKeeper }: Kernel,
  type: Mesos<'Offer.Operation.Type'>,
  call: { readonly agent_id?: Mesos<'AgentID'> },
  conversionOn: (agent: RegisteredAgent) => Conversion,
): HttpAnswer {
  const agent = agents.get(call.agent_id?.value as AgentId);
  if (!isRegistered(agent)) refuse('No agent found with specified ID');
  const isUndone = type === 'UNRESERVE' || type === 'DESTROY';
  const where = isUndone ? '' : ` on agent ${agent.id} at ${pidOf(agent)} (${agent.info.hostname})`;
  const shortage = prefixed(`Invalid ${type} operation${where}`, () =>
    reservationKeeper.convert(agent, conversionOn(agent)),
  );
  if (shortage === undefined) return emptyAnswer(202);
  const { free, wanted } = shortage;
  return textAnswer(409, `${resourcesText(free)} does not contain ${resourcesText(wanted)}`);
}

/** With a `type`, by the rules of that operation. */
function read(
  resources: Entries = [],
  type?: Reserving['type'],
  principal?: string,
): readonly Part[] {
  const problem = formProblem(resources) ?? useProblem(resources);
  if (problem !== undefined) refuse(`Invalid resources: ${problem}`);
  const entries = checked(mesosResources, resources);
  const ofRules = type && reservingProblem(type, entries, { principal });
  if (ofRules !== undefined) refuse(ofRules);
  return entries
    .map((entry) => ({ reservation: reservationOf(entry), resources: fromMesos([entry]) }))
    .filter((part) => !isNothing(part.resources));
}

/** One that is there already. */
function readVolume(volume: Mesos<'Resource'>): Part {
  return read([volume], 'DESTROY')[0]!;
}

function unreserved({ resources }: Part): Part {
  return { reservation: undefined, resources };
}

function plainDisk({ reservation, resources }: Part): Part {
  return { reservation: { ...reservation!, volume: undefined }, resources };
}

function resized({ reservation }: Part, resources: Resources): Part {
  const volume = { ...reservation!.volume!, sizeMiB: resources.disk };
  return { reservation: { ...reservation!, volume }, resources };
}

function textOf(part: Part): string {
  return resourcesText(entriesOf([part]));
}
