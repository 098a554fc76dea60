import { existsSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { npmPack } from './archives.ts';

test('a pack that takes too long says so, and leaves nothing in the clone', async () => {
  const clone = mkdtempSync(join(tmpdir(), 'mesozoo-pack-'));
  onTestFinished(() => rmSync(clone, { recursive: true }));
  const scripts = { prepack: 'exec sleep 30', postpack: 'rm -r dist' };
  const manifest = { name: 'slow', version: '1.0.0', scripts };
  writeFileSync(join(clone, 'package.json'), JSON.stringify(manifest));
  mkdirSync(join(clone, 'dist'));
  await expect(npmPack(clone, clone, 1000)).rejects.toThrow('has not finished within 1 s');
  expect(existsSync(join(clone, 'dist'))).toBe(false);
});
