/**
 * Schema of a recorded Mesos scenario: the sequence of frameworks to which the master offers each
 * freed agent.
 */
import { z } from 'zod';
import { validateRoleName } from '#protocol/resources/role-names.ts';

/** Amounts by resource name; mem and disk are in MB. */
const amounts = z.record(z.string(), z.number().min(0));

const role = z.string().superRefine((name, context) => {
  const problem = name === '*' ? undefined : validateRoleName(name);
  if (problem !== undefined) context.addIssue({ code: 'custom', message: problem });
});

const framework = z.object({
  name: z.string().min(1),
  roles: z.array(role).min(1),
  suppressed: z.array(role).default([]),
  /**
   * The framework launches one such task per offer and returns the rest. Without a task it keeps
   * every offer.
   */
  task: amounts.optional(),
});

const act = z.object({
  /** Number of agents freed before the call. */
  after: z.int().min(0),
  framework: z.string(),
  call: z.enum(['REVIVE', 'SUPPRESS'], 'expected REVIVE or SUPPRESS'),
  /** Defaults to all roles of the framework. */
  roles: z.array(role).optional(),
});

/** `cpus:9;mem:18432`, as in an agent's `--resources`. */
const resources = z.string().transform((text, context) => {
  const found: Record<string, number> = {};
  for (const part of text.split(';').filter((one) => one.trim() !== '')) {
    // Ranges and sets do not count towards shares.
    if (/:\s*[[{]/.test(part)) continue;
    const [, name, amount] = /^\s*([\w.-]+)\s*:\s*(\d+(?:\.\d+)?)\s*$/.exec(part) ?? [];
    if (name === undefined) {
      context.addIssue({ code: 'custom', message: `expected cpus:2;mem:1024, not ${part.trim()}` });
      return z.NEVER;
    }
    found[name] = Number(amount);
  }
  return found;
});

export interface RecordedOffer {
  readonly framework: string;
  readonly role: string | undefined;
  /** Set if the offer is not a whole agent, or was too small for a task. */
  readonly amounts: Readonly<Record<string, number>> | undefined;
}

export interface Decision {
  readonly text: string;
  /** The offers were made before the first agent was freed. */
  readonly isBefore: boolean;
  /** Empty if no framework was offered the agent. */
  readonly offers: readonly RecordedOffer[];
}

/**
 * `f1:a`, `f1:a (1 cpus, 476 mem)`, `before: f2:a + f2:a` or `nobody`. Text entirely in parentheses
 * is a call or a remark.
 */
const decision = z.string().transform((text, context): Decision | string => {
  if (/^\s*\(.*\)\s*$/.test(text)) return text;
  const [, before, list] = /^\s*(before:)?\s*(.*?)\s*$/.exec(text)!;
  const offers = /^nobody(\s+\(.*\))?$/.test(list!) ? [] : list!.split(/\s+\+\s+/).map(parseOffer);
  if (offers.includes(undefined)) {
    const message = `expected framework:role, "nobody" or a remark in parentheses, not ${JSON.stringify(text)}`;
    context.addIssue({ code: 'custom', message });
    return z.NEVER;
  }
  return { text, isBefore: before !== undefined, offers: offers as RecordedOffer[] };
});

function parseOffer(text: string): RecordedOffer | undefined {
  const match = /^([^\s:()]+)(?::([^\s()]+))?(?:\s+\((.*)\))?$/.exec(text);
  if (match === null) return undefined;
  const found: Record<string, number> = {};
  for (const [, amount, name] of (match[3] ?? '').matchAll(/(\d+(?:\.\d+)?) ([a-z]+)/g))
    found[name!] = Number(amount);
  const isPart = Object.keys(found).length > 0;
  return { framework: match[1]!, role: match[2], amounts: isPart ? found : undefined };
}

function extractCalls(sequence: readonly (Decision | string)[]): z.output<typeof act>[] {
  let after = 0;
  return sequence.flatMap((one) => {
    if (typeof one !== 'string') {
      if (!one.isBefore) after += 1;
      return [];
    }
    const [, framework, call] = /\((\S+) calls (REVIVE|SUPPRESS)\)/.exec(one) ?? [];
    return call === undefined ? [] : [act.parse({ after, framework, call })];
  });
}

export const mesosScenario = z
  .object({
    name: z.string(),
    /** Defaults to 12, or to 1 if frameworks have tasks. */
    agents: z.int().min(1).max(10_000).optional(),
    resources: resources.default({ cpus: 2, mem: 1024 }),
    weights: z.record(role, z.number().positive()).default({}),
    quotas: z
      .record(role, z.object({ guarantees: amounts.optional(), limits: amounts.optional() }))
      .default({}),
    frameworks: z.array(framework).min(1),
    /** Defaults to the calls noted in the sequence, such as `(f1 calls REVIVE)`. */
    acts: z.array(act).optional(),
    sequence: z.array(decision),
  })
  .transform(({ agents, acts, sequence, ...rest }) => ({
    ...rest,
    agents: agents ?? (rest.frameworks.some(({ task }) => task !== undefined) ? 1 : 12),
    acts: acts ?? extractCalls(sequence),
    sequence: sequence.filter((one) => typeof one !== 'string'),
  }))
  .superRefine(({ frameworks, acts, sequence }, context) => {
    const names = new Set(frameworks.map(({ name }) => name));
    const problem = (message: string) => context.addIssue({ code: 'custom', message });
    if (names.size < frameworks.length) problem('two frameworks have the same name');
    const mentioned = [
      ...acts.map((one) => one.framework),
      ...sequence.flatMap(({ offers }) => offers.map((offer) => offer.framework)),
    ];
    for (const name of new Set(mentioned))
      if (!names.has(name)) problem(`unknown framework ${name}`);
  });
export type MesosScenario = z.output<typeof mesosScenario>;
