/**
 * Sends one request to a join server. The server is authenticated by public key pinning before
 * anything is sent, so no host name, CA or clock has to be trusted.
 */
import { once } from 'node:events';
import { request as httpRequest, type IncomingMessage } from 'node:http';
import { connect, type TLSSocket } from 'node:tls';
import { type ErrorBody, MesozooError } from '#protocol/core/errors.ts';
import { decodePublicKey, fingerprintKey } from '#runtime/net/tls/host-key.ts';
import { formatHostPort } from '../model/ports.ts';
import type { JoinApiMethod, JoinApiReplies, JoinApiRequest } from './api.ts';

export interface JoinServerAddress {
  readonly host: string;
  readonly port: number;
  /** The fingerprint of the server's key, as in the join token. */
  readonly key: string;
  /** This host's private key and certificate, in PEM. */
  readonly clientCertificate?: { readonly key: string; readonly cert: string };
}

interface CallOptions {
  readonly waitMs?: number;
  readonly signal?: AbortSignal;
  readonly localAddress?: string | undefined;
}

/** A join server presents its host's own key, which no other host has and no rotation changes. */
export function fingerprintServer({ publicKey }: { readonly publicKey: string }): string {
  return fingerprintKey(decodePublicKey(publicKey)).toString('base64url');
}

const CONNECT_MS = 5_000;
const REPLY_TIMEOUT_MS = 30_000;

/**
 * `request` receives the local address of the connection. Rejects with WRONG_CLUSTER_KEY, with
 * CONNECTION_LOST if the server does not respond, or with the server's error.
 */
export async function callJoinServer<Name extends JoinApiMethod>(
  server: JoinServerAddress,
  name: Name,
  request: (localAddress: string) => JoinApiRequest<Name>,
  { waitMs = 0, signal, localAddress }: CallOptions = {},
): Promise<JoinApiReplies[Name]> {
  const address = formatHostPort(server.host, server.port);
  const socket = connect({
    host: server.host,
    port: server.port,
    ...(localAddress && { localAddress }),
    ...server.clientCertificate,
    // `assertKey` checks the pinned key instead.
    rejectUnauthorized: false,
  });
  const abort = () => socket.destroy(new Error('timed out'));
  // The awaited steps below report errors. This listener keeps one that comes after them from
  // crashing the process.
  socket.on('error', () => undefined).setTimeout(CONNECT_MS, abort);
  signal?.addEventListener('abort', abort);
  try {
    await once(socket, 'secureConnect');
    assertKey(socket, server, address);
    socket.setTimeout(waitMs + REPLY_TIMEOUT_MS);
    const reply = await postJson(socket, name, request(socket.localAddress ?? ''));
    if (reply.error !== undefined) throw MesozooError.fromBody(reply.error);
    return reply as JoinApiReplies[Name];
  } catch (cause) {
    if (cause instanceof MesozooError) throw cause;
    const { code, message } = cause as NodeJS.ErrnoException;
    throw new MesozooError(
      'CONNECTION_LOST',
      `no join server responds at ${address} (${code ?? message})`,
      {
        cause,
      },
    );
  } finally {
    signal?.removeEventListener('abort', abort);
    socket.destroy();
  }
}

function assertKey(socket: TLSSocket, server: JoinServerAddress, address: string): void {
  const presented = socket.getPeerX509Certificate()?.publicKey;
  if (presented !== undefined && fingerprintKey(presented).toString('base64url') === server.key)
    return;
  throw new MesozooError(
    'WRONG_CLUSTER_KEY',
    `the key of the server at ${address} does not match the join token; no credentials were sent. It belongs to another cluster, or the connection is being intercepted`,
  );
}

async function postJson(
  socket: TLSSocket,
  name: string,
  body: object,
): Promise<{ readonly error?: ErrorBody }> {
  const response = await new Promise<IncomingMessage>((resolve, reject) =>
    httpRequest({ method: 'POST', path: `/${name}`, createConnection: () => socket }, resolve)
      .on('error', reject)
      .end(JSON.stringify(body)),
  );
  return JSON.parse(Buffer.concat(await response.toArray()).toString());
}
