/** Serves read-only requests from this coord's local state. */
import { errorCatalogue, MesozooError } from '../../../../../protocol/core/errors.ts';
import type { SessionId } from '../../../../../protocol/core/ids.ts';
import type { Identity } from '../../../../../protocol/znodes/operations.ts';
import type { WatchTable, ZnodeState } from '../../../znodes/model/contract.ts';
import type { JuteReader, JuteWriter } from './jute.ts';
import { eventTypes, opcodes, specialXids } from './opcodes.ts';
import { endMulti, errorNumber, multiHeader, writeFailure } from './replies.ts';

export interface ReadContext {
  readonly state: ZnodeState;
  readonly session: SessionId;
  readonly identities: readonly Identity[];
  readonly isWithheld: (path: string, access: 'read') => boolean;
  readonly watches: WatchTable;
  /** Sends an event for an earlier change, ahead of the current reply. */
  readonly notify: (type: number, path: string) => void;
}

const ALL = Number.MAX_SAFE_INTEGER;

type Read = (reader: JuteReader, out: JuteWriter, context: ReadContext) => void;

/**
 * Handlers by opcode. Each parses its request and writes the reply body. If it throws a
 * MesozooError, its output is discarded. `setWatches` runs before its reply is started, because its
 * events must precede the reply.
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
    if (isWatched) context.watches.add(context.session, stat ? 'data' : 'exist', path);
    if (stat === undefined) throw new MesozooError('NO_NODE');
    out.stat(stat);
  },
  [opcodes.getChildren]: (reader, out, context) => {
    out.strings(children(reader, context).names);
  },
  [opcodes.getChildren2]: (reader, out, context) => {
    const { names, stat } = children(reader, context);
    out.strings(names);
    out.stat(stat);
  },
  [opcodes.getAcl]: (reader, out, context) => {
    const path = reader.requiredString();
    assertReadable(path, context);
    const { acl, stat } = context.state.acl(path, context.identities);
    out.acl(acl);
    out.stat(stat);
  },
  [opcodes.multiRead]: multiRead,
  [opcodes.setWatches]: (reader, _out, context) => setWatches(reader, context, false),
  [opcodes.setWatches2]: (reader, _out, context) => setWatches(reader, context, true),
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
  [opcodes.getEphemerals]: (reader, out, { state, session }) => {
    const prefix = reader.string();
    out.strings(
      state.ephemerals(session).filter((path) => prefix.trim() === '' || path.startsWith(prefix)),
    );
  },
  [opcodes.getAllChildrenNumber]: (reader, out, { state, identities }) => {
    const path = reader.requiredString();
    if (!state.mayRead(path, identities)) throw new MesozooError('NO_AUTH');
    out.int(state.descendantCount(path));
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
  // Events are separate frames and must come first, so `setWatches` runs before the reply is
  // started.
  const isWatchSetting = type === opcodes.setWatches || type === opcodes.setWatches2;
  try {
    if (isWatchSetting) reads[type]!(reader, out, context);
    out.reply(xid, zxid, 0);
    if (!isWatchSetting) reads[type]!(reader, out, context);
    out.end();
  } catch (error) {
    if (!(error instanceof MesozooError)) throw error;
    if (!isWatchSetting) out.drop();
    out.reply(xid, zxid, readErrorNumber(error));
    out.end();
  }
}

/** For a read, an invalid path is NO_NODE: ZooKeeper looks it up without validating it. */
function readErrorNumber({ code }: MesozooError): number {
  return errorNumber(code === 'BAD_PATH' ? 'NO_NODE' : code);
}

function assertReadable(path: string, { isWithheld }: ReadContext): void {
  if (isWithheld(path, 'read')) throw new MesozooError('NO_AUTH');
}

function children(reader: JuteReader, context: ReadContext): ReturnType<ZnodeState['children']> {
  const { state, session, identities, watches } = context;
  const path = reader.requiredString();
  const isWatched = reader.bool();
  assertReadable(path, context);
  const found = state.children(path, identities, undefined, ALL);
  if (isWatched) watches.add(session, 'child', path);
  return found;
}

/** Handles `multiRead`. Each read succeeds or fails on its own. */
function multiRead(reader: JuteReader, out: JuteWriter, context: ReadContext): void {
  for (;;) {
    const type = reader.int();
    const done = reader.bool();
    reader.int();
    if (done) break;
    if (type !== opcodes.getData && type !== opcodes.getChildren)
      throw new MesozooError(
        'MARSHALLING_ERROR',
        `operation type ${type} is not allowed in a multiRead`,
      );
    const start = out.length;
    try {
      multiHeader(out, type, false, 0);
      multiReadOne(type, reader, out, context);
    } catch (error) {
      if (!(error instanceof MesozooError) || error.code === 'MARSHALLING_ERROR') throw error;
      out.length = start;
      writeFailure(out, readErrorNumber(error));
    }
  }
  endMulti(out);
}

/** Ignores the watch flag, as ZooKeeper does. Its clients never set it here. */
function multiReadOne(
  type: number,
  reader: JuteReader,
  out: JuteWriter,
  context: ReadContext,
): void {
  const path = reader.requiredString();
  reader.bool();
  assertReadable(path, context);
  if (type === opcodes.getData) {
    const { data, isNull, stat } = context.state.view(path, context.identities);
    out.buffer(isNull ? null : data);
    out.stat(stat);
  } else {
    out.strings(context.state.children(path, context.identities, undefined, ALL).names);
  }
}

/**
 * Re-registers a client's watches after a reconnect (ZooKeeper's DataTree.setWatches). A watch
 * whose znode has changed since the client's last zxid fires immediately, provided that the client
 * may read the znode.
 */
function setWatches(reader: JuteReader, context: ReadContext, hasPersistent: boolean): void {
  const { state, session, identities, watches } = context;
  const seenZxid = reader.long();
  const paths = () => reader.strings();
  const [data, exist, child] = [paths(), paths(), paths()];
  const [persistent, recursive] = hasPersistent ? [paths(), paths()] : [[], []];
  const notify = (type: number, path: string) => {
    if (state.mayRead(path, identities)) context.notify(type, path);
  };
  for (const path of data) {
    const stat = state.exists(path);
    if (stat === undefined) notify(eventTypes.deleted, path);
    else if (stat.mzxid > seenZxid) notify(eventTypes.dataChanged, path);
    else watches.add(session, 'data', path);
  }
  for (const path of exist) {
    if (state.exists(path) !== undefined) notify(eventTypes.created, path);
    else watches.add(session, 'exist', path);
  }
  for (const path of child) {
    const stat = state.exists(path);
    if (stat === undefined) notify(eventTypes.deleted, path);
    else if (stat.pzxid > seenZxid) notify(eventTypes.childrenChanged, path);
    else watches.add(session, 'child', path);
  }
  for (const path of persistent) watches.add(session, 'persistent', path);
  for (const path of recursive) watches.add(session, 'recursive', path);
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
