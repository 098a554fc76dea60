/** Placement constraints: conditions on an agent's attributes, `hostname` or `agentId`. */
import { RE2JS } from 're2js';
import { z } from 'zod';
import { parseRule, RULE_EXPECTED } from './constraint-rules.ts';

const value = z.string().max(1024);

/** All given conditions must hold. */
const constraint = z.strictObject({
  attribute: z.string().min(1).max(128),
  equals: value.optional(),
  not: value.optional().describe('Matches any other value, or a missing attribute'),
  in: z.array(value).max(256).optional(),
  like: z
    .string()
    .max(256)
    .optional()
    .describe('A regular expression that must match the whole value'),
  exists: z.boolean().optional(),
  unique: z
    .literal(true)
    .optional()
    .describe('At most one task with this name per attribute value'),
  atMost: z
    .int()
    .min(1, 'at least 1: the number of tasks per attribute value')
    .max(1_000_000)
    .optional()
    .describe('At most this many tasks with this name per attribute value'),
  or: z
    .array(z.strictObject({ attribute: z.string().min(1).max(128), equals: value.optional() }))
    .max(32)
    .optional()
    .describe('Alternatives: an agent with one of these attributes (and values) also matches'),
  because: value
    .optional()
    .describe('The reason that is shown for an agent that fails this constraint'),
});
/**
 * A pseudo-attribute with the same value on all agents. It is not a valid name for a real
 * attribute.
 */
export const EVERYWHERE = '*';
/**
 * A pseudo-attribute with the host's name in the cluster. `hostname` also matches the name of the
 * machine, which its agent reports itself.
 */
export const LISTED_HOST = '*host';

/**
 * What a task needs of an agent without a written constraint: its directory, a container runtime, or
 * the permission to run its image there.
 * `prerequisite` excludes the agents that lack the one whose key is in `equals`. `separation`
 * excludes a host on which another task runs that was lost with a host
 * (docs/design/tasks.md#bounds-of-requeues). `move` excludes every agent while one of the task's
 * volumes moves.
 */
export type Requirement =
  'move' | 'directory' | 'runtime' | 'permission' | 'prerequisite' | 'separation';

/** Only the constraints that the master adds to a task have `requirement`. */
export type Constraint = z.output<typeof constraint> & {
  readonly requirement?: Exclude<Requirement, 'permission'>;
};

/**
 * Limits an image whose owner lacks the permission `docker` to the agents that run as `account`, the
 * owner's own (docs/design/access.md#images-need-trust). It looks at no attribute. It exists only
 * in the leader's memory.
 */
export type ImageConstraint = Partial<
  Record<Exclude<keyof Constraint, 'requirement' | 'because'>, never>
> & {
  readonly requirement: 'permission';
  /** Undefined if the owner has no account: the image then runs nowhere. */
  readonly account: string | undefined;
  readonly because: string;
};

export type PlacementConstraint = Constraint | ImageConstraint;

/** The leader matches each pattern against every agent in one turn. */
const PATTERNS_MAX = 8;
/** In RE2's instructions. A larger pattern may take 100 ms for one match. */
export const PATTERN_PROGRAM_MAX = 1000;

/** Stops at the first invalid pattern, because compiling a large one takes a while too. */
const constraintList = z
  // `type` tells editors of the rules that `expandRules` accepts.
  .array(constraint.meta({ type: ['object', 'string'] }))
  .max(32)
  .superRefine((all, context) => {
    let count = 0;
    for (const [at, { like }] of all.entries()) {
      if (like === undefined) continue;
      const message =
        ++count > PATTERNS_MAX ? `at most ${PATTERNS_MAX} patterns` : validatePattern(like);
      if (message === undefined) continue;
      context.addIssue({ code: 'custom', path: [at, 'like'], message });
      return;
    }
  });

/** A union of the two forms would lose the precise errors of an object's fields. */
export const constraints = z.preprocess(expandRules, constraintList).prefault([]);

/** Replaces each rule, such as `rack=r1`, by its constraints. */
function expandRules(
  all: (z.input<typeof constraint> | string)[],
  context: z.RefinementCtx,
): unknown {
  if (!Array.isArray(all)) return all;
  return all.flatMap((one: unknown, at) => {
    if (typeof one !== 'string') return [one];
    const parsed = parseRule(one);
    if (parsed === undefined)
      context.addIssue({ code: 'custom', path: [at], message: RULE_EXPECTED });
    return parsed ?? [];
  });
}

/**
 * Compiles a `like` pattern for whole-value matching. RE2 runs in linear time, which matters
 * because pattern and value are untrusted.
 */
export function compileMatcher(pattern: string): (value: string) => boolean {
  const compiled = RE2JS.compile(pattern);
  return (value) => compiled.matches(value);
}

/** Returns what was expected instead, if the pattern is not valid. */
function validatePattern(pattern: string): string | undefined {
  try {
    const isSmall = RE2JS.compile(pattern).programSize() <= PATTERN_PROGRAM_MAX;
    return isSmall ? undefined : 'a simpler regular expression, with fewer counted repetitions';
  } catch {
    return 'a regular expression in RE2 syntax';
  }
}

/** Neither a task's nor a user's name has this character. */
const GROUP_SEPARATOR = '\0';

/**
 * Returns the kind of a group's members. They count as tasks of `kind`, but do not keep each other
 * from running by a rule on EVERYWHERE: the elements of a singleton array are one task.
 */
export function toGroupKind(kind: string, group: number): string {
  return `${kind}${GROUP_SEPARATOR}${group}`;
}

export function omitGroup(kind: string): string {
  const at = kind.indexOf(GROUP_SEPARATOR);
  return at < 0 ? kind : kind.slice(0, at);
}
