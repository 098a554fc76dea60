import { execFileSync } from 'node:child_process';
import { copyFileSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';

test('the launcher passes the caller’s environment on unchanged', () => {
  const home = mkdtempSync(join(tmpdir(), 'mesozoo-launcher-'));
  onTestFinished(() => rmSync(home, { recursive: true }));
  mkdirSync(join(home, 'cli/launcher'), { recursive: true });
  const launcher = join(home, 'cli', 'mesozoo');
  copyFileSync(join(import.meta.dirname, '../mesozoo'), launcher);
  writeFileSync(join(home, 'cli/launcher/mesozoo.mjs'), 'console.log(JSON.stringify(process.env))');
  const own = { 'a.b': '1', node: 'n7', start: '5', 'BASH_FUNC_greet%%': '() { echo hi; }' };
  const seen = execFileSync(launcher, {
    env: { PATH: process.env.PATH, ...own },
    encoding: 'utf8',
  });
  expect(JSON.parse(seen)).toMatchObject(own);
});
