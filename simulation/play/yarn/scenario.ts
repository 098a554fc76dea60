/** The form in which it is written down what YARN's CapacityScheduler does, step by step. */
import { z } from 'zod';
import type { Bound } from '../../../actors/master/scheduling/roles/role.ts';
import { ofAmounts } from '../../../protocol/resources/quantities.ts';

/** Of memory (MB) and cpus. */
const size = { mem: z.number().positive(), cpus: z.number().min(0) };
const count = z.int().min(0).max(100_000);

/** `50` (percent of the parent), `"3w"` (a weight) or `"[memory=12288,vcores=12]"`. */
export type Capacity = Bound | { readonly weight: number };

const capacity = z
  .union([z.number(), z.string()], 'expected 50, "3w" or "[memory=12288,vcores=12]"')
  .transform((given, context): Capacity => {
    const text = String(given).trim();
    if (/^\d+(\.\d+)?%?$/.test(text)) return { part: Number.parseFloat(text) / 100 };
    if (/^\d+(\.\d+)?w$/.test(text)) return { weight: Number.parseFloat(text) };
    const memory = /^\[.*\bmemory(?:-mb)?=(\d+)\s*[,\]]/.exec(text);
    const cpus = /^\[.*\bvcores=(\d+)\s*[,\]]/.exec(text);
    if (memory !== null)
      return { amounts: ofAmounts({ mem: Number(memory[1]), cpus: Number(cpus?.[1] ?? 0) }) };
    const message = `expected 50, "3w" or "[memory=12288,vcores=12]", not ${JSON.stringify(given)}`;
    context.addIssue({ code: 'custom', message });
    return z.NEVER;
  });

/** YARN writes all of them as text, and the file some as numbers. */
const number = z.coerce.number();

const queue = z
  .object({
    capacity,
    // -1: none.
    'maximum-capacity': z.preprocess((given) => (Number(given) === -1 ? 100 : given), capacity),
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
  // Of a guarantee of nothing it is no number.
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
    .refine((given) => (given.count === undefined) !== (given.on === undefined), {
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

/** Which kind it is says the field of that name; an `ask` of a submission is no step of its own. */
const step = z.unknown().transform((given, context): Step => {
  const has = (name: string) =>
    given !== null && typeof given === 'object' && Object.hasOwn(given, name);
  const kind = (Object.keys(acts) as ActName[]).find(has);
  if (kind === undefined) {
    context.addIssue({
      code: 'custom',
      message: `expected one of ${Object.keys(acts).join(', ')}`,
    });
    return z.NEVER;
  }
  const schema: z.ZodType = acts[kind].and(outcomeField);
  const result = schema.safeParse(given);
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
    const problem = (path: PropertyKey[], message: string) =>
      context.addIssue({ code: 'custom', path, message });
    const check = (what: keyof typeof known, name: string, path: PropertyKey[]) => {
      if (!known[what].has(name)) problem(path, `there is no ${what} ${JSON.stringify(name)}`);
    };
    const addQueues = (names: readonly string[], path: PropertyKey[]) => {
      for (const name of names) known.queue.add(name);
      for (const name of names) check('queue', parentOf(name), [...path, name]);
    };
    addQueues(Object.keys(queues), ['queues']);
    for (const [index, given] of steps.entries()) {
      // A step that could not be read was told already.
      if (given?.act === undefined) continue;
      const { act, then } = given;
      // What YARN has refused may name what there is not.
      if (then.refused !== undefined) continue;
      const path = ['steps', index];
      if (act.kind === 'refresh') addQueues(Object.keys(act.refresh), path);
      if (act.kind === 'submit') {
        check('queue', act.queue, path);
        if (known.application.has(act.submit)) problem(path, `${act.submit} was submitted already`);
        known.application.add(act.submit);
      }
      if (act.kind === 'ask') check('application', act.ask, path);
      if (act.kind === 'complete') check('application', act.complete, path);
      if (act.kind === 'end') check('application', act.end, path);
      if (act.kind === 'heartbeat') for (const name of act.heartbeat) check('node', name, path);
      if (act.kind === 'removeNode') check('node', act.removeNode, path);
      for (const text of then.allocated) {
        const { id, node: name } = placeOf(text);
        check('application', appOf(id), [...path, 'then', 'allocated']);
        check('node', name, [...path, 'then', 'allocated']);
      }
    }
  });
export type YarnScenario = z.output<typeof yarnScenario>;

/** Of `x.x1` it is `x`; of those at the top the root, ''. */
export function parentOf(queueName: string): string {
  return queueName.slice(0, Math.max(0, queueName.lastIndexOf('.')));
}

/** `a1.3@n2`, or an application that waits for a node. */
export function placeOf(text: string): { readonly id: string; readonly node: string } {
  const at = text.indexOf('@');
  return { id: text.slice(0, at), node: text.slice(at + 1) };
}

export function reservationsOf({ reserved }: RecordedOutcome) {
  return reserved.map(placeOf).map(({ id, node }) => ({ app: id, node }));
}

export function appOf(containerId: string): string {
  return containerId.slice(0, containerId.lastIndexOf('.'));
}
