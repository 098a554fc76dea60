/** What a task writes to the files that its request names, for `logs`. */
import type { TaskView } from '../../../protocol/tasks/task-api.ts';
import { isFinal } from '../../../protocol/tasks/task-states.ts';
import type { AskFiles } from '../../../runtime/agent/task-files/client.ts';
import { fileError } from '../../../runtime/agent/task-files/failures.ts';
import type { Connection } from '../../../runtime/nats/client-connection.ts';
import {
  followTask,
  type Stream,
  type TaskStreamHandlers,
  type TaskStreamOptions,
} from '../stream.ts';
import { openTaskDirectory } from './task-directory.ts';

const LOOK_MS = 300;

/** As `followTask`, which tells what goes to the sandbox. */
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
    handlers.missed?.(fileError(error, streams.map((stream) => names[stream]).join(', ')));
  if ((options.attempt ?? attempts) !== attempts)
    return miss(new Error('a later try has written there; leave out --try'));
  let opened: { attemptId: string; ask: AskFiles } | undefined;
  let offsets: Partial<Record<Stream, number>> = {};
  const readOn = async (attemptId: string) => {
    if (opened?.attemptId !== attemptId) {
      opened = { attemptId, ask: await openTaskDirectory(connection, taskId, options.rank) };
      if (request.output?.append !== true) offsets = {};
    }
    for (const stream of streams)
      offsets[stream] = await tell(opened.ask, stream, offsets[stream] ?? 0, handlers);
  };
  for (;;) {
    const { state, attempt } = await followTask(
      connection,
      taskId,
      { streams: [], untilEnd: false },
      {},
    );
    const isLast = isFinal(state) || !options.untilEnd;
    // Until then the file is that of an earlier task.
    if (attempt?.startedAtMs !== undefined)
      await readOn(attempt.attemptId).catch((error) => isLast && miss(error));
    if (isLast) return;
    await new Promise<void>((resolve) => connection.ports.clock.after(LOOK_MS, resolve));
  }
}

/** Resolves with the offset of its end. */
async function tell(
  ask: AskFiles,
  stream: Stream,
  from: number,
  { output }: TaskStreamHandlers,
): Promise<number> {
  for (let offset = from; ; ) {
    const { data, size } = await ask({ do: 'readOutput', stream, offset });
    // It was emptied.
    if (size < offset) offset = 0;
    else if (data.length === 0) return offset;
    else output?.(stream, data);
    offset += data.length;
    if (offset >= size) return offset;
  }
}
