/** Converts resources and attributes between Mesos' v1 protobuf format and ours. */
import { z } from 'zod';
import { limits } from '../core/limits.ts';
import {
  addResources,
  getAmount,
  isCustomName,
  listCustomNames,
  NOTHING,
  orderedPorts,
  type PortRange,
  type Resources,
  roundScalar,
  scalarNames,
} from './resources.ts';
import { normalizeRole, validateRoleName } from './role-names.ts';
import { volumePath } from './volumes.ts';

/** A role name, or `*` for the default role. */
export const roleName = z.string().superRefine((name, context) => {
  const error = name === '*' ? undefined : validateRoleName(name);
  if (error !== undefined) context.addIssue(error);
});

/** Like `roleName`, but maps `*` to the name of the default role. */
export const canonicalRoleName = roleName.transform(normalizeRole);

export const labels = z.object({
  labels: z
    .array(z.object({ key: z.string(), value: z.string().optional() }))
    .max(256)
    .default([]),
});

/**
 * A reservation. Entries use either `reservations`, or `role` and `reservation` as before Mesos
 * 1.4.
 */
const reservation = z.object({
  type: z.enum(['STATIC', 'DYNAMIC']).optional(),
  role: roleName,
  principal: z.string().max(256).optional(),
  labels: labels.optional(),
});
/**
 * Turns reserved disk into a persistent volume. A task may mount it at a different path than CREATE
 * specified.
 */
const diskInfo = z.object({
  persistence: z.object({
    id: z
      .string()
      .regex(
        /^[^\s/\\\p{C}]{1,200}$/u,
        'expected an id of at most 200 characters without whitespace or slashes',
      ),
    principal: z.string().max(256).optional(),
  }),
  volume: z.object({ container_path: volumePath, mode: z.literal('RW').default('RW') }),
  source: z.null('disk sources are not supported: an agent has one disk').optional(),
});
const reserved = {
  reservations: z.array(reservation).max(1, 'reservation refinement is not supported').optional(),
  role: roleName.optional(),
  reservation: reservation.omit({ type: true, role: true }).optional(),
  disk: diskInfo.nullish(),
  shared: z.null('shared resources are not supported').optional(),
  /** Marks cpus that are lent: other tasks have been allocated them, and do not use them. */
  revocable: z.object({}).nullish(),
};

const amount = z.number().min(0).max(limits.memMiBMax);
/**
 * Ranges of one entry in a call. A persisted reservation that many calls have built may have more.
 */
const RANGES_MAX = 1024;
const port = z.int().min(0).max(65_535);

const resource = z.discriminatedUnion('type', [
  z.object({
    name: z.string(),
    type: z.literal('SCALAR'),
    scalar: z.object({ value: amount }),
    ...reserved,
  }),
  z.object({
    name: z.string(),
    type: z.literal('RANGES'),
    ranges: z.object({
      range: z.array(z.object({ begin: port, end: port })).default([]),
    }),
    ...reserved,
  }),
]);
export type MesosResource = z.output<typeof resource>;

/**
 * Accepts cpus, mem, disk, gpus and custom resources as scalars, and ports as ranges. Rejects
 * anything else by name.
 */
export const launchResources = z
  .array(resource)
  .max(64)
  .superRefine((resources, context) => {
    for (const { name, type } of resources) {
      const known =
        type === 'RANGES'
          ? name === 'ports'
          : (scalarNames as readonly string[]).includes(name) || isCustomName(name);
      if (!known) context.addIssue(`unknown resource ${JSON.stringify(name)} of type ${type}`);
    }
    for (const one of resources)
      if (one.disk && (getReservation(one)?.volume?.sizeMiB ?? 0) <= 0)
        context.addIssue('a volume must be more than 0 MiB of "disk" that is reserved for a role');
    if (resources.some((one) => one.revocable && (one.name !== 'cpus' || getReservation(one))))
      context.addIssue('only unreserved cpus can be revocable');
    for (const { ranges } of resources.filter((one) => one.type === 'RANGES')) {
      if (ranges.range.length > RANGES_MAX)
        context.addIssue(`a resource must not have more than ${RANGES_MAX} ranges`);
      for (const { begin, end } of ranges.range)
        if (begin > end) context.addIssue(`the range ${begin}-${end} ends before it begins`);
    }
  });

/** The resources of a request, reservation or volume. */
export const mesosResources = launchResources.refine(
  (resources) => !resources.some(({ revocable }) => revocable),
  'revocable resources can only be used by tasks and executors',
);

