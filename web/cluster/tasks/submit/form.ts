/**
 * The fields of the submit form: converts between their texts and a request, and maps API errors to
 * fields.
 */

import { quoteShellWordIfNeeded } from '../../../../protocol/core/shell-quote.ts';
import {
  parseMebibytes,
  parseSeconds,
  SIZE_EXPECTED,
  TIME_EXPECTED,
} from '../../../../protocol/core/units.ts';
import {
  formatRules,
  isWritableAsRules,
  parseRules,
  RULE_EXPECTED,
} from '../../../../protocol/resources/constraint-rules.ts';
import type { SubmitInput } from '../../../../protocol/tasks/task-request.ts';
import { deriveTaskName } from '../../../../protocol/tasks/text/task-name.ts';
import { formatMessage } from '../../components/format.ts';
import { formatArray, formatSeconds, formatSize, type ShownRequest } from '../copy-as-command.ts';

export interface Field {
  /** The dotted path in the request. */
  readonly path: string;
  readonly label: string;
  /** The default value, or an example. */
  readonly hint: string;
  readonly kind?: 'lines' | 'checkbox';
  /** Parses the text. Returns undefined if it is invalid. */
  readonly read: (text: string) => unknown;
  readonly expected?: string;
  /** Formats a value. Returns undefined if the field cannot represent it. */
  readonly write: (value: never) => string | undefined;
}

/** Field texts by path. */
export type Texts = Readonly<Record<string, string>>;

const asText = { read: (text: string) => text, write: (value: string) => value };
const asNumber = {
  read: (text: string) => (/^-?(\d+\.?\d*|\.\d+)$/.test(text) ? Number(text) : undefined),
  expected: 'Expected a number.',
  write: String,
};
const asSize = { read: parseMebibytes, expected: SIZE_EXPECTED, write: formatSize };

function parseAll<Value>(words: readonly string[], read: (word: string) => Value | undefined) {
  const values = words.filter((word) => word.trim() !== '').map(read);
  return values.includes(undefined) ? undefined : (values as Value[]);
}

export const mainFields: readonly Field[] = [
  { path: 'command', label: 'Command', hint: 'Run by /bin/sh', kind: 'lines', ...asText },
  { path: 'name', label: 'Name', hint: 'Default: the first word of the command', ...asText },
  { path: 'queue', label: 'Role', hint: 'Default: default', ...asText },
  { path: 'resources.cpus', label: 'CPUs', hint: 'Default: 1; fractions are allowed', ...asNumber },
  { path: 'resources.mem', label: 'Memory', hint: '512m, 4g; default: no limit', ...asSize },
  { path: 'resources.gpus', label: 'GPUs', hint: 'Default: 0', ...asNumber },
  {
    path: 'timeoutSeconds',
    label: 'Time limit',
    hint: 'Per attempt: 90s, 2h',
    read: parseSeconds,
    expected: TIME_EXPECTED,
    write: formatSeconds,
  },
];

