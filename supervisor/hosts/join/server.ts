/**
 * The HTTPS server of the join API. It presents the host's pinned key, validates requests and
 * identifies the caller.
 */
import type { IncomingMessage, ServerResponse } from 'node:http';
import { createServer, type Server } from 'node:https';
import type { TLSSocket } from 'node:tls';
import { MesozooError } from '#protocol/core/errors.ts';
import { limits } from '#protocol/core/limits.ts';
import { toValidationError } from '#protocol/core/validation.ts';
import { encodePublicKey } from '#runtime/net/tls/host-key.ts';
import {
  type JoinApiMethod,
  type JoinApiReplies,
  type JoinApiRequest,
  joinApiRequests,
} from './api.ts';

export interface Caller {
  /**
   * The key that the client has proved to own. Only the registry says whether it is a host's. The
   * certificate is not verified: a host that was off must be able to replace an expired one. A host
   * that is only about to join presents no certificate, and has no key here.
   */
  readonly publicKey: string | undefined;
  readonly address: string;
  /** Aborted when the caller disconnects. */
  readonly signal: AbortSignal;
}

export type JoinApiHandlers = {
  readonly [Name in JoinApiMethod]: (
    request: JoinApiRequest<Name>,
    caller: Caller,
  ) => Promise<JoinApiReplies[Name]>;
};

const REQUEST_BYTES_MAX = 4096;
/** The maximum lifetime of a connection without a host's key. */
const ANONYMOUS_TIMEOUT_MS = 60_000;
/**
 * A further connection without a host's key evicts the oldest one, so that a flood cannot lock out
 * new hosts for long.
 */
const ANONYMOUS_CONNECTIONS_MAX = 256;

/**
 * Creates a server that does not listen; its owner passes connections to it. `tls` is in PEM.
 * `onUnexpectedError` receives every error that is not a MesozooError.
 */
export function createJoinServer(
  tls: { readonly key: string; readonly cert: string },
  handlers: JoinApiHandlers,
  onUnexpectedError: (error: Error) => void,
  isHostKey: (publicKey: string) => boolean,
): Server {
  const server = createServer(
    { ...tls, minVersion: 'TLSv1.3', requestCert: true, rejectUnauthorized: false },
    async (request, response) => {
      try {
        send(response, 200, await handleRequest(request, response, handlers));
      } catch (error) {
        // A client that disconnects is not a server error.
        if (response.destroyed || request.socket.destroyed) return;
        if (!(error instanceof MesozooError)) onUnexpectedError(error as Error);
        const known = error instanceof MesozooError ? error : new MesozooError('INTERNAL');
        send(response, 400, { error: known.toBody() });
      }
    },
  );
  limitConnections(server, isHostKey);
  return server;
}

function readPeerKey(socket: TLSSocket): string | undefined {
  const key = socket.getPeerX509Certificate()?.publicKey;
  return key?.asymmetricKeyType === 'ed25519' ? encodePublicKey(key) : undefined;
}

function limitConnections(server: Server, isHostKey: (publicKey: string) => boolean): void {
  const createLimiter = (countMax: number) => {
    const sockets = new Set<{ destroy(): void }>();
    return (socket: Pick<TLSSocket, 'destroy' | 'once'>) => {
      sockets.add(socket);
      socket.once('close', () => sockets.delete(socket));
      const [oldest] = sockets;
      if (sockets.size > countMax && sockets.delete(oldest!)) oldest!.destroy();
    };
  };
  // Each host has one long poll and, briefly, one other request.
  server.on('connection', createLimiter(2 * limits.hosts + ANONYMOUS_CONNECTIONS_MAX));
  const admitAnonymous = createLimiter(ANONYMOUS_CONNECTIONS_MAX);
  server.on('secureConnection', (socket) => {
    if (isHostKey(readPeerKey(socket) ?? '')) return;
    admitAnonymous(socket);
    const timeout = setTimeout(() => socket.destroy(), ANONYMOUS_TIMEOUT_MS).unref();
    socket.once('close', () => clearTimeout(timeout));
  });
}

async function handleRequest(
  request: IncomingMessage,
  response: ServerResponse,
  handlers: JoinApiHandlers,
): Promise<object> {
  const name = request.url?.slice(1) as JoinApiMethod;
  if (request.method !== 'POST' || !Object.hasOwn(joinApiRequests, name))
    throw new MesozooError(
      'BAD_REQUEST',
      'this port only serves hosts that join the cluster: see "mesozoo host invite"',
    );
  const input = await readJsonBody(request);
  const checked = joinApiRequests[name].safeParse(input);
  if (!checked.success) throw toValidationError(checked.error, input);
  const socket = request.socket as TLSSocket;
  const disconnected = new AbortController();
  response.once('close', () => disconnected.abort());
  return handlers[name](checked.data as never, {
    publicKey: readPeerKey(socket),
    address: socket.remoteAddress ?? '',
    signal: disconnected.signal,
  });
}

async function readJsonBody(request: IncomingMessage): Promise<Record<string, unknown>> {
  if (!(Number(request.headers['content-length']) <= REQUEST_BYTES_MAX))
    throw new MesozooError('PAYLOAD_TOO_LARGE', `expected at most ${REQUEST_BYTES_MAX} bytes`);
  const text = Buffer.concat(await request.toArray()).toString();
  try {
    return { ...JSON.parse(text) };
  } catch (cause) {
    throw new MesozooError('BAD_REQUEST', 'expected JSON', { cause });
  }
}

function send(response: ServerResponse, status: number, body: object): void {
  response.writeHead(status, { 'content-type': 'application/json', connection: 'close' });
  response.end(JSON.stringify(body));
}
