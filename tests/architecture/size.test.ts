/** The ceiling on the product's size. A commit that raises it says why. */
import { globSync, readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { expect, test } from 'vitest';

/** Release 1.4.0 has 197,084 lines by this count. */
const CODE_LINES_MAX = 204_317;
const PRODUCT_FILES =
  '{actors,cli,formats,machines,protocol,runtime,supervisor,web}/**/*.{ts,js,cjs,mjs,pl,py,sh,css}';

const root = resolve(import.meta.dirname, '../..');

/**
 * Counts the lines that are neither blank nor only a comment, so that an explanation costs nothing.
 * This is no parser: it recognizes a comment only at the start of a line.
 */
function countCodeLines(path: string, text: string): number {
  const comments = /\.(pl|py|sh)$/.test(path)
    ? /^[ \t]*#.*/gm
    : /^[ \t]*(\/\/.*|\/\*[\s\S]*?\*\/)/gm;
  return text
    .replace(comments, '')
    .split('\n')
    .filter((line) => line.trim() !== '').length;
}

test.each([
  ['a.ts', '/**\n * Why.\n */\n\n// Why.\nrun(); // Why.\n', 1],
  ['a.ts', '/* Why. */ run();\n*list() {}\n#field = 1;\n', 3],
  ['a.pl', '# Why.\n\nrun(); # Why.\n', 1],
])('only code counts in %s: %j', (path, text, expected) => {
  expect(countCodeLines(path, text)).toBe(expected);
});

test("the product's code, without comments and tests, is within its ceiling", () => {
  const lines = globSync(PRODUCT_FILES, { cwd: root })
    .filter((path) => !path.endsWith('.test.ts') && !path.includes('/testing/'))
    .map((path) => countCodeLines(path, readFileSync(join(root, path), 'utf8')))
    .reduce((sum, count) => sum + count);
  expect(lines, 'replace a mechanism before you add one').toBeLessThanOrEqual(CODE_LINES_MAX);
});
