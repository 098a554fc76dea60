/** `mesozoo attach TASK`: returns to a task that runs, as if it had never been left. */
import type { Command } from 'commander';
import { howItEnded } from '../../../protocol/tasks/text/end-words.ts';
import { wholeNumber } from '../../core/arguments.ts';
import type { Context } from '../../core/context.ts';
import { exitCodeOfSignal } from '../../core/exit-codes.ts';
import { addClusterOptions } from '../../core/options.ts';
import { type CommandDeps, runWithCluster } from '../../core/run-command.ts';
import { stayWith } from '../../tasks/attached/session.ts';
import { findTask } from '../../tasks/lookup.ts';
import { exitCodeOfTask } from '../../tasks/words.ts';

interface AttachOptions {
  readonly fromStart?: boolean;
  readonly input: boolean;
  readonly rank?: number;
}

export function addAttach(program: Command, deps: CommandDeps): void {
  const command = program
    .command('attach')
    .description('return to a task that runs: its output, its input, its exit code')
    .argument('<task>', 'id, beginning of an id, or name')
    .option('--from-start', 'all of its output, not only what comes from now on')
    .option('--no-input', 'only look; Ctrl-C reaches it all the same')
    .option('--rank <number>', 'of a task on several nodes: which part, from 0', wholeNumber)
    .addHelpText(
      'after',
      `
What is piped in or typed goes to a task that was submitted with an input, behind what it has got already. In a
terminal (submit --pty) Enter ~ . leaves the task.

Examples:
  mesozoo attach bash
  mesozoo attach --from-start --no-input build`,
    );
  addClusterOptions(command).action(async (word: string, options: AttachOptions) =>
    runWithCluster(deps, command, (context) => attachCommand(context, word, options)),
  );
}

async function attachCommand(
  context: Context,
  word: string,
  { fromStart, input: wantsInput, rank = 0 }: AttachOptions,
): Promise<number> {
  const { taskId, request } = await findTask(context.connection, word);
  const input =
    request.stdin === 'stream' && wantsInput
      ? (context.piped ?? context.terminal?.input('lines'))
      : undefined;
  const ended = await stayWith(context, taskId, {
    ranks: [rank],
    input,
    joins: true,
    fromStart: fromStart === true,
    isTerminal: request.terminal !== undefined && wantsInput,
  });
  if (ended === 'left') return exitCodeOfSignal('SIGINT');
  if (context.json) context.printJson(ended);
  else if (ended.state !== 'TASK_FINISHED')
    context.note(`mesozoo: ${ended.name} ${taskId} ${ended.state}: ${howItEnded(ended)}`);
  return exitCodeOfTask(ended);
}
