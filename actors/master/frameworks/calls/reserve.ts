/**
 * Validates and applies the offer operations that launch nothing. RESERVE and UNRESERVE move
 * offered resources into and out of a role's reservation. CREATE and DESTROY convert between
 * reserved disk and a persistent volume.
 */

import { getUnreserved, type Holder, toHolder } from '#actors/shared/auth/shared-limit.ts';
import type { AgentId } from '#protocol/core/ids.ts';
import { limits } from '#protocol/core/limits.ts';
import type { Operation } from '#protocol/frameworks/operation-api.ts';
import {
  getReservation,
  type MesosResource,
  omitRevocable,
  type Reservation,
  type Reserved,
  reservationKey,
  splitByReservation,
  toMesos,
} from '#protocol/resources/mesos-resources.ts';
import { change, findExceeded, tally, toQuantities } from '#protocol/resources/quantities.ts';
import {
  addResources,
  contains,
  isNothing,
  NOTHING,
  type Resources,
  subtractResources,
} from '#protocol/resources/resources.ts';
import { DEFAULT_ROLE } from '#protocol/resources/role-names.ts';
import { taskInfo } from '#protocol/tasks/spec/task-info.ts';
import { findRoleRefusal } from '../../auth/role-admission.ts';
import type { UserStore } from '../../auth/user-store.ts';
import type { MalformedOperation, ReservationOperation } from '../../model/calls.ts';
import type { Cause } from '../../model/causes.ts';
import { listRemainingResources, type Offer } from '../../model/offer.ts';
import { getPoolKey, sumByReservation } from '../../scheduling/ledger/by-reservation.ts';
import type { Allocation, Ledger } from '../../scheduling/ledger/ledger.ts';
import type { VolumeManager } from '../../volumes/volume-manager.ts';
import { authorizeReservation } from '../permissions.ts';

type Available = Map<string, Resources>;

interface Deps {
  readonly ledger: Ledger;
  readonly volumes: VolumeManager;
  readonly users: Pick<UserStore, 'onBehalfOf'>;
}

/**
 * A stateful validator, called for the operations of one ACCEPT in order. Returns an error message.
 */
type Check = (type: ReservationOperation['type'], reserved: Reserved) => string | undefined;

/** Why an operation cannot be applied. */
interface OperationError {
  readonly message: string;
  readonly cause?: Cause;
}

/** Limit on a volume with its reservation, because all volumes of an agent share one znode. */
const VOLUME_BYTES_MAX = 4096;

/** Returns the tasks that an operation launches, unvalidated. */
export function listOperationTasks(operation: Operation | MalformedOperation): readonly unknown[] {
  if (operation.type === 'MALFORMED') return operation.tasks;
  if (operation.type === 'LAUNCH') return operation.launch.task_infos;
  return operation.type === 'LAUNCH_GROUP' ? operation.launch_group.task_group.tasks : [];
}

/** Dry-runs the operations in order and returns the error of the first invalid one. */
export function validateOperations(
  { ledger, volumes, users }: Deps,
  offers: readonly Offer[],
  operations: readonly (Operation | MalformedOperation)[],
): (OperationError & { readonly field: string }) | undefined {
  if (operations.every(({ type }) => type === 'LAUNCH')) return undefined;
  const available: Available = new Map();
  const { agentId, framework } = offers[0]!;
  const holder = toHolder(users.onBehalfOf(framework.owner));
  const [checkVolume, checkLimits] = [
    createVolumeCheck(volumes, agentId, holder),
    createReservationLimitCheck(ledger, agentId, holder),
  ];
  const checkPermission: Check = (type, { reservation }) => {
    const name = type === 'DESTROY' && reservation.volume?.persistence.id;
    const volume = name ? volumes.find(agentId, reservation.role, name) : undefined;
    const owner = users.onBehalfOf(framework.owner);
    // A reservation would outlast the framework that has kept the role.
    const refusal = type === 'RESERVE' && findRoleRefusal(ledger.roles, owner, reservation.role);
    return refusal || authorizeReservation(owner, reservation, type === 'UNRESERVE', volume?.owner);
  };
  const checkMaximum = createMaximumCheck(ledger);
  const check: Check = (...one) =>
    checkPermission(...one) ?? checkVolume(...one) ?? checkLimits(...one) ?? checkMaximum(...one);
  for (const { allocations } of offers)
    for (const { pool, resources } of allocations) add(available, getPoolKey(pool), resources);
  for (const [index, operation] of operations.entries()) {
    if (operation.type === 'LAUNCH' || operation.type === 'LAUNCH_GROUP')
      for (const info of listOperationTasks(operation)) launch(available, info);
    else if (operation.type !== 'MALFORMED') {
      const failure = dryRun(available, offers, operation, check);
      if (failure !== undefined)
        return {
          ...failure,
          cause: findVolumeCause(volumes, agentId, operation) ?? failure.cause,
          field: `accept.operations.${index}.${getOperationResources(operation).field}`,
        };
    }
  }
  return undefined;
}

