/** The fields of the form for a task: what their texts come to as a request, and which of them a refusal is about. */

import {
  constraintIn,
  mebibytesIn,
  nameFor,
  RULE_EXPECTED,
  SIZE_EXPECTED,
  secondsIn,
  TIME_EXPECTED,
} from '../../../../protocol/core/typed-values.ts';
import type { SubmitInput } from '../../../../protocol/tasks/task-request.ts';
import { arrayText, quoted, rulesOf, sizeText, timeText } from '../same-as.ts';

export interface Field {
  /** In the request, with a dot where it lies deeper. */
  readonly path: string;
  readonly label: string;
  /** What holds where it is empty, or an example. */
  readonly hint: string;
  readonly kind?: 'lines' | 'tick';
  /** Undefined for a text that is no value. */
  readonly read: (text: string) => unknown;
  readonly expected?: string;
  /** Undefined for a value that cannot be typed here. */
  readonly write: (value: never) => string | undefined;
}

/** By path. */
export type Texts = Readonly<Record<string, string>>;

const asText = { read: (text: string) => text, write: (value: string) => value };
const asNumber = {
  read: (text: string) => (/^-?(\d+\.?\d*|\.\d+)$/.test(text) ? Number(text) : undefined),
  expected: 'Expected a number.',
  write: String,
};
const asSize = { read: mebibytesIn, expected: SIZE_EXPECTED, write: sizeText };

function allOf<Value>(words: readonly string[], read: (word: string) => Value | undefined) {
  const values = words.filter((word) => word.trim() !== '').map(read);
  return values.includes(undefined) ? undefined : (values as Value[]);
}

export const mainFields: readonly Field[] = [
  { path: 'command', label: 'Command', hint: 'Run by /bin/sh', kind: 'lines', ...asText },
  { path: 'name', label: 'Name', hint: 'Else its first word', ...asText },
  { path: 'queue', label: 'Role', hint: 'Else default', ...asText },
  { path: 'resources.cpus', label: 'Cpus', hint: 'Else 1; 0.5 will do', ...asNumber },
  { path: 'resources.mem', label: 'Memory', hint: '512m, 4g; else no limit', ...asSize },
  { path: 'resources.gpus', label: 'GPUs', hint: 'Else none', ...asNumber },
  {
    path: 'timeoutSeconds',
    label: 'Time limit',
    hint: 'Of one try: 90s, 2h',
    read: secondsIn,
    expected: TIME_EXPECTED,
    write: timeText,
  },
];

export const furtherFields: readonly Field[] = [
  { path: 'image', label: 'Image', hint: 'Of a container: debian:12', ...asText },
  { path: 'cwd', label: 'Directory', hint: 'On the agent; else an empty one', ...asText },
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
      array.values ? undefined : arrayText(array),
  },
  { path: 'retry.attempts', label: 'Tries', hint: 'At most; else 1', ...asNumber },
  { path: 'priority', label: 'Priority', hint: 'Greater goes first in its role', ...asNumber },
  {
    path: 'dependsOn',
    label: 'Depends on',
    hint: 'Ids of tasks that must have finished',
    read: (text) => text.split(/[\s,]+/).filter((id) => id !== ''),
    write: (all: readonly unknown[]) =>
      all.every((one) => typeof one === 'string') ? all.join(' ') : undefined,
  },
  {
    path: 'constraints',
    label: 'Where',
    hint: 'Rules on agents: rack=r1 host~web.* ssd',
    read: (text) => allOf(text.split(/\s+/), constraintIn),
    expected: RULE_EXPECTED,
    write: (all: NonNullable<SubmitInput['constraints']>) => {
      const rules = all.flatMap(rulesOf);
      return rules.length < all.length || rules.some((rule) => /\s/.test(rule))
        ? undefined
        : rules.join(' ');
    },
  },
  {
    path: 'env',
    label: 'Environment',
    hint: 'NAME=VALUE, one a line. Kept in plain: for secrets there is submit --secret',
    kind: 'lines',

    read: (text) => {
      const pairs = allOf(text.split('\n'), (line) => /^\s*([^=]+)=(.*)$/.exec(line)?.slice(1));
      return pairs && Object.fromEntries(pairs);
    },
    expected: 'Expected NAME=VALUE on each line.',
    write: (env: Readonly<Record<string, string>>) => {
      const lines = Object.entries(env).map((pair) => pair.join('='));
      return lines.some((line) => line.includes('\n')) ? undefined : lines.join('\n');
    },
  },
  {
    path: 'held',
    label: 'Hold it',
    hint: 'It does not start until it is released',
    kind: 'tick',
    read: () => true,
    write: (isHeld: boolean) => (isHeld ? 'yes' : ''),
  },
];

const fields = [...mainFields, ...furtherFields];

/** The request has all fields that are in order; `problems` says by path what is expected of the others. */
export function requestOf(texts: Texts): { request: SubmitInput; problems: Texts } {
  const request: Record<string, unknown> = {
    name: nameFor([texts.command?.trim() || (texts.image ?? '')]),
  };
  const problems: Record<string, string> = {};
  for (const { path, read, expected } of fields) {
    const text = texts[path]?.trim() ?? '';
    if (text === '') continue;
    const value = read(text);
    const [outer, inner] = path.split('.') as [string, string?];
    if (value === undefined) problems[path] = expected!;
    else
      request[outer] =
        inner === undefined ? value : { ...(request[outer] as object), [inner]: value };
  }
  return { request: request as SubmitInput, problems };
}

/** `leftOut`: what the form has no field for. */
export function textsOf({ argv, umask, ...rest }: SubmitInput): {
  texts: Texts;
  leftOut: readonly string[];
} {
  const request = { ...rest, ...(argv && { command: argv.map(quoted).join(' ') }) };
  const values = Object.entries(request).flatMap(([name, value]) =>
    name === 'resources' || name === 'retry'
      ? Object.entries(value as object).map(([inner, one]) => [`${name}.${inner}`, one] as const)
      : [[name, value] as const],
  );
  const texts: Record<string, string> = {};
  const leftOut: string[] = [];
  for (const [path, value] of values) {
    const text = fields.find((field) => field.path === path)?.write(value as never);
    if (text !== undefined) texts[path] = text;
    else if (path !== 'retry.delaySeconds' || value !== 1) leftOut.push(path);
  }
  return { texts, leftOut };
}

const pathOfCode: Readonly<Record<string, string>> = {
  NO_DEPENDENCY: 'dependsOn',
  NOT_ALLOWED: 'queue',
};

/** The field that a refusal is about, and its words for that place; undefined where it is about no field. */
export function placeOf({ code, message }: { code: string; message: string }): Texts | undefined {
  const [, named, words = message] =
    /^the (?:field|key) "([^"]+)" is not valid: (.*)$/s.exec(message) ?? [];
  const path = named ?? pathOfCode[code];
  const field = fields.find((one) => `${path}.`.startsWith(`${one.path}.`));
  return field && { [field.path]: words };
}
