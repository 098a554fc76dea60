/**
 * Implements the `Tcp` port with Node's sockets. A failure closes the connection, and is reported
 * as one `closed` call.
 */
import { createServer, type Server, type Socket } from 'node:net';
import { createServer as createTlsServer, type TLSSocket } from 'node:tls';
import type {
  Logger,
  Tcp,
  TcpAddress,
  TcpConnection,
  TcpEnds,
  TcpHandlers,
} from '#actors/ports/actor.ts';
import { assert } from '#protocol/core/errors.ts';
import { limits } from '#protocol/core/limits.ts';
import { openFilesMax } from '../process/process-info.ts';
import { getTcpEnds } from './tcp-ends.ts';
import type { ClientTls } from './tls/client-tls.ts';
import { formatSubjectName } from './tls/subject-name.ts';

export interface TcpOptions {
  /** Required for addresses with TLS. */
  readonly tls?: ClientTls | undefined;
  /** Logs failed TLS handshakes, and that connections are refused. */
  readonly log: Logger;
  /** The limit on the process's descriptors, or 0 for none. Defaults to its `ulimit -n`. */
  readonly descriptorsMax?: number;
}

/** A client that takes longer to complete the handshake is disconnected. */
const HANDSHAKE_TIMEOUT_MS = 10_000;
/** For the process's own files, and its connections to NATS. */
const OWN_DESCRIPTORS = 256;

/**
 * Returns how many connections all listeners may have together. Anybody can connect, and a coord
 * that cannot open its next log file stops, and the scheduler with it. So we leave the descriptors
 * that HTTP may take (http/http.ts), and those for the process's own work.
 */
function getConnectionsMax(descriptorsMax: number): number {
  if (descriptorsMax === 0) return Number.POSITIVE_INFINITY;
  const forHttp = Math.min(limits.httpConnections, descriptorsMax / 2);
  return Math.floor(descriptorsMax - forHttp - Math.min(OWN_DESCRIPTORS, descriptorsMax / 4));
}

export function openTcp(options: TcpOptions): Tcp & { close(): void } {
  const { tls, log, descriptorsMax = openFilesMax() } = options;
  const connectionsMax = getConnectionsMax(descriptorsMax);
  let connections = 0;
  let hasWarned = false;
  const sockets = new Set<Socket>();
  const closers = new Set<() => void>();
  const track = (socket: Socket) => {
    sockets.add(socket);
    socket.once('close', () => sockets.delete(socket));
  };
  /** Counts a new connection, or closes it and returns false. */
  const admit = (socket: Socket) => {
    if (connections >= connectionsMax) {
      if (!hasWarned)
        log.warn('refusing connections: close some, or raise "ulimit -n"', { connectionsMax });
      hasWarned = true;
      socket.destroy();
      return false;
    }
    connections += 1;
    socket.once('close', () => {
      connections -= 1;
      if (connections < connectionsMax / 2) hasWarned = false;
    });
    track(socket);
    return true;
  };
  return {
    listen(address, accept, failed) {
      const { host, port, backlog } = address;
      const accepted = (socket: Socket, subject?: string) =>
        attachHandlers(socket, accept(new SocketConnection(socket, subject)));
      const secure =
        address.tls === undefined
          ? undefined
          : createSecureServer(address, tls, log, track, accepted);
      const server = createServer({ noDelay: true, keepAlive: true }, (socket) => {
        if (!admit(socket)) return;
        if (secure === undefined) accepted(socket);
        else if (address.tls === 'offered') detectTls(socket, tls as ClientTls, secure, accepted);
        else secure.emit('connection', socket);
      });
      server.on('error', (error) => failed(error.message));
      server.listen({ port, host, backlog });
      const close = () => {
        closers.delete(close);
        server.close();
        // The secure server does not listen itself, but it must still unsubscribe from key renewals.
        secure?.close();
      };
      closers.add(close);
      return { close };
    },
    /** Closes all listeners and connections when the process shuts down. */
    close() {
      for (const close of closers) close();
      for (const socket of sockets) socket.destroy();
    },
  };
}

