import { existsSync, readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { expect, test } from 'vitest';
import { parse } from 'yaml';

const { groupNames, isLongOnly, LONG_ONLY_FILES } = createRequire(import.meta.url)(
  './system-groups.mjs',
);

test('the workflow runs every group of the system tests', () => {
  const text = readFileSync(new URL('../.github/workflows/test.yml', import.meta.url), 'utf8');
  expect(parse(text).jobs.system.strategy.matrix.group).toEqual(groupNames);
});

test.each(Object.entries(LONG_ONLY_FILES))('the whole tier omits %s and runs %s', (...names) => {
  const files = names.map((name) => `${name}.system.test.ts`);
  expect(files.filter((file) => !existsSync(new URL(`../${file}`, import.meta.url)))).toEqual([]);
  expect(files.map(isLongOnly)).toEqual([true, false]);
});
