/**
 * Validates the resources of an operation with Mesos' rules and messages. Each function returns an
 * error message, or undefined.
 */
import type { Mesos } from '#protocol/mesos/messages.ts';
import { validateMesosId, validateMesosRoleName } from '#protocol/mesos/name-validation.ts';
import { roundScalar } from '#protocol/resources/resources.ts';

type Resource = Mesos<'Resource'>;

/** Validates each resource on its own. */
export function validateResources(resources: readonly Resource[]): string | undefined {
  for (const resource of resources) {
    const error = validateValue(resource) ?? validateReservation(resource);
    if (error !== undefined) return `Resource '${formatResource(resource)}' is invalid: ${error}`;
  }
  return undefined;
}

/** Validates the resources of one task, executor or operation together. */
export function validateResourceUsage(resources: readonly Resource[]): string | undefined {
  if (!Number.isInteger(sumAmount(resources, 'gpus') ?? 0))
    return "Invalid 'gpus' resource: The 'gpus' resource must be an unsigned integer";
  const error = resources.map(validateDisk).find(Boolean);
  if (error !== undefined) return `Invalid DiskInfo: ${error}`;
  const reserved = resources.find((one) => one.revocable && (one.reservation ?? one.reservations));
  return (
    reserved &&
    `Invalid ReservationInfo: Dynamically reserved resource ${formatResource(reserved)} cannot be created from revocable resources`
  );
}

/** `subject` is the beginning of the message, such as `Task mixes`. */
export function validateRevocableMix(
  subject: string,
  resources: readonly Resource[],
): string | undefined {
  const ordinary = resources.filter(({ revocable }) => !revocable);
  const mixed = resources.find(({ name, revocable }) => revocable && sumAmount(ordinary, name));
  return (
    mixed &&
    `${subject} revocable and non-revocable resources: Cannot use both revocable and non-revocable '${mixed.name}' at the same time`
  );
}

/** Returns undefined if the sum is zero. */
export function sumAmount(resources: readonly Resource[], name: string): number | undefined {
  let sum = 0;
  for (const one of resources) if (one.name === name) sum += one.scalar?.value ?? 0;
  return roundScalar(sum) || undefined;
}

function validateValue({ name, type, scalar, ranges, set, disk }: Resource): string | undefined {
  if (name === '') return 'Empty resource name';
  if (type === 'TEXT') return 'Unsupported resource type';
  const typedValue = { SCALAR: scalar, RANGES: ranges, SET: set }[type];
  if (typedValue === undefined || [scalar, ranges, set].filter(Boolean).length > 1)
    return `Invalid ${type.toLowerCase()} resource`;
  const value = scalar?.value ?? 0;
  if (!Number.isFinite(value)) return 'Invalid scalar resource: infinite value';
  if (value !== 0 && roundScalar(value) <= 0) return 'Invalid scalar resource: value <= 0';
  const ordered = ranges?.range?.toSorted((a, b) => a.begin - b.begin) ?? [];
  if (ordered.some(({ begin, end }) => begin > end)) return 'Invalid ranges resource: begin > end';
  if (ordered.some(({ begin }, at) => at > 0 && begin <= ordered[at - 1]!.end))
    return 'Invalid ranges resource: overlapping ranges';
  return disk && name !== 'disk' ? `DiskInfo should not be set for ${name} resource` : undefined;
}

function validateReservation({ role = '*', reservation, reservations }: Resource) {
  if (reservations === undefined)
    return role === '*' && reservation
      ? 'Invalid reservation: role "*" cannot be dynamically reserved'
      : validateMesosRoleName(role);
  for (const one of reservations) {
    const missing = (['type', 'role'] as const).find((field) => one[field] === undefined);
    if (missing)
      return `Invalid reservation: 'Resource.ReservationInfo.${missing}' field must be set.`;
    if (one.role === '*') return 'Invalid reservation: role "*" cannot be reserved';
  }
  return reservations.map((one) => validateMesosRoleName(one.role!)).find(Boolean);
}

function validateDisk({ disk, role = '*', reservations, revocable }: Resource): string | undefined {
  if (disk === undefined || disk.source !== undefined) return undefined;
  const { persistence, volume } = disk;
  if (!persistence)
    return volume ? 'Non-persistent volume not supported' : 'DiskInfo is set but empty';
  if (revocable) return 'Persistent volumes cannot be created from revocable resources';
  if (role === '*' && !reservations)
    return 'Persistent volumes cannot be created from unreserved resources';
  if (!volume) return "Expecting 'volume' to be set for persistent volume";
  if (volume.host_path !== undefined)
    return "Expecting 'host_path' to be unset for persistent volume";
  const error = validateMesosId(persistence.id);
  return error && `Invalid persistence ID for persistent volume: ${error}`;
}

function formatResource({
  name,
  type,
  scalar,
  ranges,
  set,
  allocation_info,
  revocable,
}: Resource): string {
  const allocated = allocation_info ? `(allocated: ${allocation_info.role ?? ''})` : '';
  const head = `${name}${allocated}${revocable ? '{REV}' : ''}`;
  if (type === 'SET') return `${head}:{${set?.item?.join(', ') ?? ''}}`;
  if (type !== 'RANGES') return `${head}:${roundScalar(scalar?.value ?? 0)}`;
  return `${head}:[${ranges?.range?.map(({ begin, end }) => `${begin}-${end}`).join(', ') ?? ''}]`;
}
