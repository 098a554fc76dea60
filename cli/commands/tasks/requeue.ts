/** `mesozoo requeue TASK…`: stops running tasks, or gives up unreachable ones, and queues them again. */
import type { Command } from 'commander';
import { type CommandDeps, setAction } from '../../core/run-command.ts';
import { runOnEach } from '../../tasks/actions.ts';

export function addRequeue(program: Command, deps: CommandDeps): void {
  const command = program
    .command('requeue')
    .description('stop running or unreachable tasks, and queue them again')
    .argument('<task...>', 'task numbers, names or ids')
    .addHelpText(
      'after',
      `
Each task keeps its number, and uses no retry. A task on an unreachable agent starts again at once, although its
process may still run there.

Examples:
  mesozoo requeue report
  mesozoo requeue 12 15_3`,
    );
  setAction(deps, command, (context, words: string[]) =>
    runOnEach({ context, action: 'requeue', fields: async () => undefined }, words),
  );
}
