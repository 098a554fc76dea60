/** `mesozoo retry TASK…`: runs ended tasks again, as new tasks. */
import type { Command } from 'commander';
import type { CommandDeps } from '../../core/run-command.ts';
import { createTimeParser } from '../../format/times.ts';
import type { SourceFields } from '../../sources/fields.ts';
import { type SentSources, sendSources } from '../../sources/send.ts';
import { addTaskAction } from '../../tasks/actions.ts';
import {
  addSourceOptions,
  buildSourceFields,
  type SourceOptions,
} from '../../tasks/options/source-options.ts';
import { createRunKey } from '../../tasks/requests.ts';
import { addChangeOptions, buildChanges, type ChangeOptions } from './change.ts';

export function addRetry(program: Command, deps: CommandDeps): void {
  // A command may retry many tasks, which must all get the same snapshot.
  let sending: Promise<SentSources<SourceFields>> | undefined;
  const command = addTaskAction(program, deps, {
    name: 'retry',
    description: "run ended tasks, or an array's unsuccessful elements, again",
    fields: async (options: ChangeOptions & SourceOptions, context) => {
      const changes = await buildChanges(options, context.connection);
      sending ??= sendSources(context, [buildSourceFields(options)]);
      return { idempotencyKey: createRunKey(), changes, ...(await sending).requests[0] };
    },
  }).option(
    '--since <time>',
    'select tasks that ended since this time: yesterday, 2h',
    createTimeParser('past'),
  );
  addSourceOptions(addChangeOptions(command)).addHelpText(
    'after',
    `
Each task runs as a new task, with the same directory and environment, and with the given changes. A filter or pattern
skips tasks that have already been retried, and an array those elements whose retry is under way or has finished.

Examples:
  mesozoo retry report
  mesozoo retry sweep --mem 8g --timeout 2h
  mesozoo retry sweep --source .
  mesozoo retry 'sweep_[51-100]'
  mesozoo retry --state failed --since yesterday 'sim-*'`,
  );
}
