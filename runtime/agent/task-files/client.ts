/** The asking end, for agents and the command line: questions that are asked again, and downloads that resume. */
import { open } from 'node:fs/promises';
import { request as httpRequest } from 'node:http';
import { setTimeout as pause } from 'node:timers/promises';
import { crc32 } from 'node:zlib';
import { decode, encode } from '../../../protocol/core/codec.ts';
import { type ErrorBody, type ErrorCode, MesozooError } from '../../../protocol/core/errors.ts';
import type {
  FilePiece,
  FileQuestion,
  FileReplies,
} from '../../../protocol/tasks/spec/task-files.ts';

/** Asks one agent, under one grant. */
export type AskFiles = <Question extends FileQuestion>(
  question: Question,
) => Promise<FileReplies[Question['do']]>;

/** An agent that is started again is back by then. */
export const PATIENCE_MS = 30_000;
const AGAIN_MS = 250;
const SILENCE_MS = 15_000;
const ANSWER_BYTES_MAX = 64 * 1024 * 1024;
const passing: readonly ErrorCode[] = [
  'UNAVAILABLE',
  'TIMEOUT',
  'CONNECTION_LOST',
  'NOT_LEADER',
  'TOO_MANY_REQUESTS',
];

export function mayPass(error: unknown): error is MesozooError {
  return error instanceof MesozooError && passing.includes(error.code);
}

/** Tries until nobody has answered for `patienceMs`; a piece that was damaged on its way counts as no answer. */
export async function patiently<Reply>(
  ask: () => Promise<object>,
  patienceMs: number,
  signal?: AbortSignal,
): Promise<Reply> {
  let sinceMs: number | undefined;
  for (;;) {
    signal?.throwIfAborted();
    try {
      const reply: Partial<FilePiece> = await ask();
      if (reply.data === undefined || crc32(reply.data) === reply.crc32) return reply as Reply;
      throw new MesozooError('CONNECTION_LOST', 'pieces arrive damaged');
    } catch (error) {
      if (!mayPass(error)) throw error;
      if (sinceMs === undefined || error.code === 'TOO_MANY_REQUESTS') sinceMs = performance.now();
      if (performance.now() - sinceMs > patienceMs) throw error;
    }
    await pause(AGAIN_MS, undefined, { signal });
  }
}

/** Rejects with the agent's own error, or with CONNECTION_LOST. Not by `fetch`, which refuses some ports. */
export async function post(url: string, request: object, signal?: AbortSignal): Promise<object> {
  let reply: Record<string, unknown>;
  try {
    reply = decode(await exchange(url, encode(request, 'msgpack'), signal)).value;
  } catch (cause) {
    const { message, code } = cause as NodeJS.ErrnoException;
    const why = cause instanceof MesozooError ? 'no agent answers there' : message || code;
    throw new MesozooError('CONNECTION_LOST', `${url}: ${why}`, { cause });
  }
  if (reply.error !== undefined) throw MesozooError.fromBody(reply.error as ErrorBody);
  return reply;
}

function exchange(url: string, body: Uint8Array, signal: AbortSignal | undefined): Promise<Buffer> {
  return new Promise((resolve, reject) => {
    const asked = httpRequest(url, { method: 'POST', timeout: SILENCE_MS, signal }, (response) => {
      const chunks: Buffer[] = [];
      if (!(Number(response.headers['content-length']) <= ANSWER_BYTES_MAX))
        asked.destroy(
          new Error(`it answers with status ${response.statusCode}, and not as an agent`),
        );
      response.on('data', (chunk: Buffer) => chunks.push(chunk));
      response.on('end', () => resolve(Buffer.concat(chunks))).on('error', reject);
    });
    asked.on('timeout', () => asked.destroy(new Error('no answer'))).on('error', reject);
    asked.end(body);
  });
}

export type ReadPiece = (offset: number, length: number) => Promise<FilePiece>;

/** Bytes `from` up to `to`. Throws NO_FILE where the file ends before. */
export async function* piecesOf(
  read: ReadPiece,
  from: number,
  to: number,
): AsyncGenerator<Uint8Array> {
  for (let offset = from; offset < to; ) {
    const { data } = await read(offset, to - offset);
    if (data.length === 0)
      throw new MesozooError('NO_FILE', 'it has become shorter while it was copied');
    offset += data.length;
    yield data;
  }
}

/** Makes the file `bytes` long; what it has already is not asked for again. */
export async function download(
  path: string,
  { bytes, mode }: { bytes: number; mode: number },
  read: ReadPiece,
): Promise<void> {
  const file = await open(path, 'a', (mode & 0o777) | 0o600);
  try {
    for await (const data of piecesOf(read, (await file.stat()).size, bytes))
      await file.appendFile(data);
  } finally {
    await file.close();
  }
}

/** `atOnce` at a time. After a failure no more are begun, and those under way are waited for. */
export async function forEach<Item>(
  items: readonly Item[],
  atOnce: number,
  act: (item: Item) => Promise<void>,
): Promise<void> {
  const failures: unknown[] = [];
  let next = 0;
  const work = async () => {
    while (failures.length === 0 && next < items.length)
      await act(items[next++]!).catch((error) => failures.push(error));
  };
  await Promise.all(Array.from({ length: atOnce }, work));
  if (failures.length > 0) throw failures[0];
}
