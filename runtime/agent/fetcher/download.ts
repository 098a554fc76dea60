/**
 * Streams the content of a URI in a fetch worker. Avoids `fetch`, which blocks some ports and
 * decompresses gzip responses.
 */
import { createHash } from 'node:crypto';
import { constants } from 'node:fs';
import { open } from 'node:fs/promises';
import http, { type IncomingMessage } from 'node:http';
import https from 'node:https';
import { MesozooError } from '#protocol/core/errors.ts';
import type { WriteBudget } from './budget.ts';
import type { Download } from './job.ts';

const REDIRECTS = [301, 302, 303, 307, 308];
const REDIRECTS_MAX = 10;
/** A download must receive this much to reset the stall timer. */
const PROGRESS_BYTES = 1024;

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
  const stalled = new AbortController();
  const timer = setTimeout(() => stalled.abort(), stallMs);
  try {
    const response = await get(new URL(url), stalled.signal);
    budget.expect(Number(response.headers['content-length'] ?? 0));
    let bytes = 0;
    for await (const chunk of response as AsyncIterable<Buffer>) {
      yield chunk;
      bytes += chunk.length;
      if (bytes < PROGRESS_BYTES) continue;
      bytes = 0;
      timer.refresh();
    }
    // A response without a declared length looks complete after the stall timer has closed its
    // connection.
    stalled.signal.throwIfAborted();
  } catch (cause) {
    if (cause instanceof MesozooError) throw cause;
    const { code, message } = cause as NodeJS.ErrnoException;
    const detail = code === 'ECONNRESET' ? 'the connection was reset' : message || code;
    const reason = stalled.signal.aborted ? `the download stalled for ${stallMs / 1000} s` : detail;
    throw new MesozooError('NO_FILE', `${reason}; check the server, and that agents can reach it`, {
      cause,
    });
  } finally {
    clearTimeout(timer);
  }
}

async function get(url: URL, signal: AbortSignal, redirects = 0): Promise<IncomingMessage> {
  const response = await new Promise<IncomingMessage>((resolve, reject) => {
    const headers = { 'user-agent': 'mesozoo', accept: '*/*' };
    (url.protocol === 'https:' ? https : http)
      .get(url, { signal, headers }, resolve)
      .on('error', reject);
  });
  const { statusCode = 0, headers } = response;
  if (statusCode === 200) return response;
  response.destroy();
  const refusal = (reason: string) =>
    new MesozooError('NO_FILE', `the server ${reason}; check the URI`);
  if (!REDIRECTS.includes(statusCode) || headers.location === undefined)
    throw refusal(`responded with ${statusCode} ${http.STATUS_CODES[statusCode] ?? ''}`);
  if (redirects === REDIRECTS_MAX) throw refusal(`redirects more than ${REDIRECTS_MAX} times`);
  const next = new URL(headers.location, url);
  if (next.protocol !== 'https:' && next.protocol !== url.protocol)
    throw refusal(`redirects from ${url.protocol}// to ${next.protocol}//`);
  return get(next, signal, redirects + 1);
}
