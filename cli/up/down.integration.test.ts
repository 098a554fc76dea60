/** The exit code of `mesozoo down` where nothing runs. tests/cluster/up.system.test.ts stops a cluster. */
import { spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';

const entry = join(import.meta.dirname, '../launcher/mesozoo.mjs');

test('down fails where there is no data directory, but not for a stopped host', () => {
  const cwd = mkdtempSync(join(tmpdir(), 'mesozoo-down-'));
  onTestFinished(() => rmSync(cwd, { recursive: true }));
  // Without another home, an ordinary account's `down` would find the host that it has joined.
  const env = { ...process.env, HOME: cwd, XDG_STATE_HOME: cwd };
  const down = () => spawnSync(process.execPath, [entry, 'down'], { cwd, env, encoding: 'utf8' });
  expect(down()).toMatchObject({
    status: 1,
    stderr: expect.stringContaining('.mesozoo does not exist'),
  });
  mkdirSync(join(cwd, '.mesozoo'));
  expect(down()).toMatchObject({ status: 0 });
}, 120_000);
