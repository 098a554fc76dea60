/**
 * Parses and formats a role's guarantee or maximum: `cpus=4,mem=8G`, or `25%` of its parent's
 * resources.
 */
import { limits } from '../core/limits.ts';
import { parseMebibytes } from '../core/units.ts';
import { fromAmounts, inUnits, type Quantities } from './quantities.ts';
import { roundUpTinyAmount, validateResourceName } from './resources.ts';

/**
 * Absolute amounts, or a fraction (0 to 1) of the parent's resources. A resource that is not named
 * is unconstrained.
 */
export type Quota = { readonly amounts: Quantities } | { readonly fraction: number };

export const QUOTA_EXAMPLES = 'an amount such as "cpus=4,mem=8G", or a percentage such as "25%"';

const PERCENTAGE = /^(\d+(?:\.\d+)?)\s*%$/;
/** Memory and disk are counted in MiB. */
const inMebibytes: ReadonlySet<string> = new Set(['mem', 'disk']);

/**
 * Amounts in a map use resource units: `{cpus: 4, mem: 8192}`. Throws a SyntaxError for invalid
 * input.
 */
export function parseQuota(input: string | Readonly<Record<string, number>>): Quota {
  if (typeof input !== 'string') return toQuota(Object.entries(input));
  const text = input.trim();
  const part = PERCENTAGE.exec(text);
  if (part !== null) {
    if (Number(part[1]) > 100) throw new SyntaxError('a percentage is at most 100%');
    return { fraction: Number(part[1]) / 100 };
  }
  return toQuota(text.split(',').map(parseAmount));
}

/** `mem=8G` becomes `['mem', 8192]`. */
function parseAmount(assignment: string): readonly [name: string, amount: number] {
  const [name = '', text, ...more] = assignment.split('=').map((each) => each.trim());
  if (text === undefined || more.length > 0) throw new SyntaxError(`expected ${QUOTA_EXAMPLES}`);
  const error = validateResourceName(name);
  if (error !== undefined) throw new SyntaxError(error);
  const amount = inMebibytes.has(name) || /^[\d.]+$/.test(text) ? parseMebibytes(text) : undefined;
  if (amount === undefined)
    throw new SyntaxError(
      inMebibytes.has(name)
        ? `"${name}" takes MiB, or K, M, G or T: ${name}=8G`
        : `"${name}" takes a number: ${name}=4`,
    );
  return [name, amount];
}

function toQuota(entries: readonly (readonly [name: string, amount: number])[]): Quota {
  if (entries.length === 0) throw new SyntaxError(`expected ${QUOTA_EXAMPLES}`);
  const amounts = new Map<string, number>();
  for (const [name, amount] of entries) {
    const error = validateResourceName(name);
    if (error !== undefined) throw new SyntaxError(error);
    if (amounts.has(name)) throw new SyntaxError(`"${name}" is given twice`);
    const max = name === 'cpus' ? limits.cpusMax : limits.memMiBMax;
    if (!(amount >= 0 && amount <= max))
      throw new SyntaxError(`"${name}" is a number from 0 to ${max}`);
    amounts.set(name, roundUpTinyAmount(amount));
  }
  return { amounts: fromAmounts(Object.fromEntries(amounts)) };
}

/** The inverse of `parseQuota`. */
export function formatQuota(quota: Quota): string {
  // Rounded, because 0.07 * 100 is 7.000000000000001.
  if ('fraction' in quota) return `${Number((quota.fraction * 100).toPrecision(12))}%`;
  return Object.entries(quota.amounts)
    .map(([name, quantity]) => `${name}=${formatAmount(name, inUnits(quantity))}`)
    .join(',');
}

function formatAmount(name: string, amount: number): string {
  if (!inMebibytes.has(name) || amount === 0) return String(amount);
  if (amount % 1024 ** 2 === 0) return `${amount / 1024 ** 2}T`;
  return amount % 1024 === 0 ? `${amount / 1024}G` : `${amount}M`;
}
