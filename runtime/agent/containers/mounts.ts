/** What a container is to see of the machine, looked for with the rights of the task's account. */
import { isAbsolute, resolve } from 'node:path';
import { quoted } from '../../../actors/agent/launch/prelude.ts';
import type { Mount } from '../../../actors/ports/containers.ts';
import { MesozooError } from '../../../protocol/core/errors.ts';
import { programPath } from '../processes/linux/programs.ts';
import type { User } from '../processes/linux/users.ts';
import { runProgram } from '../processes/wrapper/launcher.ts';

/** In a process of its own: a remote file system may not answer. */
const LOOK_SECONDS = 30;
const LOOK = `printf '\\0'; for path do real=$(realpath -e -- "$path") && stat --printf '%u:%d:%i %n' -- "$real"; printf '\\0'; done 2>/dev/null`;

export interface FoundMount extends Mount {
  /** Of a source on the machine that the task has named; its path has no links then. */
  readonly owner?: number;
  /** `owner:device:inode` of the same. */
  readonly print?: string;
}

/** `user`: another than the agent's own. Rejects with LAUNCH_FAILED. */
export async function findMounts(
  mounts: readonly Mount[],
  user: User | undefined,
): Promise<FoundMount[]> {
  const named = mounts.filter(({ source, isAgents }) => isAbsolute(source) && !isAgents);
  if (named.length === 0) return [...mounts];
  const paths = named.map(({ source }) => source);
  const making = named
    .filter(({ isMade }) => isMade)
    .map(({ source }) => `mkdir -p -- ${quoted(source)} 2>/dev/null\n`);
  const look = asAccount(['/bin/sh', '-c', making.join('') + LOOK, 'sh', ...paths], user);
  const { status, output } = await runProgram(look, { timeoutSeconds: LOOK_SECONDS });
  // Each stands between two NULs, so an output that was cut short has too few.
  const answers = output.split('\0').slice(1, -1);
  if (status !== 0 || answers.length !== paths.length)
    throw new MesozooError(
      'LAUNCH_FAILED',
      `${paths.join(', ')} could not be looked at: does the file system answer?`,
    );
  return mounts.map((mount) => {
    if (!named.includes(mount)) return mount;
    const [, print, owner, source] = /^((\d+):\d+:\d+) (.+)$/s.exec(answers.shift()!) ?? [];
    if (source !== undefined) return { ...mount, source, print, owner: Number(owner) };
    throw new MesozooError(
      'LAUNCH_FAILED',
      `${mount.source} cannot be mounted: it is not on this agent, or the task's account cannot reach it`,
    );
  });
}

/** With the directory in which the task starts, unless that is "/" or lies in one of them. */
export function withDirectory(mounts: readonly Mount[], directory = '/'): Mount[] {
  const path = resolve(directory);
  const covers = ({ target }: Mount) =>
    isAbsolute(target) && `${path}/`.startsWith(`${resolve(target)}/`);
  return path === '/' || mounts.some(covers)
    ? [...mounts]
    : [{ source: path, target: path, readOnly: false }, ...mounts];
}

/** Lines of the prelude: they make the sources that lie in the sandbox, and let no link lead out of it. */
export function makingSources(mounts: readonly Mount[], work: string): string[] {
  return mounts.flatMap(({ source }) => {
    if (isAbsolute(source)) return [];
    const path = quoted(resolve(work, source));
    const real = (of: string) => `"$(command -p realpath -m -- ${of})"`;
    const advice = quoted(`mesozoo: ${source} cannot be mounted: it leads out of the sandbox`);
    return [
      `case ${real(path)}/ in ${real(quoted(work))}/*) ;; *) echo ${advice} >&2; exit 1 ;; esac`,
      `[ -e ${path} ] || command -p mkdir -p -- ${path} || exit 1`,
    ];
  });
}

export function asAccount(argv: readonly string[], user: User | undefined): readonly string[] {
  if (user === undefined) return argv;
  const change = [`--reuid=${user.uid}`, `--regid=${user.gid}`, '--init-groups'];
  return [programPath('setpriv'), ...change, '--', ...argv];
}
