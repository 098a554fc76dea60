import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { parse } from 'yaml';
import {
  EACH_CHANGE,
  findPart,
  getKind,
  KINDS,
  listFiles,
  RELEASE_PARTS,
} from './test-selection.mjs';

const root = join(import.meta.dirname, '..');
const files = listFiles(root);

test('every system, workload and guest test belongs to a part of the release tier', () => {
  expect(files.filter((file) => findPart(file) === undefined)).toEqual([]);
  expect(findPart('tests/new-area/a.system.test.ts')).toBeUndefined();
});

test('every entry of a part selects a file that no earlier part has', () => {
  const unused = Object.entries(RELEASE_PARTS).flatMap(([name, part]) =>
    KINDS.flatMap((kind) => {
      const own = files.filter((file) => getKind(file) === kind && findPart(file) === name);
      return (part[kind] ?? []).filter((prefix) => !own.some((file) => file.startsWith(prefix)));
    }),
  );
  expect(unused).toEqual([]);
});

test('every entry for each change selects a system test', () => {
  const system = files.filter((file) => getKind(file) === 'system');
  const unused = EACH_CHANGE.filter((prefix) => !system.some((file) => file.startsWith(prefix)));
  expect(unused).toEqual([]);
});

test('the workflow runs every part of the release tier', () => {
  const workflow = parse(readFileSync(join(root, '.github/workflows/release.yml'), 'utf8'));
  expect(workflow.jobs.part.strategy.matrix.part).toEqual(Object.keys(RELEASE_PARTS));
});
