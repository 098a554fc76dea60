/**
 * `mesozoo change TASK…`: changes the queue, priority, resources, placement or times of waiting
 * tasks.
 */
import type { Command } from 'commander';
import { MesozooError } from '#protocol/core/errors.ts';
import type { CallRequest } from '#protocol/nats/calls.ts';
import type { Connection } from '#runtime/nats/client-connection.ts';
import {
  parseCount,
  parseInteger,
  parseNumber,
  parseSecondsOption,
  parseSizeOption,
} from '../../core/arguments.ts';
import type { CommandDeps } from '../../core/run-command.ts';
import { createTimeParser } from '../../format/times.ts';
import { addTaskAction } from '../../tasks/actions.ts';
import {
  addHostOptions,
  buildConstraints,
  type HostOptions,
} from '../../tasks/options/start-options.ts';

export interface ChangeOptions extends HostOptions {
  readonly toQueue?: string;
  readonly priority?: number;
  readonly cpus?: number;
  readonly mem?: number;
  readonly disk?: number;
  readonly gpus?: number;
  readonly atOnce?: number;
  readonly maxFails?: number | 'none';
  readonly anywhere?: boolean;
  readonly timeout?: number | 'none';
  readonly begin?: number | 'none';
  readonly deadline?: number | 'none';
}

export function addChange(program: Command, deps: CommandDeps): void {
  const command = addTaskAction(program, deps, {
    name: 'change',
    description: 'change the role, priority, resources or times of waiting tasks',
    fields: async (options: ChangeOptions, { connection }) => {
      const changes = await buildChanges(options, connection);
      if (changes !== undefined) return { changes };
      throw new MesozooError(
        'BAD_ARGUMENT',
        'specify a change, for example --priority 10 or --to-queue day (--queue only selects tasks)',
      );
    },
  });
  addChangeOptions(command).addHelpText(
    'after',
    `
Placement options replace all previous constraints. For an array, only elements that have not started are changed.

Examples:
  mesozoo change report --priority 10 --begin now
  mesozoo change sweep --at-once 50
  mesozoo change --queue night --to-queue day`,
  );
}

/** Adds the options that `change` and `retry` share. */
export function addChangeOptions(command: Command): Command {
  const orNone = (read: (text: string) => number) => (text: string) =>
    text === 'none' ? text : read(text);
  command
    .optionsGroup('Changes:')
    .option('--to-queue <queue>', 'move to this role')
    .option(
      '--priority <number>',
      'higher goes first in its role; above 0 only for managers',
      parseInteger,
    )
    .option('-c, --cpus <number>', 'number of CPUs', parseNumber)
    .option('-m, --mem <size>', 'memory in MiB, or with a unit: 1.5g', parseSizeOption)
    .option('--disk <size>', 'disk in MiB, or with a unit', parseSizeOption)
    .option('--gpus <count>', 'number of GPUs', parseInteger)
    .option('--at-once <count>', 'maximum number of array elements that run at once', parseCount)
    .option(
      '--max-fails <count>',
      'kill the other elements when more than this many have failed; or none',
      orNone(parseInteger),
    )
    .option(
      '--timeout <time>',
      'time limit per attempt, also if running: 5m, none',
      orNone(parseSecondsOption),
    )
    .option('--begin <time>', 'earliest start: 22:00, 2h, now', orNone(createTimeParser('future')))
    .option(
      '--deadline <time>',
      'kill time, also for a running task: 6:00, none',
      orNone(createTimeParser('future')),
    );
  return addHostOptions(command).option('--anywhere', 'remove all placement constraints');
}

type Changes = CallRequest<'task.change'>['changes'];

/** Resolves with undefined if the options ask for no change. */
export async function buildChanges(
  options: ChangeOptions,
  connection: Connection,
): Promise<Changes | undefined> {
  const { toQueue, priority, cpus, mem, disk, gpus, atOnce } = options;
  const orNull = (value: number | 'none' | undefined) => (value === 'none' ? null : value);
  return omitUndefined<Changes>({
    queue: toQueue,
    priority,
    atOnce,
    maxFails: orNull(options.maxFails),
    resources: omitUndefined({ cpus, mem, disk, gpus }),
    constraints: options.anywhere ? [] : await buildConstraints(connection, options),
    timeoutSeconds: orNull(options.timeout),
    beginAtMs: orNull(options.begin),
    deadlineAtMs: orNull(options.deadline),
  });
}

/** Drops undefined fields. Returns undefined if none remain. */
function omitUndefined<Values extends object>(values: Values): Values | undefined {
  const entries = Object.entries(values).filter(([, value]) => value !== undefined);
  return entries.length === 0 ? undefined : (Object.fromEntries(entries) as Values);
}
