import { stripTypeScriptTypes } from 'node:module';
import { expect, test } from 'vitest';
import { mutants } from './catalog.ts';
import { mutateSources } from './core/mutant.ts';
import { parsePatch } from './core/patch.ts';
import { readSurvivors } from './survivors.ts';

test.each(mutants)('$name still applies, and leaves valid syntax', (mutant) => {
  for (const source of mutateSources(mutant).values())
    expect(() => stripTypeScriptTypes(source)).not.toThrow();
});

test('the known survivors are in the catalog', () => {
  expect(mutants.map(({ name }) => name)).toEqual(expect.arrayContaining([...readSurvivors()]));
});

test('the names are unique', () => {
  expect(new Set(mutants.map(({ name }) => name)).size).toBe(mutants.length);
});

test.each(['no such text', 'import'])('an edit must match exactly once: %s', (find) => {
  const edits = [{ file: 'simulation/run.ts', find, replace: '' }];
  expect(() => mutateSources({ name: 'x', description: '', edits })).toThrow('instead of once');
});

test('each hunk of a patch becomes an edit', () => {
  const patch = `diff --git a/x.ts b/x.ts
--- a/x.ts
+++ b/x.ts
@@ -1,2 +1,2 @@ class X {
 one
-two
+three
@@ -9,2 +9 @@
-four
 five
diff --git a/y.ts b/y.ts
index 1234567..89abcde 100644
--- a/y.ts
+++ b/y.ts
@@ -1 +1,2 @@
 six
+seven
`;
  expect(parsePatch('x.patch', patch).edits).toEqual([
    { file: 'x.ts', find: 'one\ntwo', replace: 'one\nthree' },
    { file: 'x.ts', find: 'four\nfive', replace: 'five' },
    { file: 'y.ts', find: 'six', replace: 'six\nseven' },
  ]);
  expect(() => parsePatch('x.patch', 'text')).toThrow('has no hunk');
});
