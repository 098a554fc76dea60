/** `mesozoo retry TASK…`: what has ended runs again, as new tasks. */
import type { Command } from 'commander';
import type { CommandDeps } from '../../core/run-command.ts';
import { momentValue } from '../../format/times.ts';
import { addDeed } from '../../tasks/deeds.ts';
import { newRun } from '../../tasks/jobs/run.ts';

export function addRetry(program: Command, deps: CommandDeps): void {
  addDeed(program, deps, {
    name: 'retry',
    description: 'run tasks again that have ended; of an array the elements that did not finish',
    fields: () => ({ idempotencyKey: newRun() }),
  })
    .option('--since <time>', 'all that have ended since: yesterday, 2h', momentValue('past'))
    .addHelpText(
      'after',
      `
Each runs as a new task, in the same directory and with the same environment. A filter or pattern leaves out what has
been run again already.

Examples:
  mesozoo retry report
  mesozoo retry 'sweep_[51-100]'
  mesozoo retry --state failed --since yesterday 'sim-*'`,
    );
}