function createSecureServer(
  { host, port }: TcpAddress,
  tls: ClientTls | undefined,
  log: Logger,
  track: (socket: Socket) => void,
  accepted: (socket: Socket, subject: string | undefined) => void,
): Server {
  assert(tls !== undefined, `no TLS keys are configured for ${host}:${port}`);
  const handshakeTimeout = HANDSHAKE_TIMEOUT_MS;
  const server = createTlsServer({
    ...tls.options,
    noDelay: true,
    keepAlive: true,
    handshakeTimeout,
  });
  const unsubscribe = tls.onRenewal((options) => server.setSecureContext(options));
  server.once('close', unsubscribe);
  const refused = (socket: Socket, reason: string) => {
    const { remoteAddress: address } = socket;
    log.info('TLS refused', { address, port, reason });
  };
  server.on('tlsClientError', (error, socket) => {
    // For an untrusted certificate the error only says that the connection closed; the socket has
    // the cause.
    const { authorizationError } = socket as {
      readonly authorizationError?: Error | string | null;
    };
    refused(socket, String(authorizationError ?? error.message));
  });
  server.on('secureConnection', (socket) => {
    track(socket);
    const verdict = verifyClientCertificate(socket, tls);
    if ('refused' in verdict) {
      refused(socket, verdict.refused);
      socket.destroy();
    } else accepted(socket, verdict.subject);
  });
  return server;
}

/**
 * With optional client authentication the handshake succeeds even for an invalid certificate, so it
 * is checked here, as is the client's address.
 */
function verifyClientCertificate(
  socket: TLSSocket,
  { options, verifiesAddress }: ClientTls,
): { readonly subject: string | undefined } | { readonly refused: string } {
  const certificate = socket.getPeerX509Certificate();
  if (options.requestCert !== true || certificate === undefined) return { subject: undefined };
  if (!socket.authorized) return { refused: String(socket.authorizationError) };
  const address = getTcpEnds(socket).peerAddress;
  if (verifiesAddress && certificate.checkIP(address) === undefined)
    return { refused: `the client certificate is not valid for the address ${address}` };
  try {
    return { subject: formatSubjectName(certificate.raw) };
  } catch (error) {
    return {
      refused: `the client certificate's subject is not readable: ${(error as Error).message}`,
    };
  }
}

/**
 * The first byte of a TLS handshake record. The first byte of a ZooKeeper frame's length is far
 * lower.
 */
const TLS_HANDSHAKE = 0x16;

/**
 * Peeks at the first byte, and hands TLS connections to the secure server (ZooKeeper's port
 * unification).
 */
function detectTls(
  socket: Socket,
  { detectionTimeoutMs }: ClientTls,
  secure: Server,
  accepted: (socket: Socket) => void,
): void {
  const abort = () => socket.destroy();
  socket.setTimeout(detectionTimeoutMs, abort);
  socket.once('error', abort);
  socket.once('readable', () => {
    const first = socket.read(1) as Buffer | null;
    socket.setTimeout(0).off('timeout', abort).off('error', abort);
    // The client has closed the connection without sending a byte.
    if (first === null) {
      socket.destroy();
      return;
    }
    socket.unshift(first);
    if (first[0] === TLS_HANDSHAKE) secure.emit('connection', socket);
    else accepted(socket);
  });
}

class SocketConnection implements TcpConnection {
  readonly remoteAddress: string;
  readonly remotePort: number;
  readonly ends: TcpEnds;
  readonly isSecure: boolean;
  readonly subject: string | undefined;
  private readonly socket: Socket;

  constructor(socket: Socket, subject: string | undefined) {
    this.ends = getTcpEnds(socket);
    this.remoteAddress = this.ends.peerAddress;
    this.remotePort = this.ends.peerPort;
    this.isSecure = 'encrypted' in socket;
    this.subject = subject;
    this.socket = socket;
  }

  get waitingBytes(): number {
    return this.socket.writableLength;
  }

  write(bytes: Uint8Array): void {
    if (this.socket.writable) this.socket.write(bytes);
  }

  pause(): void {
    this.socket.pause();
  }

  resume(): void {
    this.socket.resume();
  }

  allowHalfOpen(): void {
    this.socket.allowHalfOpen = true;
  }

  end(): void {
    this.socket.destroySoon();
  }

  destroy(): void {
    this.socket.destroy();
  }
}

function attachHandlers(socket: Socket, handlers: TcpHandlers): void {
  socket.on('data', (bytes) => handlers.data(bytes as Buffer));
  socket.on('drain', () => handlers.drained());
  // A 'close' event follows, which is all the owner needs.
  socket.on('error', () => undefined);
  socket.on('close', () => handlers.closed());
}
