/**
 * The HttpClient port. It follows no redirect, and reads only the start of a body. It avoids `fetch`, which
 * blocks some ports, and refuses a URL with a password.
 */
import type { IncomingMessage } from 'node:http';
import type { SecureContext } from 'node:tls';
import type { HttpClient, HttpClientRequest, HttpOutcome } from '#actors/ports/http-client.ts';

const BODY_START_LENGTH = 256;

/** Created at the first HTTPS request, and kept, because it takes tens of milliseconds. */
let secureContext: SecureContext | undefined;

/** `env` has the variables `https_proxy`, `http_proxy` and `no_proxy`, in either case. */
export function createHttpClient(env: NodeJS.ProcessEnv): HttpClient {
  return {
    send(request, done) {
      const signal = AbortSignal.timeout(request.timeoutMs);
      fetchOutcome(request, env, signal).then(
        done,
        // The error's message may quote the URL.
        ({ code = 'the request failed' }: NodeJS.ErrnoException) =>
          done({
            error: signal.aborted ? `no response within ${request.timeoutMs / 1000} s` : code,
          }),
      );
    },
  };
}

async function fetchOutcome(
  { url, body, contentType = 'application/json', timeoutMs }: HttpClientRequest,
  proxyEnv: NodeJS.ProcessEnv,
  signal: AbortSignal,
): Promise<HttpOutcome> {
  const isSecure = new URL(url).protocol === 'https:';
  const { Agent, request } = await (isSecure ? import('node:https') : import('node:http'));
  if (isSecure) secureContext ??= await loadAuthorities();
  // The signal does not reach a connection that waits for a proxy's tunnel; `timeout` closes it.
  const agentOptions = { proxyEnv, secureContext, timeout: timeoutMs };
  const agent = new Agent(agentOptions);
  const method = body === undefined ? 'GET' : 'POST';
  const headers = { 'user-agent': 'mesozoo', ...(body && { 'content-type': contentType }) };
  return new Promise<IncomingMessage>((resolve, reject) => {
    signal.addEventListener('abort', () => reject(signal.reason));
    request(url, { agent, method, headers, signal }, resolve).on('error', reject).end(body);
  })
    .then(readOutcome)
    .finally(() => agent.destroy());
}

/** A response that is cut off, or does not end in time, still has its status. */
function readOutcome(response: IncomingMessage): Promise<HttpOutcome> {
  let bodyStart = '';
  return new Promise((resolve) => {
    const finish = () => resolve({ status: response.statusCode!, bodyStart });
    response.setEncoding('utf8').on('error', finish).on('close', finish);
    response.on('data', (text: string) => {
      bodyStart += text;
      if (bodyStart.length >= BODY_START_LENGTH) finish();
    });
  });
}

/** `default` includes NODE_EXTRA_CA_CERTS, and `system` follows SSL_CERT_FILE and SSL_CERT_DIR. */
async function loadAuthorities(): Promise<SecureContext> {
  const { createSecureContext, getCACertificates } = await import('node:tls');
  const authorities = new Set([...getCACertificates('default'), ...getCACertificates('system')]);
  return createSecureContext({ ca: [...authorities] });
}
