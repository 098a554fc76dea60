/** A request to a wrapper to run one command, and its wire encoding. */
import { encodeMessage } from './launcher.ts';

export interface WrapperRequest {
  /** Everything but the environment, in the order that `read_request` in wrapper.pl expects. */
  readonly fields: readonly string[];
  readonly environment: ReadonlyMap<string, string>;
  /** A wrapper can reuse the cgroups of its previous request if that had the same affinity. */
  readonly affinity: string;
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
