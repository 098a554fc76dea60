/**
 * Task limits: cgroup limits for all processes of a task together, and rlimits for each process.
 */
import { z } from 'zod';
import { limits } from '../../core/limits.ts';
import { MIB } from '../../core/units.ts';

/** The spelling in Mesos' JSON. */
export const UNLIMITED = 'Infinity';
/** PID_MAX_LIMIT of Linux. */
export const PROCESSES_MAX = 4_194_304;

const orUnlimited = (amount: z.ZodNumber) =>
  z.union([amount, z.literal(UNLIMITED)], `a number, or "${UNLIMITED}"`);
/** The kernel's minimum CPU quota is 1 ms per 100 ms. */
const cpus = orUnlimited(z.number().min(0.01).max(limits.cpusMax));
const mem = orUnlimited(z.number().min(1).max(limits.memMiBMax));
const processes = orUnlimited(z.int().min(1).max(PROCESSES_MAX));

/**
 * The cgroup fields of `limits` in a task request. `mem` is in MiB; `processes` includes threads.
 */
export const limitFields = {
  cpus: cpus.optional(),
  mem: mem.optional(),
  processes: processes.optional(),
};

/**
 * Protocol buffers encode "no limit" as Infinity, which JSON cannot store, so convert it to a
 * string.
 */
const scalar = (amount: typeof cpus) =>
  z.object({
    value: z.preprocess(
      (value: z.input<typeof amount>) => (value === Infinity ? UNLIMITED : value),
      amount,
    ),
  });

/**
 * `TaskInfo.limits`; `processes` is a Mesozoo extension. `{mem: {value: "Infinity"}}` allocates
 * memory without enforcing it.
 */
export const taskLimits = z.strictObject({
  cpus: scalar(cpus).optional(),
  mem: scalar(mem).optional(),
  processes: scalar(processes).optional(),
});

type Amounts<Amount> = { readonly [Name in 'cpus' | 'mem']?: Amount | undefined };

/** Returns an error message if a limit is below the requested resources. */
export function validateLimits(
  resources: Amounts<number>,
  maxima: Amounts<number | typeof UNLIMITED> = {},
): string | undefined {
  const name = (['cpus', 'mem'] as const).find(
    (one) => Number(maxima[one]) < (resources[one] ?? 0),
  );
  return (
    name &&
    `the limit of ${name} (${maxima[name]}) is below the requested amount (${resources[name]}): raise the limit, or request less`
  );
}

/**
 * The supported rlimits (setrlimit(2)), by their field in a request's `limits`. `type` is Mesos'
 * name for the limit, and `unit` converts the field's value to the kernel's unit.
 */
const rlimits = {
  openFiles: { type: 'RLMT_NOFILE', unit: 1, min: 16, max: limits.openFilesMax },
  /** Virtual memory. */
  addressSpaceMiB: { type: 'RLMT_AS', unit: MIB, min: 16, max: limits.memMiBMax },
  /** Applies to every file that the process writes, including stdout and stderr. */
  fileSizeMiB: { type: 'RLMT_FSIZE', unit: MIB, min: 1, max: limits.memMiBMax },
} as const;
type RlimitName = keyof typeof rlimits;
const rlimitNames = Object.keys(rlimits) as RlimitName[];

export type Rlimits = { readonly [Name in RlimitName]?: number | undefined };

/** The rlimit fields of `limits` in a task request. */
export const rlimitFields = Object.fromEntries(
  rlimitNames.map((name) => [
    name,
    z.int().min(rlimits[name].min).max(rlimits[name].max).optional(),
  ]),
) as Record<RlimitName, z.ZodOptional<z.ZodInt>>;

/** Mesos' `RLimitInfo.RLimit`. */
export const mesosRlimit = z.object({
  type: z.enum(rlimitNames.map((name) => rlimits[name].type)),
  hard: z.number().min(1).optional(),
  soft: z.number().min(1).optional(),
});
type MesosRlimit = z.output<typeof mesosRlimit>;

/** Returns undefined if no rlimit is set. */
export function toMesosRlimits(values: Rlimits): MesosRlimit[] | undefined {
  const entries = rlimitNames.flatMap((name) => {
    const { type, unit } = rlimits[name];
    const value = values[name];
    return value === undefined ? [] : [{ type, hard: value * unit, soft: value * unit }];
  });
  return entries.length === 0 ? undefined : entries;
}

/**
 * Uses the hard limits, because a process can change its soft limits. A value above the supported
 * maximum means unlimited. Returns undefined if there are no entries.
 */
export function fromMesosRlimits(entries: readonly MesosRlimit[] = []): Rlimits | undefined {
  if (entries.length === 0) return undefined;
  const read = (name: RlimitName) => {
    const { type, unit, max } = rlimits[name];
    const entry = entries.find((one) => one.type === type);
    const value = (entry?.hard ?? entry?.soft ?? Number.POSITIVE_INFINITY) / unit;
    return value > max ? undefined : Math.max(1, Math.floor(value));
  };
  return Object.fromEntries(rlimitNames.map((name) => [name, read(name)]));
}
