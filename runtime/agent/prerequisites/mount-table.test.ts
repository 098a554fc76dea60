import { mkdtempSync, realpathSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { MountTable } from './mount-table.ts';

test('a bare mount point is found behind a link, and a temporary directory is never one', () => {
  const directory = mkdtempSync(join(tmpdir(), 'mounts-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  // On most distributions, /bin is a link.
  const [file, point] = [join(directory, 'mounts'), `${realpathSync('/bin')}/homes`];
  writeFileSync(file, `${point}\n/var/tmp\n/proc (remote)\n`);
  const table = new MountTable(file);
  expect(table.findBare('/bin/homes/ada')).toBe(point);
  expect(table.findBare('/proc/ada'), 'a local mount in place of a remote one').toBe('/proc');
  expect(table.findBare('/bin/homes-2')).toBeUndefined();
  expect(table.findBare('/var/tmp/ada')).toBeUndefined();
});
