/** What a task demands of the agents that it runs on: over an attribute of theirs, or their `hostname` or `agentId`. */
import { RE2JS } from 're2js';
import { z } from 'zod';

const value = z.string().max(1024);

/** Of those that are given all must hold. */
export const constraint = z.strictObject({
  attribute: z.string().min(1).max(128),
  equals: value.optional(),
  not: value.optional().describe('Any other value, or none'),
  in: z.array(value).max(256).optional(),
  like: z
    .string()
    .max(256)
    .refine(isPattern, 'a regular expression as RE2 has them')
    .optional()
    .describe('A regular expression for the whole value'),
  exists: z.boolean().optional(),
  unique: z
    .literal(true)
    .optional()
    .describe('No two such tasks of one name on agents with the same value'),
  atMost: z
    .int()
    .min(1, 'at least 1: so many may run with one value')
    .max(1_000_000)
    .optional()
    .describe('So many such tasks of one name on agents with the same value'),
  because: value.optional().describe('What is said of an agent for which it does not hold'),
});
/** Stands for an attribute that all agents have, with one value: no agent can be told one of this name. */
export const EVERYWHERE = '*';

export type Constraint = z.output<typeof constraint>;

export const constraints = z.array(constraint).max(32).default([]);

/** Of `like`, for whole values. Takes time in proportion to the value, whatever the pattern: both come from outside. */
export function matcherOf(pattern: string): (value: string) => boolean {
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
