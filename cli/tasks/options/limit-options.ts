/** The options of `submit` for hard limits, which may exceed the task's allocation. */
import type { Command } from 'commander';
import type { SubmitInput } from '#protocol/tasks/task-request.ts';
import { parseCount, parseNumber, parseSizeOption } from '../../core/arguments.ts';

type Limit = number | 'Infinity';

export interface LimitOptions {
  readonly limitCpus?: Limit;
  readonly limitMem?: Limit;
  readonly limitProcesses?: Limit;
}

export function addLimitOptions(command: Command): void {
  command
    .option(
      '--limit-cpus <number>',
      'CPU limit, enforced even on an idle agent (default: none)',
      orNone(parseNumber),
    )
    .option(
      '--limit-mem <size>',
      'kill the task above this much memory, or none (default: --mem)',
      orNone(parseSizeOption),
    )
    .option(
      '--limit-processes <count>',
      'limit of processes and threads, or none (default: 4096)',
      orNone(parseCount),
    );
}

export function buildLimits(options: LimitOptions): SubmitInput['limits'] {
  const { limitCpus: cpus, limitMem: mem, limitProcesses: processes } = options;
  return (cpus ?? mem ?? processes) === undefined ? undefined : { cpus, mem, processes };
}

function orNone(parse: (text: string) => number): (text: string) => Limit {
  return (text) => (/^(none|infinity)$/i.test(text) ? 'Infinity' : parse(text));
}
