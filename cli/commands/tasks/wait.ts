/** `mesozoo wait TASK…`: waits for tasks to end, and reports their result in its exit code. */

import type { Command } from 'commander';
import { MesozooError } from '#protocol/core/errors.ts';
import { limits } from '#protocol/core/limits.ts';
import { parseIndices } from '#protocol/tasks/arrays/index-ranges.ts';
import { isFinal } from '#protocol/tasks/task-states.ts';
import type { TaskView } from '#protocol/tasks/task-views.ts';
import { formatFailure } from '#protocol/tasks/text/format-result.ts';
import { formatTaskNumber } from '#protocol/tasks/text/task-label.ts';
import type { Connection } from '#runtime/nats/client-connection.ts';
import { parseSecondsOption } from '../../core/arguments.ts';
import type { Context } from '../../core/context.ts';
import { exitCodes } from '../../core/exit-codes.ts';
import { type CommandDeps, extendRetries, setAction } from '../../core/run-command.ts';
import { formatState } from '../../format/labels.ts';
import { sanitize } from '../../format/sanitize.ts';
import { findLiveTask, listTasks, RECENT_MS, resolveElements } from '../../tasks/lookup.ts';
import { SUBMIT, waitForResults, waitForTasks } from '../../tasks/requests.ts';
import { taskToExitCode } from '../../tasks/task-end.ts';

interface Options {
  readonly any?: boolean;
  readonly timeout?: number;
}

/** The same code as timeout(1). */
const TIMED_OUT = 124;
/** A gap of this length separates one batch of tasks from the next. */
const BATCH_GAP_MS = 3_600_000;

export function addWait(program: Command, deps: CommandDeps): void {
  const command = program
    .command('wait')
    .description('wait for tasks to end; exit with 0 if all finished')
    .argument(
      '<task...>',
      "numbers, names, ids, patterns ('sim-*') or array elements (TASK_7, 'TASK_[1-5]')",
    )
    .option('--any', 'return when the first task ends')
    .option('-t, --timeout <time>', 'give up after this time: 30, 90s, 5m, 1h', parseSecondsOption)
    .addHelpText(
      'after',
      `
The exit code is that of the first listed task that did not finish, or ${TIMED_OUT} on timeout. Neither a timeout nor Ctrl-C
affects the tasks. A pattern skips tasks that ended before their name was reused, or more than an hour before the
others were submitted.

Examples:
  mesozoo wait fetch count && echo both have finished
  mesozoo wait --timeout 1h 'sim-*'`,
    );
  setAction(deps, command, runWait);
}

async function runWait(
  context: Context,
  words: readonly string[],
  { any = false, timeout = Number.POSITIVE_INFINITY }: Options,
): Promise<number> {
  const { connection } = context;
  const untilMs = connection.ports.clock.monotonicMs() + timeout * 1000;
  const named = new Set<string>();
  // The command may start during a failover, which can outlast a request's default retries. The
  // lookups then wait as long as a submission, unless the user's own timeout is shorter.
  const failoverMs = SUBMIT.retryTimeoutMs!;
  const lookups = timeout * 1000 < failoverMs ? connection : extendRetries(connection, failoverMs);
  for (const word of words) for (const id of await resolveTaskIds(lookups, word)) named.add(id);
  const ids = [...named];
  if (any && ids.length > limits.tasksPerWait)
    throw new MesozooError(
      'BAD_ARGUMENT',
      `--any supports at most ${limits.tasksPerWait} tasks; select fewer`,
    );
  const onNoAnswer = () => context.report('mesozoo: no master is responding; still waiting');
  const timeoutSeconds = (untilMs - connection.ports.clock.monotonicMs()) / 1000;
  const wait = context.json ? waitForResults : waitForTasks;
  const { tasks, ended } = await wait(connection, ids, { any, timeoutSeconds, onNoAnswer });
  if (context.json) context.printJson(tasks);
  else
    for (const task of tasks) {
      const line = `${formatTaskNumber(task)} ${sanitize(task.name)} ${formatState(task.state, context.coloured)} ${sanitize(formatFailure(task))}`;
      context.print(`${line.trimEnd()}\n`);
    }
  if (!ended) {
    context.report('mesozoo: timed out; the remaining tasks keep running');
    return TIMED_OUT;
  }
  const unsuccessful = tasks.find(({ state }) => isFinal(state) && state !== 'TASK_FINISHED');
  return unsuccessful === undefined ? exitCodes.ok : taskToExitCode(unsuccessful);
}

/** Throws NO_TASK or BAD_ARGUMENT. */
async function resolveTaskIds(connection: Connection, word: string): Promise<readonly string[]> {
  if (/[*?]/.test(word)) {
    const [newest] = (await connection.call('task.list', { name: word, order: 'newest', limit: 1 }))
      .tasks;
    if (newest === undefined) throw new MesozooError('NO_TASK', `No task name matches "${word}".`);
    const tasks = await listTasks(connection, {
      name: word,
      sinceMs: newest.submittedAtMs - RECENT_MS,
    });
    return selectLatestBatch(tasks).map(({ taskId }) => taskId);
  }
  const [, arrayWord, one, range] = /^(.+)_(?:(\d+)|\[(.+)\])$/.exec(word) ?? [];
  if (range === undefined)
    try {
      return [(await findLiveTask(connection, word)).taskId];
    } catch (error) {
      // `sweep_7` may not be found, because an element becomes a task only shortly before it is
      // scheduled. We then derive its id from the array below.
      if (one === undefined || (error as MesozooError).code !== 'NO_TASK') throw error;
    }
  const indices = parseIndices(range ?? one!);
  const task = await findLiveTask(connection, arrayWord!);
  const { indices: all, getElementId } = await resolveElements(connection, arrayWord!, task);
  if (indices === undefined || indices.count > (all?.count ?? 0))
    throw new MesozooError(
      'BAD_ARGUMENT',
      `${word}: expected elements of an array, as in TASK_[1-5,9]`,
    );
  return Array.from(indices, getElementId);
}

/**
 * Returns the latest batch, oldest first. It includes tasks that failed before `wait` was called,
 * but not tasks whose name was reused since, nor those of an earlier batch.
 */
function selectLatestBatch(tasks: readonly TaskView[]): TaskView[] {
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
