/** `mesozoo cp TASK:PATH… TARGET` and `mesozoo ls TASK[:PATH]`: the files in a task's directory and sandbox. */
import { statSync } from 'node:fs';
import { basename, join } from 'node:path';
import type { Command } from 'commander';
import { MesozooError } from '../../../protocol/core/errors.ts';
import type { TaskView } from '../../../protocol/tasks/task-api.ts';
import { piecesOf } from '../../../runtime/agent/task-files/client.ts';
import { fileError } from '../../../runtime/agent/task-files/failures.ts';
import { wholeNumber } from '../../core/arguments.ts';
import type { Context } from '../../core/context.ts';
import { exitCodes } from '../../core/exit-codes.ts';
import { addClusterOptions } from '../../core/options.ts';
import { type CommandDeps, runWithCluster } from '../../core/run-command.ts';
import { foreignText } from '../../format/foreign-text.ts';
import { localTime } from '../../format/times.ts';
import { type Copied, copyTo, entriesOf, type Source } from '../../tasks/files/copy.ts';
import { openTaskDirectory } from '../../tasks/files/task-directory.ts';
import { elementsNamed, findTask } from '../../tasks/lookup.ts';

interface FileOptions {
  readonly rank?: number;
  readonly recursive?: boolean;
}

const RANK = [
  '--rank <number>',
  'of a task on several nodes: which part, from 0',
  wholeNumber,
] as const;
/** Elements of one array of which nothing could be copied, before the rest is not tried. */
const FAILURES_MAX = 100;

export function addCp(program: Command, deps: CommandDeps): void {
  const command = program
    .command('cp')
    .description('copy files and directories of a task to this machine')
    .usage('[options] TASK:PATH... TARGET')
    .argument('<task>', 'TASK:PATH, from the directory where it started, or its sandbox')
    .argument('<file...>', 'more of them, and last the file or directory here; - for stdout')
    .option('-r, --recursive', 'directories with all that is in them, as without it')
    .option(...RANK)
    .addHelpText(
      'after',
      `
A copy that was interrupted goes on where it was when you repeat the command.

Examples:
  mesozoo cp train:result.txt .
  mesozoo cp train:checkpoints models/
  mesozoo cp sweep:score.txt scores     of each element of an array: scores/1/score.txt, …`,
    );
  addClusterOptions(command).action(async (first: string, rest: string[], options: FileOptions) => {
    const words = [first, ...rest.slice(0, -1)];
    const wrong = words.find((word) => !/^[^:/]+:/.test(word));
    if (wrong !== undefined)
      return command.error(
        `error: "${wrong}" is not TASK:PATH, as in: mesozoo cp train:result.txt . (files go to a task with submit --include)`,
      );
    return runWithCluster(deps, command, (context) =>
      copyAll(context, words, rest.at(-1)!, options),
    );
  });
}

export function addLs(program: Command, deps: CommandDeps): void {
  const command = program
    .command('ls')
    .description('the files of a task')
    .argument('<task>', 'TASK, or TASK:PATH')
    .option('-R, --recursive', 'also what is in its directories')
    .option(...RANK)
    .addHelpText('after', '\nExamples:\n  mesozoo ls train\n  mesozoo ls -R train:checkpoints');
  addClusterOptions(command).action(async (word: string, options: FileOptions) =>
    runWithCluster(deps, command, async (context) => {
      const { task, path } = await meantBy(context, word);
      const { taskId } = task;
      const ask = await openTaskDirectory(context.connection, taskId, options.rank);
      const all = await entriesOf({ taskId, ask, path }, options.recursive ? undefined : 1).catch(
        (error) => {
          throw fileError(error, word);
        },
      );
      const entries = all[0]!.kind === 'directory' ? all.slice(1) : all;
      if (context.json) context.printJson(entries);
      else
        for (const { kind, bytes, modifiedAtMs, path: name } of entries) {
          const size = String(kind === 'file' ? bytes : '-').padStart(12);
          context.print(
            `${size}  ${localTime(modifiedAtMs)}  ${foreignText(name)}${kind === 'directory' ? '/' : ''}\n`,
          );
        }
      return exitCodes.ok;
    }),
  );
}

/** As cp(1): what fails is said, and the rest is copied. */
async function copyAll(
  context: Context,
  words: readonly string[],
  target: string,
  { rank }: FileOptions,
): Promise<number> {
  const note = (text: string) => context.note(`mesozoo: ${foreignText(text)}`);
  const isDirectory =
    words.length > 1 ||
    target.endsWith('/') ||
    statSync(target, { throwIfNoEntry: false })?.isDirectory();
  const copied: Copied[][] = [];
  let failures = 0;
  for (const word of words) {
    const { task, path } = await meantBy(context, word);
    for await (const { taskId, directory } of runsOf(context, word, task))
      try {
        const source = {
          taskId,
          path,
          ask: await openTaskDirectory(context.connection, taskId, rank),
        };
        const name = basename(path) === '..' ? '' : basename(path);
        if (target === '-') await print(context, source);
        else
          copied.push(
            await copyTo(
              source,
              isDirectory || directory !== '' ? join(target, directory, name) : target,
              note,
            ),
          );
      } catch (error) {
        const { message } = fileError(error, directory === '' ? word : `${taskId}:${path}`);
        note(
          message.endsWith('no such file')
            ? `${message} (mesozoo ls ${taskId} lists its files)`
            : message,
        );
        if (++failures >= FAILURES_MAX)
          throw new MesozooError('NO_FILE', `${failures} have failed; the rest was not tried`);
      }
  }
  if (context.json && target !== '-') context.printJson(copied.flat());
  return failures === 0 ? exitCodes.ok : exitCodes.failed;
}

async function meantBy(
  { connection }: Context,
  word: string,
): Promise<{ task: TaskView; path: string }> {
  const [name, ...path] = word.split(':');
  return { task: await findTask(connection, name!), path: path.join(':') || '.' };
}

async function* runsOf(
  { connection }: Context,
  word: string,
  task: TaskView,
): AsyncGenerator<{ taskId: string; directory: string }> {
  const { indices, idOf } = await elementsNamed(connection, word.split(':')[0]!, task);
  if (indices === undefined) yield { taskId: task.taskId, directory: '' };
  else for (const index of indices) yield { taskId: idOf(index), directory: String(index) };
}

async function print(context: Context, { ask, path }: Source): Promise<void> {
  const read = (offset: number, length: number) => ask({ do: 'read', path, offset, length });
  for await (const data of piecesOf(read, 0, (await read(0, 1)).size))
    await new Promise<void>((taken) => context.stdout.write(data, () => taken()));
}
