/**
 * Authenticates a WebSocket client. Browsers cannot set headers on a WebSocket, so the first
 * message carries the credentials, which are checked by an internal `GET /whoami` to the master's
 * HTTP API. The web UI thus has the same users as that API, and the browser never sees a 401, which
 * would make it prompt for a password and cache it.
 */
import type { WebSocket } from 'ws';
import { z } from 'zod';
import type {
  Clock,
  HttpReply,
  HttpRequest,
  HttpResponse,
  TcpEnds,
} from '../../actors/ports/actor.ts';
import { getBodyChunks } from '../../actors/shared/http/responses.ts';
import { tryParseJson } from '../../protocol/core/codec.ts';
import { InvariantError } from '../../protocol/core/errors.ts';
import { closeCodes } from '../model/relay-protocol.ts';

export type HttpHandler = (request: HttpRequest, reply: HttpReply) => void;

export interface Principal {
  readonly owner: string;
  /** The client's IP address. */
  readonly address: string;
  /** Checks the credentials again. If it returns false, the socket has been closed. */
  reauthenticate(): Promise<boolean>;
}

export interface AuthenticationDeps {
  readonly socket: WebSocket;
  readonly connection: TcpEnds;
  readonly api: HttpHandler;
  readonly clock: Clock;
}

const HANDSHAKE_TIMEOUT_MS = 5_000;
const handshake = z.strictObject({ authorization: z.string().max(4096).optional() });

/**
 * Waits for the handshake. Further messages are dropped until `onAuthenticated` is called, so a
 * client must wait for the master's first message.
 */
export function authenticate(
  deps: AuthenticationDeps,
  onAuthenticated: (principal: Principal) => void,
): void {
  const { socket, clock } = deps;
  const timeout = clock.after(HANDSHAKE_TIMEOUT_MS, () => socket.terminate());
  // A close event follows, and does the cleanup.
  socket.on('error', () => undefined);
  socket.once('close', () => timeout.cancel());
  socket.once('message', async (data) => {
    const credentials = handshake.safeParse(tryParseJson(String(data))).data;
    if (credentials === undefined)
      return socket.close(closeCodes.malformed, 'expected a handshake');
    const owner = await checkCredentials(deps, credentials.authorization);
    // The client may have disconnected, or the timeout may have ended, during the check.
    if (owner === undefined || socket.readyState !== socket.OPEN) return;
    timeout.cancel();
    onAuthenticated({
      owner,
      address: deps.connection.peerAddress,
      async reauthenticate() {
        const currentOwner = await checkCredentials(deps, credentials.authorization);
        // The same credentials now mean another user, but the socket still acts as the first one.
        if (currentOwner !== undefined && currentOwner !== owner) socket.terminate();
        return currentOwner === owner;
      },
    });
  });
}

/** Returns the user's name. If authentication fails, closes the socket and returns undefined. */
async function checkCredentials(
  { socket, connection, api }: AuthenticationDeps,
  authorization?: string,
) {
  const headers = new Map(authorization === undefined ? [] : [['authorization', authorization]]);
  const request = { method: 'GET', path: '/whoami', query: new Map(), body: new Uint8Array() };
  const response = await new Promise<HttpResponse>((resolve) => {
    const stream = () => {
      throw new InvariantError('/whoami must not stream its response');
    };
    api({ ...request, headers, connection }, Object.assign(resolve, { stream }));
  });
  if (response.status === 200)
    return (JSON.parse(Buffer.concat(getBodyChunks(response)).toString()) as { owner: string })
      .owner;
  // After an error of the master, the credentials may well be right. A plain disconnect makes the
  // page try the next master, while the close code would make it ask for a password.
  if (response.status >= 500) socket.terminate();
  else socket.close(closeCodes.unauthenticated, 'authentication failed');
  return undefined;
}
