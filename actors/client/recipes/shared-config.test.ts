import { expect, test } from 'vitest';
import { z } from 'zod';
import type { Result } from '../contract.ts';
import { SharedConfig } from './shared-config.ts';
import { recipeWorld } from './testing/recipe-world.ts';

const schema = z.strictObject({ limit: z.int().min(1) });

test('a shared configuration reports valid values, and keeps the last one while it is invalid', () => {
  const { cluster, open, write } = recipeWorld();
  const reported: string[] = [];
  const reader = open('reader');
  new SharedConfig(reader, '/config/app', schema).watch({
    changed: ({ limit }, version) => reported.push(`${limit} (${version})`),
    invalid: (message) => reported.push(message.split('\n')[0]!),
  });
  cluster.until('it is missing', () => reported.length === 1);
  const config = new SharedConfig(open('writer'), '/config/app', schema);
  const results: (number | string)[] = [];
  const record = (result: Result<number>) =>
    results.push(result.ok ? result.value : result.error.code);
  config.set({ limit: 5 }, record);
  cluster.until('it is reported', () => reported.length === 2);
  reader.owner().process.crash('process');
  config.set({ limit: 0 }, record);
  config.set({ limit: 6 }, record, 0);
  config.set({ limit: 7 }, record, 0);
  cluster.until('all is answered', () => results.length === 4);
  expect([...results].sort()).toEqual([0, 1, 'BAD_REQUEST', 'BAD_VERSION']);
  cluster.until('it is reported', () => reported.length === 3);
  write('set', { path: '/config/app', data: '{"limit":"many"}' });
  cluster.until('it is reported', () => reported.length === 4);
  write('set', { path: '/config/app', data: '{' });
  cluster.until('it is reported', () => reported.length === 5);
  expect(reported).toEqual([
    '/config/app does not exist',
    '5 (0)',
    '6 (1)',
    expect.stringContaining('/config/app is not valid'),
    '/config/app does not contain valid JSON',
  ]);
});
