/** Opens a task's file or output for a download, as the user who asked for it. */

import { crc32 } from 'node:zlib';
import { z } from 'zod';
import type { Caller } from '../../actors/client/request-client.ts';
import { MesozooError } from '../../protocol/core/errors.ts';
import { limits } from '../../protocol/core/limits.ts';
import type {
  FileAccess,
  FileChunk,
  FileRequestBody,
} from '../../protocol/tasks/spec/task-files.ts';
import type { ReadChunk } from '../../runtime/agent/task-files/chunks.ts';
import { RETRY_TIMEOUT_MS, withRetries } from '../../runtime/agent/task-files/client.ts';
import type { DownloadRequest } from '../model/relay-protocol.ts';

/** The master and the agent validate these values, and authorize the user. */
const task = { taskId: z.string(), rank: z.int(), name: z.string().min(1).max(limits.pathBytes) };
export const downloadRequest: z.ZodType<DownloadRequest> = z.union([
  z.strictObject({ ...task, path: z.string() }),
  z.strictObject({ ...task, attempt: z.int(), stream: z.enum(['stdout', 'stderr']) }),
]);

export interface Source {
  readonly read: ReadChunk;
  readonly from: number;
  /** The size at the time of the request. What the task writes later is not included. */
  readonly to: number;
}

type Call = Caller<never>;
type OutputRequest = Extract<DownloadRequest, { stream: string }>;

/** Rejects at once with a MesozooError. Later reads wait for an agent that restarts. */
export async function openSource(
  call: Call,
  request: DownloadRequest,
  signal: AbortSignal,
): Promise<Source> {
  const source = await ('path' in request ? openFile(call, request) : openOutput(call, request));
  const read: ReadChunk = (offset, length) =>
    withRetries(() => source.read(offset, length), RETRY_TIMEOUT_MS, signal);
  return { ...source, read };
}

async function openFile(
  call: Call,
  { taskId, rank, path }: DownloadRequest & { path: string },
): Promise<Source> {
  const read = readAtAgent(call, await call('task.files', { taskId, rank }), { do: 'read', path });
  return { read, from: 0, to: (await read(0, 1)).size };
}

/**
 * Reads over NATS, and never from the agent's HTTP port: a joined host must not choose an address
 * to which a master connects.
 */
function readAtAgent(
  call: Call,
  { agentId, grant }: FileAccess,
  query: Extract<FileRequestBody, { do: 'read' | 'readStream' }>,
): ReadChunk {
  return (offset, length) =>
    call(`task.at.files-${agentId}`, { ...query, grant, offset, length }) as Promise<FileChunk>;
}

async function openOutput(call: Call, request: OutputRequest): Promise<Source> {
  const { taskId, rank, attempt, stream } = request;
  const readAtMaster = (offset: number, length: number) =>
    call('task.output', { taskId, rank, attempt, stream, offset, length });
  const { offset: from, size: to, access, mayHaveGap } = await readAtMaster(0, 1);
  // A browser keeps nothing of a failed download, so this fails first, where it can say why.
  if (mayHaveGap)
    throw new MesozooError(
      'NO_OUTPUT',
      'a part of this output may be missing, because the container engine was restarted: "mesozoo logs" prints the rest',
    );
  if (access !== undefined) {
    const read = readAtAgent(call, access, { do: 'readStream', stream });
    // An error can be shown only before the download has begun.
    await read(to - 1, 1);
    return { read, from, to };
  }
  const readRelayed: ReadChunk = async (offset, length) => {
    const reply = await readAtMaster(offset, Math.min(length, limits.outputChunkBytes));
    if (reply.offset !== offset)
      throw new MesozooError('NO_OUTPUT', 'the agent has dropped the output while it was read');
    const data = Buffer.from(reply.data ?? '');
    return { data, crc32: crc32(data), size: reply.size, modifiedAtMs: 0 };
  };
  return { read: readRelayed, from, to };
}
