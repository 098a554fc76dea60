/** `mesozoo exec [-it] TASK -- COMMAND…`: runs an additional command inside a running task. */
import type { Command } from 'commander';
import { MesozooError } from '#protocol/core/errors.ts';
import { createEnvParser, parseInteger } from '../../core/arguments.ts';
import type { Context } from '../../core/context.ts';
import { exitCodes } from '../../core/exit-codes.ts';
import { type CommandDeps, setAction } from '../../core/run-command.ts';
import { requestExec, runExecSession } from '../../tasks/attached/exec.ts';
import { findLiveTask } from '../../tasks/lookup.ts';

interface ExecOptions {
  readonly interactive?: boolean;
  readonly tty?: boolean;
  readonly env?: Record<string, string>;
  readonly rank?: number;
}

const DEFAULT_TERMINAL_SIZE = { columns: 80, rows: 24 };

export function addExec(program: Command, deps: CommandDeps): void {
  const command = program
    .command('exec')
    .description('run a command inside a running task')
    .argument('<task>', 'task number, name or id')
    .argument('<command...>', 'a program and its arguments, or one string for /bin/sh')
    .option('-i, --interactive', 'forward stdin to the command')
    .option('-t, --tty', 'allocate a terminal')
    .option(
      '-e, --env <NAME=VALUE>',
      'set an environment variable (repeatable)',
      createEnvParser(deps.platform.env),
    )
    .option('--rank <number>', 'rank of a multi-node task, from 0', parseInteger)
    .addHelpText(
      'after',
      `
The command shares the task's account, environment, directory, limits and container. It is killed when you disconnect
or the task ends. With -it, type Enter ~ . to disconnect.

Examples:
  mesozoo exec web -- ls -l
  mesozoo exec -it web -- sh`,
    );
  setAction(deps, command, runExec);
}

async function runExec(
  context: Context,
  word: string,
  words: readonly string[],
  { interactive = false, tty, env, rank }: ExecOptions,
): Promise<number> {
  const { taskId } = await findLiveTask(context.connection, word);
  const size = tty ? (context.terminal?.size() ?? DEFAULT_TERMINAL_SIZE) : undefined;
  // Run a bare program name directly, because an image may have no shell.
  const isShellString = words.length === 1 && !/^[\w./-]+$/.test(words[0]!);
  const target = await requestExec(context, {
    taskId,
    rank,
    stream: true,
    terminal: size,
    ...(isShellString ? { command: words[0] } : { argv: words }),
    env: { ...(tty && { TERM: context.env.TERM ?? 'xterm' }), ...env },
  });
  const { exitCode = exitCodes.failed, failure } = await runExecSession(context, target, {
    interactive,
    size,
  });
  if (failure !== undefined)
    throw new MesozooError('LAUNCH_FAILED', `exec in task ${taskId} failed: ${failure}`);
  if (context.json) context.printJson({ taskId, attemptId: target.attemptId, exitCode });
  return exitCode;
}
