/**
 * The operations of an ACCEPT that launch nothing. RESERVE and UNRESERVE: what a framework was offered becomes its role's
 * alone, or everybody's again. CREATE and DESTROY: reserved disk becomes a volume, or plain disk again.
 */

import { DEFAULT_ROLE } from '../../../../protocol/cluster/role-names.ts';
import type { AgentId } from '../../../../protocol/core/ids.ts';
import { limits } from '../../../../protocol/core/limits.ts';
import type { Operation } from '../../../../protocol/frameworks/operation-api.ts';
import {
  fromMesos,
  type MesosResource,
  partsOf,
  type Reservation,
  type Reserved,
  reservationKey,
  reservationOf,
  toMesos,
} from '../../../../protocol/resources/entries.ts';
import {
  addResources,
  contains,
  isNothing,
  NOTHING,
  type Resources,
  subtractResources,
} from '../../../../protocol/resources/resources.ts';
import { taskInfo } from '../../../../protocol/tasks/spec/task-info.ts';
import type { People } from '../../auth/people.ts';
import type { Holder, Holding, Ledger } from '../../scheduling/ledger/ledger.ts';
import type { Volumes } from '../../volumes/volumes.ts';
import type { Cause } from '../causes.ts';
import { entriesLeftOf, type Offer } from '../offers/offers.ts';
import type { Malformed } from './accepting.ts';
import { reservingProblem } from './rights.ts';

/** What is not reserved. */
const COMMON = '';
type Room = Map<string, Resources>;

interface Deps {
  readonly ledger: Ledger;
  readonly volumes: Volumes;
  readonly people: Pick<People, 'inNameOf'>;
}

/** For the operations of one ACCEPT, in their order: what is wrong with each, in words. */
type Check = (type: Reserving['type'], reserved: Reserved) => string | undefined;

/** Why an operation cannot be carried out. */
interface Misfit {
  readonly problem: string;
  readonly cause?: Cause;
}

export type Reserving = Exclude<Operation, { type: 'LAUNCH' | 'LAUNCH_GROUP' }>;

/** Of a volume with its reservation: all of an agent stand in one znode. */
const VOLUME_BYTES_MAX = 4096;

/** That an operation launches, as they were given. */
export function tasksOf(operation: Operation | Malformed): readonly unknown[] {
  if (operation.type === 'MALFORMED') return operation.tasks;
  if (operation.type === 'LAUNCH') return operation.launch.task_infos;
  return operation.type === 'LAUNCH_GROUP' ? operation.launch_group.task_group.tasks : [];
}

/** Goes through the operations in their order, and changes nothing: the first that would not fit. */
export function misfitAmong(
  { ledger, volumes, people }: Deps,
  offers: readonly Offer[],
  operations: readonly (Operation | Malformed)[],
): (Misfit & { readonly field: string }) | undefined {
  if (operations.every(({ type }) => type === 'LAUNCH')) return undefined;
  const room: Room = new Map();
  const { agentId, framework } = offers[0]!;
  const [ofVolume, ofBounds] = [volumeCheck(volumes, agentId), boundsCheck(ledger, agentId)];
  const ofRights: Check = (type, { reservation }) => {
    const name = type === 'DESTROY' && reservation.volume?.persistence.id;
    const volume = name ? volumes.find(agentId, reservation.role, name) : undefined;
    const owner = people.inNameOf(framework.owner);
    return reservingProblem(owner, reservation, type === 'UNRESERVE', volume?.owner);
  };
  const check: Check = (...one) => ofRights(...one) ?? ofVolume(...one) ?? ofBounds(...one);
  for (const { holdings } of offers)
    for (const { books, resources } of holdings) add(room, keyOf(books), resources);
  for (const [index, operation] of operations.entries()) {
    if (operation.type === 'LAUNCH' || operation.type === 'LAUNCH_GROUP')
      for (const info of tasksOf(operation)) launch(room, info);
    else if (operation.type !== 'MALFORMED') {
      const misfit = tryOn(room, offers, operation, check);
      if (misfit !== undefined)
        return {
          ...misfit,
          cause: causeInVolumes(volumes, agentId, operation) ?? misfit.cause,
          field: `accept.operations.${index}.${entriesOf(operation).field}`,
        };
    }
  }
  return undefined;
}

