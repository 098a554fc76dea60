import { mkdtempSync, rmSync, utimesSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { cacheScript, readCachedScript } from './script-cache.ts';

test('a script is served from the cache until an input changes or goes', () => {
  const root = mkdtempSync(join(tmpdir(), 'mesozoo-scripts-'));
  onTestFinished(() => rmSync(root, { recursive: true }));
  const input = join(root, 'main.ts');
  writeFileSync(input, '');
  utimesSync(input, 1, 1);
  expect(readCachedScript(root, '/main.js')).toBeUndefined();
  cacheScript(root, '/main.js', { code: 'run()', inputs: [['main.ts', 1000]] });
  expect(readCachedScript(root, '/main.js')).toBe('run()');
  expect(readCachedScript(root, '/cluster/main.js')).toBeUndefined();
  utimesSync(input, 2, 2);
  expect(readCachedScript(root, '/main.js')).toBeUndefined();
  rmSync(input);
  expect(readCachedScript(root, '/main.js')).toBeUndefined();
});
