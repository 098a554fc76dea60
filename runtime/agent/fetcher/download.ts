/** The bytes behind a URI, in a worker. Not by `fetch`, which refuses some ports and unpacks what is sent as gzip. */
import { createHash } from 'node:crypto';
import { constants } from 'node:fs';
import { open } from 'node:fs/promises';
import http, { type IncomingMessage } from 'node:http';
import https from 'node:https';
import { MesozooError } from '../../../protocol/core/errors.ts';
import type { Budget } from './budget.ts';
import type { Download } from './job.ts';

const REDIRECTS = [301, 302, 303, 307, 308];
const REDIRECTS_MAX = 10;
/** Less is no progress. */
const PROGRESS_BYTES = 1024;

/** Throws NO_FILE, as the budget does, or what the system says; for a wrong checksum after the last byte. */
export async function* download(
  { source, checksum, data }: Download,
  budget: Budget,
  stallMs: number,
): AsyncGenerator<Uint8Array> {
  const read = source.kind === 'http' ? overHttp : fromFile;
  const algorithm = checksum?.startsWith('sha512:') ? 'sha512' : 'sha256';
  const hash = checksum === undefined ? undefined : createHash(algorithm);
  for await (const chunk of data === undefined ? read(source.location, budget, stallMs) : [data]) {
    hash?.update(chunk);
    yield chunk;
  }
  const found = hash?.digest('hex');
  if (found !== checksum?.replace(/.*:/, '').toLowerCase())
    throw new MesozooError(
      'NO_FILE',
      `its checksum is ${algorithm}:${found}, not the one that was given; check both`,
    );
}

async function* fromFile(path: string, budget: Budget): AsyncGenerator<Uint8Array> {
  // O_NONBLOCK: nobody waits for the writer of a named pipe.
  await using file = await open(path, constants.O_RDONLY | constants.O_NONBLOCK);
  const found = await file.stat();
  if (!found.isFile())
    throw new MesozooError('NO_FILE', 'it is no regular file; of a directory make an archive');
  budget.expect(found.size);
  yield* file.createReadStream();
}

async function* overHttp(url: string, budget: Budget, stallMs: number): AsyncGenerator<Uint8Array> {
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
    // An answer that ends with its connection looks whole when we have closed that.
    stalled.signal.throwIfAborted();
  } catch (cause) {
    if (cause instanceof MesozooError) throw cause;
    const { code, message } = cause as NodeJS.ErrnoException;
    const said = code === 'ECONNRESET' ? 'the connection broke off' : message || code;
    const why = stalled.signal.aborted ? `it has stalled for ${stallMs / 1000} s` : said;
    throw new MesozooError('NO_FILE', `${why}; check the server, and that agents reach it`, {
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
  const refusal = (why: string) => new MesozooError('NO_FILE', `the server ${why}; check the URI`);
  if (!REDIRECTS.includes(statusCode) || headers.location === undefined)
    throw refusal(`answers ${statusCode} ${http.STATUS_CODES[statusCode] ?? ''}`);
  if (redirects === REDIRECTS_MAX) throw refusal(`redirects more than ${REDIRECTS_MAX} times`);
  const next = new URL(headers.location, url);
  if (next.protocol !== 'https:' && next.protocol !== url.protocol)
    throw refusal(`redirects from ${url.protocol}// to ${next.protocol}//`);
  return get(next, signal, redirects + 1);
}
