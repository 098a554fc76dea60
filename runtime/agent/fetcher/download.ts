/** Streams the content of a URI in a fetch worker. */
import { createHash } from 'node:crypto';
import { constants } from 'node:fs';
import { open } from 'node:fs/promises';
import { MesozooError } from '#protocol/core/errors.ts';
import { DownloadRefusal, streamUrl } from '../../net/http/download.ts';
import type { WriteBudget } from './budget.ts';
import type { Download } from './job.ts';

/** A worker that waits keeps other fetches waiting. */
const PAUSE_MS_MAX = 600_000;

/**
 * Throws NO_FILE, a budget error or a system error. A checksum mismatch is thrown after the last
 * chunk.
 */
export async function* download(
  { source, checksum, data }: Download,
  budget: WriteBudget,
  stallMs: number,
): AsyncGenerator<Uint8Array> {
  const read = source.kind === 'http' ? streamHttp : streamFile;
  const algorithm = checksum?.startsWith('sha512:') ? 'sha512' : 'sha256';
  const hash = checksum === undefined ? undefined : createHash(algorithm);
  // `data` is set for a znode, which the agent has read before it started this worker.
  for await (const chunk of data === undefined ? read(source.location, budget, stallMs) : [data]) {
    hash?.update(chunk);
    yield chunk;
  }
  const found = hash?.digest('hex');
  if (found !== checksum?.replace(/.*:/, '').toLowerCase())
    throw new MesozooError(
      'NO_FILE',
      `its checksum is ${algorithm}:${found}, which does not match the expected one; check the file and the checksum`,
    );
}

async function* streamFile(path: string, budget: WriteBudget): AsyncGenerator<Uint8Array> {
  // O_NONBLOCK: do not wait for the writer of a named pipe.
  await using file = await open(path, constants.O_RDONLY | constants.O_NONBLOCK);
  const found = await file.stat();
  if (!found.isFile())
    throw new MesozooError('NO_FILE', 'it is not a regular file; pack a directory into an archive');
  budget.expect(found.size);
  yield* file.createReadStream();
}

async function* streamHttp(
  url: string,
  budget: WriteBudget,
  stallMs: number,
): AsyncGenerator<Uint8Array> {
  const onSize = (bytes: number) => budget.expect(bytes);
  try {
    yield* streamUrl(url, { env: process.env, stallMs, pauseMsMax: PAUSE_MS_MAX, onSize });
  } catch (cause) {
    if (cause instanceof MesozooError) throw cause;
    const message = `${(cause as Error).message}; ${chooseRemedy(cause)}`;
    throw new MesozooError('NO_FILE', message, { cause });
  }
}

function chooseRemedy(error: unknown): string {
  if (!(error instanceof DownloadRefusal)) return 'check the server, and that agents can reach it';
  return error.isTemporary ? 'try again later' : 'check the URI';
}
