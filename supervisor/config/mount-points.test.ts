/** Symbolic links stand for mount points here; tests/operations/unusual-hosts has real ones. */
import {
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { DataDirectory } from './data-directory.ts';
import { completeReplacements, isEmpty } from './replacement.ts';

function createDataWithDisk() {
  const root = mkdtempSync(join(tmpdir(), 'mesozoo-disks-'));
  onTestFinished(() => rmSync(root, { recursive: true }));
  const [data, disk] = [new DataDirectory(join(root, 'data')), join(root, 'disk')];
  for (const path of [data.resolve('master-1'), join(disk, 'lost+found')])
    mkdirSync(path, { recursive: true });
  symlinkSync(disk, data.resolve('coord-1'));
  const write = (name: string, text: string) => {
    mkdirSync(dirname(data.resolve(name)), { recursive: true });
    writeFileSync(data.resolve(name), text);
  };
  return { data, disk, write };
}

test('an empty disk is no data, and is closed to other accounts', () => {
  const { data, disk } = createDataWithDisk();
  expect(isEmpty(data)).toBe(true);
  data.openCluster(1);
  expect(data.loadSecrets().system).toMatch(/^s_/);
  expect(statSync(disk).mode & 0o777).toBe(0o700);
});

test('a disk with a file is data', () => {
  const { data, write } = createDataWithDisk();
  write('coord-1/log', 'old');
  expect(isEmpty(data)).toBe(false);
  expect(() => data.loadSecrets()).toThrow('secrets.json is missing');
});

test('a replacement that was interrupted while it copied ends on the disk, and keeps the old files', () => {
  const { data, disk, write } = createDataWithDisk();
  write('coord-1/log', 'old');
  write('coord-1/.incoming/snapshot', 'ne');
  write('replacement/coord-1/snapshot', 'new');
  const kept = completeReplacements([data])!;
  expect(readdirSync(disk)).toEqual([
    'lost+found',
    expect.stringMatching(/^replaced-/),
    'snapshot',
  ]);
  expect(readFileSync(join(disk, 'snapshot'), 'utf8')).toBe('new');
  expect(readFileSync(join(kept, 'coord-1/log'), 'utf8')).toBe('old');
  expect(completeReplacements([data])).toBeUndefined();
});
