/**
 * Parses values as users type them, on the command line and in the web UI. Each parser returns
 * undefined for invalid input.
 */
import type { Constraint } from '../../resources/constraints.ts';

export const SIZE_EXPECTED = 'Expected a size such as 512 (MiB), 64m or 1.5g.';
export const TIME_EXPECTED = 'Expected a time such as 30, 90s, 5m or 1h.';
export const RULE_EXPECTED =
  'Expected for example rack=r1, rack=r1,r2, rack!=r1, host~web.*, rack (has one), rack:unique or rack:2.';

const unitMebibytes: Readonly<Record<string, number>> = {
  '': 1,
  k: 1 / 1024,
  m: 1,
  g: 1024,
  t: 1024 * 1024,
};

/** `512` and `512m` are MiB, `1.5g` is 1536. */
export function parseMebibytes(text: string): number | undefined {
  const match = /^(\d+(?:\.\d+)?)\s*([kmgt]?)(?:i?b)?$/i.exec(text.trim());
  return match === null ? undefined : Number(match[1]) * unitMebibytes[match[2]!.toLowerCase()]!;
}

const unitSeconds: Readonly<Record<string, number>> = {
  '': 1,
  ms: 0.001,
  s: 1,
  m: 60,
  h: 3600,
  d: 86_400,
};

/** Parses `90`, `90s` or `1.5h` into seconds. */
export function parseSeconds(text: string): number | undefined {
  const match = /^(\d+(?:\.\d+)?)(ms|s|m|h|d)?$/.exec(text.trim());
  return match === null ? undefined : Number(match[1]) * unitSeconds[match[2] ?? '']!;
}

/** Parses a constraint such as `rack=r1`. */
export function parseConstraint(text: string): Constraint | undefined {
  const match = /^([^=!~:\s]+)(?:(!=|=|~|:)(.*))?$/.exec(text.trim());
  if (match === null) return undefined;
  const [, name, sign, value = ''] = match;
  const attribute = name === 'host' ? 'hostname' : name!;
  const values = value.split(',');
  switch (sign) {
    case '=':
      return values.length === 1 ? { attribute, equals: value } : { attribute, in: values };
    case '!=':
      return { attribute, not: value };
    case '~':
      return { attribute, like: value };
    case ':':
      if (value === 'unique') return { attribute, unique: true };
      return /^\d{1,7}$/.test(value) ? { attribute, atMost: Number(value) } : undefined;
    default:
      return { attribute, exists: true };
  }
}

const INTERPRETER = /^(sh|bash|python[\d.]*|node|perl|ruby|Rscript|julia)$/;

/** The default name of a task: the program that it runs or, for an interpreter, the script or module. */
export function deriveTaskName(words: readonly string[]): string {
  const tokens = words.join(' ').trim().split(/\s+/);
  while (/^(env$|[A-Za-z_]\w*=)/.test(tokens[0] ?? '')) tokens.shift();
  const [program = '', first = '', second = ''] = tokens;
  const name = toTaskName(program) || 'task';
  if (!INTERPRETER.test(name)) return name;
  if (first === '-m') return toTaskName(second) || name;
  // Options, redirections and placeholders such as `{}` do not name a script.
  return (/^[\w./~]/.test(first) && toTaskName(first)) || name;
}

/** The last component of a path, reduced to the characters that a task name allows. */
function toTaskName(path: string): string {
  return (path.split('/').findLast((part) => part !== '') ?? '')
    .replace(/[^A-Za-z0-9._-]+/g, '-')
    .replace(/^[^A-Za-z0-9]+/, '')
    .slice(0, 63);
}
