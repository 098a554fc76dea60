/** A request to a wrapper to run one command, and its wire encoding. */
import { encodeMessage } from './launcher.ts';
import declared from './request-fields.json' with { type: 'json' };

/**
 * A request begins with these values, without their names. request-fields.json declares them and
 * their order, and wrapper.pl reads the same file.
 */
export type NamedFields = Readonly<Record<keyof typeof declared, string>>;
const FIELD_NAMES = Object.keys(declared) as (keyof NamedFields)[];

export interface WrapperRequest {
  /** Everything but the environment, as `listFields` returns it. */
  readonly fields: readonly string[];
  readonly environment: ReadonlyMap<string, string>;
  /** A wrapper can reuse the cgroups of its previous request if that had the same affinity. */
  readonly affinity: string;
}

/** Lists the values for `read_request` in wrapper.pl. Each of the two lists follows its length. */
export function listFields(
  named: NamedFields,
  argv: readonly string[],
  checks: readonly string[],
): string[] {
  const values = FIELD_NAMES.map((name) => named[name]);
  return [...values, String(argv.length), ...argv, String(checks.length), ...checks];
}

/**
 * Encodes the environment as a delta from `before`, the same wrapper's previous request. Array
 * elements share nearly all variables, and setting fifty of them is a fifth of a wrapper's work.
 */
export function encodeRequest(
  { fields, environment }: WrapperRequest,
  before?: WrapperRequest,
): string {
  const gone = [...(before?.environment.keys() ?? [])].filter((name) => !environment.has(name));
  const changed: string[] = [];
  environment.forEach((value, name) => {
    if (before?.environment.get(name) !== value) changed.push(name, value);
  });
  return encodeMessage([...fields, String(gone.length), ...gone, ...changed]);
}
