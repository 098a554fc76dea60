import { execFileSync } from 'node:child_process';
import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { replaceFile } from './replace-file.ts';

const content = Buffer.from('new');

/** Runs `script` in a working directory beside the file `outside`. */
function prepare(script: string) {
  const root = mkdtempSync(join(tmpdir(), 'mesozoo-replace-'));
  onTestFinished(() => rmSync(root, { recursive: true }));
  execFileSync('sh', ['-ec', `printf old >outside; mkdir work; cd work; ${script}`], { cwd: root });
  return {
    work: join(root, 'work'),
    read: (path: string) => readFileSync(join(root, path), 'utf8'),
  };
}

it.each([':', 'printf newer >a', 'ln -s ../outside a', 'ln ../outside a', 'mkfifo a'])(
  'replaces the file once after "%s"',
  (script) => {
    const { work, read } = prepare(script);
    expect([replaceFile(work, 'a', content), replaceFile(work, 'a', content)]).toEqual([
      true,
      false,
    ]);
    expect([read('work/a'), read('outside'), readdirSync(work)]).toEqual(['new', 'old', ['a']]);
  },
);

it.each([
  ['a/outside', 'ln -s .. a'],
  ['../outside', 'touch a'],
  ['a', 'mkdir a'],
])('refuses %s after "%s"', (path, script) => {
  const { work, read } = prepare(script);
  expect(() => replaceFile(work, path, content)).toThrow(`${path} `);
  expect([read('outside'), readdirSync(work)]).toEqual(['old', ['a']]);
});

it('keeps the permissions, except setuid', () => {
  const { work } = prepare('touch a; chmod 4700 a');
  replaceFile(work, 'a', content);
  expect(statSync(join(work, 'a')).mode & 0o7777).toBe(0o700);
});

it('overwrites a mounted file, so that the mount shows the new content', () => {
  const { work, read } = prepare('printf "a longer text" >a');
  const { ino } = statSync(join(work, 'a'));
  expect(replaceFile(work, 'a', content, true)).toBe(true);
  expect([read('work/a'), statSync(join(work, 'a')).ino]).toEqual(['new', ino]);
});

it.each(['ln -s ../outside a', 'mkfifo a'])('overwrites nothing else after "%s"', (script) => {
  const { work, read } = prepare(script);
  expect(() => replaceFile(work, 'a', content, true)).toThrow('cannot replace a');
  expect(read('outside')).toBe('old');
});
