/** Fetching, copying, pruning and evicting, with real processes. */
import { hash, randomBytes } from 'node:crypto';
import { existsSync, globSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { MesozooError } from '#protocol/core/errors.ts';
import { MIB } from '#protocol/core/units.ts';
import { systemRandom } from '../../basics/random.ts';
import { type HostOptions, SourceHost, seal } from './testing/source-host.ts';

const POLL = { timeout: 30_000 };

function openHost(options?: HostOptions): SourceHost {
  const host = new SourceHost(options);
  onTestFinished(() => host.close());
  return host;
}

const listFiles = (directory: string) => globSync('**/*', { cwd: directory }).sort();

test('a task starts in a copy with modes and links, and no other task sees its writes', async () => {
  const host = openHost();
  const large = randomBytes(300_000);
  const id = host.upload({
    'bin/run': '#!/bin/sh\ncat lib/42 "$1"',
    'lib/42': 'original\n',
    'ü b\n': 'odd name\n',
    alias: { link: 'ü b\n' },
    empty: '',
    large,
  });
  const show = "bin/run alias; stat -c '%a %s' empty bin/run; sha256sum <large; readlink alias";
  const expected = `original\nodd name\n644 0\n755 25\n${hash('sha256', large)}  -\nü b\n\n`;
  const first = await host.run(id, `${show}; echo changed >lib/42; rm large; touch new`);
  expect(first).toMatchObject({ output: expected, steps: ['fetching'] });
  expect(await host.run(id, `${show}; test -e new && echo new`)).toMatchObject({
    output: expected,
    steps: [],
  });
  expect((await host.run(id, 'cat 42; echo $PWD', { directory: 'lib' })).output).toMatch(
    /^original\n.*\/work\/lib\n$/,
  );
});

test("only the objects that an owner's cache lacks are fetched, once for all tasks", async () => {
  const host = openHost();
  const files = Object.fromEntries(Array.from({ length: 50 }, (_, at) => [`a/b/${at}`, `${at}`]));
  const id = host.upload({ ...files, 'c/d': 'old' });
  await Promise.all([1, 2, 3].map(() => host.run(id, 'true')));
  expect(host.served.splice(0)).toHaveLength(55);
  host.restart();
  const edited = host.upload({ ...files, 'c/d': 'new' });
  expect((await host.run(edited, 'cat c/d a/b/7')).output).toBe('new7');
  // The root, the directory and the file.
  expect(host.served.splice(0)).toHaveLength(3);
  await host.run(id, 'true', { owner: 'bob' });
  expect(host.served).toHaveLength(55);
});

test('chunks are asked for in the order of their paths, also in large and repeated directories', async () => {
  const host = openHost();
  const many = Array.from({ length: 300 }, (_, at) => `many/${at}`);
  const paths = ['a/b', 'a-b', 'a.b/c', 'a0', ...many].sort();
  const files = Object.fromEntries(paths.map((path) => [path, path]));
  const id = host.upload({ ...files, 'twin/b': 'a/b' });
  expect((await host.run(id, 'cat twin/b; ls many | wc -l')).output).toBe('a/b300\n');
  const chunks = paths.map((path) => hash('sha256', `\0${path}`));
  expect(host.served.slice(-paths.length)).toEqual(chunks);
});

test('a fetch outlasts a failover and wrong bytes, but not a lost source', async () => {
  const host = openHost();
  const faults = ['UNAVAILABLE', 'wrong', 'TIMEOUT'] as const;
  let count = 0;
  host.intercept = async (objects) => {
    const fault = faults[count++];
    if (fault === undefined) return objects.slice(0, 1);
    if (fault === 'wrong') return [Uint8Array.of(1)];
    throw new MesozooError(fault, 'away');
  };
  expect((await host.run(host.upload({ a: '1', b: '2' }), 'cat a b')).output).toBe('12');
  expect((await host.run('0'.repeat(64), 'true')).output).toBe(
    'its source cannot be fetched: no master has the source',
  );
});

test('killing the task that has begun a fetch does not affect another', async () => {
  const host = openHost();
  const gate = Promise.withResolvers<void>();
  host.intercept = (objects) => gate.promise.then(() => objects);
  const id = host.upload({ a: '1' });
  const first = host.prepare(host.createTask(id, 'true'));
  const second = host.run(id, 'cat a');
  await expect.poll(() => first.steps, POLL).toEqual(['fetching']);
  first.cancel();
  expect(await first.done).toEqual({ failure: 'it was cancelled' });
  gate.resolve();
  expect((await second).output).toBe('1');
});

test('files that were deleted from the cache are fetched again', async () => {
  const host = openHost();
  const id = host.upload({ a: '1' });
  await host.run(id, 'true');
  const pack = host.listCache().find((name) => name.endsWith('.objects'))!;
  rmSync(join(host.sandboxes, '.sources/cache', pack));
  expect(await host.run(id, 'cat a')).toMatchObject({ output: '1', steps: ['fetching'] });
});

test.each([
  [{ stdout: { link: 'elsewhere' } }, undefined, 'has "stdout", a name that is reserved'],
  [{ a: '' }, 'b', 'it has no directory "b"'],
  [{ a: { link: '..' } }, 'a', 'it has no directory "a"'],
])('the source %j with the directory %s is refused', async (files, directory, words) => {
  const host = openHost();
  expect((await host.run(host.upload(files), 'true', { directory })).output).toContain(words);
});

test("a task's own files replace those of the source, and are not written through its links", async () => {
  const host = openHost();
  const outside = join(host.data, 'outside');
  mkdirSync(outside);
  writeFileSync(join(outside, 'file'), 'untouched');
  const id = host.upload({
    'kept/a': 'source ',
    'kept/b': 'source ',
    file: { link: join(outside, 'file') },
    linked: { link: outside },
  });
  const files = ['kept/b', 'file', 'linked/file'].map((path) => ({
    path,
    dataBase64: btoa('own '),
    executable: false,
  }));
  const sealed = seal.seal({ variables: {}, files }, systemRandom);
  const { output } = await host.run(id, 'cat kept/* file linked/file', { sealed });
  expect(output).toBe('source own own own ');
  expect(readFileSync(join(outside, 'file'), 'utf8')).toBe('untouched');
});

test('the copy of an ended task is pruned of nothing but unchanged files', async () => {
  const host = openHost();
  const names = ['same/a', 'edited', 'rewritten', 'moved/a', 'one', 'two', 'linked/a', 'out/a'];
  const id = host.upload({
    ...Object.fromEntries(names.map((name) => [name, name])),
    link: { link: 'one' },
  });
  const outside = join(host.data, 'outside');
  const { attemptId, work } = await host.run(
    id,
    `echo more >>edited; printf rewritten >rewritten; mv moved new; mv one two; touch out/b
     mv linked ${outside}; ln -s ${outside} linked`,
  );
  host.sources.collect(MIB);
  host.restart([attemptId]);
  host.sources.collect(MIB);
  expect(host.listCache()).toHaveLength(2);
  expect(existsSync(join(work, 'same/a'))).toBe(true);
  host.sources.release(attemptId);
  const collect = () => {
    host.sources.collect(1024 * MIB);
    return host.listCache();
  };
  await expect.poll(collect, POLL).toEqual([]);
  expect(listFiles(work).filter((path) => path !== 'linked/a')).toEqual([
    ...['edited', 'linked', 'new', 'new/a', 'out', 'out/b', 'rewritten'],
    ...['stderr', 'stdout', 'two'],
  ]);
  expect(listFiles(outside)).toEqual(['a']);
});

test('beyond their budget, the oldest copies of ended tasks are pruned', async () => {
  // Each copy counts as 1 MiB, and they may take a tenth of this.
  const host = openHost({ cacheBytes: 50 * MIB });
  const id = host.upload({ a: '1' });
  const ended = await Promise.all(Array.from({ length: 7 }, () => host.run(id, 'true')));
  for (const { attemptId } of ended) host.sources.release(attemptId);
  await expect
    .poll(() => ended.map(({ work }) => existsSync(join(work, 'a'))), POLL)
    .toEqual([false, false, true, true, true, true, true]);
});