function causeInVolumes(
  volumes: Volumes,
  agentId: AgentId,
  operation: Reserving,
): Cause | undefined {
  for (const reservation of entriesOf(operation).entries.map(reservationOf)) {
    if (reservation?.volume === undefined) continue;
    const { persistence, sizeMiB } = reservation.volume;
    const found = volumes.find(agentId, reservation.role, persistence.id);
    if (operation.type === 'CREATE' && found) return { kind: 'volumeTwice', name: found.name };
    if (operation.type === 'DESTROY' && found?.sizeMiB !== sizeMiB) return { kind: 'noVolume' };
  }
  return undefined;
}

function tryOn(
  room: Room,
  offers: readonly Offer[],
  operation: Reserving,
  check: Check,
): Misfit | undefined {
  const { type } = operation;
  const { role } = offers[0]!;
  const { common, reserved } = partsOf(entriesOf(operation).entries);
  if (!isNothing(common) || reserved.size === 0)
    return { problem: 'each says in `reservations` for which role it is reserved' };
  for (const { reservation, resources } of reserved.values()) {
    // `default` is everybody's, and so is what is reserved for it.
    if (reservation.role === DEFAULT_ROLE)
      return { problem: `nothing can be reserved for the role "${DEFAULT_ROLE}"` };
    if (type === 'RESERVE' && reservation.role !== role)
      return {
        problem: `they were offered to the role "${role}", and can be reserved for it alone`,
        cause: { kind: 'wrongRole', named: reservation.role, expected: role },
      };
    const problem = check(type, { reservation, resources });
    if (problem !== undefined) return { problem };
    const [from, to] = wayOf(type, reservation);
    if (!take(room, keyOf({ reservation: from }), resources)) {
      const offered = offers.flatMap(entriesLeftOf);
      return {
        problem: 'this is more than was offered, or than the operations before have left',
        cause: { kind: 'tooMuch', wanted: toMesos(resources, from), offered, role },
      };
    }
    add(room, keyOf({ reservation: to }), resources);
  }
  return undefined;
}

/** All of an agent stand in one znode. What a volume was made of counts too: it returns when the volume goes. */
export function boundsCheck({ reservations }: Ledger, agentId: AgentId): Check {
  const changed = new Map<string, Reserved>();
  return (type, { reservation, resources }) => {
    if (type !== 'RESERVE' && type !== 'UNRESERVE') return undefined;
    const [key, there] = [reservationKey(reservation), reservations.on(agentId)];
    const before = (changed.get(key) ?? there.get(key))?.resources ?? NOTHING;
    if (type === 'UNRESERVE' && !contains(before, resources)) return undefined;
    const after = (type === 'RESERVE' ? addResources : subtractResources)(before, resources);
    changed.set(key, { reservation, resources: after });
    // Ports that are taken out of the middle of a range make two of it.
    if (type === 'UNRESERVE' && after.ports.length <= before.ports.length) return undefined;
    const all = withoutVolumes(new Map([...there, ...changed]).values());
    const { reservationsPerAgent: most, reservationBytesPerAgent: bytesMax } = limits;
    const entries = () => all.map((one) => toMesos(one.resources, one.reservation));
    if (all.length > most || Buffer.byteLength(JSON.stringify(entries())) > bytesMax)
      return `an agent has ${most} different reservations at most, of ${bytesMax} bytes together: use shorter labels, and fewer ranges of ports`;
    return undefined;
  };
}

function withoutVolumes(all: Iterable<Reserved>): readonly Reserved[] {
  const plain = new Map<string, Reserved>();
  for (const one of all) {
    if (one.reservation.role === DEFAULT_ROLE) continue;
    const reservation = { ...one.reservation, volume: undefined };
    const key = reservationKey(reservation);
    const resources = addResources(plain.get(key)?.resources ?? NOTHING, one.resources);
    plain.set(key, { reservation, resources });
  }
  return [...plain.values()];
}

export function volumeCheck(volumes: Volumes, agentId: AgentId): Check {
  const isThere = new Map<string, boolean>();
  let left = volumes.roomOn(agentId);
  return (type, { reservation, resources }) => {
    const { role, volume } = reservation;
    if ((type === 'CREATE' || type === 'DESTROY') !== (volume !== undefined))
      return 'each entry of CREATE and DESTROY has `disk.persistence`, and no other has';
    if (volume === undefined) return undefined;
    const { id } = volume.persistence;
    if (type === 'CREATE') {
      const isTaken = isThere.get(`${role} ${id}`) ?? volumes.find(agentId, role, id) !== undefined;
      if (isTaken || resources.disk !== volume.sizeMiB)
        return `the role "${role}" has a volume "${id}" on this agent already`;
      if (--left < 0) return `an agent has ${limits.volumesPerAgent} volumes at most`;
      if (Buffer.byteLength(JSON.stringify(reservation)) > VOLUME_BYTES_MAX)
        return `a volume with its labels has ${VOLUME_BYTES_MAX} bytes at most`;
    }
    isThere.set(`${role} ${id}`, type === 'CREATE');
    return undefined;
  };
}