export const advancedFields: readonly Field[] = [
  { path: 'image', label: 'Image', hint: 'Container image: debian:12', ...asText },
  { path: 'cwd', label: 'Directory', hint: 'On the agent; default: a new sandbox', ...asText },
  { path: 'resources.disk', label: 'Disk', hint: '10g', ...asSize },
  {
    path: 'array',
    label: 'Array',
    hint: '1-500, or 1-500%20 for 20 at a time',
    read: (text) => {
      const [, indices, atOnce] = /^([^%]+)(?:%(\d+))?$/.exec(text) ?? [];
      return indices && { indices, ...(atOnce !== undefined && { atOnce: Number(atOnce) }) };
    },
    expected: 'Expected for example 1-500, 1-500%20, 1,3,5-9 or 0-100:10.',
    write: (array: NonNullable<SubmitInput['array']>) =>
      array.values ? undefined : formatArray(array),
  },
  {
    path: 'array.maxFails',
    label: 'Maximum failures',
    hint: 'One more stops the array; default: no limit',
    ...asNumber,
  },
  { path: 'retry.attempts', label: 'Attempts', hint: 'Maximum; default: 1', ...asNumber },
  {
    path: 'priority',
    label: 'Priority',
    hint: 'Higher runs first; above 0 only for managers',
    ...asNumber,
  },
  {
    path: 'dependsOn',
    label: 'Depends on',
    hint: 'IDs of tasks that must finish first',
    read: (text) => text.split(/[\s,]+/).filter((id) => id !== ''),
    write: (all: readonly unknown[]) =>
      all.every((one) => typeof one === 'string') ? all.join(' ') : undefined,
  },
  {
    path: 'constraints',
    label: 'Constraints',
    hint: 'On agent attributes: rack=r1 host~web.* ssd',
    read: parseRules,
    expected: RULE_EXPECTED,
    write: (all: NonNullable<ShownRequest['constraints']>) => {
      const rules = all.flatMap(formatRules);
      return all.some((one) => one.or || !isWritableAsRules(one)) ||
        rules.some((rule) => /\s/.test(rule))
        ? undefined
        : rules.join(' ');
    },
  },
  {
    path: 'env',
    label: 'Environment',
    hint: 'NAME=VALUE, one per line. Shown to the task’s managers: use submit --secret for secrets',
    kind: 'lines',

    read: (text) => {
      const pairs = parseAll(text.split('\n'), (line) => /^\s*([^=]+)=(.*)$/.exec(line)?.slice(1));
      return pairs && Object.fromEntries(pairs);
    },
    expected: 'Expected NAME=VALUE on each line.',
    write: (env: Readonly<Record<string, string>>) => {
      const lines = Object.entries(env).map((pair) => pair.join('='));
      return lines.some((line) => line.includes('\n')) ? undefined : lines.join('\n');
    },
  },
  {
    path: 'revocable',
    label: 'Revocable',
    hint: 'May start on idle CPUs of other tasks; requeued if it is evicted',
    kind: 'checkbox',
    read: () => true,
    write: (isRevocable: boolean) => (isRevocable ? 'yes' : undefined),
  },
  {
    path: 'held',
    label: 'Hold',
    hint: 'The task does not start until it is released',
    kind: 'checkbox',
    read: () => true,
    write: (isHeld: boolean) => (isHeld ? 'yes' : ''),
  },
];

const fields = [...mainFields, ...advancedFields];

/** Builds a request from the valid fields. `errors` has a message for each invalid one, by path. */
export function toRequest(texts: Texts): { request: ShownRequest; errors: Texts } {
  const request: Record<string, unknown> = {
    name: deriveTaskName([texts.command?.trim() || (texts.image ?? '')]),
  };
  const errors: Record<string, string> = {};
  for (const { path, read, expected } of fields) {
    const text = texts[path]?.trim() ?? '';
    if (text === '') continue;
    const value = read(text);
    const [outer, inner] = path.split('.') as [string, string?];
    if (value === undefined) errors[path] = expected!;
    else
      request[outer] =
        inner === undefined ? value : { ...(request[outer] as object), [inner]: value };
  }
  return { request: request as ShownRequest, errors };
}

/** Converts a request to field texts. `omitted` lists what the form cannot represent. */
export function toTexts({ argv, umask, ...rest }: SubmitInput): {
  texts: Texts;
  omitted: readonly string[];
} {
  const request = { ...rest, ...(argv && { command: argv.map(quoteShellWordIfNeeded).join(' ') }) };
  const values = Object.entries(request).flatMap(([name, value]) =>
    name === 'resources' || name === 'retry'
      ? Object.entries(value as object).map(([inner, one]) => [`${name}.${inner}`, one] as const)
      : [[name, value] as const],
  );
  if (rest.array?.indices !== undefined && rest.array.maxFails !== undefined)
    values.push(['array.maxFails', rest.array.maxFails]);
  const texts: Record<string, string> = {};
  const omitted: string[] = [];
  for (const [path, value] of values) {
    const text = fields.find((field) => field.path === path)?.write(value as never);
    if (text !== undefined) texts[path] = text;
    // The form has no field for the retry delay, but nothing is lost if it is the default of 1 s.
    else if (path !== 'retry.delaySeconds' || value !== 1) omitted.push(path);
  }
  return { texts, omitted };
}

const pathsByCode: Readonly<Record<string, string>> = {
  NO_DEPENDENCY: 'dependsOn',
  NOT_ALLOWED: 'queue',
};

/** Maps an API error to the field that it concerns. Returns undefined if it concerns no field. */
export function toFieldError({
  code,
  message,
  field: named,
}: {
  code: string;
  message: string;
  field?: string | undefined;
}): Texts | undefined {
  // The form shows the text beside the field, so it need not name the field again.
  const detail = formatMessage(message);
  const path = named ?? pathsByCode[code];
  const field = fields.findLast((one) => `${path}.`.startsWith(`${one.path}.`));
  return field && { [field.path]: detail };
}
