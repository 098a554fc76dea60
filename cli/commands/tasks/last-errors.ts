/** The last lines of a failed task's stderr, for `explain`. */

import { stripVTControlCharacters } from 'node:util';
import type { TaskView } from '#protocol/tasks/task-views.ts';
import { formatTaskNumber } from '#protocol/tasks/text/task-label.ts';
import type { Connection } from '#runtime/nats/client-connection.ts';
import { abbreviateIds } from '../../core/abbreviate.ts';
import { sanitize } from '../../format/sanitize.ts';
import { followTask } from '../../tasks/stream.ts';
import { streamMarks, type TaskStreamHandlers } from '../../tasks/stream-options.ts';

/** Enough for a stack trace of Node, which has its message at the top. */
const LINES_MAX = 20;
const LINE_LENGTH_MAX = 400;

export interface LastErrors {
  /** The number of the task, or of an array's first failed element. */
  readonly task: string;
  /** Of a gang: the rank that has failed. */
  readonly rank?: number | undefined;
  readonly lines: readonly string[];
  /** Why the stream cannot be read. */
  readonly error?: string | undefined;
}

/** Returns undefined unless the task has run and failed, and the caller may read its output. */
export async function readLastErrors(
  connection: Connection,
  explained: TaskView,
): Promise<LastErrors | undefined> {
  if (explained.state !== 'TASK_FAILED' || explained.redacted) return undefined;
  const task = explained.array ? await findFailedElement(connection, explained) : explained;
  if (task?.attempt?.startedAtMs === undefined) return undefined;
  const failedRank = task.attempt.ranks?.findIndex(({ state }) => state === 'TASK_FAILED');
  const rank = failedRank === undefined ? undefined : Math.max(0, failedRank);
  const parts: Uint8Array[] = [];
  let missed: Error | undefined;
  const handlers: TaskStreamHandlers = {
    output: (_, bytes) => parts.push(bytes),
    missed: (error) => {
      missed = error;
    },
  };
  const options = { streams: ['stderr'], untilEnd: false, rank, tail: LINES_MAX } as const;
  await followTask(connection, task.taskId, { ...options, known: task }, handlers);
  if (task.request.output !== undefined && missed === undefined) {
    const { followOutputFiles } = await import('../../tasks/files/output-files.ts');
    await followOutputFiles(connection, task, options, handlers);
  }
  const text = Buffer.concat(parts).toString().trimEnd();
  return {
    task: formatTaskNumber(task),
    rank,
    lines: text === '' ? [] : text.split(/\r?\n/).slice(-LINES_MAX),
    error: missed && (await abbreviateIds(connection, missed.message)),
  };
}

export function formatLastErrors({ task, rank, lines, error }: LastErrors): string {
  const command = `mesozoo logs ${rank ? `--rank ${rank} ` : ''}${task}`;
  if (error !== undefined)
    return `\nThe stderr of task ${task} cannot be read: ${sanitize(error)}\n`;
  if (lines.length === 0) return `\nIts stderr is empty. For its stdout, run: ${command}\n`;
  const quoted = lines.map((line) => `${streamMarks.stderr} ${formatLine(line)}`.trimEnd());
  return `\nThe end of its stderr (${command}):\n${quoted.join('\n')}\n`;
}

async function findFailedElement(
  connection: Connection,
  { taskId }: TaskView,
): Promise<TaskView | undefined> {
  const { tasks } = await connection.call('task.list', {
    array: taskId,
    states: ['TASK_FAILED'],
    limit: 1,
  });
  return tasks[0];
}

/** A long line keeps both ends: a message comes first, but a progress bar's last state comes last. */
function formatLine(line: string): string {
  const text = sanitize(stripVTControlCharacters(line));
  if (text.length <= LINE_LENGTH_MAX) return text;
  const half = LINE_LENGTH_MAX / 2;
  return `${text.slice(0, half)} … ${text.slice(-half)}`.toWellFormed();
}
