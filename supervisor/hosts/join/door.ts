/** The door for other machines: HTTPS that shows the cluster's key, checks what comes in, and says who asks. */
import type { IncomingMessage, ServerResponse } from 'node:http';
import { createServer, type Server } from 'node:https';
import type { TLSSocket } from 'node:tls';
import { MesozooError } from '../../../protocol/core/errors.ts';
import { limits } from '../../../protocol/core/limits.ts';
import { problemOf } from '../../../protocol/core/problem.ts';
import { publicTextOf } from '../../../runtime/net/tls/machine-key.ts';
import {
  type DoorReplies,
  type DoorRequest,
  type DoorRequestName,
  doorRequests,
} from './door-api.ts';

export interface Caller {
  /** Of the certificate that it has shown, where that is the cluster's. Whether it still counts, the roster says. */
  readonly publicKey: string | undefined;
  readonly address: string;
  /** It waits no more. */
  readonly gone: AbortSignal;
}

export type DoorHandlers = {
  readonly [Name in DoorRequestName]: (
    request: DoorRequest<Name>,
    caller: Caller,
  ) => Promise<DoorReplies[Name]>;
};

const REQUEST_BYTES_MAX = 4096;
/** For one without a certificate to ask, and to be answered. */
const STRANGER_MS = 60_000;
/** Of connections without a certificate; one more displaces the oldest, so that a flood keeps nobody out for long. */
const STRANGERS_MAX = 256;

/** It listens nowhere: it is given its connections. `tls`: PEM. `broken` is told what is no MesozooError. */
export function createDoor(
  tls: { readonly key: string; readonly cert: string; readonly ca: string },
  handlers: DoorHandlers,
  broken: (error: Error) => void,
): Server {
  const server = createServer(
    { ...tls, minVersion: 'TLSv1.3', requestCert: true, rejectUnauthorized: false },
    async (request, response) => {
      try {
        send(response, 200, await answer(request, response, handlers));
      } catch (error) {
        // Whoever hangs up is no fault of ours.
        if (response.destroyed || request.socket.destroyed) return;
        if (!(error instanceof MesozooError)) broken(error as Error);
        const known = error instanceof MesozooError ? error : new MesozooError('INTERNAL');
        send(response, 400, { error: known.toBody() });
      }
    },
  );
  boundConnections(server);
  return server;
}

function boundConnections(server: Server): void {
  const bounded = (most: number) => {
    const sockets = new Set<{ destroy(): void }>();
    return (socket: Pick<TLSSocket, 'destroy' | 'once'>) => {
      sockets.add(socket);
      socket.once('close', () => sockets.delete(socket));
      const [oldest] = sockets;
      if (sockets.size > most && sockets.delete(oldest!)) oldest!.destroy();
    };
  };
  // A machine has one question that waits, and another for a moment.
  server.on('connection', bounded(2 * limits.machines + STRANGERS_MAX));
  const admitStranger = bounded(STRANGERS_MAX);
  server.on('secureConnection', (socket) => {
    if (socket.authorized) return;
    admitStranger(socket);
    const tooLong = setTimeout(() => socket.destroy(), STRANGER_MS).unref();
    socket.once('close', () => clearTimeout(tooLong));
  });
}

async function answer(
  request: IncomingMessage,
  response: ServerResponse,
  handlers: DoorHandlers,
): Promise<object> {
  const name = request.url?.slice(1) as DoorRequestName;
  if (request.method !== 'POST' || !Object.hasOwn(doorRequests, name))
    throw new MesozooError('BAD_REQUEST', 'this is a door for machines: see "mesozoo invite"');
  const input = await bodyOf(request);
  const checked = doorRequests[name].safeParse(input);
  if (!checked.success) throw problemOf(checked.error, input);
  const socket = request.socket as TLSSocket;
  const key = socket.authorized ? socket.getPeerX509Certificate()?.publicKey : undefined;
  const gone = new AbortController();
  response.once('close', () => gone.abort());
  return handlers[name](checked.data as never, {
    publicKey: key && publicTextOf(key),
    address: socket.remoteAddress ?? '',
    gone: gone.signal,
  });
}

async function bodyOf(request: IncomingMessage): Promise<Record<string, unknown>> {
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
