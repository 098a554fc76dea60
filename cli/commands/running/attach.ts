/** `mesozoo attach TASK`: reconnects to a running task's input and output. */

import type { Command } from 'commander';
import { parseInteger } from '../../core/arguments.ts';
import type { Context } from '../../core/context.ts';
import { signalToExitCode } from '../../core/exit-codes.ts';
import { type CommandDeps, setAction } from '../../core/run-command.ts';
import { runSession } from '../../tasks/attached/session.ts';
import { findTask } from '../../tasks/lookup.ts';
import { reportTaskEnd, taskToExitCode } from '../../tasks/task-end.ts';

interface AttachOptions {
  readonly fromStart?: boolean;
  readonly input: boolean;
  readonly rank?: number;
}

export function addAttach(program: Command, deps: CommandDeps): void {
  const command = program
    .command('attach')
    .description("connect to a running task's input and output")
    .argument('<task>', 'task number, name or id')
    .option('--from-start', 'print all output, not only new output')
    .option('--no-input', 'do not forward stdin; Ctrl-C still reaches the task')
    .option('--rank <number>', 'rank of a multi-node task, from 0', parseInteger)
    .addHelpText(
      'after',
      `
Your input is appended to the task's stdin if it was submitted with one. In a terminal task (submit --pty), type
Enter ~ . to detach.

Examples:
  mesozoo attach bash
  mesozoo attach --from-start --no-input build`,
    );
  setAction(deps, command, runAttach);
}

async function runAttach(
  context: Context,
  word: string,
  { fromStart, input: wantsInput, rank = 0 }: AttachOptions,
): Promise<number> {
  const task = await findTask(context.connection, word);
  const { request } = task;
  const input =
    request.stdin === 'stream' && wantsInput
      ? (context.piped ?? context.terminal?.input('lines'))
      : undefined;
  const ended = await runSession(context, task, {
    ranks: [rank],
    input,
    joins: true,
    fromStart: fromStart === true,
    isTerminal: request.terminal !== undefined && wantsInput,
  });
  if (ended === 'detached') return signalToExitCode('SIGINT');
  if (context.json) context.printJson(ended);
  else if (ended.state !== 'TASK_FINISHED') reportTaskEnd(context, ended);
  return taskToExitCode(ended);
}
