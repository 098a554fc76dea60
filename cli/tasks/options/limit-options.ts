/** The options of `mesozoo submit` that say how much a task may use beyond what is booked for it. */
import type { Command } from 'commander';
import type { SubmitInput } from '../../../protocol/tasks/task-request.ts';
import { countValue, numberValue, sizeMebibytes } from '../../core/arguments.ts';

type Limit = number | 'Infinity';

export interface LimitOptions {
  readonly limitCpus?: Limit;
  readonly limitMem?: Limit;
  readonly limitProcesses?: Limit;
}

export function addLimitOptions(command: Command): void {
  command
    .option('--limit-cpus <number>', 'the most, also on an idle agent (none)', orNone(numberValue))
    .option('--limit-mem <size>', 'it is killed above this, or none (--mem)', orNone(sizeMebibytes))
    .option('--limit-processes <count>', 'with threads, or none (4096)', orNone(countValue));
}

export function limitsOf(options: LimitOptions): SubmitInput['limits'] {
  const { limitCpus: cpus, limitMem: mem, limitProcesses: processes } = options;
  return (cpus ?? mem ?? processes) === undefined ? undefined : { cpus, mem, processes };
}

function orNone(parse: (text: string) => number): (text: string) => Limit {
  return (text) => (/^(none|infinity)$/i.test(text) ? 'Infinity' : parse(text));
}
