/** `mesozoo change TASK…`: what waits gets another queue, priority, resources, machines or times. */
import type { Command } from 'commander';
import { MesozooError } from '../../../protocol/core/errors.ts';
import type { Connection } from '../../../runtime/nats/client-connection.ts';
import {
  countValue,
  numberValue,
  seconds,
  sizeMebibytes,
  wholeNumber,
} from '../../core/arguments.ts';
import type { CommandDeps } from '../../core/run-command.ts';
import { momentValue } from '../../format/times.ts';
import { addDeed } from '../../tasks/deeds.ts';
import {
  addMachineOptions,
  constraintsOf,
  type MachineOptions,
} from '../../tasks/options/start-options.ts';

interface Options extends MachineOptions {
  readonly toQueue?: string;
  readonly priority?: number;
  readonly cpus?: number;
  readonly mem?: number;
  readonly disk?: number;
  readonly gpus?: number;
  readonly atOnce?: number;
  readonly anywhere?: boolean;
  readonly timeout?: number | 'none';
  readonly begin?: number | 'none';
  readonly deadline?: number | 'none';
}

export function addChange(program: Command, deps: CommandDeps): void {
  const orNone = (read: (text: string) => number) => (text: string) =>
    text === 'none' ? text : read(text);
  const command = addDeed(program, deps, {
    name: 'change',
    description: 'give tasks that wait another queue, priority, resources, machines or times',
    fields,
  })
    .optionsGroup('What changes:')
    .option('--to-queue <queue>', 'the queue in which it waits')
    .option('--priority <number>', 'greater goes first within its queue', wholeNumber)
    .option('-c, --cpus <number>', 'cpus', numberValue)
    .option('-m, --mem <size>', 'memory: MiB, or with a unit, 1.5g', sizeMebibytes)
    .option('--disk <size>', 'disk: MiB, or with a unit', sizeMebibytes)
    .option('--gpus <count>', 'gpus', wholeNumber)
    .option('--at-once <count>', 'so many elements of an array at one time', countValue)
    .option('--timeout <time>', 'of one try: 90s, 5m, none', orNone(seconds))
    .option('--begin <time>', 'not before: 22:00, 2h, now', orNone(momentValue('future')))
    .option(
      '--deadline <time>',
      'also of a task that runs: 6:00, none',
      orNone(momentValue('future')),
    );
  addMachineOptions(command)
    .option('--anywhere', 'on any machine')
    .addHelpText(
      'after',
      `
What is said about machines replaces all that was said before. Of an array, the elements change that do not run yet.

Examples:
  mesozoo change report --priority 10 --begin now
  mesozoo change sweep --at-once 50
  mesozoo change --queue night --to-queue day`,
    );
}

async function fields(options: Options, connection: Connection): Promise<object> {
  const { toQueue, priority, cpus, mem, disk, gpus, atOnce } = options;
  const time = (value: number | 'none' | undefined) => (value === 'none' ? null : value);
  const changes = named({
    queue: toQueue,
    priority,
    atOnce,
    resources: named({ cpus, mem, disk, gpus }),
    constraints: options.anywhere ? [] : await constraintsOf(connection, options),
    timeoutSeconds: time(options.timeout),
    beginAtMs: time(options.begin),
    deadlineAtMs: time(options.deadline),
  });
  if (changes === undefined)
    throw new MesozooError(
      'BAD_ARGUMENT',
      'say what is to change, for example --priority 10 or --to-queue day (--queue chooses tasks)',
    );
  return { changes };
}

/** Those that have a value; undefined where none has. */
function named(values: object): object | undefined {
  const entries = Object.entries(values).filter(([, value]) => value !== undefined);
  return entries.length === 0 ? undefined : Object.fromEntries(entries);
}
