/**
 * Runs a command in a bubblewrap sandbox. This is an ordinary process, in the task's cgroups and
 * under its account, with `bwrap` before its command line, so it can mount only what that account
 * can access.
 */
import { execFile } from 'node:child_process';
import { lstatSync, readFileSync, readlinkSync } from 'node:fs';
import { isAbsolute, join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { REQUIRE_SANDBOX_ACCESS, withPrelude } from '#actors/agent/launch/prelude.ts';
import type { SandboxSpec } from '#actors/ports/containers.ts';
import type { LaunchSpec } from '#actors/ports/processes.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { taskSignals } from '#protocol/tasks/spec/signals.ts';
import { compareByAge, readAllStats } from '../linux/proc.ts';
import { findProgram } from '../linux/programs.ts';
import { getStartDirectory } from '../sandbox/source-paths.ts';
import { toDevicePath } from './docker/create-body.ts';
import type { LaunchContext, PreparedLaunch } from './launch/prepared.ts';

/** System directories, mounted read-only. /etc/resolv.conf may link into the last one. */
const SYSTEM = [
  ...['/usr', '/bin', '/sbin', '/lib', '/lib32', '/lib64', '/etc', '/opt', '/sys'],
  '/run/systemd/resolve',
];
/** Capabilities with which root could escape the sandbox. Other accounts have none. */
const DROPPED = ['sys_admin', 'mknod', 'dac_read_search', 'sys_module', 'sys_rawio'];
const SIGNALS = taskSignals.filter((name) => name !== 'SIGKILL' && name !== 'SIGSTOP').join();
const TRIAL_TIMEOUT_MS = 10_000;

/** Throws MISSING_PROGRAM, LAUNCH_FAILED. */
export function prepareSandbox(
  spec: LaunchSpec,
  container: SandboxSpec,
  context: LaunchContext,
): PreparedLaunch {
  const { work } = context;
  const { network, hostname } = container;
  const { HOME = '', TMPDIR } = spec.env;
  // The command runs through env(1), which would take such a name for a variable.
  if (spec.argv[0]?.includes('='))
    throw new MesozooError('LAUNCH_FAILED', 'the name of a program must not contain "="');
  const mounts = [{ source: work, target: work, readOnly: false }, ...context.mounts]
    .map(({ source, target, readOnly }) => [
      readOnly ? '--ro-bind' : '--bind',
      resolve(work, source),
      // /bin may be a symbolic link, which cannot be a mount point.
      target === spec.directory && SYSTEM.includes(target) ? source : resolve(work, target),
    ])
    // Mount parents before their children.
    .sort((a, b) => a[2]!.length - b[2]!.length);
  const bubblewrap = [
    // Only the wrapper knows the on-disk TMPDIR that it creates, so env(1) expands the variable.
    ...(TMPDIR === undefined
      ? ['-S', `'${findProgram('bwrap')}' --bind \${TMPDIR} /tmp --setenv TMPDIR /tmp`]
      : [findProgram('bwrap')]),
    ...(isAbsolute(HOME) && !isSystemPath(HOME) ? ['--dir', HOME] : []),
    ...buildIsolationArgs(),
    ...(network === 'none' ? ['--unshare-net'] : []),
    ...(hostname === undefined ? [] : ['--hostname', hostname]),
    ...(spec.devices?.given ?? []).flatMap((path) => ['--dev-bind-try', path, toDevicePath(path)]),
    ...mounts.flat(),
    ...['--chdir', getStartDirectory(spec, work), '--'],
    ...(typeof spec.input === 'object' ? buildForegroundArgs() : []),
  ];
  // The prelude may need the working directory. Without a prelude the directory may be a mount that
  // exists only in the sandbox.
  const directory = container.prelude.length > 0 ? spec.directory : undefined;
  const prelude =
    context.user === undefined ? context.prelude : [REQUIRE_SANDBOX_ACCESS, ...context.prelude];
  return {
    created: { identity: { kind: 'sandbox', sandbox: spec.sandbox, network } },
    spec: withPrelude({ ...spec, directory, argv: wrapCommand(bubblewrap, spec.argv) }, prelude),
  };
}

/**
 * Returns a launch that joins the sandbox whose outermost process is `pid`, and executes the
 * command of `spec` there.
 */
export function buildExecSpec(pid: number, spec: LaunchSpec): LaunchSpec {
  // Passed inline, because the task's account may be unable to read mesozoo's installation
  // directory.
  const script = ['-e', readFileSync(join(import.meta.dirname, 'enter.pl'), 'utf8'), '--'];
  const dropped = DROPPED.map((name) => `-${name}`).join();
  const programs = [findProgram('nsenter'), findProgram('setpriv'), findProgram('setsid')];
  // PERL_BADLANG silences Perl's warning about a locale that the host lacks.
  const enter = [
    'PERL_BADLANG=0',
    findProgram('perl'),
    ...script,
    String(pid),
    dropped,
    ...programs,
  ];
  return {
    ...spec,
    container: undefined,
    directory: undefined,
    argv: wrapCommand(enter, spec.argv),
    env: { TMPDIR: '/tmp', ...spec.env },
  };
}

/**
 * Returns the command's pid. It has two bubblewrap ancestors: one outside the sandbox, and the init
 * process inside. Returns undefined if bubblewrap has not forked the command yet, or the command
 * has exited.
 */
export function findSandboxCommand(pid: number): number | undefined {
  const all = readAllStats().sort(compareByAge);
  const first = all.find(({ parent }) => parent === pid);
  return first && all.find(({ parent }) => parent === first.pid)?.pid;
}

/** Creates a trial sandbox. Returns the reason for a failure, or undefined on success. */
export async function probeSandbox(): Promise<string | undefined> {
  try {
    for (const needed of ['nsenter', 'setpriv'] as const) findProgram(needed);
    const [program, ...args] = wrapCommand(
      [findProgram('bwrap'), ...buildIsolationArgs()],
      ['true'],
    );
    await promisify(execFile)(program!, args, { timeout: TRIAL_TIMEOUT_MS, killSignal: 'SIGKILL' });
    return undefined;
  } catch (error) {
    const { stderr, message } = error as Error & { stderr?: string };
    // Without `stderr`, a program was not found. If it is empty, we assume that the timeout has
    // killed bubblewrap.
    return stderr === undefined ? message : stderr.split('\n')[0] || 'bubblewrap timed out';
  }
}

function buildIsolationArgs(): string[] {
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

/**
 * Gives the command its own foreground process group: a shell fails on exit if its group was
 * created outside its PID namespace.
 */
function buildForegroundArgs(): string[] {
  const script = 'require POSIX; setpgrp; POSIX::tcsetpgrp(0, $$); exec { $ARGV[0] } @ARGV';
  return [findProgram('env'), 'PERL_BADLANG=0', findProgram('perl'), '-e', script, '--'];
}

function isSystemPath(path: string): boolean {
  return SYSTEM.some((directory) => `${path}/`.startsWith(`${directory}/`));
}

/**
 * Signals reach all processes of a task. The programs in `prefix` ignore them, because they must
 * survive to report the exit code.
 */
function wrapCommand(prefix: readonly string[], argv: readonly string[]): string[] {
  const env = findProgram('env');
  return [env, `--ignore-signal=${SIGNALS}`, ...prefix, env, '--default-signal', '--', ...argv];
}
