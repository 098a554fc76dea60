/** The real thread and directory. actors/master/sources/ tests the operations themselves. */
import { mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { beforeEach, expect, onTestFinished, test } from 'vitest';
import type { SourceOperation, SourceOutcome, SourceRequest } from '#actors/ports/source-store.ts';
import { readKeyring } from '#protocol/auth/keyring.ts';
import { PackDirectory } from './pack-directory.ts';
import { DiskSourceStore } from './store.ts';

const owner = 'ada';
const [first, second] = ['1'.repeat(32), '2'.repeat(32)];
let directory: string;

beforeEach(() => {
  const root = mkdtempSync(join(tmpdir(), 'mesozoo-sources-'));
  onTestFinished(() => rmSync(root, { recursive: true }));
  directory = join(root, 'sources');
});

function openStore() {
  const store = new DiskSourceStore(directory, () => readKeyring('system:secret'));
  onTestFinished(() => store.close());
  const run = <Name extends SourceOperation>(name: Name, request: SourceRequest<Name>) =>
    new Promise<SourceOutcome<Name>>((resolve) => store.run(name, request, resolve));
  return { store, run };
}

test('a verified source outlasts its thread, and a torn draft does not', async () => {
  const { store, run } = openStore();
  expect(store.isUnused).toBe(true);
  const { value: id } = (await run('create', { owner, files: { f: 'text' } })) as { value: string };
  const size = { value: { files: 1, bytes: 4 } };
  expect(await run('verify', { owner, id })).toMatchObject(size);
  await store.close();
  writeFileSync(join(directory, `${first}.new`), 'torn');

  const next = openStore();
  expect(next.store.isUnused).toBe(false);
  const outcome = await next.run('verify', { owner, id });
  expect([outcome, outcome.amounts.get(owner)?.objects]).toMatchObject([size, 2]);
  expect(readdirSync(directory)).toHaveLength(1);
});

test('a directory that cannot be used is an error of the request, until it is repaired', async () => {
  writeFileSync(directory, 'a file');
  const { run } = openStore();
  const create = () => run('create', { owner, files: {} });
  expect(await create()).toMatchObject({ error: { code: 'DISK_FAILED' } });
  rmSync(directory);
  expect(await create()).toHaveProperty('value');
});

test('a pack is not removed if the one that replaces it has failed', async () => {
  let failures = 0;
  const files = new PackDirectory(directory, () => failures++);
  files.list();
  files.write(first, Buffer.from('old'));
  expect(await files.flush()).toBeUndefined();
  // The draft cannot be renamed to the name of a directory.
  mkdirSync(join(directory, second));
  files.write(second, Buffer.from('new'));
  files.remove(first);
  expect([(await files.flush())?.code, failures]).toEqual(['DISK_FAILED', 1]);
  expect(Buffer.from(files.read(first)!).toString()).toBe('old');
});
