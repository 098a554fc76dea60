/**
 * A sandbox: a plain process, in its cgroups and with its account, that has bubblewrap before its command. So it can
 * mount whatever that account can reach, and nothing else.
 */
import { execFile } from 'node:child_process';
import { lstatSync, readFileSync, readlinkSync } from 'node:fs';
import { isAbsolute, join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { REACHING_SANDBOX, withPrelude } from '../../../actors/agent/launch/prelude.ts';
import type { SandboxSpec } from '../../../actors/ports/containers.ts';
import type { LaunchSpec } from '../../../actors/ports/processes.ts';
import { MesozooError } from '../../../protocol/core/errors.ts';
import { taskSignals } from '../../../protocol/tasks/spec/signals.ts';
import { allStats } from '../processes/linux/proc.ts';
import { programPath } from '../processes/linux/programs.ts';
import { devicePath } from './docker/create-body.ts';
import { byAge } from './docker/members.ts';
import type { Place, Prepared } from './prepared.ts';

/** Programs, libraries and settings, to be read; /etc/resolv.conf may lead to the last one. */
const SYSTEM = [
  ...['/usr', '/bin', '/sbin', '/lib', '/lib32', '/lib64', '/etc', '/opt', '/sys'],
  '/run/systemd/resolve',
];
/** With these root could undo its view. Other accounts have none. */
const DROPPED = ['sys_admin', 'mknod', 'dac_read_search', 'sys_module', 'sys_rawio'];
const SIGNALS = taskSignals.filter((name) => name !== 'SIGKILL' && name !== 'SIGSTOP').join();
const TRY_MS = 10_000;

/** Throws MISSING_PROGRAM, LAUNCH_FAILED. */
export function prepareSandbox(spec: LaunchSpec, container: SandboxSpec, place: Place): Prepared {
  const { work } = place;
  const { network, hostname } = container;
  const { HOME = '', TMPDIR } = spec.env;
  if (spec.argv[0]?.includes('='))
    throw new MesozooError('LAUNCH_FAILED', 'the name of a program must not contain "="');
  const mounts = [{ source: work, target: work, readOnly: false }, ...place.mounts]
    .map(({ source, target, readOnly }) => [
      readOnly ? '--ro-bind' : '--bind',
      resolve(work, source),
      // /bin is a link, and nothing is mounted on one.
      target === spec.directory && SYSTEM.includes(target) ? source : resolve(work, target),
    ])
    // What lies in another comes after it.
    .sort((a, b) => a[2]!.length - b[2]!.length);
  const bubblewrap = [
    // Only the wrapper knows the TMPDIR that it makes, which is on disk; env(1) fills it in.
    ...(TMPDIR === undefined
      ? ['-S', `'${programPath('bwrap')}' --bind \${TMPDIR} /tmp --setenv TMPDIR /tmp`]
      : [programPath('bwrap')]),
    ...(isAbsolute(HOME) && !isOfSystem(HOME) ? ['--dir', HOME] : []),
    ...view(),
    ...(network === 'none' ? ['--unshare-net'] : []),
    ...(hostname === undefined ? [] : ['--hostname', hostname]),
    ...(spec.devices?.given ?? []).flatMap((path) => ['--dev-bind-try', path, devicePath(path)]),
    ...mounts.flat(),
    ...['--chdir', spec.directory ?? work, '--'],
    ...(typeof spec.input === 'object' ? inForeground() : []),
  ];
  // The prelude may need the directory; without one it may be a mount, which is not there outside.
  const directory = container.prelude.length > 0 ? spec.directory : undefined;
  const prelude = place.user === undefined ? place.prelude : [REACHING_SANDBOX, ...place.prelude];
  return {
    made: { identity: { kind: 'sandbox', sandbox: spec.sandbox, network } },
    spec: withPrelude({ ...spec, directory, argv: behind(bubblewrap, spec.argv) }, prelude),
  };
}

/** A command that joins the sandbox whose outermost process is `pid`, and becomes that of `spec` there. */
export function entering(pid: number, spec: LaunchSpec): LaunchSpec {
  // As text: it runs with the task's account, which may not reach the directory where mesozoo is installed.
  const script = ['-e', readFileSync(join(import.meta.dirname, 'enter.pl'), 'utf8'), '--'];
  const dropped = DROPPED.map((name) => `-${name}`).join();
  const programs = [programPath('nsenter'), programPath('setpriv'), programPath('setsid')];
  // Else Perl complains of a locale that the machine does not have.
  const enter = [
    'PERL_BADLANG=0',
    programPath('perl'),
    ...script,
    String(pid),
    dropped,
    ...programs,
  ];
  return {
    ...spec,
    container: undefined,
    directory: undefined,
    argv: behind(enter, spec.argv),
    env: { TMPDIR: '/tmp', ...spec.env },
  };
}

/** Bubblewrap stands there twice before it: outside, and as the first process inside. */
export function commandOfSandbox(pid: number): number | undefined {
  const all = allStats().sort(byAge);
  const first = all.find(({ parent }) => parent === pid);
  return first && all.find(({ parent }) => parent === first.pid)?.pid;
}

/** Why no sandbox can be made here; undefined where one has just been. */
export async function whyNoSandbox(): Promise<string | undefined> {
  try {
    for (const needed of ['nsenter', 'setpriv'] as const) programPath(needed);
    const [program, ...args] = behind([programPath('bwrap'), ...view()], ['true']);
    await promisify(execFile)(program!, args, { timeout: TRY_MS, killSignal: 'SIGKILL' });
    return undefined;
  } catch (error) {
    const { stderr, message } = error as Error & { stderr?: string };
    return stderr === undefined ? message : stderr.split('\n')[0] || 'bubblewrap does not answer';
  }
}

function view(): string[] {
  return [
    ...['--unshare-pid', '--unshare-ipc', '--unshare-uts'],
    ...DROPPED.flatMap((name) => ['--cap-drop', `CAP_${name.toUpperCase()}`]),
    ...SYSTEM.flatMap((path) =>
      lstatSync(path, { throwIfNoEntry: false })?.isSymbolicLink() &&
      /^\/?usr\//.test(readlinkSync(path))
        ? ['--symlink', readlinkSync(path), path]
        : ['--ro-bind-try', path, path],
    ),
    ...['--proc', '/proc', '--dev', '/dev', '--dir', '/tmp', '--dir', '/var/tmp'],
  ];
}

/** A shell that cannot see its own process group, since that was made outside, fails at its exit. */
function inForeground(): string[] {
  const script = 'require POSIX; setpgrp; POSIX::tcsetpgrp(0, $$); exec { $ARGV[0] } @ARGV';
  return [programPath('env'), 'PERL_BADLANG=0', programPath('perl'), '-e', script, '--'];
}

function isOfSystem(path: string): boolean {
  return SYSTEM.some((directory) => `${path}/`.startsWith(`${directory}/`));
}

/** Signals go to all processes of a task. What stands before the command must not die of them: it tells the exit code. */
function behind(front: readonly string[], argv: readonly string[]): string[] {
  const env = programPath('env');
  return [env, `--ignore-signal=${SIGNALS}`, ...front, env, '--default-signal', '--', ...argv];
}
