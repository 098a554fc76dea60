/** Asks a door. Nothing is sent before the door has shown the cluster's key: no name, authority or clock is relied on. */
import { once } from 'node:events';
import { request as httpRequest, type IncomingMessage } from 'node:http';
import { connect, type TLSSocket } from 'node:tls';
import { type ErrorBody, MesozooError } from '../../../protocol/core/errors.ts';
import { fingerprintOf } from '../../../runtime/net/tls/machine-key.ts';
import { hostAndPort } from '../ports.ts';
import type { DoorReplies, DoorRequest, DoorRequestName } from './door-api.ts';

export interface DoorAddress {
  readonly host: string;
  readonly port: number;
  /** As the token has it. */
  readonly key: string;
  /** PEM: the key and the certificate of this machine. */
  readonly own?: { readonly key: string; readonly cert: string };
}

const CONNECT_MS = 5_000;
const ANSWER_MS = 30_000;

/**
 * `request` is given the address of this end of the connection. Rejects with WRONG_CLUSTER_KEY, with CONNECTION_LOST
 * where there is no answer, and with the door's refusal.
 */
export async function askDoor<Name extends DoorRequestName>(
  door: DoorAddress,
  name: Name,
  request: (ownAddress: string) => DoorRequest<Name>,
  { waitMs = 0, signal }: { readonly waitMs?: number; readonly signal?: AbortSignal } = {},
): Promise<DoorReplies[Name]> {
  const where = hostAndPort(door.host, door.port);
  const socket = connect({
    host: door.host,
    port: door.port,
    ...door.own,
    // The key is compared below.
    rejectUnauthorized: false,
  });
  const giveUp = () => socket.destroy(new Error('no answer in time'));
  socket.on('error', () => undefined).setTimeout(CONNECT_MS, giveUp);
  signal?.addEventListener('abort', giveUp);
  try {
    await once(socket, 'secureConnect');
    assertKey(socket, door, where);
    socket.setTimeout(waitMs + ANSWER_MS);
    const reply = await exchange(socket, name, request(socket.localAddress ?? ''));
    if (reply.error !== undefined) throw new MesozooError(reply.error.code, reply.error.message);
    return reply as DoorReplies[Name];
  } catch (cause) {
    if (cause instanceof MesozooError) throw cause;
    const { code, message } = cause as NodeJS.ErrnoException;
    throw new MesozooError('CONNECTION_LOST', `no door answers at ${where} (${code ?? message})`, {
      cause,
    });
  } finally {
    signal?.removeEventListener('abort', giveUp);
    socket.destroy();
  }
}

function assertKey(socket: TLSSocket, door: DoorAddress, where: string): void {
  const shown = socket.getPeerX509Certificate()?.publicKey;
  if (shown !== undefined && fingerprintOf(shown).toString('base64url') === door.key) return;
  throw new MesozooError(
    'WRONG_CLUSTER_KEY',
    `${where} does not show the key of the cluster, so nothing was sent: another cluster is there, or somebody is in between`,
  );
}

async function exchange(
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
