/**
 * The prelude: shell lines that the task's process runs before it execs the command. They run with
 * the task's account, directory and umask, and a hanging file system blocks only this task.
 */
import { quoteShellWord } from '#protocol/core/shell-quote.ts';
import { finishPattern } from '#protocol/tasks/spec/file-patterns.ts';
import type { OutputFiles } from '#protocol/tasks/spec/task-info.ts';
import type { LaunchSpec } from '../../ports/processes.ts';
import type { Inputs } from '../../ports/task-files.ts';
import type { AssignedVolume } from '../model/task.ts';

export const OUTPUT_NOT_OPENED = 'mesozoo: the output cannot be written to ';
/** Dash drops variables with any other name. */
const SHELL_NAME = /^[A-Za-z_][A-Za-z0-9_]*$/;

export function withPrelude(spec: LaunchSpec, lines: readonly string[]): LaunchSpec {
  if (lines.length === 0) return spec;
  const { container } = spec;
  if (container !== undefined)
    return { ...spec, container: { ...container, prelude: [...lines, ...container.prelude] } };
  const others = Object.entries(spec.env)
    .filter(([name]) => !SHELL_NAME.test(name))
    .map(([name, value], at) => [`MESOZOO_CARRIED_${at}`, `${name}=${value}`] as const);
  const script = [...lines, ...buildRestoreLines(others.map(([carrier]) => carrier)), 'exec "$@"'];
  return {
    ...spec,
    argv: ['/bin/sh', '-c', script.join('\n'), 'mesozoo', ...spec.argv],
    env: { ...spec.env, ...Object.fromEntries(others) },
  };
}

/**
 * Restores the variables that the shell would drop. Each carrier variable holds `NAME=VALUE`, which
 * `env -S` expands itself, because an argument would be visible to all users of the host. If `env`
 * lacks -S, the shell is BusyBox or bash, which keep such variables.
 */
function buildRestoreLines(carriers: readonly string[]): string[] {
  if (carriers.length === 0) return [];
  const words = [
    ...carriers.map((one) => `-u ${one}`),
    '--',
    ...carriers.map((one) => `\${${one}}`),
  ];
  return [
    `/usr/bin/env -S -i 2>/dev/null && exec /usr/bin/env -S '${words.join(' ')}' "$@"`,
    `unset ${carriers.join(' ')}`,
  ];
}

/**
 * Who writes the files: the prelude's own process, or the wrapper's copier
 * (runtime/agent/wrapper/copier.pl), whose pipes a task in a terminal has as descriptors 5 and 6.
 */
export type OutputWriter = 'prelude' | 'copier' | 'copierBesideTerminal';

/** Must come first for `copierBesideTerminal`: the wrapper has left the terminal only on stdin. */
export const USE_TERMINAL = 'exec 5>&1 6>&2 1>&0 2>&0';

/** If a file cannot be opened, the task exits with 1 and the sandbox's stderr says why. */
export function buildRedirectionLines(
  { stdout, stderr }: OutputFiles,
  account: string,
  writer: OutputWriter,
): string[] {
  // Always O_APPEND: both streams, and other tasks, may write to the same file.
  const lines = [stdout, stderr].flatMap((file, at) => {
    if (file === undefined) return [];
    const path = finishPattern(file.path, account);
    // Both streams go to one file, which the line for stdout has opened already.
    if (at === 1 && file.path === stdout?.path) return ['exec 2>&1'];
    const name = quoteShellWord(path);
    const directory = quoteShellWord(path.slice(0, path.lastIndexOf('/') + 1) || '.');
    const advice = `${OUTPUT_NOT_OPENED}${path}: name a file that ${account} may write, on a disk with free space`;
    const steps = [
      `{ [ -d ${directory} ] || command -p mkdir -p -- ${directory}; }`,
      ...(file.append ? [] : [`{ [ ! -f ${name} ] || true >${name}; }`]),
      writer === 'prelude'
        ? `command exec ${at + 1}>>${name}`
        : buildHandOver(at + 1, name, writer),
    ];
    const line = `${steps.join(' && ')} || { printf '%s\\n' ${quoteShellWord(advice)} >&2; exit 1; }`;
    if (at === 0 || stdout === undefined) return [line];
    // Two pipes to one file would lose the order between the streams.
    const first = quoteShellWord(finishPattern(stdout.path, account));
    return [`if [ ${name} -ef ${first} ]; then exec 2>&1; else ${line}; fi`];
  });
  return writer === 'prelude' ? lines : [...lines, 'exec 3>&- 4>&- 5>&- 6>&-'];
}

/** Only a regular file can be truncated, so the task writes to any other directly. */
function buildHandOver(descriptor: number, name: string, writer: OutputWriter): string {
  const usePipe = writer === 'copier' ? '' : ` && exec ${descriptor}>&${descriptor + 4}`;
  const handOver = `echo ${descriptor} $$ >&3 && read -r MESOZOO_REPLY <&3${usePipe}`;
  return `command exec 4>>${name} && if [ -f /proc/self/fd/4 ]; then ${handOver}; else exec ${descriptor}>&4; fi`;
}

/** Inputs are copied only into a sandbox. In a user's directory they could overwrite files. */
export function buildInputLines({ byTask, merged }: Inputs, { directory }: LaunchSpec): string[] {
  const from = quoteShellWord(`${merged}/.`);
  // Hard links, or copies if sandboxes are on another file system.
  const copy = `command -p cp -Rlf ${from} . 2>/dev/null || command -p cp -Rf ${from} . || exit 1`;
  return [
    `export MESOZOO_INPUTS=${quoteShellWord(byTask)}`,
    ...(directory === undefined ? [copy] : []),
  ];
}

/**
 * Uses symbolic links, because a non-root agent cannot mount, and sandbox removal never follows a
 * link.
 */
export function buildVolumeLinkLines(volumes: readonly AssignedVolume[]): string[] {
  const links = volumes.map(({ name, directory, path }) => {
    const link = `"$MESOZOO_SANDBOX"/${quoteShellWord(path)}`;
    const above = `"$MESOZOO_SANDBOX"/${quoteShellWord(path.slice(0, path.lastIndexOf('/') + 1))}`;
    const advice = `mesozoo: the volume ${name} cannot be put at ${path}: name a path that is free`;
    return `command -p mkdir -p ${above} && command -p ln -sT ${quoteShellWord(directory)} ${link} || { printf '%s\\n' ${quoteShellWord(advice)} >&2; exit 1; }`;
  });
  const guards = volumes.map(({ name, directory }) => {
    const advice = `mesozoo: the volume ${name} belongs to an image's user, so this account can use it only with an image`;
    return `[ -d ${quoteShellWord(directory)} ] || { echo ${quoteShellWord(advice)} >&2; exit 1; }`;
  });
  return links.length === 0 ? [] : [REQUIRE_SANDBOX_ACCESS, ...guards, ...links];
}

/**
 * A guard for lines that use the sandbox's path. A plain task needs none: it enters the sandbox
 * before its account changes.
 */
export const REQUIRE_SANDBOX_ACCESS = `[ -d "$MESOZOO_SANDBOX" ] || { echo "mesozoo: its account cannot reach $MESOZOO_SANDBOX: start the agent with a --data that all accounts may pass, not in /root" >&2; exit 1; }`;
