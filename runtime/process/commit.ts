/** Finds the commit of an installation. Reads Git's files, because running `git` would slow down every command. */
import { resolve } from 'node:path';
import { tryReadText } from '../basics/try-read.ts';

/** Where a package records its commit, relative to its root. */
export const COMMIT_FILE = 'dist/commit';

/** Returns eight hex digits, or undefined if `root` is neither a clone nor a package built from one. */
export function readCommit(root: string): string | undefined {
  return /^[0-9a-f]{8}/.exec(readHead(root) ?? readText(root, COMMIT_FILE) ?? '')?.[0];
}

function readHead(root: string): string | undefined {
  // In a worktree or a submodule, .git is a file that names the directory.
  const own = resolve(root, readText(root, '.git')?.replace('gitdir: ', '') ?? '.git');
  const head = readText(own, 'HEAD');
  if (!head?.startsWith('ref: ')) return head;
  const branch = head.slice('ref: '.length);
  const common = resolve(own, readText(own, 'commondir') ?? '.');
  return (
    readText(common, branch) ??
    readText(common, 'packed-refs')
      ?.split('\n')
      .find((line) => line.endsWith(` ${branch}`))
  );
}

function readText(directory: string, name: string): string | undefined {
  // It may be missing, a directory, or private to another account. None of these may stop a program.
  return tryReadText(resolve(directory, name))?.trim();
}
