/** `mesozoo wait TASK…`: returns when tasks have ended, and says by its exit code how. */
import type { Command } from 'commander';
import { MesozooError } from '../../../protocol/core/errors.ts';
import { limits } from '../../../protocol/core/limits.ts';
import { parseIndices } from '../../../protocol/tasks/arrays/index-ranges.ts';
import type { TaskView } from '../../../protocol/tasks/task-api.ts';
import type { TaskSummary, WaitReply } from '../../../protocol/tasks/task-endings.ts';
import { isFinal } from '../../../protocol/tasks/task-states.ts';
import { howItEnded } from '../../../protocol/tasks/text/end-words.ts';
import type { Connection } from '../../../runtime/nats/client-connection.ts';
import { seconds } from '../../core/arguments.ts';
import type { Context } from '../../core/context.ts';
import { exitCodes } from '../../core/exit-codes.ts';
import { addClusterOptions } from '../../core/options.ts';
import { type CommandDeps, runWithCluster } from '../../core/run-command.ts';
import { foreignText } from '../../format/foreign-text.ts';
import { findLiveTask, listTasks } from '../../tasks/lookup.ts';
import { exitCodeOfTask, stateText } from '../../tasks/words.ts';

interface Options {
  readonly any?: boolean;
  readonly timeout?: number;
}

/** As timeout(1) has it. */
const TIMED_OUT = 124;
/** Of one request: a leader that was killed says nothing, and is found out when this and the slack are over. */
const ROUND_MS = 3_000;
const SLACK_MS = 2_000;
const AGAIN_MS = 250;
/** So long a pause parts one batch of tasks from the next. */
const BATCH_GAP_MS = 3_600_000;
const PASSING = ['UNAVAILABLE', 'NOT_LEADER', 'TIMEOUT', 'CONNECTION_LOST', 'TOO_MANY_REQUESTS'];

export function addWait(program: Command, deps: CommandDeps): void {
  const command = program
    .command('wait')
    .description('wait until tasks have ended; end with 0 if all have finished')
    .argument(
      '<task...>',
      "ids, numbers, names, patterns ('sim-*'), elements (TASK_7, 'TASK_[1-5]')",
    )
    .option('--any', 'until the first has ended')
    .option('-t, --timeout <time>', 'no longer than this: 30, 90s, 5m, 1h', seconds)
    .addHelpText(
      'after',
      `
The exit code is that of the first task named that did not finish, and ${TIMED_OUT} when the time is over.
Neither that nor Ctrl-C does anything to the tasks. A pattern leaves out what had ended when its name was used
again, or an hour before the others were submitted.

Examples:
  mesozoo wait fetch count && echo both have finished
  mesozoo wait --timeout 1h 'sim-*'`,
    );
  addClusterOptions(command).action((words: string[], options: Options) =>
    runWithCluster(deps, command, (context) => wait(context, words, options)),
  );
}

async function wait(
  context: Context,
  words: readonly string[],
  { any = false, timeout = Number.POSITIVE_INFINITY }: Options,
): Promise<number> {
  const { connection } = context;
  const untilMs = connection.ports.clock.monotonicMs() + timeout * 1000;
  const named = new Set<string>();
  for (const word of words) for (const id of await idsOf(connection, word)) named.add(id);
  const ids = [...named];
  if (any && ids.length > limits.tasksPerWait)
    throw new MesozooError(
      'BAD_ARGUMENT',
      `--any takes ${limits.tasksPerWait} tasks at most: name fewer`,
    );
  const tasks: TaskSummary[] = [];
  let ended = true;
  for (let from = 0; from < ids.length; from += limits.tasksPerWait) {
    const reply = await askUntil(
      context,
      ids.slice(from, from + limits.tasksPerWait),
      any,
      untilMs,
    );
    tasks.push(...reply.tasks);
    ended &&= reply.ended;
  }
  if (context.json) context.printJson(tasks);
  else
    for (const task of tasks) {
      const line = `${foreignText(task.name)} ${task.taskId} ${stateText(task.state, context.coloured)} ${foreignText(howItEnded(task))}`;
      context.print(`${line.trimEnd()}\n`);
    }
  if (!ended) {
    context.note('mesozoo: the time is over; what has not ended goes on');
    return TIMED_OUT;
  }
  const unfinished = tasks.find(({ state }) => isFinal(state) && state !== 'TASK_FINISHED');
  return unfinished === undefined ? exitCodes.ok : exitCodeOfTask(unfinished);
}

/** Throws NO_TASK, BAD_ARGUMENT. */
async function idsOf(connection: Connection, word: string): Promise<readonly string[]> {
  if (/[*?]/.test(word)) {
    const tasks = await listTasks(connection, { name: word });
    if (tasks.length === 0) throw new MesozooError('NO_TASK', `No task is called like "${word}".`);
    return latestBatch(tasks).map(({ taskId }) => taskId);
  }
  const [, arrayWord, one, range] = /^(.+)_(?:(\d+)|\[(.+)\])$/.exec(word) ?? [];
  if (range === undefined)
    try {
      return [(await findLiveTask(connection, word)).taskId];
    } catch (error) {
      // An element is no task until its turn is near.
      if (one === undefined || (error as MesozooError).code !== 'NO_TASK') throw error;
    }
  const indices = parseIndices(range ?? one!);
  const { taskId, array } = await findLiveTask(connection, arrayWord!);
  if (indices === undefined || indices.count > (array?.elements ?? 0))
    throw new MesozooError(
      'BAD_ARGUMENT',
      `${word}: expected elements that an array has, as in TASK_[1-5,9]`,
    );
  return Array.from({ length: indices.count }, (_, at) => `${taskId}_${indices.at(at)}`);
}

/** Oldest first. What has failed before `wait` was typed counts; what was run again since, or failed last week, does not. */
function latestBatch(tasks: readonly TaskView[]): TaskView[] {
  const batch: TaskView[] = [];
  const lastUsedMs = new Map<string, number>();
  for (const task of tasks.toSorted((a, b) => b.number - a.number)) {
    const { name, submittedAtMs, endedAtMs = Number.POSITIVE_INFINITY } = task;
    const beganMs = (batch.at(-1) ?? task).submittedAtMs;
    if (endedAtMs < Math.max(beganMs - BATCH_GAP_MS, lastUsedMs.get(name) ?? 0)) continue;
    lastUsedMs.set(name, submittedAtMs);
    batch.push(task);
  }
  return batch.reverse();
}

/** However long nobody leads: the tasks go on meanwhile. `untilMs` is monotonic. */
async function askUntil(
  { connection: { ask, subjects, ports }, note }: Context,
  taskIds: readonly string[],
  any: boolean,
  untilMs: number,
): Promise<WaitReply> {
  const { clock } = ports;
  let reply: WaitReply = { ended: false, tasks: [] };
  let isTold = false;
  do {
    const roundMs = Math.max(0, Math.min(ROUND_MS, untilMs - clock.monotonicMs()));
    try {
      reply = await ask<WaitReply>(
        subjects.task('wait'),
        { taskIds, any, timeoutSeconds: roundMs / 1000 },
        { deadlineMs: roundMs + SLACK_MS, patienceMs: 0, isSlow: true },
      );
    } catch (error) {
      if (!(error instanceof MesozooError && PASSING.includes(error.code))) throw error;
      if (!isTold) note('mesozoo: no master answers at the moment; still waiting');
      isTold = true;
      await new Promise<void>((resolve) => clock.after(AGAIN_MS, resolve));
    }
  } while (!reply.ended && clock.monotonicMs() < untilMs);
  return reply;
}
