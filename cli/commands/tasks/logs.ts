/** `mesozoo logs [-f] TASK`: prints or follows a task's output. */

import { type Command, Option } from 'commander';
import type { MesozooError } from '#protocol/core/errors.ts';
import { isFinal, type TaskState } from '#protocol/tasks/task-states.ts';
import type { TaskView } from '#protocol/tasks/task-views.ts';
import { formatTaskNumber } from '#protocol/tasks/text/task-label.ts';
import type { Connection } from '#runtime/nats/client-connection.ts';
import { abbreviateIds, abbreviateTaskIds } from '../../core/abbreviate.ts';
import { collectStates, parseCount, parseInteger } from '../../core/arguments.ts';
import { type Context, waitForReader } from '../../core/context.ts';
import { exitCodes } from '../../core/exit-codes.ts';
import { type CommandDeps, setAction } from '../../core/run-command.ts';
import { sanitize } from '../../format/sanitize.ts';
import { PrintingTurn, READ_BATCH_SIZE } from '../../tasks/arrays/printing-turn.ts';
import { findTask, type TaskFilter } from '../../tasks/lookup.ts';
import { formatDroppedOutput } from '../../tasks/output-errors.ts';
import { OutputPrinter } from '../../tasks/output-printer.ts';
import { listElements, type Selection, selectTasks } from '../../tasks/selector.ts';
import { followTask } from '../../tasks/stream.ts';
import type { Restart, Stream, TaskStreamHandlers } from '../../tasks/stream-options.ts';

interface LogsOptions {
  readonly follow?: boolean;
  readonly stdout?: boolean;
  readonly stderr?: boolean;
  readonly both?: boolean;
  readonly rank?: number;
  readonly try?: number;
  readonly state?: readonly TaskState[];
}

/** How often to poll an array for new elements. */
const POLL_INTERVAL_MS = 300;

export function addLogs(program: Command, deps: CommandDeps): void {
  const command = program
    .command('logs')
    .description("print the stdout and stderr of a task, or of an array's elements in order")
    .argument('<task>', 'task number, name or id; TASK_7 or TASK_[1-5] for array elements')
    .addOption(
      new Option('-f, --follow', 'follow the output until the task ends').conflicts([
        'try',
        'state',
      ]),
    )
    .option('--stdout', 'print only stdout')
    .option('--stderr', 'print only stderr, to stdout')
    .option('--both', 'print stdout to stdout, and stderr to stderr (the default)')
    .option('--try <number>', 'print this attempt, counted from 1 (default: the last)', parseCount)
    .option(
      '-s, --state <states>',
      'only elements in these states, for example failed',
      collectStates,
    )
    .option('--rank <number>', 'rank of a multi-node task, from 0', parseInteger)
    .addHelpText(
      'after',
      `
Examples:
  mesozoo logs report
  mesozoo logs -f 12
  mesozoo logs --try 1 flaky
  mesozoo logs 'sweep_[1-5]'
  mesozoo logs --stderr --state failed sweep`,
    );
  setAction(deps, command, async (context, word: string, options: LogsOptions) => {
    const selection = await selectTasks(context.connection, word);
    const isArray = selection.task.array !== undefined;
    const earlier = selection.task.request.labels?.retryOf;
    if ((isArray || selection.indices) && earlier !== undefined)
      context.report(
        `mesozoo: this is a retry; the other elements are in the logs of task ${sanitize(await abbreviateTaskIds(context.connection, earlier))}`,
      );
    const printed: Promise<boolean>[] = [];
    try {
      for await (const task of iterateSelectedTasks(context.connection, selection, options)) {
        const previous = printed.at(-1) ?? Promise.resolve();
        const turn = new PrintingTurn(previous, () => waitForReader(context));
        // The output of a live task is printed as it comes, so only ended ones are read ahead.
        const readsAhead = isArray && isFinal(task.state);
        if (!readsAhead) await turn.begin();
        const printing = printOutput(context, task, options, turn, isArray);
        // An error is thrown where this or a later element is awaited.
        printing.catch(() => undefined);
        printed.push(printing);
        if (!readsAhead || printed.length % READ_BATCH_SIZE === 0) await printing;
      }
    } finally {
      // If the listing fails, the elements that were read ahead precede its error.
      await Promise.allSettled(printed);
    }
    if (printed.length === 0) context.report(`No matching run of ${word} was found.`);
    return (await Promise.all(printed)).every(Boolean) ? exitCodes.ok : exitCodes.failed;
  });
}

