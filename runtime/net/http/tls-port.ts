/** Serves TLS and plaintext on one HTTP port, and decides who may use plaintext. */
import type { Server } from 'node:http';
import type { Socket } from 'node:net';
import { getTcpEnds, isFromThisHost } from '../tcp-ends.ts';
import type { ConnectionLimiter } from './limits.ts';

export interface Identity {
  /** The private key and the certificate chain, in PEM. */
  readonly key: string;
  readonly cert: string;
  /** The SHA-256 digest of the certificate, as `AB:CD:…`. */
  readonly fingerprint: string;
  /** The earliest expiry in the chain, in Unix milliseconds. */
  readonly expiryMs: number;
}

export interface HttpTls {
  /** Whether plaintext from other hosts is refused. */
  readonly isRequired: boolean;
  /** A new object after each renewal. */
  readonly identity: Identity;
  close(): void;
}

/** The first byte of a TLS handshake record. */
const TLS_HANDSHAKE = 0x16;
/** The time for a handshake, or for reading a refusal. */
const TIMEOUT_MS = 30_000;

const REFUSAL_TEXT = `This port requires TLS from other hosts: use https:// instead of http://.
Unless the operator has installed another certificate, the CA is tls/https-ca.pem in the data directory (for agents, tls/agents-ca.pem).
For clients without TLS, start the server with MESOZOO_HTTP_TLS=optional.
`;
/** Not a redirect, with which a client would keep sending its password in plaintext unnoticed. */
const REFUSAL = [
  'HTTP/1.1 400 Bad Request',
  'Content-Type: text/plain',
  `Content-Length: ${REFUSAL_TEXT.length}`,
  'Connection: close',
  '',
  REFUSAL_TEXT,
].join('\r\n');

/**
 * From now on, the server's existing `connection` listeners receive only established TLS
 * connections and permitted plaintext ones. Until then a connection counts against `limiter`.
 * Returns a function that closes those pending connections.
 */
export function acceptTls(server: Server, tls: HttpTls, limiter?: ConnectionLimiter): () => void {
  const listeners = server.listeners('connection');
  /** By endpoints, which a TLS socket shares with the socket that it wraps. */
  const pending = new Map<string, Socket>();
  const release = (socket: Socket) => {
    limiter?.remove(socket);
    if (pending.get(formatEnds(socket)) === socket) pending.delete(formatEnds(socket));
  };
  const serve = (socket: Socket) => {
    release(pending.get(formatEnds(socket)) ?? socket);
    for (const listener of listeners) listener.call(server, socket);
  };
  let { identity } = tls;
  // Loaded here, because a process that listens only on loopback does not need it.
  const secure = process
    .getBuiltinModule('node:tls')
    .createServer({ ...identity, handshakeTimeout: TIMEOUT_MS }, serve)
    .on('tlsClientError', (_, socket) => socket.destroy());
  server.removeAllListeners('connection').on('connection', (socket: Socket) => {
    const destroy = () => socket.destroy();
    pending.set(formatEnds(socket), socket);
    limiter?.admit(socket);
    socket
      .on('error', destroy)
      .on('end', destroy)
      .on('close', () => release(socket));
    socket.once('data', (first: Buffer) => {
      const isTls = first[0] === TLS_HANDSHAKE;
      if (!isTls && tls.isRequired && !isFromThisHost(getTcpEnds(socket)))
        return void socket.setTimeout(TIMEOUT_MS, destroy).end(REFUSAL);
      socket.off('end', destroy).pause().unshift(first);
      if (!isTls) return serve(socket.resume());
      if (identity !== tls.identity) secure.setSecureContext(tls.identity);
      identity = tls.identity;
      // Otherwise a client that leaves during the handshake would hold its socket until the timeout.
      socket.allowHalfOpen = false;
      secure.emit('connection', socket);
    });
  });
  return () => {
    for (const socket of pending.values()) socket.destroy();
  };
}

function formatEnds(socket: Socket): string {
  return Object.values(getTcpEnds(socket)).join();
}
