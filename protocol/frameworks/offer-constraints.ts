/**
 * Mesos' offer constraints: per role, a framework is offered only agents that satisfy all
 * constraints of at least one group. A role without constraints is offered all agents.
 */
import { RE2JS } from 're2js';
import { z } from 'zod';
import { PATTERN_PROGRAM_MAX } from '../resources/constraints.ts';
import { roleName } from '../resources/mesos-resources.ts';

/**
 * Limits per framework. Every constraint is evaluated for every agent, and every pattern is
 * compiled.
 */
const CONSTRAINTS_MAX = 2000;
const PATTERNS_MAX = 32;

const hasOneField = (fields: object) =>
  Object.values(fields).filter((value) => value !== undefined).length === 1;
const present = z.object({}).optional();
const text = z.object({ value: z.string().max(1024) }).optional();
/** An RE2 pattern that must match the whole value. */
const pattern = z.object({ regex: z.string().max(256) }).optional();

const attributeConstraint = z.object({
  selector: z
    .object({
      /** `REGION` and `ZONE` are the attributes `region` and `zone`. */
      pseudoattribute_type: z.enum(['HOSTNAME', 'REGION', 'ZONE']).optional(),
      attribute_name: z.string().max(128).optional(),
    })
    .refine(hasOneField, 'give either "attribute_name" or "pseudoattribute_type"'),
  predicate: z
    .object({
      exists: present,
      not_exists: present,
      text_equals: text,
      text_not_equals: text,
      text_matches: pattern,
      text_not_matches: pattern,
    })
    .refine(hasOneField, 'give exactly one predicate'),
});
export type AttributeConstraint = z.output<typeof attributeConstraint>;

const group = z.object({ attribute_constraints: z.array(attributeConstraint).min(1) });

export const offerConstraints = z
  .object({
    role_constraints: z.record(roleName, z.object({ groups: z.array(group).min(1) })).default({}),
  })
  .superRefine(({ role_constraints }, context) => {
    // Do not compile patterns that already failed the length check.
    if (context.issues.length > 0) return;
    const groups = Object.values(role_constraints).flatMap((one) => one.groups);
    const error = validateConstraints(groups.flatMap((one) => one.attribute_constraints));
    if (error !== undefined) context.addIssue(error);
  });
export type OfferConstraints = z.output<typeof offerConstraints>;

function validateConstraints(all: readonly AttributeConstraint[]): string | undefined {
  const patterns = all.flatMap(
    ({ predicate }) => predicate.text_matches ?? predicate.text_not_matches ?? [],
  );
  if (all.length > CONSTRAINTS_MAX || patterns.length > PATTERNS_MAX)
    return `at most ${CONSTRAINTS_MAX} constraints, ${PATTERNS_MAX} of them with a pattern`;
  for (const { regex } of patterns)
    try {
      if (RE2JS.compile(regex).programSize() > PATTERN_PROGRAM_MAX)
        return `the pattern '${regex}' is too complex`;
    } catch {
      return `'${regex}' is not a valid RE2 regular expression`;
    }
  return undefined;
}
