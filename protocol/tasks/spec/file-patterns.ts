/** Names of files with `%` in them, as sbatch(1) has them under "filename pattern". */

/** By letter. */
export type PatternValues = Readonly<Record<string, string | number>>;

const PLACEHOLDER = /%(\d*)(.?)/gs;
const LETTERS = /^[AaJjNnstux%]$/;
/** As Slurm. */
const WIDTH_MAX = 10;
/** What Slurm gives for `%a` outside of an array. */
const NO_INDEX = 4_294_967_294;

export const PATTERNS_EXPECTED =
  'after "%" one of j (number), A and a (array and index), x (name), t (rank), N (host), u (account); "%%" for a "%"';

export function isPattern(text: string): boolean {
  return lettersOf(text).every((letter) => LETTERS.test(letter));
}

export function lettersOf(pattern: string): readonly string[] {
  return [...pattern.matchAll(PLACEHOLDER)].map((match) => match[2]!);
}

/** Letters without a value stay as they are, `%%` too. Numbers are padded with zeros: `%3a`. */
export function fillPattern(pattern: string, values: PatternValues): string {
  return pattern.replace(PLACEHOLDER, (whole, width: string, letter: string) => {
    const value = values[letter] ?? whole;
    if (typeof value === 'string') return value;
    return String(value).padStart(Math.min(Number(width), WIDTH_MAX), '0');
  });
}

/** The last step, which fills in `%u` and `%%`: only an agent knows the account of a task that names none. */
export function finishPattern(pattern: string, account: string): string {
  return fillPattern(pattern, { u: account, '%': '%' });
}

export interface PatternFacts {
  readonly number: number;
  readonly name: string;
  /** Of an element of an array. */
  readonly index?: number | undefined;
  readonly rank: number;
  /** By rank. */
  readonly hostnames: readonly string[];
}

/** All but those of `finishPattern`. Elements share the number of their array, so their `%j` has the index too: `12_3`. */
export function patternValues({
  number,
  name,
  index,
  rank,
  hostnames,
}: PatternFacts): PatternValues {
  const job = index === undefined ? number : `${number}_${index}`;
  const hostname = hostnames[rank]!;
  return {
    j: job,
    J: job,
    A: number,
    a: index ?? NO_INDEX,
    x: name,
    s: 'batch',
    t: rank,
    N: hostname.split('.')[0]!,
    n: [...new Set(hostnames)].indexOf(hostname),
  };
}
