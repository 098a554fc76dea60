/** `mesozoo retry TASK…`: runs ended tasks again, as new tasks. */
import type { Command } from 'commander';
import type { CommandDeps } from '../../core/run-command.ts';
import { createTimeParser } from '../../format/times.ts';
import { addTaskAction } from '../../tasks/actions.ts';
import { createRunKey } from '../../tasks/jobs/run.ts';

export function addRetry(program: Command, deps: CommandDeps): void {
  addTaskAction(program, deps, {
    name: 'retry',
    description: "run ended tasks, or an array's unsuccessful elements, again",
    fields: () => ({ idempotencyKey: createRunKey() }),
  })
    .option(
      '--since <time>',
      'select tasks that ended since this time: yesterday, 2h',
      createTimeParser('past'),
    )
    .addHelpText(
      'after',
      `
Each task runs as a new task, with the same directory and environment. A filter or pattern skips tasks that have already
been retried.

Examples:
  mesozoo retry report
  mesozoo retry 'sweep_[51-100]'
  mesozoo retry --state failed --since yesterday 'sim-*'`,
    );
}
