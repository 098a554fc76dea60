/** Rewrites the headers of proxied messages. A header list alternates names and values. */
import type { IncomingMessage } from 'node:http';

const HOP_BY_HOP = [
  ...['connection', 'keep-alive', 'proxy-connection', 'proxy-authenticate'],
  ...['proxy-authorization', 'te', 'trailer', 'transfer-encoding', 'upgrade'],
];
const DROPPED_FROM_RESPONSES = new Set(HOP_BY_HOP);
/** `buildRequestHeaders` sets these itself. */
const DROPPED_FROM_REQUESTS = new Set([
  ...HOP_BY_HOP,
  ...['host', 'content-length'],
  ...['x-forwarded-for', 'x-forwarded-host', 'x-forwarded-proto'],
]);

export function hasBody({ headers }: IncomingMessage): boolean {
  return headers['transfer-encoding'] !== undefined || Number(headers['content-length']) > 0;
}

export function buildRequestHeaders(request: IncomingMessage, defaultHost: string): string[] {
  const { headers, method, socket } = request;
  const { host = defaultHost, 'x-forwarded-for': earlier } = headers;
  const client = socket.remoteAddress ?? 'unknown';
  const list = copyHeaders(request, DROPPED_FROM_REQUESTS, ['Host', host]);
  list.push('X-Forwarded-For', earlier === undefined ? client : `${earlier}, ${client}`);
  list.push('X-Forwarded-Host', String(headers['x-forwarded-host'] ?? host));
  list.push('X-Forwarded-Proto', String(headers['x-forwarded-proto'] ?? 'http'));
  // The framing is kept even if `Connection` names it: the body could pass for another request.
  const { 'transfer-encoding': encoding, 'content-length': length } = headers;
  if (encoding) list.push('Transfer-Encoding', encoding);
  else if (length !== undefined || (method !== 'GET' && method !== 'HEAD'))
    list.push('Content-Length', length ?? '0');
  return list;
}

export function buildResponseHeaders(response: IncomingMessage): string[] {
  const list = copyHeaders(response, DROPPED_FROM_RESPONSES, []);
  if (response.headers['content-disposition'] === undefined) return list;
  // Node recodes or refuses a file name after the length
  // (docs/findings/node-http-recodes-header-bytes.sh).
  const lengthAt = list.findIndex((text, at) => at % 2 === 0 && /^content-length$/i.test(text));
  if (lengthAt >= 0) list.push(...list.splice(lengthAt, 2));
  return list;
}

/** Also drops the headers that `Connection` names. */
function copyHeaders(from: IncomingMessage, dropped: ReadonlySet<string>, to: string[]): string[] {
  const { rawHeaders, headers } = from;
  const named = headers.connection?.split(',').map((name) => name.trim().toLowerCase());
  for (let at = 0; at < rawHeaders.length; at += 2) {
    const name = rawHeaders[at]!.toLowerCase();
    if (!dropped.has(name) && !named?.includes(name)) to.push(rawHeaders[at]!, rawHeaders[at + 1]!);
  }
  return to;
}