/**
 * Resources that are offered only to one role and its descendants. Reservations of one role may
 * differ in their labels.
 */
export interface Reservation {
  readonly role: string;
  readonly principal?: string | undefined;
  readonly labels?: z.output<typeof labels> | undefined;
  /** Set if the reservation is a persistent volume, which is offered and used as a whole. */
  readonly volume?: (z.output<typeof diskInfo> & { readonly sizeMiB: number }) | undefined;
}

export interface Reserved {
  readonly reservation: Reservation;
  readonly resources: Resources;
}

/** Equal reservations have equal keys. */
export function reservationKey({ role, principal, labels, volume }: Reservation): string {
  return JSON.stringify([role, principal, labels?.labels, volume?.persistence.id, volume?.sizeMiB]);
}

export function getReservation(entry: MesosResource): Reservation | undefined {
  const { reservations, role, reservation, disk } = entry;
  const [found = role === undefined ? undefined : { ...reservation, role }] = reservations ?? [];
  if (found === undefined || found.role === '*') return undefined;
  const plain = { role: found.role, principal: found.principal, labels: found.labels };
  return disk ? { ...plain, volume: { ...disk, sizeMiB: fromMesos([entry]).disk } } : plain;
}

/** Splits resources into the unreserved sum and one sum per reservation key. */
export function splitByReservation(resources: readonly MesosResource[]): {
  readonly common: Resources;
  readonly reserved: ReadonlyMap<string, Reserved>;
} {
  const common: MesosResource[] = [];
  const reserved = new Map<string, Reserved>();
  for (const one of resources) {
    const reservation = getReservation(one);
    if (reservation === undefined) common.push(one);
    else {
      const key = reservationKey(reservation);
      const before = reserved.get(key)?.resources ?? NOTHING;
      reserved.set(key, { reservation, resources: addResources(before, fromMesos([one])) });
    }
  }
  return { common: fromMesos(common), reserved };
}

export interface MesosAttribute {
  readonly name: string;
  readonly type: 'TEXT';
  readonly text: { readonly value: string };
}

/** Sums entries of the same name, as Mesos does, regardless of their reservations. */
export function fromMesos(resources: readonly MesosResource[]): Resources {
  const sum: { -readonly [Name in keyof Resources]: Resources[Name] } = { ...NOTHING };
  for (const one of resources) {
    if (one.type === 'RANGES') {
      const ranges = one.ranges.range.map(({ begin, end }): PortRange => [begin, end]);
      sum.ports = orderedPorts([...sum.ports, ...ranges]);
    } else if (one.type === 'SCALAR' && one.name !== 'ports') {
      const amount = roundScalar(getAmount(sum, one.name) + one.scalar.value);
      if (amount !== 0) sum[one.name] = amount;
    }
  }
  return sum;
}

export function toMesos(
  resources: Resources,
  reservation?: Reservation | undefined,
): readonly MesosResource[] {
  const list: MesosResource[] = [];
  const reserved = reservation && toReservationFields(reservation);
  for (const name of [...scalarNames, ...listCustomNames(resources)]) {
    const value = getAmount(resources, name);
    if (value > 0) list.push({ name, type: 'SCALAR', scalar: { value }, ...reserved });
  }
  if (resources.ports.length > 0)
    list.push({
      name: 'ports',
      type: 'RANGES',
      ranges: { range: resources.ports.map(([begin, end]) => ({ begin, end })) },
      ...reserved,
    });
  return list;
}

/** Marks the cpus among the entries as revocable. */
export function withRevocableMark(entries: readonly MesosResource[]): readonly MesosResource[] {
  return entries.map((entry) => (entry.name === 'cpus' ? { ...entry, revocable: {} } : entry));
}

/** Returns no entry for 0 cpus. */
export function toRevocableCpus(cpus: number): readonly MesosResource[] {
  return withRevocableMark(toMesos({ ...NOTHING, cpus }));
}

export function omitRevocable(entries: readonly MesosResource[]): readonly MesosResource[] {
  return entries.filter(({ revocable }) => !revocable);
}

function toReservationFields({ volume, ...reservation }: Reservation) {
  return {
    reservations: [{ type: 'DYNAMIC' as const, ...reservation }],
    ...(volume && { disk: { persistence: volume.persistence, volume: volume.volume } }),
  };
}

export function toMesosAttributes(
  attributes: Readonly<Record<string, string>>,
): readonly MesosAttribute[] {
  return Object.entries(attributes).map(([name, value]) => ({
    name,
    type: 'TEXT',
    text: { value },
  }));
}
