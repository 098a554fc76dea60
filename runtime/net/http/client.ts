/** The HttpClient port. It follows no redirect, and reads only the start of a body. */
import type { IncomingMessage } from 'node:http';
import type { HttpClient, HttpClientRequest, HttpOutcome } from '#actors/ports/http-client.ts';
import { ProxyError, readRetryAfterMs, sendRequest } from './outgoing.ts';

const BODY_START_LENGTH = 256;

/** `env` has the proxy variables. */
export function createHttpClient(env: NodeJS.ProcessEnv): HttpClient {
  return {
    send(request, done) {
      const signal = AbortSignal.timeout(request.timeoutMs);
      fetchOutcome(request, env, signal).then(done, (error: NodeJS.ErrnoException) => {
        // The message of another error may quote the URL.
        const cause = error instanceof ProxyError ? error.message : error.code;
        const timedOut = `no response within ${request.timeoutMs / 1000} s`;
        done({ error: signal.aborted ? timedOut : (cause ?? 'the request failed') });
      });
    },
  };
}

async function fetchOutcome(
  { url, body, contentType = 'application/json', timeoutMs }: HttpClientRequest,
  env: NodeJS.ProcessEnv,
  signal: AbortSignal,
): Promise<HttpOutcome> {
  const headers = body ? { 'content-type': contentType } : {};
  const request = { env, headers, body, signal, tunnelTimeoutMs: timeoutMs };
  const response = await sendRequest(new URL(url), request);
  return readOutcome(response).finally(() => response.destroy());
}

/** A response that is cut off, or does not end in time, still has its status. */
function readOutcome(response: IncomingMessage): Promise<HttpOutcome> {
  let bodyStart = '';
  const retryAfterMs = readRetryAfterMs(response);
  return new Promise((resolve) => {
    const finish = () => resolve({ status: response.statusCode!, bodyStart, retryAfterMs });
    response.setEncoding('utf8').on('error', finish).on('close', finish);
    response.on('data', (text: string) => {
      bodyStart += text;
      if (bodyStart.length >= BODY_START_LENGTH) finish();
    });
  });
}