/**
 * Offers are capped only by what a role has been allocated. A framework that declined its
 * reservations could otherwise reserve the role's maximum again and again.
 */
function createMaximumCheck({ roles, reservations }: Ledger): Check {
  const earlier: { readonly reserved: Reserved; readonly sign: 1 | -1 }[] = [];
  return (type, reserved) => {
    if (type === 'UNRESERVE') earlier.push({ reserved, sign: -1 });
    if (type !== 'RESERVE') return undefined;
    for (const role of roles.find(reserved.reservation.role)?.path ?? []) {
      const maximum = roles.getMaximum(role);
      if (maximum === undefined) continue;
      const held = tally();
      const count = ({ reservation, resources }: Reserved, sign: 1 | -1) => {
        if (`${reservation.role}/`.startsWith(`${role.name}/`))
          change(held, toQuantities(resources), sign);
      };
      for (const one of reservations.all()) count(one, 1);
      for (const one of earlier) count(one.reserved, one.sign);
      const name = findExceeded(held, toQuantities(reserved.resources), maximum);
      if (name !== undefined)
        return `the reservations of the role "${role.name}" would exceed its maximum of ${name}: unreserve some first`;
    }
    earlier.push({ reserved, sign: 1 });
    return undefined;
  };
}

function findVolumeCause(
  volumes: VolumeManager,
  agentId: AgentId,
  operation: ReservationOperation,
): Cause | undefined {
  for (const reservation of getOperationResources(operation).entries.map(getReservation)) {
    if (reservation?.volume === undefined) continue;
    const { persistence, sizeMiB } = reservation.volume;
    const found = volumes.find(agentId, reservation.role, persistence.id);
    if (operation.type === 'CREATE' && found) return { kind: 'volumeTwice', name: found.name };
    if (operation.type === 'DESTROY' && found?.sizeMiB !== sizeMiB) return { kind: 'noVolume' };
  }
  return undefined;
}

function dryRun(
  available: Available,
  offers: readonly Offer[],
  operation: ReservationOperation,
  check: Check,
): OperationError | undefined {
  const { type } = operation;
  const { role } = offers[0]!;
  const { common, reserved } = splitByReservation(getOperationResources(operation).entries);
  if (!isNothing(common) || reserved.size === 0)
    return { message: 'each resource must name its role in `reservations`' };
  for (const { reservation, resources } of reserved.values()) {
    // The default role is open to everyone, so a reservation for it would mean nothing.
    if (reservation.role === DEFAULT_ROLE)
      return { message: `nothing can be reserved for the role "${DEFAULT_ROLE}"` };
    if (type === 'RESERVE' && reservation.role !== role)
      return {
        message: `the resources were offered to the role "${role}", and can only be reserved for that role`,
        cause: { kind: 'wrongRole', named: reservation.role, expected: role },
      };
    const message = check(type, { reservation, resources });
    if (message !== undefined) return { message };
    const [from, to] = getSourceAndTarget(type, reservation);
    if (!trySubtract(available, getPoolKey({ reservation: from }), resources)) {
      const offered = offers.flatMap(listRemainingResources);
      return {
        message: 'this is more than was offered, or than the earlier operations have left',
        cause: { kind: 'tooMuch', wanted: toMesos(resources, from), offered, role },
      };
    }
    add(available, getPoolKey({ reservation: to }), resources);
  }
  return undefined;
}

/**
 * Limits an agent's reservations, which share one znode. The disk under a volume counts too, since
 * it returns when the volume is destroyed.
 */
