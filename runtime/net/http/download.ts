/** Streams a file from a web server, after its redirects and the pauses that it asks for. */
import { type IncomingMessage, STATUS_CODES } from 'node:http';
import { setTimeout as pause } from 'node:timers/promises';
import { readRetryAfterMs, sendRequest } from './outgoing.ts';

const REDIRECTS = [301, 302, 303, 307, 308];
const REDIRECTS_MAX = 10;
const RETRIES_MAX = 5;
/** A download must receive this much to reset the stall timer. */
const PROGRESS_BYTES = 1024;

export interface DownloadOptions {
  /** Has the proxy variables. */
  readonly env: NodeJS.ProcessEnv;
  readonly stallMs: number;
  /** The longest `Retry-After` that is waited for. Default: a minute. */
  readonly pauseMsMax?: number;
  /** Gets the declared size, or 0. What it throws ends the download. */
  readonly onSize?: (bytes: number) => void;
}

/** The server has answered, but not with the file. */
export class DownloadRefusal extends Error {
  readonly isTemporary: boolean;

  constructor(reason: string, isTemporary = false) {
    super(`the server ${reason}`);
    this.isTemporary = isTemporary;
  }
}

/** Throws DownloadRefusal, or an error whose message says why the server was not reached. */
export async function* streamUrl(url: string, options: DownloadOptions): AsyncGenerator<Buffer> {
  const { env, stallMs, pauseMsMax = 60_000, onSize } = options;
  const stalled = new AbortController();
  const { signal } = stalled;
  const startTimer = () => setTimeout(() => stalled.abort(), stallMs);
  let timer = startTimer();
  let response: IncomingMessage | undefined;
  try {
    const request = { env, signal, tunnelTimeoutMs: stallMs, headers: { accept: '*/*' } };
    for (let [next, redirects, retries] = [new URL(url), 0, 0]; ;) {
      response = await sendRequest(next, request);
      const { statusCode = 0, headers } = response;
      if (statusCode === 200) break;
      response.destroy();
      const isRedirect = REDIRECTS.includes(statusCode) && headers.location !== undefined;
      const isBusy = statusCode === 429 || statusCode >= 500;
      const pauseMs = readRetryAfterMs(response);
      const answer = `responded with ${statusCode} ${STATUS_CODES[statusCode] ?? ''}`;
      if (isRedirect) next = followRedirect(next, headers.location!, ++redirects);
      else if (!isBusy || pauseMs === undefined || ++retries > RETRIES_MAX)
        throw new DownloadRefusal(answer, isBusy);
      if (pauseMs === undefined) continue;
      if (pauseMs > pauseMsMax)
        throw new DownloadRefusal(
          `${answer}, and asks to wait ${Math.ceil(pauseMs / 1000)} s`,
          true,
        );
      clearTimeout(timer);
      await pause(pauseMs);
      timer = startTimer();
    }
    onSize?.(Number(response.headers['content-length'] ?? 0));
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
    signal.throwIfAborted();
  } catch (cause) {
    const { code, message } = cause as NodeJS.ErrnoException;
    if (signal.aborted) throw new Error(`the download stalled for ${stallMs / 1000} s`, { cause });
    if (code === 'ECONNRESET') throw new Error('the connection was reset', { cause });
    // The error for a name with several addresses has no message.
    throw message ? cause : new Error(code, { cause });
  } finally {
    clearTimeout(timer);
    response?.destroy();
  }
}

function followRedirect(url: URL, location: string, count: number): URL {
  if (count > REDIRECTS_MAX)
    throw new DownloadRefusal(`redirects more than ${REDIRECTS_MAX} times`);
  const next = new URL(location, url);
  if (next.protocol !== 'https:' && next.protocol !== url.protocol)
    throw new DownloadRefusal(`redirects from ${url.protocol}// to ${next.protocol}//`);
  return next;
}
