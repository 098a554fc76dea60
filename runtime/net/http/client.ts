/**
 * The HttpClient port. It follows no redirect and reads no response body. It avoids `fetch`, which
 * blocks some ports, and refuses a URL with a password.
 */
import type { SecureContext } from 'node:tls';
import type { HttpClient, HttpClientRequest } from '#actors/ports/http-client.ts';

/** Created at the first HTTPS request, and kept, because it takes tens of milliseconds. */
let secureContext: SecureContext | undefined;

/** `env` has the variables `https_proxy`, `http_proxy` and `no_proxy`, in either case. */
export function createHttpClient(env: NodeJS.ProcessEnv): HttpClient {
  return {
    send(request, done) {
      const signal = AbortSignal.timeout(request.timeoutMs);
      fetchStatus(request, env, signal).then(
        (status) => done(status >= 200 && status < 300 ? undefined : `HTTP status ${status}`),
        // The error's message may quote the URL.
        ({ code = 'the request failed' }: NodeJS.ErrnoException) =>
          done(signal.aborted ? `no response within ${request.timeoutMs / 1000} s` : code),
      );
    },
  };
}

async function fetchStatus(
  { url, body, timeoutMs }: HttpClientRequest,
  proxyEnv: NodeJS.ProcessEnv,
  signal: AbortSignal,
): Promise<number> {
  const isSecure = new URL(url).protocol === 'https:';
  const { Agent, request } = await (isSecure ? import('node:https') : import('node:http'));
  if (isSecure) secureContext ??= await loadAuthorities();
  // The signal does not reach a connection that waits for a proxy's tunnel; `timeout` closes it.
  const agentOptions = { proxyEnv, secureContext, timeout: timeoutMs };
  const agent = new Agent(agentOptions);
  const method = body === undefined ? 'GET' : 'POST';
  const headers = { 'user-agent': 'mesozoo', ...(body && { 'content-type': 'application/json' }) };
  return new Promise<number>((resolve, reject) => {
    signal.addEventListener('abort', () => reject(signal.reason));
    request(url, { agent, method, headers, signal }, ({ statusCode = 0 }) => resolve(statusCode))
      .on('error', reject)
      .end(body);
  }).finally(() => agent.destroy());
}

/** `default` includes NODE_EXTRA_CA_CERTS, and `system` follows SSL_CERT_FILE and SSL_CERT_DIR. */
async function loadAuthorities(): Promise<SecureContext> {
  const { createSecureContext, getCACertificates } = await import('node:tls');
  const authorities = new Set([...getCACertificates('default'), ...getCACertificates('system')]);
  return createSecureContext({ ca: [...authorities] });
}
