/**
 * Starts the processes that act for a user and are no tasks, such as file readers. They inherit
 * from the agent only what ../wrapper/inheritance.pl lists.
 */

import { findProgram } from '../linux/programs.ts';
import { getKernelNumbers } from '../wrapper/kernel-numbers.ts';
import { findScript } from '../wrapper/launcher.ts';
import { formatOwner, type User } from './users.ts';

/**
 * Returns a command line that runs `argv` as the user, with the descriptors up to `lastDescriptor`.
 * `user` is undefined for the agent's own account. Throws MISSING_PROGRAM.
 */
export function wrapWithUser(
  argv: readonly string[],
  user: User | undefined,
  lastDescriptor = 2,
): readonly string[] {
  return [findProgram('perl'), ...buildScriptArgs(user, lastDescriptor, 'script'), ...argv];
}

/**
 * Returns the options with which `fork` starts one of our programs for a user. The account may be
 * unable to read the program, so that starts as root, and calls `becomeUser` once it is loaded.
 * Throws MISSING_PROGRAM.
 */
export function buildForkOptions(user: User | undefined, lastDescriptor: number) {
  return {
    execPath: findProgram('perl'),
    execArgv: [...buildScriptArgs(user, lastDescriptor, 'program'), process.execPath],
    cwd: '/',
    // A session of its own has no controlling terminal.
    detached: true,
  };
}

function buildScriptArgs(
  user: User | undefined,
  lastDescriptor: number,
  switcher: 'script' | 'program',
): string[] {
  const script = findScript('reset-inheritance.pl');
  return [
    script,
    getKernelNumbers().join(' '),
    String(lastDescriptor),
    formatOwner(user),
    switcher,
  ];
}
