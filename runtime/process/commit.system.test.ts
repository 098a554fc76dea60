import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { COMMIT_FILE, readCommit } from './commit.ts';

test('finds the commit of a package, a branch, a packed branch, a worktree and a detached head', () => {
  const root = mkdtempSync(join(tmpdir(), 'mesozoo-commit-'));
  onTestFinished(() => rmSync(root, { recursive: true }));
  const git = (command: string) =>
    execFileSync('git', `-c user.name=a -c user.email=a@example.com ${command}`.split(' '), {
      cwd: root,
      env: { PATH: process.env.PATH },
      stdio: 'pipe',
    }).toString();
  expect(readCommit(root)).toBeUndefined();
  mkdirSync(join(root, 'dist'));
  writeFileSync(join(root, COMMIT_FILE), '0123abcd');
  expect(readCommit(root)).toBe('0123abcd');
  git('init');
  const commit = 'commit --allow-empty -m a';
  for (const step of [
    commit,
    'worktree add other',
    'pack-refs --all',
    commit,
    'checkout --detach',
  ]) {
    git(step);
    expect(readCommit(root), step).toBe(git('rev-parse HEAD').slice(0, 8));
  }
  expect(readCommit(join(root, 'other'))).toBe(git('rev-parse other').slice(0, 8));
});
