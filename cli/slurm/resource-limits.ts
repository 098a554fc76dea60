/** The soft limits (getrlimit(2)) that `--propagate` carries from sbatch or srun to their processes. */

import { tryReadText } from '#runtime/basics/try-read.ts';
import { failUsage } from './command.ts';
import type { Options } from './getopt.ts';

/** In the order of the kernel's resource numbers, with the option and the unit of `ulimit`. */
const LIMITS = [
  ['CPU', 't', 1],
  ['FSIZE', 'f', 'block'],
  ['DATA', 'd', 1024],
  ['STACK', 's', 1024],
  ['CORE', 'c', 'block'],
  ['RSS', 'm', 1024],
  ['NPROC', 'u', 1],
  ['NOFILE', 'n', 1],
  ['MEMLOCK', 'l', 1024],
  ['AS', 'v', 1024],
] as const;
const NAMES: readonly string[] = LIMITS.map(([name]) => name);
/** Node raises its limit on open files when it starts, so start.sh saves the caller's here. */
export const OPEN_FILES_VARIABLE = 'MESOZOO_OPEN_FILES';

/** By resource number: a number in the kernel's unit, `unlimited`, or empty to change nothing. */
export type ResourceLimits = readonly string[];

/** The limits of a process that cannot be read are empty. */
export function readLimits(pid: string | number | undefined): ResourceLimits {
  // The process has ended, or /proc hides those of other accounts.
  const lines = tryReadText(`/proc/${pid}/limits`, 'latin1')?.split('\n').slice(1) ?? [];
  return LIMITS.map((_, resource) => / (\d+|unlimited) /.exec(lines[resource] ?? '')?.[1] ?? '');
}

/** Returns the limits with which this command was started. */
export function readOwnLimits(env: Readonly<Record<string, string | undefined>>): ResourceLimits {
  const resource = NAMES.indexOf('NOFILE');
  const saved = /^\d+$/.exec(env[OPEN_FILES_VARIABLE] ?? '')?.[0];
  return readLimits('self').with(resource, saved ?? readLimits(process.ppid)[resource]!);
}

/** Keeps the limits that `--propagate` names; by default all. Throws BAD_ARGUMENT. */
export function selectPropagated(limits: ResourceLimits, options: Options): ResourceLimits {
  const names = (options.get('propagate') || 'ALL').split(',');
  const selected = names.map((name) => name.toUpperCase().replace(/^RLIMIT_/, ''));
  const known = ['ALL', 'NONE', ...NAMES];
  const unknown = names.find((_, at) => !known.includes(selected[at]!));
  if (unknown !== undefined)
    failUsage(`Bad rlimit name: ${unknown}; --propagate takes ${known.join(', ')}`);
  return limits.map((value, resource) =>
    selected.includes('ALL') || selected.includes(NAMES[resource]!) ? value : '',
  );
}

/**
 * Returns shell lines that set the limits. As in Slurm, the node's hard limit caps each. `ulimit`
 * counts blocks of 1024 bytes in bash and of 512 in sh, and dash calls `-u` `-p`.
 */
export function buildLimitLines(limits: ResourceLimits, isBash: boolean): string[] {
  const calls = LIMITS.flatMap(([, letter, unit], resource) => {
    const value = limits[resource]!;
    const divisor = unit === 'block' ? (isBash ? 1024 : 512) : unit;
    const amount = /^\d+$/.test(value) ? BigInt(value) / BigInt(divisor) : value;
    const option = letter === 'u' ? '"$mesozoo_processes"' : `-${letter}`;
    return value === '' ? [] : [`mesozoo_limit ${option} ${amount}`];
  });
  return [
    'mesozoo_limit() { ulimit -S "$@" || ulimit -S "$1" "$(ulimit -H "$1")"; } 2>/dev/null',
    'ulimit -u >/dev/null 2>&1 && mesozoo_processes=-u || mesozoo_processes=-p',
    ...calls,
  ];
}
