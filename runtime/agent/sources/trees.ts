/** The client of trees.pl, which copies, prunes and packs a tree with the permissions of an account. */
import { join } from 'node:path';
import { MesozooError } from '#protocol/core/errors.ts';
import { formatOwner, type User } from '../host/users.ts';
import { findProgram } from '../linux/programs.ts';
import { getKernelNumbers } from '../wrapper/kernel-numbers.ts';
import { runProgram } from '../wrapper/launcher.ts';

const SCRIPT = join(import.meta.dirname, 'trees.pl');
const MESSAGE_MAX = 512;

export interface Tree {
  readonly directory: string;
  /** The name of the sandbox in which the tree is, or will be. */
  readonly sandbox: string;
  /** Undefined for the agent's own account. */
  readonly user: User | undefined;
}

/** Rejects with NO_FILE. */
export async function runOnTree(
  cache: string,
  { directory, sandbox, user }: Tree,
  action: 'copy' | 'prune' | 'pack',
  files: readonly string[],
): Promise<void> {
  const script = [findProgram('perl'), SCRIPT, getKernelNumbers().join(' ')];
  const argv = [...script, formatOwner(user), cache, sandbox, action, ...files];
  const { status, output } = await runProgram(argv, { directory });
  if (status === 0) return;
  throw new MesozooError('NO_FILE', output.trim().slice(-MESSAGE_MAX) || `exit code ${status}`);
}
