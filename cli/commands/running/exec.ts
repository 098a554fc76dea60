/** `mesozoo exec [-it] TASK -- COMMAND…`: one more command inside a task that runs. */
import type { Command } from 'commander';
import { MesozooError } from '../../../protocol/core/errors.ts';
import { environment, wholeNumber } from '../../core/arguments.ts';
import type { Context } from '../../core/context.ts';
import { exitCodes } from '../../core/exit-codes.ts';
import { addClusterOptions } from '../../core/options.ts';
import { type CommandDeps, runWithCluster } from '../../core/run-command.ts';
import { type ExecPlace, stayWithExec } from '../../tasks/attached/exec.ts';
import { findLiveTask } from '../../tasks/lookup.ts';

interface ExecOptions {
  readonly interactive?: boolean;
  readonly tty?: boolean;
  readonly env?: Record<string, string>;
  readonly rank?: number;
}

const USUAL_SIZE = { columns: 80, rows: 24 };
/** So that it may follow `submit --detach` at once. */
const START_PATIENCE_MS = 5000;
const AGAIN_MS = 100;

export function addExec(program: Command, deps: CommandDeps): void {
  const command = program
    .command('exec')
    .description('run a command inside a running task, end with its exit code')
    .argument('<task>', 'id, beginning of an id, or name')
    .argument(
      '<command...>',
      'one word is a line for /bin/sh; several are a program and its arguments',
    )
    .option('-i, --interactive', 'what is typed or piped in is its standard input')
    .option('-t, --tty', 'in a terminal')
    .option(
      '-e, --env <NAME=VALUE>',
      'one more variable; may be repeated',
      environment(deps.surroundings.env),
    )
    .option('--rank <number>', 'of a task on several nodes: which part, from 0', wholeNumber)
    .addHelpText(
      'after',
      `
It has the task's account, environment, directory, limits and container. It is killed when you leave or the task ends.
With -it, Enter ~ . leaves.

Examples:
  mesozoo exec web -- ls -l
  mesozoo exec -it web -- sh`,
    );
  addClusterOptions(command).action(async (word: string, words: string[], options: ExecOptions) =>
    runWithCluster(deps, command, (context) => execCommand(context, word, words, options)),
  );
}

async function execCommand(
  context: Context,
  word: string,
  words: readonly string[],
  { interactive = false, tty, env, rank }: ExecOptions,
): Promise<number> {
  const { taskId } = await findLiveTask(context.connection, word);
  const size = tty ? (context.terminal?.size() ?? USUAL_SIZE) : undefined;
  // A bare name needs no shell, which an image may not have.
  const isLine = words.length === 1 && !/^[\w./-]+$/.test(words[0]!);
  const place = await askOnceItRuns(context, {
    taskId,
    rank,
    stream: true,
    terminal: size,
    ...(isLine ? { command: words[0] } : { argv: words }),
    env: { ...(tty && { TERM: context.env.TERM ?? 'xterm' }), ...env },
  });
  const { exitCode = exitCodes.failed, failure } = await stayWithExec(context, place, {
    interactive,
    size,
  });
  if (failure !== undefined) throw new MesozooError('LAUNCH_FAILED', `in ${taskId}: ${failure}`);
  if (context.json) context.printJson({ taskId, attemptId: place.attemptId, exitCode });
  return exitCode;
}

async function askOnceItRuns({ connection }: Context, request: object): Promise<ExecPlace> {
  const { clock } = connection.ports;
  const untilMs = clock.monotonicMs() + START_PATIENCE_MS;
  for (;;) {
    try {
      // Nothing runs before we have attached ourselves.
      return await connection.ask(connection.subjects.task('exec'), request, { repeatable: true });
    } catch (error) {
      const isEarly = error instanceof MesozooError && error.code === 'NOT_RUNNING';
      if (!isEarly || clock.monotonicMs() > untilMs) throw error;
    }
    await new Promise<void>((resolve) => clock.after(AGAIN_MS, resolve));
  }
}
