/** Schema of a recorded scenario of YARN's CapacityScheduler. */
import { z } from 'zod';
import type { Quota } from '#actors/master/scheduling/roles/role.ts';
import { fromAmounts } from '#protocol/resources/quantities.ts';

/** Memory in MB, and cpus. */
const size = { mem: z.number().positive(), cpus: z.number().min(0) };
const count = z.int().min(0).max(100_000);

/** `50` (percent of the parent), `"3w"` (a weight) or `"[memory=12288,vcores=12]"`. */
export type Capacity = Quota | { readonly weight: number };

const capacity = z
  .union([z.number(), z.string()], 'expected 50, "3w" or "[memory=12288,vcores=12]"')
  .transform((input, context): Capacity => {
    const text = String(input).trim();
    if (/^\d+(\.\d+)?%?$/.test(text)) return { fraction: Number.parseFloat(text) / 100 };
    if (/^\d+(\.\d+)?w$/.test(text)) return { weight: Number.parseFloat(text) };
    const memory = /^\[.*\bmemory(?:-mb)?=(\d+)\s*[,\]]/.exec(text);
    const cpus = /^\[.*\bvcores=(\d+)\s*[,\]]/.exec(text);
    if (memory !== null)
      return { amounts: fromAmounts({ mem: Number(memory[1]), cpus: Number(cpus?.[1] ?? 0) }) };
    const message = `expected 50, "3w" or "[memory=12288,vcores=12]", not ${JSON.stringify(input)}`;
    context.addIssue({ code: 'custom', message });
    return z.NEVER;
  });

/** YARN's settings are strings, but a file may give them as numbers. */
const number = z.coerce.number();

const queue = z
  .object({
    capacity,
    // -1 means unlimited.
    'maximum-capacity': z.preprocess((input) => (Number(input) === -1 ? 100 : input), capacity),
    'user-limit-factor': number,
    'minimum-user-limit-percent': number,
    'ordering-policy': z.string(),
    priority: number,
    state: z.string(),
    'max-parallel-apps': number,
  })
  .partial()
  .catchall(z.unknown());
export type QueueSettings = z.output<typeof queue>;
export const knownQueueSettings: ReadonlySet<string> = new Set(Object.keys(queue.shape));

const settings = z.record(z.string(), z.union([z.string(), z.number(), z.boolean()]));
export type Settings = z.output<typeof settings>;

const ask = z.object({ count, ...size, priority: z.int().min(0).max(1_000_000).default(20) });
const node = z.object(size);

const container = z.string().regex(/^.+\.\d+$/, 'expected the name of a container, such as a1.3');
const bySecond = z.record(z.string(), z.array(container));
const queueUse = z.object({
  mem: z.number(),
  cpus: z.number(),
  // Not a number if the guarantee is zero.
  ofGuarantee: z.number().optional().catch(undefined),
});

const outcome = z.object({
  allocated: z
    .array(z.string().regex(/^.+\.\d+@.+$/, 'expected a container and its node, such as a1.3@n2'))
    .default([]),
  completed: z.array(container).default([]),
  reserved: z.array(z.string().regex(/^.+@.+$/, 'expected an application and a node')).default([]),
  marked: bySecond.default({}),
  killed: bySecond.default({}),
  refused: z.string().optional(),
  pending: z.record(z.string(), z.number()).optional(),
  queues: z.record(z.string(), queueUse).default({}),
});
export type RecordedOutcome = z.output<typeof outcome>;

const acts = {
  submit: z.object({
    submit: z.string().min(1),
    queue: z.string(),
    user: z.string().min(1),
    priority: z.int().default(0),
    ask: ask.optional(),
  }),
  ask: ask.extend({ ask: z.string() }),
  heartbeat: z.object({
    heartbeat: z.array(z.string()),
    rounds: z.int().min(0).max(100_000).default(1),
  }),
  complete: z
    .object({ complete: z.string(), count: count.optional(), on: z.string().optional() })
    .refine((input) => (input.count === undefined) !== (input.on === undefined), {
      message: 'expected either "count" or "on"',
    }),
  end: z.object({ end: z.string() }),
  refresh: z.object({ refresh: z.record(z.string(), queue), settings: settings.default({}) }),
  removeNode: z.object({ removeNode: z.string() }),
  monitor: z.object({ monitor: z.number().min(0) }),
  run: z.object({ run: z.int().min(0).max(1_000_000) }),
} as const;
type Acts = typeof acts;
type ActName = keyof Acts;
export type Act = { [Name in ActName]: { readonly kind: Name } & z.output<Acts[Name]> }[ActName];