export function createReservationLimitCheck(
  { reservations }: Ledger,
  agentId: AgentId,
  holder: Holder,
): Check {
  const changed = new Map<string, Reserved>();
  return (type, { reservation, resources }) => {
    if (type !== 'RESERVE' && type !== 'UNRESERVE') return undefined;
    const [key, existing] = [reservationKey(reservation), reservations.on(agentId)];
    const before = (changed.get(key) ?? existing.get(key))?.resources ?? NOTHING;
    // The operation names more than is reserved, which the check of the resources rejects next.
    if (type === 'UNRESERVE' && !contains(before, resources)) return undefined;
    const after = (type === 'RESERVE' ? addResources : subtractResources)(before, resources);
    changed.set(key, { reservation, resources: after });
    // Unreserving ports from the middle of a range splits it, which makes the record larger.
    if (type === 'UNRESERVE' && after.ports.length <= before.ports.length) return undefined;
    const all = withoutVolumes(new Map([...existing, ...changed]).values());
    // A reservation does not record who made it, so users have no shares here. They only leave the
    // operators their reserve, unless they undo a reservation or add to one without new ports.
    const isNew = type === 'RESERVE' && (isNothing(before) || resources.ports.length > 0);
    const getMax = (limit: number) =>
      isNew && holder.allowance !== 'all' ? getUnreserved(limit) : limit;
    const most = getMax(limits.reservationsPerAgent);
    const bytesMax = getMax(limits.reservationBytesPerAgent);
    const entries = () => all.map((one) => toMesos(one.resources, one.reservation));
    if (all.length > most || Buffer.byteLength(JSON.stringify(entries())) > bytesMax)
      return `an agent may have at most ${most} different reservations, of ${bytesMax} bytes together: use shorter labels and fewer port ranges`;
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

export function createVolumeCheck(volumes: VolumeManager, agentId: AgentId, holder: Holder): Check {
  const exists = new Map<string, boolean>();
  let created = 0;
  return (type, { reservation, resources }) => {
    const { role, volume } = reservation;
    if ((type === 'CREATE' || type === 'DESTROY') !== (volume !== undefined))
      return '`disk.persistence` is required in CREATE and DESTROY, and not allowed in other operations';
    if (volume === undefined) return undefined;
    const { id } = volume.persistence;
    if (type === 'CREATE') {
      const isTaken = exists.get(`${role} ${id}`) ?? volumes.find(agentId, role, id) !== undefined;
      if (isTaken || resources.disk !== volume.sizeMiB)
        return `the role "${role}" has a volume "${id}" on this agent already`;
      const refusal = volumes.findRefusal(agentId, holder, ++created);
      if (refusal !== undefined) return refusal.message;
      if (Buffer.byteLength(JSON.stringify(reservation)) > VOLUME_BYTES_MAX)
        return `a volume with its labels has ${VOLUME_BYTES_MAX} bytes at most`;
    }
    exists.set(`${role} ${id}`, type === 'CREATE');
    return undefined;
  };
}

/** Applies a validated operation to the offer, and returns the converted resources. */
export function applyReservationOperation(
  { ledger, volumes }: Deps,
  { allocations, agentId, framework, role }: Offer,
  operation: ReservationOperation,
): readonly MesosResource[] {
  const consumer = { frameworkId: framework.id, role, user: '' };
  const { type } = operation;
  const { reserved } = splitByReservation(getOperationResources(operation).entries);
  const converted: MesosResource[] = [];
  for (const { reservation, resources } of reserved.values()) {
    const [source, target] = getSourceAndTarget(type, reservation);
    const from = find(allocations, getPoolKey({ reservation: source }));
    const name = reservation.volume?.persistence.id;
    const volume = name === undefined ? undefined : volumes.find(agentId, reservation.role, name);
    if (from === undefined || isNothing(resources)) continue;
    converted.push(...toMesos(resources, target));
    ledger.releasePart(from, resources);
    if (isNothing(from.resources)) {
      allocations.delete(from);
      ledger.release(from);
    }
    if (type === 'RESERVE') ledger.reserve(agentId, reservation, resources);
    else if (type === 'UNRESERVE') ledger.unreserve(agentId, reservation, resources);
    else if (type === 'CREATE') volumes.create(agentId, reservation, framework.owner);
    else volumes.destroy(volume!);
    const into = ledger.allocate(agentId, consumer, resources, 0, target);
    const before = [...allocations].find(({ pool }) => pool === into.pool);
    if (before === undefined) allocations.add(into);
    else ledger.merge(before, into);
  }
  return converted;
}

/** Returns the source and target reservations of an operation. Undefined means unreserved. */
function getSourceAndTarget(type: ReservationOperation['type'], reservation: Reservation) {
  const source = reservation.volume && { ...reservation, volume: undefined };
  return type === 'RESERVE' || type === 'CREATE' ? [source, reservation] : [reservation, source];
}

function find(allocations: Iterable<Allocation>, key: string): Allocation | undefined {
  return [...allocations].find(({ pool }) => getPoolKey(pool) === key);
}

export function getOperationResources(operation: ReservationOperation) {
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

function launch(available: Available, info: unknown): void {
  const parsed = taskInfo.shape.resources.safeParse(
    (info as { resources?: unknown } | null)?.resources,
  );
  // A task that is invalid or does not fit is rejected by itself when the operation is applied, and
  // leaves the resources to the following operations.
  if (!parsed.success) return;
  const used = [...sumByReservation(omitRevocable(parsed.data))];
  if (used.every(([key, resources]) => contains(available.get(key) ?? NOTHING, resources)))
    for (const [key, resources] of used) trySubtract(available, key, resources);
}

function add(available: Available, key: string, resources: Resources): void {
  available.set(key, addResources(available.get(key) ?? NOTHING, resources));
}

function trySubtract(available: Available, key: string, resources: Resources): boolean {
  const existing = available.get(key) ?? NOTHING;
  if (!contains(existing, resources)) return false;
  available.set(key, subtractResources(existing, resources));
  return true;
}