async function* iterateSelectedTasks(
  connection: Connection,
  selection: Selection,
  options: LogsOptions,
): AsyncGenerator<TaskView> {
  let { task } = selection;
  if (task.array === undefined) {
    if (options.state?.includes(task.state) !== false) yield task;
    return;
  }
  let filter: TaskFilter = { ...(options.state && { states: options.state }) };
  for (let count = 0; ; task = await findTask(connection, task.taskId)) {
    for await (const element of listElements(connection, selection, filter)) {
      filter = { ...filter, after: element.taskId };
      count += 1;
      if (options.follow === true || element.attempts >= (options.try ?? 1)) yield element;
    }
    if (options.follow !== true || isFinal(task.state) || count === selection.indices?.count)
      return;
    await new Promise<void>((resolve) => connection.ports.clock.after(POLL_INTERVAL_MS, resolve));
  }
}

function selectStreams({ stdout, stderr, both }: LogsOptions): Stream[] {
  if (both === true || stdout === stderr) return ['stdout', 'stderr'];
  return [stdout === true ? 'stdout' : 'stderr'];
}

/**
 * Returns false if the task has run but its output cannot be read or has a gap, or if a file or
 * program has received more than its last attempt.
 */
async function printOutput(
  context: Context,
  task: TaskView,
  options: LogsOptions,
  turn: PrintingTurn,
  isArray: boolean,
): Promise<boolean> {
  const { taskId } = task;
  const number = formatTaskNumber(task);
  const streams = selectStreams(options);
  const printer = new OutputPrinter(context, number, {
    stdout: 'stdout',
    stderr: streams.length === 1 ? 'stdout' : 'stderr',
  });
  // Decode as a stream, because a character may span two chunks.
  const decoders = { stdout: new TextDecoder(), stderr: new TextDecoder() };
  let needsHeading = isArray && !context.json;
  let missed: MesozooError | undefined;
  let hasGap = false;
  const streamOptions = {
    streams,
    untilEnd: options.follow === true,
    rank: options.rank,
    attempt: options.try,
    // A live task may have changed since it was listed, and so may any that has waited behind one.
    ...(!turn.hasBegun && options.follow !== true && { known: task }),
  };
  const printRecord = (record: object) =>
    context.printJson({ ...(isArray && { taskId }), ...record }, 'line');
  const printChunk = (stream: Stream, bytes: Uint8Array) => {
    if (needsHeading) context.report(`==> ${number} <==`);
    needsHeading = false;
    if (context.json) {
      const data = decoders[stream].decode(bytes, { stream: true });
      if (data !== '') printRecord({ stream, data });
    } else printer.print(stream, bytes);
  };
  const printRestart = (restart: Restart) => {
    if (!context.json) return printer.markRestart(restart);
    for (const stream of restart.earlierStreams) {
      // The attempt may have ended within a character.
      const rest = decoders[stream].decode();
      if (rest !== '') printRecord({ stream, data: rest });
      printRecord({ stream, data: '', newAttempt: restart.attempt });
    }
  };
  const printGap = (stream: Stream, droppedBytes: number) => {
    hasGap = true;
    if (context.json) printRecord({ stream, droppedBytes });
    else context.report(formatDroppedOutput(number, stream, droppedBytes));
  };
  const handlers: TaskStreamHandlers = {
    output: (stream, bytes) => turn.print(() => printChunk(stream, bytes), bytes.length),
    waitForReader: turn.waitForReader,
    restarted: (restart) => turn.print(() => printRestart(restart)),
    dropped: (stream, droppedBytes) => turn.print(() => printGap(stream, droppedBytes)),
    missed: (error) => {
      missed = error;
    },
  };
  // Most elements write nothing to stderr, and asking would double the requests for an array.
  const skipsStderr =
    streamOptions.known?.attempt?.used?.stderrBytes === 0 &&
    streams.length > 1 &&
    options.try === undefined &&
    options.rank === undefined;
  const sandboxStreams: Stream[] = skipsStderr ? ['stdout'] : streams;
  // The task redirects its output to files (`submit -o`), so we follow those too.
  const files = task.request.output && (await import('../../tasks/files/output-files.ts'));
  await Promise.all([
    followTask(context.connection, taskId, { ...streamOptions, streams: sandboxStreams }, handlers),
    files?.followOutputFiles(context.connection, task, streamOptions, handlers),
  ]).finally(() => turn.begin());
  if (missed !== undefined)
    context.report(
      `mesozoo: cannot read the output of task ${number}: ${await abbreviateIds(context.connection, missed.message)}`,
    );
  if (printer.hasEarlierAttempt) context.report(`mesozoo: ${printer.describeEarlierAttempt()}`);
  return missed === undefined && !hasGap && !printer.hasEarlierAttempt;
}
