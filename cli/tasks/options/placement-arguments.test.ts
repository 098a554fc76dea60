import { describe, expect, test } from 'vitest';
import {
  checkConstraints,
  constraintValue,
  placementValue,
  resourceValue,
} from './placement-arguments.ts';

describe('--constraint', () => {
  test.each([
    ['rack=r1', { attribute: 'rack', equals: 'r1' }],
    ['rack=r1,r2', { attribute: 'rack', in: ['r1', 'r2'] }],
    ['rack!=r1', { attribute: 'rack', not: 'r1' }],
    ['host~web[0-9]+', { attribute: 'hostname', like: 'web[0-9]+' }],
    ['ssd', { attribute: 'ssd', exists: true }],
    ['rack:unique', { attribute: 'rack', unique: true }],
    ['rack:2', { attribute: 'rack', atMost: 2 }],
  ])('%s', async (text, expected) => {
    expect(constraintValue(text)).toEqual([expected]);
    await checkConstraints(constraintValue(text));
  });

  test.each(['', '=r1', 'rack:0', 'rack:many', 'host~[', 'a b=c'])(
    '%j is refused',
    async (text) => {
      const check = async () => checkConstraints(constraintValue(text));
      await expect(check()).rejects.toThrow(/Expected for example/);
    },
  );

  test('several are collected', () => {
    expect(constraintValue('zone=a', constraintValue('rack'))).toHaveLength(2);
  });
});

test('--resource takes names of one’s own, and no others', () => {
  expect(resourceValue('licence=3', { token: 1 })).toEqual({ token: 1, licence: 3 });
  for (const text of ['licence', 'licence=many', 'cpus=1', 'cpu=1', '=3'])
    expect(() => resourceValue(text)).toThrow(/licence=3/);
});

test('--place is one of two', () => {
  expect(placementValue('pack')).toBe('pack');
  expect(() => placementValue('random')).toThrow(/spread/);
});
