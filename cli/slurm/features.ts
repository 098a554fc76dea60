/** Translates the feature expression of `--constraint` into placement constraints. */
import type { Constraint } from '#protocol/resources/constraints.ts';
import { GPU_ATTRIBUTE, listGpuModels, matchesGpuType } from '#protocol/resources/gpu-models.ts';
import type { Reader } from './getopt.ts';

/** Conjunctive normal form: a node needs one feature of each clause. */
type Clauses = readonly (readonly string[])[];

export interface Features {
  readonly clauses: Clauses;
  /** The features of `[a|b]`, of which all nodes of the job must have the same. */
  readonly matching: readonly string[];
}

const CLAUSES_MAX = 16;

/** As in Slurm, `&` and `|` apply from left to right. A count (`a*2`) is met by all nodes. */
export const featureExpression: Reader<Features> = {
  expected: 'agent attributes, such as ssd, ssd&gpu=a100, a100|h100, (a|b)&c or one [a|b]',
  read(text) {
    const tokens = [...(text.replace(/\*\d+/g, '').match(/[&,|()[\]]|[^&,|()[\]\s]+/g) ?? [])];
    const readTerm = (): Clauses | undefined => {
      const token = tokens.shift();
      if (token === '(' || token === '[') return readUntil(token === '(' ? ')' : ']');
      return token === undefined || /[&,|)\]*]/.test(token) ? undefined : [[token]];
    };
    const readUntil = (end?: string): Clauses | undefined => {
      let left = readTerm();
      for (let operator = tokens.shift(); left && operator !== end; operator = tokens.shift()) {
        const right = /[&,|]/.test(operator ?? '') ? readTerm() : undefined;
        if (right === undefined || left.length * right.length > CLAUSES_MAX) return undefined;
        left =
          operator === '|'
            ? left.flatMap((some) => right.map((others) => [...some, ...others]))
            : [...left, ...right];
      }
      return left;
    };
    const clauses = tokens.length === 0 ? [] : readUntil();
    const matching = /\[([^\]&,()*]+)\]/.exec(text)?.[1]?.split('|') ?? [];
    // Of other alternatives in brackets, we could not make all nodes choose the same.
    const alternatives = text.match(/\[[^[\]|]*\|/g) ?? [];
    if (alternatives.length > Number(matching.length > 1)) return undefined;
    return clauses && { clauses, matching };
  },
};

/**
 * `ssd` is any agent with that attribute, and `rack=3` one with that value. `gpu=a100` is matched
 * against the detected `models`, if there are any.
 */
export function hasFeature(
  attributes: Readonly<Record<string, string>>,
  feature: string,
  models = listGpuModels(attributes),
): boolean {
  const { attribute, equals } = toAlternative(feature);
  if (attribute === GPU_ATTRIBUTE && equals !== undefined && models.length > 0)
    return models.some((model) => matchesGpuType(model, equals));
  return (
    Object.hasOwn(attributes, attribute) &&
    (equals ?? attributes[attribute]) === attributes[attribute]
  );
}

export function toConstraint(clause: readonly string[]): Constraint {
  const [first, ...or] = clause.map(toAlternative);
  return {
    ...first!,
    ...(first!.equals === undefined && { exists: true }),
    ...(or.length > 0 && { or }),
  };
}

function toAlternative(feature: string): { attribute: string; equals?: string } {
  const [attribute = '', ...value] = feature.split('=');
  return { attribute, ...(value.length > 0 && { equals: value.join('=') }) };
}
