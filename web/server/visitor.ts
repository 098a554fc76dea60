/**
 * Who is at the other end of a WebSocket. A browser can put no header on one, so its first message has the credentials;
 * they are shown to the master's HTTP door, as a GET of `/whoami` from the same connection. So the page knows the same
 * people as every other request, and no browser sees a 401, at which it would ask for a password and keep it.
 */
import type { WebSocket } from 'ws';
import { z } from 'zod';
import type {
  Clock,
  HttpAnswer,
  HttpReply,
  HttpRequest,
  TcpEnds,
} from '../../actors/ports/actor.ts';
import { piecesOf } from '../../actors/shared/http/answers.ts';
import { InvariantError } from '../../protocol/core/errors.ts';
import { closeCodes } from '../model/link-wire.ts';

export type Door = (request: HttpRequest, reply: HttpReply) => void;

export interface Visitor {
  readonly owner: string;
  /** Of his end of the connection. */
  readonly address: string;
  /** Asks the door again. Where it is false the socket has been closed. */
  isStillKnown(): Promise<boolean>;
}

export interface VisitorDeps {
  readonly socket: WebSocket;
  readonly connection: TcpEnds;
  readonly door: Door;
  readonly clock: Clock;
}

const GREETING_TIMEOUT_MS = 5_000;
const greeting = z.strictObject({ authorization: z.string().max(4096).optional() });

/** What comes behind the greeting is lost until `admitted` has been called: a page waits for the first word of the master. */
export function greet(deps: VisitorDeps, admitted: (visitor: Visitor) => void): void {
  const { socket, clock } = deps;
  const late = clock.after(GREETING_TIMEOUT_MS, () => socket.terminate());
  // It is closed next, which is all that need be done.
  socket.on('error', () => undefined);
  socket.once('close', () => late.cancel());
  socket.once('message', async (data) => {
    const given = greeting.safeParse(jsonOf(String(data))).data;
    if (given === undefined) return socket.close(closeCodes.malformed, 'expected a greeting');
    const owner = await recognise(deps, given.authorization);
    if (owner === undefined || socket.readyState !== socket.OPEN) return;
    late.cancel();
    admitted({
      owner,
      address: deps.connection.peerAddress,
      async isStillKnown() {
        const present = await recognise(deps, given.authorization);
        if (present !== undefined && present !== owner) socket.terminate();
        return present === owner;
      },
    });
  });
}

/** Undefined for one who is not let in: his socket is closed. */
async function recognise({ socket, connection, door }: VisitorDeps, authorization?: string) {
  const headers = new Map(authorization === undefined ? [] : [['authorization', authorization]]);
  const request = { method: 'GET', path: '/whoami', query: new Map(), body: new Uint8Array() };
  const answer = await new Promise<HttpAnswer>((resolve) => {
    const stream = () => {
      throw new InvariantError('/whoami is answered as a whole');
    };
    door({ ...request, headers, connection }, Object.assign(resolve, { stream }));
  });
  if (answer.status === 200)
    return (JSON.parse(Buffer.concat(piecesOf(answer)).toString()) as { owner: string }).owner;
  if (answer.status >= 500) socket.terminate();
  else socket.close(closeCodes.unknownPerson, 'the door does not know you');
  return undefined;
}

/** Undefined for what is none. */
export function jsonOf(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch (error) {
    if (error instanceof SyntaxError) return undefined;
    throw error;
  }
}
