/** The requests that wait for the quorum, and block all later ones of their connection meanwhile. */
import { MesozooError } from '#protocol/core/errors.ts';
import type { Zxid } from '#protocol/core/ids.ts';
import { ANONYMOUS } from '../../access/identities.ts';
import { opcodes } from '../wire/opcodes.ts';
import { isDefinite, readReconfig, writeConfiguration } from '../wire/reconfig.ts';
import type { ClientConnection } from './connection.ts';
import { type QueuedRequest, readSyncPath } from './queued-request.ts';

/** Calls `answered` after writing the reply, unless the connection closes. */
export function executeBarrier(
  connection: ClientConnection,
  request: QueuedRequest,
  answered: () => void,
): void {
  if (request.type === opcodes.sync) sync(connection, request, answered);
  else if (request.type === opcodes.reconfig) reconfigure(connection, request, answered);
  else closeSession(connection, request);
}

function sync(connection: ClientConnection, request: QueuedRequest, answered: () => void): void {
  const { out, options } = connection;
  const path = readSyncPath(request.frame!);
  if (path === undefined) {
    connection.replyError(request.xid, 'MARSHALLING_ERROR');
    answered();
    return;
  }
  options.quorum.readIndex(() => {
    if (connection.state !== 'open') return;
    out.reply(request.xid, options.quorum.state().zxid, 0);
    out.string(path);
    out.end();
    answered();
  });
}

function reconfigure(
  connection: ClientConnection,
  request: QueuedRequest,
  answered: () => void,
): void {
  const { quorum, settings } = connection.options;
  try {
    const change = readReconfig(request.frame!, connection.identities, settings);
    quorum.reconfigure(change, (error) => {
      if (connection.state !== 'open') return;
      if (error !== undefined && !isDefinite(error)) {
        connection.close();
        return;
      }
      if (error !== undefined) connection.replyError(request.xid, error.code);
      else writeConfiguration(connection.out, request.xid, quorum.state());
      answered();
    });
  } catch (error) {
    if (!(error instanceof MesozooError)) throw error;
    connection.replyError(request.xid, error.code);
    answered();
  }
}

function closeSession(connection: ClientConnection, { xid }: QueuedRequest): void {
  const { quorum } = connection.options;
  const reply = (zxid: Zxid) => {
    connection.out.reply(xid, zxid, 0);
    connection.out.end();
    connection.close();
  };
  connection.state = 'closing';
  if (connection.isReadOnly) {
    reply(quorum.state().zxid);
    return;
  }
  const operation = {
    session: connection.session,
    incarnation: connection.incarnation,
    number: 0,
    identities: ANONYMOUS,
    body: { kind: 'closeSession', expired: false },
  } as const;
  connection.closeOnError(() =>
    quorum.submit(operation, (_result, zxid) => {
      if (connection.state === 'closing') reply(zxid);
    }),
  );
}
