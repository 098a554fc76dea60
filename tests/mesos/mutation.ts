/** Mutates one value in a valid call, for fuzzing. */
import type { Json } from './http-response.ts';

const numbers = [0, -1, 0.0004, 0.0015, 1.5, 65_536, 2 ** 53, 1e300, 'Infinity', '-Infinity', '7'];
const texts = [
  '',
  ' ',
  '*',
  '..',
  'a/b',
  'web/a',
  'default',
  'tasks',
  '__proto__',
  'constructor',
  'ü😀',
  '\0',
  'x'.repeat(255),
  'x'.repeat(5000),
  'UNKNOWN',
  'SET',
  'ports',
  'disk',
  'gpus',
  'CUSTOM',
  'STATIC',
];
const otherTypes = [null, null, null, {}, [], true];

export type Pick = <Item>(items: readonly Item[]) => Item;

function listFields(value: Json): [Json, string][] {
  if (typeof value !== 'object' || value === null) return [];
  return Object.keys(value).flatMap((key): [Json, string][] => [
    [value, key],
    ...listFields(value[key]),
  ]);
}

/** The new value usually has the same type, so that the call passes parsing. */
export function mutate(call: Json, pick: Pick): Json {
  const copy = JSON.parse(JSON.stringify(call));
  const [parent, key] = pick(listFields(copy));
  const old = parent[key];
  const sameType =
    typeof old === 'number' ? numbers : typeof old === 'string' ? texts : [[old, old].flat(), null];
  parent[key] = pick<unknown>(pick([sameType, sameType, sameType, otherTypes]));
  return copy;
}
