/**
 * Finds the fields of a record that may contain a password: variables, URIs and inputs. They are found by
 * name at any depth, so the rules cover requests, Mesos' messages and whatever contains them.
 */

import { isMap } from '#protocol/core/checks.ts';
import { maskUris, type RequestedUri } from '#protocol/tasks/spec/uris.ts';

/** A field's path from the record, and its value. */
export type PrivateField = readonly [path: readonly string[], value: unknown];

/**
 * The cluster sets these itself. The compaction of the history reads the first three without a key,
 * and a restore the name of the service.
 */
const PUBLIC_VARIABLE = /^MESOZOO_(ARRAY_ID|INDEX|VALUE|SERVICE|TASK_NUMBER|ELEMENT_NUMBER)$/;
const PRIVATE_CHANGE = /^(env|uris|container)\b/;

/** By field name. Each returns the part that may be stored as it is: the same object, if that is all. */
const PUBLIC_PARTS = new Map<string, (value: object) => object>([
  [
    'env',
    (env) => {
      const all = Object.entries(env);
      const kept = all.filter(([name]) => PUBLIC_VARIABLE.test(name));
      return kept.length === all.length ? env : Object.fromEntries(kept);
    },
  ],
  // Mesos' Environment.
  ['variables', (list) => omitItems(list, ({ name }) => !PUBLIC_VARIABLE.test(String(name)))],
  // The options of `docker run`.
  ['parameters', (list) => omitItems(list, ({ key }) => key === 'env')],
  // What a service's deployment has changed, with the old and new values.
  ['changes', (list) => omitItems(list, ({ field }) => PRIVATE_CHANGE.test(String(field)))],
  ['uris', (list) => (Array.isArray(list) ? maskUris(list as RequestedUri[]) : list)],
]);

/** The record is not changed. Without private fields, `rest` is the record itself. */
export function splitPrivateFields<Value>(record: Value): { rest: Value; fields: PrivateField[] } {
  const fields: PrivateField[] = [];
  const path: string[] = [];
  const visit = (holder: Record<string, unknown>): object => {
    let copy: typeof holder | undefined;
    for (const name of Object.keys(holder)) {
      const value = holder[name];
      // The request of a call, whose input may be any JSON.
      if (name === 'input' && value !== undefined && typeof holder.function === 'string') {
        fields.push([[...path, name], value]);
        copy ??= { ...holder };
        copy.input = undefined;
        continue;
      }
      if (typeof value !== 'object' || value === null || ArrayBuffer.isView(value)) continue;
      path.push(name);
      const getPublicPart = PUBLIC_PARTS.get(name);
      const kept = getPublicPart ? getPublicPart(value) : visit(value as typeof holder);
      if (kept !== value) {
        if (getPublicPart) fields.push([[...path], value]);
        copy ??= Object.assign(Array.isArray(holder) ? [] : {}, holder);
        copy[name] = kept;
      }
      path.pop();
    }
    return copy ?? holder;
  };
  return { rest: visit(record as Record<string, unknown>) as Value, fields };
}

export function hasPrivateFields(record: object): boolean {
  return splitPrivateFields(record).fields.length > 0;
}

/** Reverses `splitPrivateFields`, in place. */
export function restorePrivateFields(rest: object, fields: readonly PrivateField[]): void {
  for (const [path, value] of fields) {
    let holder = rest as Record<string, unknown>;
    for (const name of path.slice(0, -1)) holder = holder[name] as typeof holder;
    holder[path.at(-1)!] = value;
  }
}

function omitItems(list: object, isPrivate: (item: Record<string, unknown>) => boolean): object {
  if (!Array.isArray(list)) return list;
  const kept = list.filter((item) => !(isMap(item) && isPrivate(item)));
  return kept.length === list.length ? list : kept;
}
