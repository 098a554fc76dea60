/** The ceiling on the product's size. A commit that raises it says why. */
import { globSync, readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { expect, test } from 'vitest';

/** Release 1.2.0 has 221,999 lines by this count. */
const PRODUCT_LINES_MAX = 227_810;
const PRODUCT_FILES =
  '{actors,cli,machines,protocol,runtime,supervisor,web}/**/*.{ts,js,cjs,mjs,pl,py,sh,css}';

const root = resolve(import.meta.dirname, '../..');

test('the product, with comments and without tests, is within its ceiling', () => {
  const lines = globSync(PRODUCT_FILES, { cwd: root })
    .filter((path) => !path.endsWith('.test.ts') && !path.includes('/testing/'))
    .map((path) => readFileSync(join(root, path), 'utf8').split('\n').length - 1)
    .reduce((sum, count) => sum + count);
  expect(lines, 'replace a mechanism before you add one').toBeLessThanOrEqual(PRODUCT_LINES_MAX);
});
