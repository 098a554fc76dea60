/**
 * Requests to servers outside the cluster. They avoid `fetch`, which blocks some ports, refuses a URL
 * with a password, decompresses responses, and has other rules for proxies than curl.
 */
import type { IncomingMessage, OutgoingHttpHeaders } from 'node:http';
import type { SecureContext } from 'node:tls';
import { findProxy } from '#protocol/core/http-proxy.ts';
import { raiseAddressTimeout } from '../../basics/address-timeout.ts';

/** Created at the first HTTPS request, and kept, because it takes tens of milliseconds. */
let secureContext: SecureContext | undefined;

export interface OutgoingRequest {
  /** Has the proxy variables. */
  readonly env: NodeJS.ProcessEnv;
  readonly headers?: OutgoingHttpHeaders;
  /** Makes the request a POST. */
  readonly body?: string | undefined;
  /** Also ends the response. */
  readonly signal: AbortSignal;
  /** `signal` does not close a connection that waits for a proxy's tunnel, but this does. */
  readonly tunnelTimeoutMs: number;
}

/** Its message has no part of a URL. */
export class ProxyError extends Error {}

/** Follows no redirect. The caller must read or destroy the response. */
export async function sendRequest(url: URL, options: OutgoingRequest): Promise<IncomingMessage> {
  const { env, body, signal, tunnelTimeoutMs: timeout } = options;
  const proxy = findProxy(url, env);
  if (proxy !== undefined && !(/^https?:/.test(proxy) && URL.canParse(proxy)))
    throw new ProxyError('the proxy variable is not an http:// or https:// URL');
  const isSecure = url.protocol === 'https:';
  const { Agent, request } = await (isSecure ? import('node:https') : import('node:http'));
  if (isSecure) secureContext ??= await loadAuthorities();
  signal.throwIfAborted();
  // An option of the request would not apply to the connection to a proxy.
  raiseAddressTimeout();
  const proxyEnv = { [isSecure ? 'https_proxy' : 'http_proxy']: proxy };
  const agentOptions = { proxyEnv, secureContext, timeout };
  const agent = new Agent(agentOptions);
  const method = body === undefined ? 'GET' : 'POST';
  const headers = { 'user-agent': 'mesozoo', ...options.headers };
  const { promise, resolve, reject } = Promise.withResolvers<IncomingMessage>();
  const abort = () => reject(signal.reason);
  signal.addEventListener('abort', abort);
  request(url, { agent, method, headers, signal }, resolve).on('error', reject).end(body);
  try {
    return (await promise).once('close', () => agent.destroy());
  } catch (error) {
    agent.destroy();
    const { code, statusCode } = error as { code?: string; statusCode?: number };
    // Node's message has the proxy's URL, with its password.
    if (code !== 'ERR_PROXY_TUNNEL') throw error;
    throw new ProxyError(`the proxy has opened no tunnel${statusCode ? ` (${statusCode})` : ''}`);
  } finally {
    signal.removeEventListener('abort', abort);
  }
}

/** Reads `Retry-After`, which has seconds or a date (RFC 9110). */
export function readRetryAfterMs({ headers }: IncomingMessage): number | undefined {
  const text = headers['retry-after'] ?? '';
  if (/^\d+$/.test(text)) return Number(text) * 1000;
  // `Date.parse` also accepts numbers, and takes the one form without a zone for local time.
  const parse = (date = '') =>
    /^[A-Z][a-z]{2}/.test(date) ? Date.parse(date.replace(/( GMT)?$/, ' GMT')) : Number.NaN;
  // The server's clock may differ from ours.
  const waitMs = parse(text) - (parse(headers.date) || Date.now());
  return Number.isNaN(waitMs) ? undefined : Math.max(0, waitMs);
}

/** `default` includes NODE_EXTRA_CA_CERTS, and `system` follows SSL_CERT_FILE and SSL_CERT_DIR. */
async function loadAuthorities(): Promise<SecureContext> {
  const { createSecureContext, getCACertificates } = await import('node:tls');
  const authorities = new Set([...getCACertificates('default'), ...getCACertificates('system')]);
  return createSecureContext({ ca: [...authorities] });
}
