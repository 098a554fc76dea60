/**
 * Lines of shell that a task's own process runs before it becomes the command. So they have the task's account, directory and
 * umask, and a file system that hangs holds up this task alone.
 */
import { finishPattern } from '../../../protocol/tasks/spec/file-patterns.ts';
import type { OutputFiles } from '../../../protocol/tasks/spec/task-info.ts';
import type { LaunchSpec } from '../../ports/processes.ts';
import type { Inputs } from '../../ports/task-files.ts';
import type { GivenVolume } from '../resources/volumes/given.ts';

/** Dash passes on no others. */
const SHELL_NAME = /^[A-Za-z_][A-Za-z0-9_]*$/;

export function withPrelude(spec: LaunchSpec, lines: readonly string[]): LaunchSpec {
  if (lines.length === 0) return spec;
  const { container } = spec;
  if (container !== undefined)
    return { ...spec, container: { ...container, prelude: [...lines, ...container.prelude] } };
  const others = Object.entries(spec.env)
    .filter(([name]) => !SHELL_NAME.test(name))
    .map(([name, value], at) => [`MESOZOO_CARRIED_${at}`, `${name}=${value}`] as const);
  const script = [...lines, ...restoring(others.map(([carrier]) => carrier)), 'exec "$@"'];
  return {
    ...spec,
    argv: ['/bin/sh', '-c', script.join('\n'), 'mesozoo', ...spec.argv],
    env: { ...spec.env, ...Object.fromEntries(others) },
  };
}

/**
 * Each carrier has `NAME=VALUE`, which `env -S` reads itself: as an argument everybody on the machine would see it.
 * Where `env` cannot do that, the shell is that of BusyBox or bash, and has passed the variables on.
 */
function restoring(carriers: readonly string[]): string[] {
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

/** Where a file cannot be opened, the task ends with 1, and the stderr of its sandbox says why. */
export function redirections({ stdout, stderr }: OutputFiles, account: string): string[] {
  // Always with O_APPEND: both streams, and other tasks, may write to one file.
  return [stdout, stderr].flatMap((file, at) => {
    if (file === undefined) return [];
    const path = finishPattern(file.path, account);
    if (at === 1 && file.path === stdout?.path) return ['exec 2>&1'];
    const name = quoted(path);
    const directory = quoted(path.slice(0, path.lastIndexOf('/') + 1) || '.');
    const advice = `mesozoo: the output cannot be written to ${path}: name a file that ${account} may write, on a disk with room`;
    const steps = [
      `{ [ -d ${directory} ] || command -p mkdir -p -- ${directory}; }`,
      ...(file.append ? [] : [`{ [ ! -f ${name} ] || true >${name}; }`]),
      `command exec ${at + 1}>>${name}`,
    ];
    return [`${steps.join(' && ')} || { printf '%s\\n' ${quoted(advice)} >&2; exit 1; }`];
  });
}

/** Only a sandbox gets them under their own names: in somebody's directory they would overwrite what is there. */
export function takingInputs({ byTask, merged }: Inputs, { directory }: LaunchSpec): string[] {
  const from = quoted(`${merged}/.`);
  // Links, unless sandboxes have a file system of their own.
  const copy = `command -p cp -Rlf ${from} . 2>/dev/null || command -p cp -Rf ${from} . || exit 1`;
  return [`export MESOZOO_INPUTS=${quoted(byTask)}`, ...(directory === undefined ? [copy] : [])];
}

/** Links, since an agent without root can mount nothing; and the removal of a sandbox never follows one. */
export function linking(volumes: readonly GivenVolume[]): string[] {
  const links = volumes.map(({ name, directory, path }) => {
    const link = `"$MESOZOO_SANDBOX"/${quoted(path)}`;
    const above = `"$MESOZOO_SANDBOX"/${quoted(path.slice(0, path.lastIndexOf('/') + 1))}`;
    const advice = `mesozoo: the volume ${name} cannot be put at ${path}: name a path that is free`;
    return `command -p mkdir -p ${above} && command -p ln -sT ${quoted(directory)} ${link} || { printf '%s\\n' ${quoted(advice)} >&2; exit 1; }`;
  });
  return links.length === 0 ? [] : [REACHING_SANDBOX, ...links];
}

/** For what names the sandbox by its path. A plain task is put there before its account is changed. */
export const REACHING_SANDBOX = `[ -d "$MESOZOO_SANDBOX" ] || { echo "mesozoo: its account cannot reach $MESOZOO_SANDBOX: start the agent with a --data that all accounts may pass, not in /root" >&2; exit 1; }`;

export function quoted(text: string): string {
  return `'${text.replaceAll("'", `'\\''`)}'`;
}
