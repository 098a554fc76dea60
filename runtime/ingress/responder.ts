/**
 * The HTTP server behind Caddy, on loopback. It gets the requests that have no route, Caddy's
 * question whether it may order a certificate, and the readiness check. No request brings an order
 * forward, so other accounts on the host may use it too.
 */
import { createServer, get, type IncomingMessage, type Server } from 'node:http';
import { text } from 'node:stream/consumers';
import type { RoutingTable } from '#protocol/services/ingress.ts';
import { ASK_PATH } from './caddy-config.ts';

const CHALLENGE_PATH = /^\/\.well-known\/acme-challenge\/[\w-]{1,256}$/;
/** Marks a challenge that another ingress host has passed on, so that it goes no further. */
const PASSED_ON = 'mesozoo-passed-on';
const PEER_TIMEOUT_MS = 5000;

/** Every ingress host answers this path with this text. It is where the CA would look. */
export const PROBE_PATH = '/.well-known/acme-challenge/mesozoo-ingress';
export const PROBE_ANSWER = 'mesozoo-ingress\n';

interface Instance {
  getTable(): RoutingTable;
  isReady(): boolean;
  permit(domain: string): boolean;
}

type Answer = readonly [status: number, body?: string, headers?: Record<string, string>];

export function createResponder(httpPort: number, instance: Instance): Server {
  // Caddy keeps an idle connection for two minutes, and must be the one that closes it.
  return createServer({ keepAliveTimeout: 180_000 }, async (request, response) => {
    const isFromClient = request.headers['x-forwarded-for'] !== undefined;
    const [status, body = '', headers] = isFromClient
      ? await answerClient(request, instance.getTable(), httpPort)
      : answerHost(request, instance);
    const framing = { 'Content-Type': 'text/plain', 'Content-Length': Buffer.byteLength(body) };
    response.writeHead(status, { ...framing, ...headers }).end(body);
  });
}

function answerHost({ url = '' }: IncomingMessage, instance: Instance): Answer {
  const [path, query] = url.split('?');
  if (path !== ASK_PATH) return [instance.isReady() ? 200 : 503];
  const domain = new URLSearchParams(query).get('domain') ?? '';
  if (!Object.hasOwn(instance.getTable().domains, domain)) return [404];
  return [instance.permit(domain) ? 200 : 429];
}

async function answerClient(
  { url = '', headers }: IncomingMessage,
  { domains, peers }: RoutingTable,
  httpPort: number,
): Promise<Answer> {
  const written = (headers.host ?? '').replace(/:\d*$/, '');
  const domain = written.toLowerCase().replace(/\.$/, '');
  if (url === PROBE_PATH) return [200, PROBE_ANSWER];
  // The CA has reached this host with the challenge of another host's order. That host may know of
  // a new domain before we do, so the domain does not matter.
  if (CHALLENGE_PATH.test(url)) {
    const ask = (host: string) => fetchText(host, httpPort, url, written);
    return Promise.any(headers[PASSED_ON] ? [] : peers.map(ask)).then(
      (body): Answer => [200, body],
      (): Answer => [404, 'no ingress host has this challenge\n'],
    );
  }
  if (!Object.hasOwn(domains, domain)) return [404, 'no service has this domain\n'];
  // Caddy finds a route only under the domain's exact spelling.
  if (headers['x-forwarded-proto'] !== 'https' || written !== domain)
    return [308, '', { Location: `https://${domain}${url.startsWith('/') ? url : '/'}` }];
  return [503, 'the service of this domain is stopped\n'];
}

/** Resolves with a short body of the status 200 from another ingress host, and rejects otherwise. */
export async function fetchText(
  host: string,
  port: number,
  path: string,
  domain: string,
): Promise<string> {
  const headers = { Host: domain, [PASSED_ON]: '1' };
  const signal = AbortSignal.timeout(PEER_TIMEOUT_MS);
  const response = await new Promise<IncomingMessage>((resolve, reject) =>
    get({ host, port, path, headers, signal, agent: false }, resolve).on('error', reject),
  );
  // A user's domain may lead to any server, whose answer may never end.
  if (response.statusCode === 200 && Number(response.headers['content-length']) <= 1024)
    return text(response);
  response.destroy();
  throw new Error(`another server answers there, with the status ${response.statusCode}`);
}
