/**
 * Each document and heading that a source, test or script names must exist. `npm run site` checks
 * the links of the documents themselves.
 */
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { expect, test } from 'vitest';

/** Installed and built files, and a cluster's data. A copy of the tree may have no git to ask. */
const UNTRACKED = [
  /(^|\/)(node_modules|__pycache__)$/,
  /(^|\/)\.(?!(ci|github|vitepress)$)[^/]+$/,
  /^(backups|coverage|dist|docs\/site\/(dist|pages|\.vitepress\/cache))$/,
];
const NOT_SOURCE = /\.(md|gz|tgz|jar|webp|log|tsbuildinfo)$/;
/** These name documents that do not exist, on purpose. */
const FIXTURES = ['tests/docs/references.test.ts', 'tests/docs/site.system.test.ts'];

const root = resolve(import.meta.dirname, '../..');
const read = (path: string) => readFileSync(join(root, path), 'utf8');

function listSources(directory: string): string[] {
  return readdirSync(join(root, directory), { withFileTypes: true }).flatMap((entry) => {
    const path = join(directory, entry.name);
    if (UNTRACKED.some((pattern) => pattern.test(path))) return [];
    if (entry.isDirectory()) return listSources(path);
    return entry.isFile() && !NOT_SOURCE.test(path) && !FIXTURES.includes(path) ? [path] : [];
  });
}

/** Returns the anchors that a git host gives to the headings. */
function listAnchors(markdown: string): string[] {
  const headings = markdown.replace(/^```.*?^```/gms, '').match(/(?<=^#+ ).+/gm) ?? [];
  return headings.map((heading) =>
    heading
      .toLowerCase()
      .replace(/[^\w -]/g, '')
      .replaceAll(' ', '-'),
  );
}

function findDeadReferences(text: string): string[] {
  const withoutUrls = text.replace(/https?:\/\/\S+/g, '');
  const references = withoutUrls.match(/(?<![\w-])docs\/[\w./-]+\.md\b(#[\w-]+)?/g) ?? [];
  return references.filter((reference) => {
    const [page = '', anchor] = reference.split('#');
    if (!existsSync(join(root, page))) return true;
    return anchor !== undefined && !listAnchors(read(page)).includes(anchor);
  });
}

test('the documents and headings that the code names exist', () => {
  const sources = listSources('.');
  expect(sources).toContain('runtime/agent/wrapper/wrapper.pl');
  const dead = sources.flatMap((path) =>
    findDeadReferences(read(path)).map((reference) => `${path}: ${reference}`),
  );
  expect(dead).toEqual([]);
});

test('a missing document or heading is found', () => {
  const text = `See docs/design/consensus.md#disk-ids, ../docs/README.md and docs/missing.md.
    (docs/design/consensus.md#missing) https://example.com/docs/other.md`;
  expect(findDeadReferences(text)).toEqual(['docs/missing.md', 'docs/design/consensus.md#missing']);
});
