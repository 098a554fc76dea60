import { expect, test } from 'vitest';
import { limits } from '#protocol/core/limits.ts';
import { ConfigStore } from './config-store.ts';

test('a full store accepts only changes that do not grow it, until a key is removed', () => {
  const store = new ConfigStore();
  const value = 'x'.repeat(limits.configValueBytes - '""'.length);
  const fields = { value, version: 1, owner: 'ada', author: 'ada', atMs: 0 };
  const add = (key: string) => store.add({ ...fields, key }, new Set(), 'all');
  const length = limits.configBytesTotal / limits.configValueBytes;
  const versions = Array.from({ length }, (_, sequence) => ({
    ...fields,
    sequence,
    key: `k${Math.floor(sequence / limits.revisionsKept)}`,
  }));
  store.restore(versions, 0);
  expect(() => add('new')).toThrow('remove a key first');
  expect([store.has('new'), store.records.takePuts([])]).toEqual([false, []]);
  add('k0');
  store.remove('k1');
  for (let count = 0; count < limits.revisionsKept; count++) add('new');
  expect(() => add('another')).toThrow('remove a key first');
});