/** One that fits the offer as it is now. Returns what it has made. */
export function carryOutReserving(
  { ledger, volumes }: Deps,
  { holdings, agentId, framework, role }: Offer,
  operation: Reserving,
): readonly MesosResource[] {
  const holder = { frameworkId: framework.id, role, user: '' };
  const { type } = operation;
  const { reserved } = partsOf(entriesOf(operation).entries);
  const made: MesosResource[] = [];
  for (const { reservation, resources } of reserved.values()) {
    const [source, target] = wayOf(type, reservation);
    const from = find(holdings, keyOf({ reservation: source }));
    const name = reservation.volume?.persistence.id;
    const volume = name === undefined ? undefined : volumes.find(agentId, reservation.role, name);
    if (from === undefined || isNothing(resources)) continue;
    made.push(...toMesos(resources, target));
    ledger.giveSome(from, resources);
    if (isNothing(from.resources)) {
      holdings.delete(from);
      ledger.give(from);
    }
    if (type === 'RESERVE') ledger.reserve(agentId, reservation, resources);
    else if (type === 'UNRESERVE') ledger.unreserve(agentId, reservation, resources);
    else if (type === 'CREATE') volumes.create(agentId, reservation, framework.owner);
    else volumes.destroy(volume!);
    const into = ledger.take(agentId, holder, resources, 0, target);
    const before = [...holdings].find(({ books }) => books === into.books);
    if (before === undefined) holdings.add(into);
    else ledger.join(before, into);
  }
  return made;
}

/** From which books to which; undefined: what is not reserved. */
function wayOf(type: Reserving['type'], reservation: Reservation) {
  const madeOf = reservation.volume && { ...reservation, volume: undefined };
  return type === 'RESERVE' || type === 'CREATE' ? [madeOf, reservation] : [reservation, madeOf];
}

export function keyOf({ reservation }: Pick<Holding['books'], 'reservation'>): string {
  return reservation === undefined ? COMMON : reservationKey(reservation);
}

/** What a task uses of each, by key. */
export function usedOf(resources: readonly MesosResource[]): ReadonlyMap<string, Resources> {
  const { common, reserved } = partsOf(resources);
  const used: Room = new Map();
  if (!isNothing(common) || reserved.size === 0) used.set(COMMON, common);
  for (const [key, one] of reserved) used.set(key, one.resources);
  return used;
}

/** What a launched task holds, as the tree has it. `sum`: of the resources, where it is at hand. */
export function takeUsed(
  ledger: Ledger,
  agentId: AgentId,
  holder: Holder,
  resources: readonly MesosResource[],
  sum = fromMesos(resources),
): readonly Holding[] {
  if (!resources.some(reservationOf)) return [ledger.take(agentId, holder, sum, 1)];
  const { reserved } = partsOf(resources);
  return [...usedOf(resources)].map(([key, used]) =>
    ledger.take(agentId, holder, used, 1, reserved.get(key)?.reservation),
  );
}

function find(holdings: Iterable<Holding>, key: string): Holding | undefined {
  return [...holdings].find(({ books }) => keyOf(books) === key);
}

export function entriesOf(operation: Reserving) {
  switch (operation.type) {
    case 'RESERVE':
      return { field: 'reserve.resources', entries: operation.reserve.resources };
    case 'UNRESERVE':
      return { field: 'unreserve.resources', entries: operation.unreserve.resources };
    case 'CREATE':
      return { field: 'create.volumes', entries: operation.create.volumes };
    case 'DESTROY':
      return { field: 'destroy.volumes', entries: operation.destroy.volumes };
  }
}

function launch(room: Room, info: unknown): void {
  const parsed = taskInfo.shape.resources.safeParse(
    (info as { resources?: unknown } | null)?.resources,
  );
  if (!parsed.success) return;
  const used = [...usedOf(parsed.data)];
  if (used.every(([key, resources]) => contains(room.get(key) ?? NOTHING, resources)))
    for (const [key, resources] of used) take(room, key, resources);
}

function add(room: Room, key: string, resources: Resources): void {
  room.set(key, addResources(room.get(key) ?? NOTHING, resources));
}

function take(room: Room, key: string, resources: Resources): boolean {
  const there = room.get(key) ?? NOTHING;
  if (!contains(there, resources)) return false;
  room.set(key, subtractResources(there, resources));
  return true;
}
