/**
 * `mesozoo cp TASK:PATH… TARGET` and `mesozoo ls TASK[:PATH]`: access the files in a task's working
 * directory and sandbox.
 */

import { statSync } from 'node:fs';
import { basename, join } from 'node:path';
import type { Command } from 'commander';
import { MesozooError } from '#protocol/core/errors.ts';
import type { TaskView } from '#protocol/tasks/task-views.ts';
import { formatTaskNumber } from '#protocol/tasks/text/task-label.ts';
import { toFileError } from '#runtime/agent/file-readers/file-errors.ts';
import { parseInteger } from '../../core/arguments.ts';
import type { Context } from '../../core/context.ts';
import { exitCodes } from '../../core/exit-codes.ts';
import { addClusterOptions } from '../../core/options.ts';
import { type CommandDeps, runWithCluster, setAction } from '../../core/run-command.ts';
import { sanitize } from '../../format/sanitize.ts';
import { formatLocalTime } from '../../format/times.ts';
import { type Copied, copyTo, listEntries, type Source } from '../../tasks/files/copy.ts';
import { readOneVersion } from '../../tasks/files/read-one-version.ts';
import { findTask, resolveElements } from '../../tasks/lookup.ts';
import { openTaskDirectory } from '../../tasks/task-directory.ts';

interface FileOptions {
  readonly rank?: number;
  readonly recursive?: boolean;
}

const RANK_OPTION = ['--rank <number>', 'rank of a multi-node task, from 0', parseInteger] as const;
/** Stop after this many failed copies, which matters for large arrays. */
const FAILURES_MAX = 100;

export function addCp(program: Command, deps: CommandDeps): void {
  const command = program
    .command('cp')
    .description('copy files and directories from a task to this host')
    .usage('[options] TASK:PATH... TARGET')
    .argument(
      '<task>',
      "TASK:PATH, relative to the task's working directory or sandbox, or in one of its volumes",
    )
    .argument('<file...>', 'more sources, then the local target; - for stdout')
    .option(
      '-r, --recursive',
      'accepted for compatibility; directories are always copied recursively',
    )
    .option(...RANK_OPTION)
    .addHelpText(
      'after',
      `
Repeat the command to resume an interrupted copy.

Examples:
  mesozoo cp train:result.txt .
  mesozoo cp train:checkpoints models/
  mesozoo cp train:cache/model.pt .     from the task's volume "cache"
  mesozoo cp sweep:score.txt scores     from each array element: scores/1/score.txt, …`,
    );
  addClusterOptions(command).action(async (first: string, rest: string[], options: FileOptions) => {
    const words = [first, ...rest.slice(0, -1)];
    const invalid = words.find((word) => !/^[^:/]+:/.test(word));
    if (invalid !== undefined)
      return command.error(
        `error: "${invalid}" is not TASK:PATH, as in: mesozoo cp train:result.txt . (to send files to a task, use submit --source)`,
      );
    return runWithCluster(deps, command, (context) =>
      copyAll(context, words, rest.at(-1)!, options),
    );
  });
}

export function addLs(program: Command, deps: CommandDeps): void {
  const command = program
    .command('ls')
    .description("list a task's files")
    .argument('<task>', 'TASK, or TASK:PATH')
    .option('-R, --recursive', 'list subdirectories recursively')
    .option(...RANK_OPTION)
    .addHelpText('after', '\nExamples:\n  mesozoo ls train\n  mesozoo ls -R train:checkpoints');
  setAction(deps, command, async (context, word: string, options: FileOptions) => {
    const { task, path } = await resolveSource(context, word);
    const { taskId } = task;
    const requestFile = await openTaskDirectory(context.connection, taskId, options.rank);
    const all = await listEntries(
      { taskId, requestFile, path },
      options.recursive ? undefined : 1,
    ).catch((error) => {
      throw toFileError(error, word);
    });
    const entries = all[0]!.kind === 'directory' ? all.slice(1) : all;
    if (context.json) context.printJson(entries);
    else
      for (const { kind, bytes, modifiedAtMs, path: name, error } of entries) {
        const size = String(kind === 'file' ? bytes : '-').padStart(12);
        context.print(
          `${size}  ${formatLocalTime(modifiedAtMs)}  ${sanitize(name)}${kind === 'directory' ? '/' : ''}\n`,
        );
        if (error !== undefined) context.report(`mesozoo: ${sanitize(`${name}: ${error}`)}`);
      }
    return exitCodes.ok;
  });
}

/** Like cp(1), reports each failure and continues with the remaining sources. */
async function copyAll(
  context: Context,
  words: readonly string[],
  target: string,
  { rank }: FileOptions,
): Promise<number> {
  const report = (text: string) => context.report(`mesozoo: ${sanitize(text)}`);
  const isDirectory =
    words.length > 1 ||
    target.endsWith('/') ||
    statSync(target, { throwIfNoEntry: false })?.isDirectory();
  const copied: Copied[][] = [];
  let failures = 0;
  for (const word of words) {
    const { task, path } = await resolveSource(context, word);
    for await (const { taskId, directory } of listRuns(context, word, task))
      try {
        const source = {
          taskId,
          path,
          requestFile: await openTaskDirectory(context.connection, taskId, rank),
        };
        const name = basename(path) === '..' ? '' : basename(path);
        if (target === '-') await printFile(context, source);
        else
          copied.push(
            await copyTo(
              source,
              isDirectory || directory !== '' ? join(target, directory, name) : target,
              report,
            ),
          );
      } catch (error) {
        // After a retry, an element may belong to an earlier run, whose number is not known here.
        const number = taskId.startsWith(task.taskId)
          ? formatTaskNumber({ ...task, taskId })
          : taskId;
        const { message } = toFileError(error, directory === '' ? word : `${number}:${path}`);
        report(
          error instanceof MesozooError && error.code === 'NO_FILE'
            ? `${message} (mesozoo ls ${number} lists its files)`
            : message,
        );
        if (++failures >= FAILURES_MAX)
          throw new MesozooError('NO_FILE', `${failures} copies failed; skipping the rest`);
      }
  }
  if (context.json && target !== '-') context.printJson(copied.flat());
  return failures === 0 ? exitCodes.ok : exitCodes.failed;
}

async function resolveSource(
  { connection }: Context,
  word: string,
): Promise<{ task: TaskView; path: string }> {
  const [name, ...path] = word.split(':');
  return { task: await findTask(connection, name!), path: path.join(':') || '.' };
}

/** Yields each element of an array with its index as `directory`, and any other task with ''. */
async function* listRuns(
  { connection }: Context,
  word: string,
  task: TaskView,
): AsyncGenerator<{ taskId: string; directory: string }> {
  const { indices, getElementId } = await resolveElements(connection, word.split(':')[0]!, task);
  if (indices === undefined) yield { taskId: task.taskId, directory: '' };
  else for (const index of indices) yield { taskId: getElementId(index), directory: String(index) };
}

async function printFile(context: Context, { requestFile, path }: Source): Promise<void> {
  const read = (offset: number, length: number) =>
    requestFile({ do: 'read', path, offset, length });
  const { size: bytes, modifiedAtMs } = await read(0, 1);
  for await (const data of readOneVersion(read, 0, { bytes, modifiedAtMs }))
    await new Promise<void>((resolve) => context.stdout.write(data, () => resolve()));
}
