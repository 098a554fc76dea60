/**
 * What a role is guaranteed, and what it never passes, as people write it: `cpus=4,mem=8G`, or `25%` of what its parent
 * has.
 */
import { limits } from '../core/limits.ts';
import { inUnits, ofAmounts, type Quantities } from '../resources/quantities.ts';
import { resourceNameProblem } from '../resources/resources.ts';

/** An amount, or a part (0 to 1) of what the parent has. A name that is missing has no bound. */
export type Bound = { readonly amounts: Quantities } | { readonly part: number };

export const BOUND_EXAMPLES = 'an amount such as "cpus=4,mem=8G", or a part such as "25%"';

const PART = /^(\d+(?:\.\d+)?)\s*%$/;
const AMOUNT = /^(\d+(?:\.\d+)?)\s*(?:([KMGT])(?:i?B)?)?$/i;
/** Memory and disk are counted in MiB. */
const mebibytesOf: Readonly<Record<string, number>> = {
  K: 1 / 1024,
  M: 1,
  G: 1024,
  T: 1024 * 1024,
};
const inMebibytes: ReadonlySet<string> = new Set(['mem', 'disk']);

/** Amounts by name are in the units of resources: `{cpus: 4, mem: 8192}`. Throws SyntaxError that says what is wrong. */
export function readBound(given: string | Readonly<Record<string, number>>): Bound {
  if (typeof given !== 'string') return boundOf(Object.entries(given));
  const text = given.trim();
  const part = PART.exec(text);
  if (part !== null) {
    if (Number(part[1]) > 100) throw new SyntaxError('a part is at most 100%');
    return { part: Number(part[1]) / 100 };
  }
  return boundOf(text.split(',').map(readPiece));
}

/** `mem=8G` becomes `['mem', 8192]`. */
function readPiece(piece: string): readonly [name: string, amount: number] {
  const [name = '', text, ...more] = piece.split('=').map((each) => each.trim());
  if (text === undefined || more.length > 0) throw new SyntaxError(`expected ${BOUND_EXAMPLES}`);
  const problem = resourceNameProblem(name);
  if (problem !== undefined) throw new SyntaxError(problem);
  const match = AMOUNT.exec(text);
  const unit = match?.[2]?.toUpperCase();
  if (match === null || (unit !== undefined && !inMebibytes.has(name)))
    throw new SyntaxError(
      inMebibytes.has(name)
        ? `"${name}" takes MiB, or K, M, G or T: ${name}=8G`
        : `"${name}" takes a number: ${name}=4`,
    );
  return [name, Number(match[1]) * (unit === undefined ? 1 : mebibytesOf[unit]!)];
}

function boundOf(entries: readonly (readonly [name: string, amount: number])[]): Bound {
  if (entries.length === 0) throw new SyntaxError(`expected ${BOUND_EXAMPLES}`);
  const amounts = new Map<string, number>();
  for (const [name, amount] of entries) {
    const problem = resourceNameProblem(name);
    if (problem !== undefined) throw new SyntaxError(problem);
    if (amounts.has(name)) throw new SyntaxError(`"${name}" stands there twice`);
    const most = name === 'cpus' ? limits.cpusMax : limits.memMiBMax;
    if (!(amount >= 0 && amount <= most))
      throw new SyntaxError(`"${name}" is a number from 0 to ${most}`);
    amounts.set(name, amount);
  }
  return { amounts: ofAmounts(Object.fromEntries(amounts)) };
}

/** What `readBound` reads as the same again. */
export function boundText(bound: Bound): string {
  // 0.07 is 7.000000000000001 hundredths.
  if ('part' in bound) return `${Number((bound.part * 100).toPrecision(12))}%`;
  return Object.entries(bound.amounts)
    .map(([name, quantity]) => `${name}=${amountText(name, inUnits(quantity))}`)
    .join(',');
}

function amountText(name: string, amount: number): string {
  if (!inMebibytes.has(name) || amount === 0) return String(amount);
  for (const unit of ['T', 'G'])
    if (amount % mebibytesOf[unit]! === 0) return `${amount / mebibytesOf[unit]!}${unit}`;
  return `${amount}M`;
}
