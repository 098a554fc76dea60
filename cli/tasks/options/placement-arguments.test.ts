import { describe, expect, test } from 'vitest';
import {
  collectConstraints,
  collectResources,
  parsePlacement,
  validateConstraints,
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
    expect(collectConstraints(text)).toEqual([expected]);
    await validateConstraints(collectConstraints(text));
  });

  test.each(['', '=r1', 'rack:0', 'rack:many', 'host~[', 'a b=c'])(
    '%j is rejected',
    async (text) => {
      const check = async () => validateConstraints(collectConstraints(text));
      await expect(check()).rejects.toThrow(/Expected for example/);
    },
  );

  test('several are collected', () => {
    expect(collectConstraints('zone=a', collectConstraints('rack'))).toHaveLength(2);
  });
});

test('--resource accepts only custom resource names', () => {
  expect(collectResources('licence=3', { token: 1 })).toEqual({ token: 1, licence: 3 });
  for (const text of ['licence', 'licence=many', 'cpus=1', 'cpu=1', '=3'])
    expect(() => collectResources(text)).toThrow(/licence=3/);
});

test('--place accepts only pack and spread', () => {
  expect(parsePlacement('pack')).toBe('pack');
  expect(() => parsePlacement('random')).toThrow(/spread/);
});
