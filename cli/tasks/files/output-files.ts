/** Follows output that a task redirects to files (`submit -o`), for `logs`. */

import { MesozooError } from '#protocol/core/errors.ts';
import { isFinal } from '#protocol/tasks/task-states.ts';
import type { TaskView } from '#protocol/tasks/task-views.ts';
import { toFileError } from '#runtime/agent/file-readers/file-errors.ts';
import { readChunks } from '#runtime/agent/task-files/chunks.ts';
import type { FileRequester } from '#runtime/agent/task-files/client.ts';
import type { Connection } from '#runtime/nats/client-connection.ts';
import { followTask } from '../stream.ts';
import type { Stream, TaskStreamHandlers, TaskStreamOptions } from '../stream-options.ts';
import { findTail } from '../tail.ts';
import { openTaskDirectory } from '../task-directory.ts';

const POLL_INTERVAL_MS = 300;

/** The counterpart of `followTask`, which follows the output in the sandbox. */
export async function followOutputFiles(
  connection: Connection,
  { taskId, request, attempts }: TaskView,
  options: TaskStreamOptions,
  handlers: TaskStreamHandlers,
): Promise<void> {
  const { stdout, stderr = stdout } = request.output ?? {};
  const names = { stdout, stderr };
  const streams = options.streams.filter(
    (stream, at) => names[stream] !== undefined && (at === 0 || stderr !== stdout),
  );
  if (streams.length === 0) return;
  const miss = (error: unknown) =>
    handlers.missed?.(toFileError(error, streams.map((stream) => names[stream]).join(', ')));
  if ((options.attempt ?? attempts) !== attempts)
    return miss(new Error('a later attempt has overwritten the file; remove --try'));
  const getTask = () => followTask(connection, taskId, { streams: [], untilEnd: false }, {});
  const offsets: Partial<Record<Stream, number>> = {};
  const delivered = new Set<Stream>();
  let attemptId: string | undefined;
  let requestFile: FileRequester | undefined;

  const beginAttempt = (task: TaskView) => {
    if (attemptId !== undefined) {
      handlers.restarted?.({ attempt: task.attempts, earlierStreams: [...delivered] });
      if (request.output?.append !== true) for (const stream of streams) offsets[stream] = 0;
    }
    attemptId = task.attempt!.attemptId;
    requestFile = undefined;
    delivered.clear();
  };
  /** Advances the offset with the content that it passes on, also if a later read fails. */
  const readNewOutput = async (stream: Stream) => {
    requestFile ??= await openTaskDirectory(connection, taskId, options.rank);
    const read = async (offset: number, length: number) => ({
      ...(await requestFile!({ do: 'readOutput', stream, offset, length })),
      offset,
    });
    offsets[stream] ??= options.tail === undefined ? 0 : await findTail(read, options.tail);
    const { size } = await read(offsets[stream], 1);
    // The file was truncated.
    if (size < offsets[stream]) offsets[stream] = 0;
    for await (const data of readChunks(read, offsets[stream], size)) {
      delivered.add(stream);
      handlers.output?.(stream, data);
      offsets[stream] += data.length;
      await handlers.waitForReader?.();
    }
  };

  for (;;) {
    const task = await getTask();
    const isLast = isFinal(task.state) || !options.untilEnd;
    // Until the attempt starts, the file holds the output of an earlier task.
    if (task.attempt?.startedAtMs !== undefined) {
      if (task.attempt.attemptId !== attemptId) beginAttempt(task);
      try {
        for (const stream of streams) await readNewOutput(stream);
      } catch (error) {
        if (isLast) return miss(error);
      }
    }
    if (isFinal(task.state)) return;
    if (isLast) {
      // All attempts write to the same file, so a read cannot name the one that it wants.
      if (delivered.size > 0 && (await getTask()).attempts !== task.attempts)
        miss(new MesozooError('NO_OUTPUT', 'the task started again while its file was being read'));
      return;
    }
    await new Promise<void>((resolve) => connection.ports.clock.after(POLL_INTERVAL_MS, resolve));
  }
}
