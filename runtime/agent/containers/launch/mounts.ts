/** Resolves the host paths that a container mounts, with the permissions of the task's account. */

import { isAbsolute, resolve } from 'node:path';
import type { Mount } from '#actors/ports/containers.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { quoteShellWord } from '#protocol/core/shell-quote.ts';
import { wrapWithUser } from '../../host/user-processes.ts';
import type { User } from '../../host/users.ts';
import { runProgram } from '../../wrapper/launcher.ts';

/** The lookup runs in a separate process with a timeout, because a remote file system may hang. */
const RESOLVE_TIMEOUT_SECONDS = 30;
const RESOLVE_SCRIPT = `printf '\\0'; for path do real=$(realpath -e -- "$path") && printf %s "$real"; printf '\\0'; done 2>/dev/null`;

/** `user` is undefined for the agent's own account. Rejects with LAUNCH_FAILED. */
export async function findMounts(
  mounts: readonly Mount[],
  user: User | undefined,
): Promise<Mount[]> {
  const named = mounts.filter(
    ({ source, isAgentManaged }) => isAbsolute(source) && !isAgentManaged,
  );
  if (named.length === 0) return [...mounts];
  const paths = named.map(({ source }) => source);
  const mkdirLines = named
    .filter(({ isMade }) => isMade)
    .map(({ source }) => `mkdir -p -- ${quoteShellWord(source)} 2>/dev/null\n`);
  const argv = wrapWithUser(
    ['/bin/sh', '-c', mkdirLines.join('') + RESOLVE_SCRIPT, 'sh', ...paths],
    user,
  );
  const { status, output } = await runProgram(argv, { timeoutSeconds: RESOLVE_TIMEOUT_SECONDS });
  // Each result is enclosed in NULs, so truncated output yields too few results.
  const results = output.split('\0').slice(1, -1);
  if (status !== 0 || results.length !== paths.length)
    throw new MesozooError(
      'LAUNCH_FAILED',
      `${paths.join(', ')} could not be inspected: check that the file system is responding`,
    );
  return mounts.map((mount) => {
    if (!named.includes(mount)) return mount;
    const source = results.shift();
    if (source) return { ...mount, source };
    throw new MesozooError(
      'LAUNCH_FAILED',
      `${mount.source} cannot be mounted: it is not on this agent, or the task's account cannot reach it`,
    );
  });
}

/** Adds a mount for the task's working directory, unless that is "/" or already inside a mount. */
export function addWorkingDirectory(mounts: readonly Mount[], directory = '/'): Mount[] {
  const path = resolve(directory);
  const covers = ({ target }: Mount) =>
    isAbsolute(target) && `${path}/`.startsWith(`${resolve(target)}/`);
  return path === '/' || mounts.some(covers)
    ? [...mounts]
    : [{ source: path, target: path, readOnly: false }, ...mounts];
}

/**
 * Returns prelude lines that create the mount sources inside the sandbox, and fail if a link leads
 * out of it.
 */
export function buildSourceCreationLines(mounts: readonly Mount[], work: string): string[] {
  return mounts.flatMap(({ source }) => {
    if (isAbsolute(source)) return [];
    const path = quoteShellWord(resolve(work, source));
    const realpath = (of: string) => `"$(command -p realpath -m -- ${of})"`;
    const advice = quoteShellWord(
      `mesozoo: ${source} cannot be mounted: it leads out of the sandbox`,
    );
    return [
      `case ${realpath(path)}/ in ${realpath(quoteShellWord(work))}/*) ;; *) echo ${advice} >&2; exit 1 ;; esac`,
      `[ -e ${path} ] || command -p mkdir -p -- ${path} || exit 1`,
    ];
  });
}
