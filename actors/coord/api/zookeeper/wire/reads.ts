/** Serves read-only requests from this coord's local state. The long ones are in long-reads.ts. */

import type { WatchTable, ZnodeState } from '#actors/coord/znodes/model/contract.ts';
import { errorCatalogue, MesozooError } from '#protocol/core/errors.ts';
import type { SessionId } from '#protocol/core/ids.ts';
import type { Identity } from '#protocol/znodes/operations.ts';
import type { JuteReader, JuteWriter } from './jute.ts';
import { opcodes, specialXids } from './opcodes.ts';
import { errorNumber } from './replies.ts';

export interface ReadContext {
  readonly state: ZnodeState;
  readonly session: SessionId;
  readonly identities: readonly Identity[];
  /**
   * Whether the path is denied whatever its ACL says. If NATS requires credentials, this keeps the
   * system's znodes from ZooKeeper clients that have none.
   */
  readonly isWithheld: (path: string, access: 'read') => boolean;
  readonly watches: WatchTable;
  /** Sends an event for an earlier change, ahead of the current reply. */
  readonly notify: (type: number, path: string) => void;
}

type Read = (reader: JuteReader, out: JuteWriter, context: ReadContext) => void;

/**
 * Handlers by opcode. Each parses its request and writes the reply body. If it throws a
 * MesozooError, its output is discarded.
 */
const reads: Readonly<Record<number, Read>> = {
  [opcodes.getData]: (reader, out, context) => {
    const path = reader.path(context.state.paths);
    const isWatched = reader.bool();
    assertReadable(path, context);
    const { data, isNull, stat } = context.state.view(path, context.identities);
    if (isWatched) context.watches.add(context.session, 'data', path);
    out.buffer(isNull ? null : data);
    out.stat(stat);
  },
  [opcodes.exists]: (reader, out, context) => {
    const path = reader.path(context.state.paths);
    const isWatched = reader.bool();
    // `exists` is the only read for which ZooKeeper rejects a null character. The others return
    // NO_NODE.
    if (path.includes('\0')) throw new MesozooError('BAD_REQUEST');
    const stat = context.state.stat(path, context.identities);
    // The watch is set even if the znode is missing: that is how a client waits for its creation.
    if (isWatched) context.watches.add(context.session, stat ? 'data' : 'exist', path);
    if (stat === undefined) throw new MesozooError('NO_NODE');
    out.stat(stat);
  },
  [opcodes.getAcl]: (reader, out, context) => {
    const path = reader.requiredString();
    assertReadable(path, context);
    const { acl, stat } = context.state.acl(path, context.identities);
    out.acl(acl);
    out.stat(stat);
  },
  [opcodes.addWatch]: (reader, out, context) => {
    const path = reader.string();
    const mode = reader.int();
    const kind = addModes[mode];
    if (kind === undefined)
      throw new MesozooError('MARSHALLING_ERROR', `invalid watch mode ${mode}`);
    context.watches.add(context.session, kind, path);
    out.int(0);
  },
  [opcodes.checkWatches]: (reader, _out, { watches, session }) => {
    const { path, kind } = readWatcher(reader, reader.string());
    if (!watches.has(session, kind, path)) throw noWatcher();
  },
  [opcodes.removeWatches]: (reader, _out, { watches, session }) => {
    const { path, kind } = readWatcher(reader, reader.string());
    if (!watches.remove(session, kind, path)) throw noWatcher();
  },
  [opcodes.whoAmI]: (_reader, out, { identities }) => {
    out.vector(identities, ({ scheme, id }) => {
      out.string(scheme);
      const colon = scheme === 'digest' ? id.indexOf(':') : -1;
      out.string(colon < 0 ? id : id.slice(0, colon));
    });
  },
  [opcodes.ping]: () => undefined,
};

export function isRead(type: number): boolean {
  return reads[type] !== undefined;
}

/** Writes the complete reply, for success or failure. */
export function answerRead(
  request: { readonly xid: number; readonly type: number },
  reader: JuteReader,
  out: JuteWriter,
  context: ReadContext,
): void {
  const { type } = request;
  const xid = type === opcodes.ping ? specialXids.ping : request.xid;
  const { zxid } = context.state;
  try {
    out.reply(xid, zxid, 0);
    reads[type]!(reader, out, context);
    out.end();
  } catch (error) {
    if (!(error instanceof MesozooError)) throw error;
    out.drop();
    out.reply(xid, zxid, readErrorNumber(error));
    out.end();
  }
}

/** For a read, an invalid path is NO_NODE: ZooKeeper looks it up without validating it. */
export function readErrorNumber({ code }: MesozooError): number {
  return errorNumber(code === 'BAD_PATH' ? 'NO_NODE' : code);
}

export function assertReadable(path: string, { isWithheld }: ReadContext): void {
  if (isWithheld(path, 'read')) throw new MesozooError('NO_AUTH');
}

const addModes = ['persistent', 'recursive'] as const;

/** Watcher.WatcherType. */
const watcherTypes = {
  1: 'child',
  2: 'data',
  3: 'any',
  4: 'persistent',
  5: 'recursive',
} as const;

function readWatcher(
  reader: JuteReader,
  path: string,
): {
  readonly path: string;
  readonly kind: (typeof watcherTypes)[keyof typeof watcherTypes];
} {
  const type = reader.int();
  const kind = (watcherTypes as Record<number, (typeof watcherTypes)[1 | 2 | 3 | 4 | 5]>)[type];
  if (kind === undefined)
    throw new MesozooError('MARSHALLING_ERROR', `invalid watcher type ${type}`);
  return { path, kind };
}

function noWatcher(): MesozooError {
  return new MesozooError('NO_WATCHER', errorCatalogue.NO_WATCHER.meaning);
}
