import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { expect, test } from 'vitest';
import { parse } from 'yaml';

const { groupNames } = createRequire(import.meta.url)('./system-groups.mjs');

test('the workflow runs every group of the system tests', () => {
  const text = readFileSync(new URL('../.github/workflows/test.yml', import.meta.url), 'utf8');
  expect(parse(text).jobs.system.strategy.matrix.group).toEqual(groupNames);
});
