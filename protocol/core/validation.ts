/**
 * Turns a zod error into a message that names the field, the expected value and the given value.
 */
import type { z } from 'zod';
import { MesozooError } from './errors.ts';
import { shorten } from './format.ts';

const QUOTED_LENGTH_MAX = 100;
const SECRET_FIELDS = ['sealedEnv', 'secrets', 'notify', 'url', 'input'];
/** Of `mz.secret.set`. Fields of this name below the top level are not secret. */
const SECRET_VALUE_FIELD = 'value';

/** Parses the input with one of our own schemas. Throws BAD_REQUEST or UNKNOWN_FIELD. */
export function parseRequest<Schema extends z.ZodType>(
  schema: Schema,
  input: unknown,
): z.output<Schema> {
  const result = schema.safeParse(input);
  if (!result.success) throw toValidationError(result.error, input);
  return result.data;
}

/**
 * UNKNOWN_FIELD takes precedence, because a misspelled field also makes the correct one missing.
 */
export function toValidationError(error: z.ZodError, input: unknown): MesozooError {
  const unknown = error.issues.find((issue) => issue.code === 'unrecognized_keys');
  if (unknown !== undefined) {
    const names = unknown.keys.map((key) => JSON.stringify(formatPath([...unknown.path, key])));
    // Some of our schemas suggest the intended name.
    const hint = unknown.message.startsWith('Unrecognized') ? '' : `: ${unknown.message}`;
    return new MesozooError(
      'UNKNOWN_FIELD',
      `unknown field${names.length > 1 ? 's' : ''} ${names.join(', ')}${hint}`.slice(0, 1000),
    );
  }
  const issue = error.issues[0]!;
  if (issue.path.length === 0) return new MesozooError('BAD_REQUEST', issue.message);
  return new MesozooError('BAD_REQUEST', formatIssue(issue, input), {
    field: formatPath(issue.path),
  });
}

function formatIssue(issue: z.core.$ZodIssue, input: unknown): string {
  const name = JSON.stringify(formatPath(issue.path));
  if (issue.code === 'invalid_key')
    return `the key ${name} is not valid: expected ${issue.issues[0]?.message}`;
  const value = getValueAt(input, issue.path);
  if (value === undefined) return `the field ${name} is missing: ${formatExpected(issue)}`;
  // A rejection may be published as an event, so it must not quote secrets.
  const isSecret =
    issue.path[0] === SECRET_VALUE_FIELD ||
    SECRET_FIELDS.some((field) => issue.path.includes(field));
  const suffix = isSecret ? '' : ` (given: ${quoteValue(value)})`;
  const unit = isTextForNumber(issue) && getFieldUnit(issue.path.at(-1));
  return `the field ${name} is not valid: ${unit ? `expected a number of ${unit}` : issue.message}${suffix}`;
}

export function isTextForNumber({ message }: { readonly message: string }): boolean {
  return message.endsWith('expected number, received string');
}

/** Only the resources have no unit in their names. */
export function getFieldUnit(name: PropertyKey | undefined): 'MiB' | 'seconds' | undefined {
  if (/^(mem|disk)$|MiB$/.test(String(name))) return 'MiB';
  return String(name).endsWith('Seconds') ? 'seconds' : undefined;
}

/** Drops zod's "received undefined", which repeats that the field is missing. */
function formatExpected({ message }: z.core.$ZodIssue): string {
  return /^Invalid input: (expected .*), received undefined$/.exec(message)?.[1] ?? message;
}

function formatPath(path: readonly PropertyKey[]): string {
  return path.map(String).join('.');
}

export function getValueAt(input: unknown, path: readonly PropertyKey[]): unknown {
  let value = input;
  for (const key of path) {
    if (typeof value !== 'object' || value === null) return undefined;
    value = (value as Record<PropertyKey, unknown>)[key];
  }
  return value;
}

/**
 * Numbers are formatted separately: MessagePack can carry NaN and infinities, which JSON cannot.
 */
function quoteValue(value: unknown): string {
  const text = typeof value === 'number' ? String(value) : (JSON.stringify(value) ?? String(value));
  return shorten(text, QUOTED_LENGTH_MAX);
}
