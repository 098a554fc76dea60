/** Placement constraints: conditions on an agent's attributes, `hostname` or `agentId`. */
import { RE2JS } from 're2js';
import { z } from 'zod';

const value = z.string().max(1024);

/** All given conditions must hold. */
export const constraint = z.strictObject({
  attribute: z.string().min(1).max(128),
  equals: value.optional(),
  not: value.optional().describe('Matches any other value, or a missing attribute'),
  in: z.array(value).max(256).optional(),
  like: z
    .string()
    .max(256)
    .refine(isPattern, 'a regular expression in RE2 syntax')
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

export type Constraint = z.output<typeof constraint>;

export const constraints = z.array(constraint).max(32).default([]);

/**
 * Compiles a `like` pattern for whole-value matching. RE2 runs in linear time, which matters
 * because pattern and value are untrusted.
 */
export function compileMatcher(pattern: string): (value: string) => boolean {
  const compiled = RE2JS.compile(pattern);
  return (value) => compiled.matches(value);
}

function isPattern(pattern: string): boolean {
  try {
    RE2JS.compile(pattern);
    return true;
  } catch {
    return false;
  }
}
