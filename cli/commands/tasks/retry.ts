/** `mesozoo retry TASK…`: runs ended tasks again, as new tasks. */
import type { Command } from 'commander';
import type { CommandDeps } from '../../core/run-command.ts';
import { createTimeParser } from '../../format/times.ts';
import { addTaskAction } from '../../tasks/actions.ts';
import { createRunKey } from '../../tasks/requests.ts';
import { addChangeOptions, buildChanges, type ChangeOptions } from './change.ts';

export function addRetry(program: Command, deps: CommandDeps): void {
  const command = addTaskAction(program, deps, {
    name: 'retry',
    description: "run ended tasks, or an array's unsuccessful elements, again",
    fields: async (options: ChangeOptions, connection) => ({
      idempotencyKey: createRunKey(),
      changes: await buildChanges(options, connection),
    }),
  }).option(
    '--since <time>',
    'select tasks that ended since this time: yesterday, 2h',
    createTimeParser('past'),
  );
  addChangeOptions(command).addHelpText(
    'after',
    `
Each task runs as a new task, with the same directory and environment, and with the given changes. A filter or pattern
skips tasks that have already been retried, and an array those elements whose retry is under way or has finished.

Examples:
  mesozoo retry report
  mesozoo retry sweep --mem 8g --timeout 2h
  mesozoo retry 'sweep_[51-100]'
  mesozoo retry --state failed --since yesterday 'sim-*'`,
  );
}
