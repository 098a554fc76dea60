/** Keeps docs/guarantees.md in step with the tests and the simulator's checkers that it names. */
import { existsSync, readFileSync } from 'node:fs';
import { expect, test } from 'vitest';

const locate = (path: string) => new URL(`../docs/${path}`, import.meta.url);
const read = (path: string) => readFileSync(locate(path), 'utf8');
const findAll = (text: string, pattern: RegExp) =>
  [...text.matchAll(pattern)].map(([, found]) => found!);
/** Returns the text of the last column of all tables. */
const getLastColumn = (markdown: string) => findAll(markdown, /\|([^|\n]+)\|$/gm).join('\n');

const page = read('guarantees.md');

test('every linked file exists', () => {
  const paths = findAll(page, /\]\(([^)#]+)/g);
  expect(paths).not.toEqual([]);
  expect(paths.filter((path) => !existsSync(locate(path)))).toEqual([]);
});

test('every checker links to a file that uses it', () => {
  const links = [...getLastColumn(page).matchAll(/\[`([^`]+)`\]\(([^)]+)\)/g)];
  expect(links).not.toEqual([]);
  for (const [link, name, path] of links)
    expect(read(path!).includes(`'${name}'`), link).toBe(true);
});

test("the guarantees and the simulator's internal rules name all checkers, and no others", () => {
  const declared = findAll(read('../simulation/core/violations.ts'), /^ {2}\| '([^']+)'/gm);
  const named = findAll(getLastColumn(page + read('../simulation/README.md')), /`([^`]+)`/g);
  expect(new Set(named)).toEqual(new Set(declared));
});

test('exactly the tests of the scheduled tiers are marked', () => {
  expect(findAll(page, /\(([^()]+)\)†/g)).toEqual(
    findAll(page, /\(([^()]+\.(?:guest|workload)\.test\.ts)\)/g),
  );
});
