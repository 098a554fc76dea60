/**
 * Stands before the door's TLS server, on its port, and gives installers and archives to who has nothing but bash. A request
 * is one line: `install DIGEST` is answered with an installer; `install DIGEST INVITATION OFFSET` with a line, `ok` or what is
 * wrong with the invitation, and the archive from that byte on.
 */
import { createReadStream, statSync } from 'node:fs';
import { createServer, type Server, type Socket } from 'node:net';
import { pipeline } from 'node:stream/promises';

export type InvitationState = 'open' | 'used' | 'expired' | 'unknown';

export interface Offered {
  /** Where these would lie. */
  installer(digest: string): string;
  archive(digest: string): string;
  stateOf(invitationId: string): Promise<InvitationState>;
}

const REQUEST = /^install ([0-9a-f]{64})(?: ([\w.:-]{1,100}) (\d{1,12}))?\n$/;
const REQUEST_BYTES_MAX = 200;
/** The first byte of every connection of TLS. */
const TLS_HANDSHAKE = 0x16;
const SILENCE_MS = 30_000;
/** Of those that have not said yet what they want, and of downloads. One more displaces the oldest, which goes on later. */
export const CONNECTIONS_MAX = 256;

/** The server to listen with. Connections of TLS go on to `secure`; `close` ends the others. */
export function frontOf(secure: Server, offered: Offered): Server {
  const [asking, downloading] = [new Set<Socket>(), new Set<Socket>()];
  const front = createServer(async (socket) => {
    const cut = () => socket.destroy();
    socket.on('error', cut).setTimeout(SILENCE_MS, cut);
    admit(socket, asking);
    const request = await requestOf(socket);
    if (request === 'tls') {
      asking.delete(socket);
      socket.setTimeout(0, cut);
      secure.emit('connection', socket);
    } else await answer(socket, request, offered, begun).catch(cut);
  });
  const begun = (socket: Socket) => {
    asking.delete(socket);
    admit(socket, downloading);
  };
  const close = front.close.bind(front);
  front.close = (closed) => {
    for (const socket of [...asking, ...downloading]) socket.destroy();
    return close(closed);
  };
  return front;
}

function admit(socket: Socket, sockets: Set<Socket>): void {
  if (socket.destroyed) return;
  sockets.add(socket);
  socket.once('close', () => sockets.delete(socket));
  if (sockets.size <= CONNECTIONS_MAX) return;
  const [oldest] = sockets;
  sockets.delete(oldest!);
  oldest!.destroy();
}

/** The first line, or as much as came of it; of TLS nothing is taken away. */
function requestOf(socket: Socket): Promise<'tls' | Buffer> {
  return new Promise((resolve) => {
    let received = Buffer.alloc(0);
    const read = () => {
      const piece: Buffer | null = socket.read();
      if (piece === null) return;
      received = Buffer.concat([received, piece]);
      const isTls = received[0] === TLS_HANDSHAKE;
      if (!isTls && !received.includes('\n') && received.length <= REQUEST_BYTES_MAX) return;
      socket.off('readable', read);
      if (isTls) socket.unshift(received);
      resolve(isTls ? 'tls' : received);
    };
    socket.on('readable', read).once('close', () => resolve(Buffer.alloc(0)));
  });
}

async function answer(
  socket: Socket,
  request: Buffer,
  offered: Offered,
  begun: (socket: Socket) => void,
): Promise<void> {
  const [, digest, invitationId, offset] = REQUEST.exec(request.toString('latin1')) ?? [];
  if (digest === undefined) return void socket.destroy();
  // To hear that the other side has closed.
  socket.on('data', () => socket.destroy());
  const path = invitationId === undefined ? offered.installer(digest) : offered.archive(digest);
  const isThere = statSync(path, { throwIfNoEntry: false }) !== undefined;
  if (invitationId !== undefined) {
    const state = isThere ? await offered.stateOf(invitationId) : 'unknown';
    if (state !== 'open') return void socket.end(`${state}\n`);
    begun(socket);
    socket.write('ok\n');
  } else if (!isThere) return void socket.end();
  await pipeline(createReadStream(path, { start: Number(offset ?? 0) }), socket);
}
