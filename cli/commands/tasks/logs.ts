/** `mesozoo logs [-f] TASK`: what a task has written, and writes. */
import { type Command, Option } from 'commander';
import type { MesozooError } from '../../../protocol/core/errors.ts';
import type { TaskView } from '../../../protocol/tasks/task-api.ts';
import { isFinal, type TaskState } from '../../../protocol/tasks/task-states.ts';
import type { Connection } from '../../../runtime/nats/client-connection.ts';
import { countValue, states, wholeNumber } from '../../core/arguments.ts';
import type { Context } from '../../core/context.ts';
import { exitCodes } from '../../core/exit-codes.ts';
import { addClusterOptions } from '../../core/options.ts';
import { type CommandDeps, runWithCluster } from '../../core/run-command.ts';
import { foreignText } from '../../format/foreign-text.ts';
import { type Choice, choose, elementsOf } from '../../tasks/choice.ts';
import { findTask } from '../../tasks/lookup.ts';
import {
  droppedText,
  followTask,
  type Stream,
  type TaskStreamHandlers,
} from '../../tasks/stream.ts';

interface LogsOptions {
  readonly follow?: boolean;
  readonly stderr?: boolean;
  readonly both?: boolean;
  readonly rank?: number;
  readonly try?: number;
  readonly state?: readonly TaskState[];
}

/** Between two looks for further elements. */
const LOOK_MS = 300;

export function addLogs(program: Command, deps: CommandDeps): void {
  const command = program
    .command('logs')
    .description('what a task has written; of an array its elements, one after the other')
    .argument('<task>', 'id, number, beginning of an id, or name; TASK_7 or TASK_[1-5] of an array')
    .addOption(
      new Option('-f, --follow', 'go on until the task has ended').conflicts(['try', 'state']),
    )
    .option('--stderr', 'its stderr instead of its stdout')
    .option('--both', 'its stdout to stdout, its stderr to stderr')
    .option('--try <number>', 'of this try, from 1, instead of the last', countValue)
    .option(
      '-s, --state <states>',
      'only of the elements in these states, for example failed',
      states,
    )
    .option('--rank <number>', 'of a task on several nodes: which part, from 0', wholeNumber)
    .addHelpText(
      'after',
      `
Examples:
  mesozoo logs report
  mesozoo logs -f --both key-4f1c
  mesozoo logs --try 1 flaky
  mesozoo logs 'sweep_[1-5]'
  mesozoo logs --stderr --state failed sweep`,
    );
  addClusterOptions(command).action(async (word: string, options: LogsOptions) =>
    runWithCluster(deps, command, async (context) => {
      const choice = await choose(context.connection, word);
      const isOfMany = choice.task.array !== undefined;
      const earlier = choice.task.request.labels?.retryOf;
      if (isOfMany && earlier !== undefined)
        context.note(
          `mesozoo: this is a retry; the run before: mesozoo logs ${foreignText(earlier)}`,
        );
      let exitCode: number | undefined;
      for await (const task of chosen(context.connection, choice, options)) {
        const isWhole = await print(context, task, options, isOfMany);
        exitCode = isWhole ? (exitCode ?? exitCodes.ok) : exitCodes.failed;
      }
      if (exitCode === undefined) context.note(`Of ${word} nothing like that has run.`);
      return exitCode ?? exitCodes.ok;
    }),
  );
}

async function* chosen(
  connection: Connection,
  choice: Choice,
  options: LogsOptions,
): AsyncGenerator<TaskView> {
  let { task } = choice;
  if (task.array === undefined) {
    if (options.state?.includes(task.state) !== false) yield task;
    return;
  }
  let filter: object = { ...(options.state && { states: options.state }) };
  for (let count = 0; ; task = await findTask(connection, task.taskId)) {
    for await (const element of elementsOf(connection, choice, filter)) {
      filter = { ...filter, after: element.taskId };
      count += 1;
      if (options.follow === true || element.attempts >= (options.try ?? 1)) yield element;
    }
    if (options.follow !== true || isFinal(task.state) || count === choice.indices?.count) return;
    await new Promise<void>((resolve) => connection.ports.clock.after(LOOK_MS, resolve));
  }
}

/** False where it has run, and its output is not to be had. */
async function print(
  context: Context,
  task: TaskView,
  options: LogsOptions,
  isOfMany: boolean,
): Promise<boolean> {
  const { taskId } = task;
  const streams: Stream[] =
    options.both === true ? ['stdout', 'stderr'] : [options.stderr === true ? 'stderr' : 'stdout'];
  // A character may lie across two pieces.
  const decoders = { stdout: new TextDecoder(), stderr: new TextDecoder() };
  let needsHeading = isOfMany && !context.json;
  let missed: MesozooError | undefined;
  const wanted = {
    streams,
    untilEnd: options.follow === true,
    rank: options.rank,
    attempt: options.try,
  };
  const handlers: TaskStreamHandlers = {
    output: (stream, bytes) => {
      if (needsHeading) context.note(`==> ${taskId} <==`);
      needsHeading = false;
      if (context.json) {
        const data = decoders[stream].decode(bytes, { stream: true });
        if (data !== '') context.printJson({ ...(isOfMany && { taskId }), stream, data }, 'line');
      } else if (options.both === true && stream === 'stderr') context.stderr.write(bytes);
      else context.print(bytes);
    },
    dropped: (stream, droppedBytes) => {
      if (context.json)
        context.printJson({ ...(isOfMany && { taskId }), stream, droppedBytes }, 'line');
      else context.note(droppedText(taskId, stream, droppedBytes));
    },
    missed: (error) => {
      missed = error;
    },
  };
  const files = task.request.output && (await import('../../tasks/files/output-files.ts'));
  await Promise.all([
    followTask(context.connection, taskId, wanted, handlers),
    files?.followOutputFiles(context.connection, task, wanted, handlers),
  ]);
  if (missed !== undefined)
    context.note(`mesozoo: the output of ${taskId} cannot be read: ${missed.message}`);
  return missed === undefined;
}
