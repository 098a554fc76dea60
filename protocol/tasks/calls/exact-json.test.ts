import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { limits } from '../../core/limits.ts';
import { toExactJson } from './exact-json.ts';
import { parseJsonValue } from './json-values.ts';

const cycle: Record<string, unknown> = {};
cycle.self = cycle;
const nest = (depth: number): unknown => (depth === 0 ? 1 : [nest(depth - 1)]);

test.each([
  [{ at: new Date(0) }, 'value.at is an instance of Date'],
  [[1, { map: new Map() }], 'value[1].map is an instance of Map'],
  [Buffer.alloc(1), 'value is an instance of Buffer'],
  [Number.NaN, 'value is NaN'],
  [{ id: 1n }, 'value.id is a bigint'],
  [[undefined], 'value[0] is undefined'],
  [{ toJSON: () => 1 }, 'value.toJSON is a function'],
  ['😀'.slice(1), 'half of a surrogate pair'],
  [cycle, 'is a cycle'],
  [nest(limits.callJsonDepth + 1), 'nested more than'],
  ['é'.repeat(500), 'value has 1002 bytes as JSON, more than 1000'],
])('case %# is refused', (value, message) => {
  expect(() => toExactJson(value, 'value', 1000)).toThrow(message);
});

test('undefined fields are omitted, and an object needs no prototype', () => {
  const value = { absent: undefined, groups: Object.groupBy([1], () => 'odd') };
  expect(toExactJson(value, 'value', 1000)).toBe('{"groups":{"odd":[1]}}');
  expect(toExactJson(undefined, 'value', 1000)).toBeUndefined();
});

test('the master accepts what is encoded', async () => {
  const isAccepted = (value: unknown) =>
    parseJsonValue(toExactJson(value, 'value', 1e6)!, 1e6) !== undefined;
  expect(isAccepted(nest(limits.callJsonDepth))).toBe(true);
  await fc.assert(fc.property(fc.jsonValue(), isAccepted));
});
