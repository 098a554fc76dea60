/** Resources and attributes in the form of Mesos' v1 protocol buffers, and in ours. */
import { z } from 'zod';
import { volumePath } from '../agents/volume-api.ts';
import { roleProblem } from '../cluster/role-names.ts';
import { limits } from '../core/limits.ts';
import {
  addResources,
  amountOf,
  isOwnName,
  NOTHING,
  orderedPorts,
  ownNames,
  type PortRange,
  type Resources,
  scalarNames,
} from './resources.ts';

/** `*` is the default one. */
export const roleName = z.string().superRefine((name, context) => {
  const problem = name === '*' ? undefined : roleProblem(name);
  if (problem !== undefined) context.addIssue(problem);
});

export const labels = z.object({
  labels: z
    .array(z.object({ key: z.string(), value: z.string().optional() }))
    .max(256)
    .default([]),
});

/** For whom an entry is reserved: as frameworks write it now, and as Mesos had it before 1.4 (`role`, `reservation`). */
const reservation = z.object({
  type: z.enum(['STATIC', 'DYNAMIC']).optional(),
  role: roleName,
  principal: z.string().max(256).optional(),
  labels: labels.optional(),
});
/** Makes reserved disk a persistent volume. A task may name another path than CREATE did. */
const diskInfo = z.object({
  persistence: z.object({
    id: z
      .string()
      .regex(/^[^\s/\\\p{C}]{1,200}$/u, 'an id without white space and slashes, at most 200'),
    principal: z.string().max(256).optional(),
  }),
  volume: z.object({ container_path: volumePath, mode: z.literal('RW').default('RW') }),
  source: z.null('an agent has one disk').optional(),
});
const reserved = {
  reservations: z.array(reservation).max(1, 'what is reserved cannot be reserved again').optional(),
  role: roleName.optional(),
  reservation: reservation.omit({ type: true, role: true }).optional(),
  disk: diskInfo.nullish(),
  shared: z.null('shared resources are not supported').optional(),
  revocable: z.null('revocable resources are not supported').optional(),
};

const amount = z.number().min(0).max(limits.memMiBMax);
/** Of one entry in a call. What many calls have made, and the tree keeps, may have more. */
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

/** cpus, mem, disk, gpus and names of one's own as scalars, ports as ranges; anything else is refused by name. */
export const mesosResources = z
  .array(resource)
  .max(64)
  .superRefine((resources, context) => {
    for (const { name, type } of resources) {
      const known =
        type === 'RANGES'
          ? name === 'ports'
          : (scalarNames as readonly string[]).includes(name) || isOwnName(name);
      if (!known) context.addIssue(`no resource ${JSON.stringify(name)} of type ${type}`);
    }
    for (const one of resources)
      if (one.disk && (reservationOf(one)?.volume?.sizeMiB ?? 0) <= 0)
        context.addIssue('a volume is more than 0 MiB of "disk" that is reserved for a role');
    for (const { ranges } of resources.filter((one) => one.type === 'RANGES')) {
      if (ranges.range.length > RANGES_MAX)
        context.addIssue(`an entry has ${RANGES_MAX} ranges at most`);
      for (const { begin, end } of ranges.range)
        if (begin > end) context.addIssue(`the range ${begin}-${end} ends before it begins`);
    }
  });

/** Resources that only one role, and those below it, are offered. Others of the same role may differ in their labels. */
export interface Reservation {
  readonly role: string;
  readonly principal?: string | undefined;
  readonly labels?: z.output<typeof labels> | undefined;
  /** It is one volume, which is offered and used as a whole. */
  readonly volume?: (z.output<typeof diskInfo> & { readonly sizeMiB: number }) | undefined;
}

export interface Reserved {
  readonly reservation: Reservation;
  readonly resources: Resources;
}

/** Of reservations that are the same. */
export function reservationKey({ role, principal, labels, volume }: Reservation): string {
  return JSON.stringify([role, principal, labels?.labels, volume?.persistence.id, volume?.sizeMiB]);
}

export function reservationOf(entry: MesosResource): Reservation | undefined {
  const { reservations, role, reservation, disk } = entry;
  const [found = role === undefined ? undefined : { ...reservation, role }] = reservations ?? [];
  if (found === undefined || found.role === '*') return undefined;
  const plain = { role: found.role, principal: found.principal, labels: found.labels };
  return disk ? { ...plain, volume: { ...disk, sizeMiB: fromMesos([entry]).disk } } : plain;
}

/** What is not reserved, and each reservation by its key. */
export function partsOf(resources: readonly MesosResource[]): {
  readonly common: Resources;
  readonly reserved: ReadonlyMap<string, Reserved>;
} {
  const common: MesosResource[] = [];
  const reserved = new Map<string, Reserved>();
  for (const one of resources) {
    const reservation = reservationOf(one);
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

/** Several entries of one name are added, as Mesos does; for whom they are reserved makes no difference. */
export function fromMesos(resources: readonly MesosResource[]): Resources {
  let sum: Resources = NOTHING;
  for (const one of resources) {
    const ports = one.type === 'RANGES' ? one.ranges.range : [];
    sum = addResources(sum, {
      ...NOTHING,
      ...(one.type === 'SCALAR' && { [one.name]: one.scalar.value }),
      ports: orderedPorts(ports.map(({ begin, end }): PortRange => [begin, end])),
    });
  }
  return sum;
}

export function toMesos(
  resources: Resources,
  reservation?: Reservation | undefined,
): readonly MesosResource[] {
  const list: MesosResource[] = [];
  const reserved = reservation && fieldsOf(reservation);
  for (const name of [...scalarNames, ...ownNames(resources)]) {
    const value = amountOf(resources, name);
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

function fieldsOf({ volume, ...reservation }: Reservation) {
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
