/** The npm package must have what its documents link to. `npm run site` checks that the targets exist. */
import { globSync, readFileSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { expect, test } from 'vitest';

/** docs/README.md says that only a clone has these. */
const CLONE_ONLY = /^(tests|simulation|bench|docs\/findings)\//;

const root = resolve(import.meta.dirname, '../..');
const read = (path: string) => readFileSync(join(root, path), 'utf8');

test('the package has the pages, images and examples that the documents link to', () => {
  const shipped: string[] = ['README.md', 'LICENSE', ...JSON.parse(read('package.json')).files];
  const exclude = ['docs/site', 'docs/findings'];
  const targets = globSync(['README.md', 'docs/**/*.md'], { cwd: root, exclude }).flatMap((page) =>
    [...read(page).matchAll(/\]\(([\w./-]+)[#)]/g)].map(([, href]) => join(dirname(page), href!)),
  );
  const isShipped = (path: string) => shipped.some((entry) => `${path}/`.startsWith(`${entry}/`));
  expect(targets).toContain('SECURITY.md');
  expect(targets.filter((path) => !isShipped(path) && !CLONE_ONLY.test(path))).toEqual([]);
});
