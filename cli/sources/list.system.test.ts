/** What a source has in a repository. Needs git. */
import { execFileSync } from 'node:child_process';
import { rmSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { createDirectory, writeFiles } from '../testing/fake-sources.ts';
import type { Environment } from './list.ts';
import { takeSnapshot } from './snapshot.ts';

const env = { PATH: process.env.PATH, GIT_CONFIG_GLOBAL: '/dev/null', XDG_CACHE_HOME: '/dev/null' };
const SETTINGS = ['user.name=test', 'user.email=test@example.org', 'protocol.file.allow=always'];

function git(directory: string, ...words: string[]): void {
  const options = SETTINGS.flatMap((one) => ['-c', one]);
  execFileSync('git', [...options, ...words], { cwd: directory, env, stdio: 'pipe' });
}

function createRepository(files: Record<string, string>): string {
  const directory = createDirectory(files);
  git(directory, 'init');
  git(directory, 'add', '--force', '.');
  git(directory, 'commit', '-m', 'first');
  return directory;
}

const toFiles = (...paths: string[]) => Object.fromEntries(paths.map((path) => [path, '']));
const list = async (directory: string, more: Environment = {}) =>
  (await takeSnapshot(directory, { env: { ...env, ...more } })).items.map(({ path }) => path);

test('has tracked and new files, but no deleted or ignored ones', async () => {
  const directory = createRepository({
    '.gitignore': '.env\n*.log\n',
    ...toFiles('deleted', 'tracked.log', 'app/ü\n"', 'data/set'),
  });
  rmSync(join(directory, 'deleted'));
  writeFiles(directory, {
    '.git/info/exclude': 'private\n',
    '.mesozooignore': 'data/\n',
    ...toFiles('app/new', 'app/.env', 'app/private', 'app/node_modules/a/b'),
  });
  const app = ['app/new', 'app/ü\n"'];
  expect(await list(directory)).toEqual(['.gitignore', '.mesozooignore', ...app, 'tracked.log']);
  // The rules above a subdirectory apply, whatever repository a hook's variables name.
  const hook = { GIT_DIR: join(createRepository({ other: '' }), '.git') };
  expect(await list(join(directory, 'app'), hook)).toEqual(['new', 'ü\n"']);
});

test('has the files of submodules and nested repositories, by their own rules', async () => {
  const library = createRepository({ '.gitignore': 'built\n', 'index.js': '' });
  const directory = createRepository({ main: '' });
  for (const name of ['module', 'absent']) git(directory, 'submodule', 'add', library, name);
  git(directory, 'submodule', 'deinit', '--force', 'absent');
  git(directory, 'clone', library, 'nested');
  writeFiles(directory, toFiles('module/built', 'module/new', 'nested/built'));
  expect(await list(directory)).toEqual([
    ...['.gitmodules', 'main', 'module/.gitignore', 'module/index.js', 'module/new'],
    ...['nested/.gitignore', 'nested/index.js'],
  ]);
});

test('follows no link that has replaced a tracked directory, or that leads to a repository', async () => {
  const directory = createRepository(toFiles('config/key', 'was-file'));
  rmSync(join(directory, 'config'), { recursive: true });
  symlinkSync(createRepository({ key: 'hush' }), join(directory, 'config'));
  rmSync(join(directory, 'was-file'));
  writeFiles(directory, toFiles('was-file/inner'));
  expect(await list(directory)).toEqual(['config', 'was-file/inner']);
});

test('has an ignored directory that is named, but not a directory of ignored files', async () => {
  const directory = createRepository({ '.gitignore': 'dist/\n*.key\n' });
  writeFiles(directory, toFiles('dist/app.js', 'dist/.env', 'keys/a.key'));
  expect(await list(join(directory, 'dist'))).toEqual(['app.js']);
  await expect(list(join(directory, 'keys'))).rejects.toThrow('all are ignored');
});

test('is refused if git is missing, or refuses the repository', async () => {
  const directory = createRepository({ a: '' });
  await expect(list(directory, { PATH: '/none' })).rejects.toThrow('install git');
  const foreign = { GIT_TEST_ASSUME_DIFFERENT_OWNER: '1' };
  await expect(list(directory, foreign)).rejects.toThrow('safe.directory');
});

test('ignore files mean outside a repository what they mean to git', async () => {
  const paths = ['a/a/x.c', 'a/b/y', 'a/x.c', 'b/a/y', 'b/b/x.c', 'b/y', 'x.c', 'y'];
  const rule = fc
    .tuple(
      fc.constantFrom('', '!'),
      fc.constantFrom('', '/', '**/', 'a/', '*/'),
      fc.constantFrom('a', 'b/', '*.c', 'y', 'a/**', '[ab]'),
    )
    .map((parts) => parts.join(''));
  const rules = fc.array(rule, { maxLength: 3 }).map((lines) => lines.join('\n'));
  const [plain, repository] = [0, 1].map(() => createDirectory(toFiles('kept', ...paths)));
  git(repository!, 'init');
  await fc.assert(
    fc.asyncProperty(rules, rules, async (outer, inner) => {
      for (const directory of [plain!, repository!])
        writeFiles(directory, { '.gitignore': outer, 'a/.gitignore': inner });
      expect(await list(plain!)).toEqual(await list(repository!));
    }),
  );
});