export interface Step {
  readonly act: Act;
  readonly then: RecordedOutcome;
}

// biome-ignore lint/suspicious/noThenProperty: the file has it
const outcomeField = z.object({ then: outcome });

/**
 * A step's kind is the name of one of its fields. `submit` is tested first, because a submission
 * may contain an `ask`.
 */
const step = z.unknown().transform((input, context): Step => {
  const has = (name: string) =>
    input !== null && typeof input === 'object' && Object.hasOwn(input, name);
  const kind = (Object.keys(acts) as ActName[]).find(has);
  if (kind === undefined) {
    context.addIssue({
      code: 'custom',
      message: `expected one of ${Object.keys(acts).join(', ')}`,
    });
    return z.NEVER;
  }
  const schema: z.ZodType = acts[kind].and(outcomeField);
  const result = schema.safeParse(input);
  if (!result.success) {
    for (const { path, message } of result.error.issues)
      context.addIssue({ code: 'custom', path: [...path], message });
    return z.NEVER;
  }
  const { then, ...fields } = result.data as { then: RecordedOutcome };
  return { act: { kind, ...fields } as unknown as Act, then };
});

export const yarnScenario = z
  .object({
    name: z.string(),
    calculator: z.string().optional(),
    preemption: z.boolean().default(false),
    settings: settings.default({}),
    queues: z.record(z.string(), queue),
    nodes: z.record(z.string(), node),
    steps: z.array(step).min(1),
  })
  .superRefine(({ queues, nodes, steps }, context) => {
    const known = {
      queue: new Set(['']),
      node: new Set(Object.keys(nodes)),
      application: new Set<string>(),
    };
    const addError = (path: PropertyKey[], message: string) =>
      context.addIssue({ code: 'custom', path, message });
    const check = (kind: keyof typeof known, name: string, path: PropertyKey[]) => {
      if (!known[kind].has(name)) addError(path, `unknown ${kind} ${JSON.stringify(name)}`);
    };
    const addQueues = (names: readonly string[], path: PropertyKey[]) => {
      for (const name of names) known.queue.add(name);
      for (const name of names) check('queue', getParentQueue(name), [...path, name]);
    };
    addQueues(Object.keys(queues), ['queues']);
    for (const [index, input] of steps.entries()) {
      // A step that failed to parse has already been reported.
      if (input?.act === undefined) continue;
      const { act, then } = input;
      // A step that YARN rejected may refer to things that do not exist.
      if (then.refused !== undefined) continue;
      const path = ['steps', index];
      if (act.kind === 'refresh') addQueues(Object.keys(act.refresh), path);
      if (act.kind === 'submit') {
        check('queue', act.queue, path);
        if (known.application.has(act.submit)) addError(path, `${act.submit} is submitted twice`);
        known.application.add(act.submit);
      }
      if (act.kind === 'ask') check('application', act.ask, path);
      if (act.kind === 'complete') check('application', act.complete, path);
      if (act.kind === 'end') check('application', act.end, path);
      if (act.kind === 'heartbeat') for (const name of act.heartbeat) check('node', name, path);
      if (act.kind === 'removeNode') check('node', act.removeNode, path);
      for (const text of then.allocated) {
        const { id, node: name } = parsePlacement(text);
        check('application', getAppName(id), [...path, 'then', 'allocated']);
        check('node', name, [...path, 'then', 'allocated']);
      }
    }
  });
export type YarnScenario = z.output<typeof yarnScenario>;

/** The parent of `x.x1` is `x`; that of a top-level queue is the root, ''. */
export function getParentQueue(queueName: string): string {
  return queueName.slice(0, Math.max(0, queueName.lastIndexOf('.')));
}

/** Parses a container (`a1.3@n2`) or a reservation (`a1@n2`). */
export function parsePlacement(text: string): { readonly id: string; readonly node: string } {
  const at = text.indexOf('@');
  return { id: text.slice(0, at), node: text.slice(at + 1) };
}

export function parseReservations({ reserved }: RecordedOutcome) {
  return reserved.map(parsePlacement).map(({ id, node }) => ({ app: id, node }));
}

export function getAppName(containerId: string): string {
  return containerId.slice(0, containerId.lastIndexOf('.'));
}
