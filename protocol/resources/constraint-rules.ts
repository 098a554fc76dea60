/**
 * The grammar of a placement rule such as `rack=r1`, in options, files, requests and the web UI.
 * Browsers load this file, so it imports no library.
 */
import type { Constraint } from './constraints.ts';

export const RULE_EXPECTED =
  'Expected for example rack=r1, rack=r1,r2, rack!=r1,r2, host~web.* (a regular expression), rack (has one), !rack (has none), rack:unique or rack:2, one in each rule. The built-in attributes are host and agentId.';

const RULE = /^(!?) *(\*|[\p{L}\p{N}_][\p{L}\p{N}_./+@-]*) *(?:(==?|!=|~|:) *(.+))?$/u;
/** The words of Kubernetes' selectors and of boolean expressions. */
const KEYWORD = /^(in|notin|and|or|not)$/i;
/** Other spellings of `hostname` and `agentId`, including those of Swarm and Kubernetes. */
const NEAR_MISS = /^(hosts?|(.*[./])?host[-_]?names?|agent[-_]?ids?)$/i;
/**
 * What other syntaxes mean by these characters is not what a comparison would do with them: a second
 * rule, an alternative, a wildcard, a host list, a variable or quotes, also in the forms of copied text.
 * A pattern can match them.
 */
const FOREIGN_SYNTAX = /^[(~^$]|[=<>!|&;*?[\]{}"'‘’“”„，、\p{Cc}\p{Cf}]| (and|or) /iu;

/** Returns the constraints that must all hold, or undefined if the text is no rule. */
export function parseRule(text: string): Constraint[] | undefined {
  const [, negation, name, operator, operand = ''] = RULE.exec(text.trim()) ?? [];
  if (name === undefined || KEYWORD.test(name)) return undefined;
  const attribute = name === 'host' ? 'hostname' : name;
  if (NEAR_MISS.test(attribute) && !['hostname', 'agentId'].includes(attribute)) return undefined;
  if (operator === undefined) return [{ attribute, exists: !negation }];
  if (negation) return undefined;
  // `~=` is an operator of other languages, and no pattern that begins with "=".
  if (operator === '~') return /^[=~]/.test(operand) ? undefined : [{ attribute, like: operand }];
  if (operator === ':') {
    if (/^unique$/i.test(operand)) return [{ attribute, unique: true }];
    return /^\d{1,7}$/.test(operand) ? [{ attribute, atMost: Number(operand) }] : undefined;
  }
  const values = operand.split(',').map((value) => value.trim());
  // An empty value is usually an unset variable, and `rack!=$RACK` must not match every agent.
  if (values.some((value) => value === '' || FOREIGN_SYNTAX.test(value))) return undefined;
  if (operator === '!=') return values.map((not) => ({ attribute, not }));
  return [values.length === 1 ? { attribute, equals: values[0]! } : { attribute, in: values }];
}

/** Parses the rules of one line. A space separates them, unless it is beside an operator or comma. */
export function parseRules(line: string): Constraint[] | undefined {
  const texts = line.trim().split(/(?<![\s,=~:!])\s+(?![\s,=~:]|!=)/);
  const rules = texts.filter((text) => text !== '').map(parseRule);
  return rules.every((rule) => rule !== undefined) ? rules.flat() : undefined;
}

/** Returns one rule per condition of the constraint. No rule can express its `or`. */
export function formatRules(constraint: Constraint): readonly string[] {
  const { attribute, equals, not, like, exists, unique, atMost } = constraint;
  return [
    equals !== undefined && `${attribute}=${equals}`,
    constraint.in !== undefined && `${attribute}=${constraint.in.join(',')}`,
    not !== undefined && `${attribute}!=${not}`,
    like !== undefined && `${attribute}~${like}`,
    exists !== undefined && `${exists ? '' : '!'}${attribute}`,
    unique === true && `${attribute}:unique`,
    atMost !== undefined && `${attribute}:${atMost}`,
  ].filter((rule) => rule !== false);
}

/** Whether `formatRules` keeps the constraint's meaning. It does not for the value `a,b`. */
export function isWritableAsRules(constraint: Constraint): boolean {
  const { equals, not, like, in: among = [] } = constraint;
  const rules = formatRules(constraint);
  return (
    rules.length > 0 &&
    rules.every((rule) => parseRule(rule)?.[0]?.attribute === constraint.attribute) &&
    [equals, not, ...among].every((value = '') => !/,|^[\s=]|\s$/.test(value)) &&
    like === like?.trim()
  );
}
