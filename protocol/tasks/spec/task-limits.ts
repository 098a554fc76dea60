/** The most that all processes of a task may use together, where that is more than what is booked for it. */
import { z } from 'zod';
import { limits } from '../../core/limits.ts';

/** As the JSON of Mesos writes it. */
export const UNLIMITED = 'Infinity';
/** PID_MAX_LIMIT of Linux. */
export const PROCESSES_MAX = 4_194_304;

const orUnlimited = (amount: z.ZodNumber) =>
  z.union([amount, z.literal(UNLIMITED)], `a number, or "${UNLIMITED}"`);
/** The kernel's least quota is 1 ms in 100. */
const cpus = orUnlimited(z.number().min(0.01).max(limits.cpusMax));
const mem = orUnlimited(z.number().min(1).max(limits.memMiBMax));
const processes = orUnlimited(z.int().min(1).max(PROCESSES_MAX));

/** Fields of `limits` in a task request. `mem` is in MiB; `processes` counts threads too. */
export const limitFields = {
  cpus: cpus.optional(),
  mem: mem.optional(),
  processes: processes.optional(),
};

/** Protocol buffers have a number for no limit, which the JSON of the tree has not. */
const scalar = (amount: typeof cpus) =>
  z.object({
    value: z.preprocess(
      (said: z.input<typeof amount>) => (said === Infinity ? UNLIMITED : said),
      amount,
    ),
  });

/** `TaskInfo.limits`; `processes` is ours. "Booked, not limited" is `{mem: {value: "Infinity"}}`. */
export const taskLimits = z.strictObject({
  cpus: scalar(cpus).optional(),
  mem: scalar(mem).optional(),
  processes: scalar(processes).optional(),
});
export type TaskLimits = z.output<typeof taskLimits>;

type Amounts<Amount> = { readonly [Name in 'cpus' | 'mem']?: Amount | undefined };

/** In words, where a limit is below what is asked for. */
export function limitProblem(
  resources: Amounts<number>,
  most: Amounts<number | typeof UNLIMITED> = {},
): string | undefined {
  const name = (['cpus', 'mem'] as const).find((one) => Number(most[one]) < (resources[one] ?? 0));
  return (
    name &&
    `the limit of ${name} (${most[name]}) is below what is asked for (${resources[name]}): raise it, or ask for less`
  );
}
