import { runProgram } from '../wrapper/launcher.ts';

/**
 * Like `runProgram`, but the program has root's access to `directory`, and sees no other data of the
 * host. It needs a Docker engine. Never rejects.
 */
export type RunAsRoot = (
  argv: readonly string[],
  options: { readonly directory: string; readonly mayWrite?: boolean },
) => ReturnType<typeof runProgram>;

/** Runs a program, and once more as root if it has met files of a container's user. */
export async function runOnAnyFiles(
  runAsRoot: RunAsRoot | undefined,
  ...[argv, options]: Parameters<RunAsRoot>
): ReturnType<RunAsRoot> {
  const own = await runProgram(argv, options);
  if (own.status === 0 || runAsRoot === undefined || process.getuid!() === 0) return own;
  // du and rm have one exit code for all errors.
  if (!/Permission denied|Operation not permitted/.test(own.output)) return own;
  const asRoot = await runAsRoot(argv, options);
  return asRoot.status === NOT_RUN ? { ...own, output: own.output + asRoot.output } : asRoot;
}

/** The status of a program that could not be started. */
export const NOT_RUN = 125;
