/**
 * Shares the join server's port between TLS and a plaintext download protocol for hosts that have
 * only bash. A request is one line. `install DIGEST` returns an installer. `install DIGEST
 * INVITATION OFFSET` returns a status line (`ok`, or the state of an unusable invitation) followed
 * by the archive from that offset.
 */
import { createReadStream, statSync } from 'node:fs';
import { createServer, type Server, type Socket } from 'node:net';
import { pipeline } from 'node:stream/promises';

export type InvitationState = 'open' | 'used' | 'expired' | 'unknown';

export interface Downloads {
  /** These two return the path for a digest; the file may not exist. */
  installerPath(digest: string): string;
  archivePath(digest: string): string;
  getInvitationState(invitationId: string): Promise<InvitationState>;
}

const REQUEST = /^install ([0-9a-f]{64})(?: ([\w.:-]{1,100}) (\d{1,12}))?\n$/;
const REQUEST_BYTES_MAX = 200;
/** The first byte of every TLS connection. */
const TLS_HANDSHAKE = 0x16;
const IDLE_TIMEOUT_MS = 30_000;
/**
 * The limit on pending connections and, separately, on downloads. A further one evicts the oldest,
 * whose client resumes later.
 */
export const CONNECTIONS_MAX = 256;

/**
 * Creates the listening server. TLS connections are handed to `secure`; `close` destroys all
 * others.
 */
export function createMultiplexer(secure: Server, downloads: Downloads): Server {
  const [pending, downloading] = [new Set<Socket>(), new Set<Socket>()];
  const server = createServer(async (socket) => {
    const destroy = () => socket.destroy();
    socket.on('error', destroy).setTimeout(IDLE_TIMEOUT_MS, destroy);
    admit(socket, pending);
    const request = await readRequest(socket);
    if (request === 'tls') {
      pending.delete(socket);
      socket.setTimeout(0, destroy);
      secure.emit('connection', socket);
    } else await serveDownload(socket, request, downloads, onDownloadStart).catch(destroy);
  });
  const onDownloadStart = (socket: Socket) => {
    pending.delete(socket);
    admit(socket, downloading);
  };
  const close = server.close.bind(server);
  server.close = (closed) => {
    for (const socket of [...pending, ...downloading]) socket.destroy();
    return close(closed);
  };
  return server;
}

function admit(socket: Socket, sockets: Set<Socket>): void {
  // The client may have disconnected while we looked up its invitation.
  if (socket.destroyed) return;
  sockets.add(socket);
  socket.once('close', () => sockets.delete(socket));
  if (sockets.size <= CONNECTIONS_MAX) return;
  const [oldest] = sockets;
  sockets.delete(oldest!);
  oldest!.destroy();
}

/**
 * Reads the request line, or whatever part of it arrives. For a TLS connection, the bytes are put
 * back.
 */
function readRequest(socket: Socket): Promise<'tls' | Buffer> {
  return new Promise((resolve) => {
    let received = Buffer.alloc(0);
    const read = () => {
      const chunk: Buffer | null = socket.read();
      if (chunk === null) return;
      received = Buffer.concat([received, chunk]);
      const isTls = received[0] === TLS_HANDSHAKE;
      if (!isTls && !received.includes('\n') && received.length <= REQUEST_BYTES_MAX) return;
      socket.off('readable', read);
      if (isTls) socket.unshift(received);
      resolve(isTls ? 'tls' : received);
    };
    socket.on('readable', read).once('close', () => resolve(Buffer.alloc(0)));
  });
}

async function serveDownload(
  socket: Socket,
  request: Buffer,
  downloads: Downloads,
  onDownloadStart: (socket: Socket) => void,
): Promise<void> {
  const [, digest, invitationId, offset] = REQUEST.exec(request.toString('latin1')) ?? [];
  if (digest === undefined) return void socket.destroy();
  // Keep reading, in order to notice when the client disconnects.
  socket.on('data', () => socket.destroy());
  const path =
    invitationId === undefined ? downloads.installerPath(digest) : downloads.archivePath(digest);
  const exists = statSync(path, { throwIfNoEntry: false }) !== undefined;
  if (invitationId !== undefined) {
    const state = exists ? await downloads.getInvitationState(invitationId) : 'unknown';
    if (state !== 'open') return void socket.end(`${state}\n`);
    onDownloadStart(socket);
    socket.write('ok\n');
  } else if (!exists) return void socket.end();
  await pipeline(createReadStream(path, { start: Number(offset ?? 0) }), socket);
}
