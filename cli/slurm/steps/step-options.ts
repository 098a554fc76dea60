/** The options of srun that concern a step, wherever it is started. */
import { resolve } from 'node:path';
import { Options } from '../getopt.ts';
import { selectPropagated } from '../resource-limits.ts';
import { distributionSize, gpuBinding } from '../task-binding.ts';
import { integer, limitSeconds } from '../values.ts';
import { MultiProgram } from './multi-prog.ts';

/** Throws BAD_ARGUMENT for a malformed value, before a job or a step is created. */
export function validateStepOptions(options: Options): void {
  options.read('distribution', distributionSize);
  options.read('gpu-bind', gpuBinding);
  options.read('time', limitSeconds);
  options.read('wait', integer);
  readImmediateMs(options);
  selectPropagated([], options);
  for (const [name, form, expected] of [
    ['open-mode', /^(a|t|append|truncate)$/, 'append or truncate'],
    ['kill-on-bad-exit', /^[01]?$/, '0 or 1'],
    ['mpi', /^(none|pmi2|pmix(_v\d)?)$/, 'none, pmi2 or pmix'],
    ...['cpu-bind', 'cpu_bind'].map(
      (each) =>
        [
          each,
          /^((^|,)(q|quiet|v|verbose|no|none|rank(_ldom)?|(socket|core|thread|ldom|board)s?|(map|mask)_(cpu|ldom):[\w*,]+))+$/,
          'none, cores, threads, sockets, rank, map_cpu:LIST or mask_cpu:LIST',
        ] as const,
    ),
  ] as const)
    options.read(name, { expected, read: (text) => form.test(text) || undefined });
}

/** Returns how long `--immediate` lets a request wait; undefined without that option. */
export function readImmediateMs(options: Options): number | undefined {
  const seconds = options.get('immediate') === '' ? 1 : options.read('immediate', integer);
  return seconds === undefined ? undefined : seconds * 1000;
}

/**
 * Returns the options with the number of tasks that `--multi-prog` implies, unless `hasTasks` or an
 * option sets it, and a function that returns the command of each rank. Both throw BAD_ARGUMENT.
 */
export function planCommands(
  options: Options,
  words: readonly string[],
  cwd: string,
  hasTasks = false,
): { options: Options; expand(tasks: number): (readonly string[])[] } {
  const program = options.has('multi-prog') ? new MultiProgram(resolve(cwd, words[0]!)) : undefined;
  const tasks = hasTasks || options.last('ntasks-per-node') ? undefined : program?.tasks;
  return {
    options: tasks
      ? new Options([{ name: 'ntasks', value: String(tasks) }, ...options.all])
      : options,
    expand: (count) => program?.expand(count, words.slice(1)) ?? Array(count).fill(words),
  };
}
