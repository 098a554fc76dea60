/** Follows output that a task redirects to files (`submit -o`), for `logs`. */

import { isFinal } from '#protocol/tasks/task-states.ts';
import type { TaskView } from '#protocol/tasks/task-views.ts';
import { toFileError } from '#runtime/agent/file-readers/file-errors.ts';
import { readChunks } from '#runtime/agent/task-files/chunks.ts';
import type { FileRequester } from '#runtime/agent/task-files/client.ts';
import type { Connection } from '#runtime/nats/client-connection.ts';
import {
  followTask,
  type Stream,
  type TaskStreamHandlers,
  type TaskStreamOptions,
} from '../stream.ts';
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
  let opened: { attemptId: string; requestFile: FileRequester } | undefined;
  let offsets: Partial<Record<Stream, number>> = {};
  const readNewOutput = async (attemptId: string) => {
    if (opened?.attemptId !== attemptId) {
      opened = {
        attemptId,
        requestFile: await openTaskDirectory(connection, taskId, options.rank),
      };
      if (request.output?.append !== true) offsets = {};
    }
    for (const stream of streams)
      await readOutputFile(opened.requestFile, stream, offsets, handlers);
  };
  for (;;) {
    const { state, attempt } = await followTask(
      connection,
      taskId,
      { streams: [], untilEnd: false },
      {},
    );
    const isLast = isFinal(state) || !options.untilEnd;
    // Until the attempt starts, the file holds the output of an earlier task.
    if (attempt?.startedAtMs !== undefined)
      await readNewOutput(attempt.attemptId).catch((error) => isLast && miss(error));
    if (isLast) return;
    await new Promise<void>((resolve) => connection.ports.clock.after(POLL_INTERVAL_MS, resolve));
  }
}

/** Passes the file's new content to the handler. Advances the offset with it, also if a read fails. */
async function readOutputFile(
  requestFile: FileRequester,
  stream: Stream,
  offsets: Partial<Record<Stream, number>>,
  { output, waitForReader }: TaskStreamHandlers,
): Promise<void> {
  const from = offsets[stream] ?? 0;
  const read = (offset: number, length: number) =>
    requestFile({ do: 'readOutput', stream, offset, length });
  const { size } = await read(from, 1);
  // The file was truncated.
  offsets[stream] = size < from ? 0 : from;
  for await (const data of readChunks(read, offsets[stream], size)) {
    output?.(stream, data);
    offsets[stream] += data.length;
    await waitForReader?.();
  }
}
