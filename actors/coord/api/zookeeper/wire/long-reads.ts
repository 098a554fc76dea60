/** The reads whose work grows with the data. They run in steps, during which the tree is locked. */

import { costsUs, forEachInSteps, type Steps } from '#actors/coord/znodes/model/steps.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import type { Stat } from '#protocol/znodes/operations.ts';
import type { JuteReader, JuteWriter } from './jute.ts';
import { eventTypes, opcodes } from './opcodes.ts';
import { assertReadable, type ReadContext, readErrorNumber } from './reads.ts';
import { endMulti, multiHeader, writeFailure } from './replies.ts';

type LongRead = (reader: JuteReader, out: JuteWriter, context: ReadContext) => Steps<unknown>;

/** Handlers by opcode, with the same rules as in reads.ts. */
const longReads: Readonly<Record<number, LongRead>> = {
  [opcodes.getChildren]: writeChildren,
  *[opcodes.getChildren2](reader, out, context) {
    out.stat(yield* writeChildren(reader, out, context));
  },
  [opcodes.multiRead]: multiRead,
  [opcodes.setWatches]: (reader, _out, context) => setWatches(reader, context, false),
  [opcodes.setWatches2]: (reader, _out, context) => setWatches(reader, context, true),
  *[opcodes.getEphemerals](reader, out, { state, session }) {
    const prefix = reader.string();
    const matchesAll = prefix.trim() === '';
    const paths: string[] = [];
    yield* forEachInSteps(state.ephemerals(session), costsUs.text, (path) => {
      if (matchesAll || path.startsWith(prefix)) paths.push(path);
    });
    out.int(paths.length);
    yield* forEachInSteps(paths, costsUs.text, (path) => out.string(path));
  },
  *[opcodes.getAllChildrenNumber](reader, out, { state, identities }) {
    const path = reader.requiredString();
    if (!state.mayRead(path, identities)) throw new MesozooError('NO_AUTH');
    out.int(yield* state.descendantCount(path));
  },
};

export function isLongRead(type: number): boolean {
  return longReads[type] !== undefined;
}

/** Writes the complete reply, for success or failure. Nothing else may write to `out` meanwhile. */
export function* answerLongRead(
  { xid, type }: { readonly xid: number; readonly type: number },
  reader: JuteReader,
  out: JuteWriter,
  context: ReadContext,
): Steps {
  const { zxid } = context.state;
  // Events are separate frames and must come first, so `setWatches` runs before the reply is
  // started.
  const isWatchSetting = type === opcodes.setWatches || type === opcodes.setWatches2;
  try {
    if (!isWatchSetting) out.reply(xid, zxid, 0);
    yield* longReads[type]!(reader, out, context);
    if (isWatchSetting) out.reply(xid, zxid, 0);
  } catch (error) {
    if (!(error instanceof MesozooError)) throw error;
    if (!isWatchSetting) out.drop();
    out.reply(xid, zxid, readErrorNumber(error));
  }
  out.end();
}

function* writeChildren(reader: JuteReader, out: JuteWriter, context: ReadContext): Steps<Stat> {
  const { state, session, identities, watches } = context;
  const path = reader.requiredString();
  const isWatched = reader.bool();
  assertReadable(path, context);
  const stat = yield* state.writeChildren(path, identities, out);
  if (isWatched) watches.add(session, 'child', path);
  return stat;
}

/** Each read succeeds or fails on its own. */
function* multiRead(reader: JuteReader, out: JuteWriter, context: ReadContext): Steps {
  const { state, identities } = context;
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
    const path = reader.requiredString();
    // ZooKeeper ignores the watch flag too. Its clients never set it here.
    reader.bool();
    const start = out.length;
    try {
      assertReadable(path, context);
      multiHeader(out, type, false, 0);
      if (type === opcodes.getChildren) yield* state.writeChildren(path, identities, out);
      else {
        const { data, isNull, stat } = state.view(path, identities);
        out.buffer(isNull ? null : data);
        out.stat(stat);
        yield costsUs.request + data.length * costsUs.byte;
      }
    } catch (error) {
      if (!(error instanceof MesozooError)) throw error;
      // This discards the success header, and whatever else the failed read has written.
      out.length = start;
      writeFailure(out, readErrorNumber(error));
      yield costsUs.failure;
    }
  }
  endMulti(out);
}

/**
 * Re-registers a client's watches after a reconnect (ZooKeeper's DataTree.setWatches). A watch
 * whose znode has changed since the client's last zxid fires immediately, provided that the client
 * may read the znode.
 */
function* setWatches(reader: JuteReader, context: ReadContext, hasPersistent: boolean): Steps {
  const { state, session, identities, watches } = context;
  const seenZxid = reader.long();
  const data = yield* readPaths(reader);
  const exist = yield* readPaths(reader);
  const child = yield* readPaths(reader);
  const persistent = hasPersistent ? yield* readPaths(reader) : [];
  const recursive = hasPersistent ? yield* readPaths(reader) : [];
  const notify = (type: number, path: string) => {
    if (state.mayRead(path, identities)) context.notify(type, path);
  };
  const costUs = 2 * costsUs.watch;
  yield* forEachInSteps(data, costUs, (path) => {
    const stat = state.exists(path);
    if (stat === undefined) notify(eventTypes.deleted, path);
    else if (stat.mzxid > seenZxid) notify(eventTypes.dataChanged, path);
    else watches.add(session, 'data', path);
  });
  yield* forEachInSteps(exist, costUs, (path) => {
    if (state.exists(path) !== undefined) notify(eventTypes.created, path);
    else watches.add(session, 'exist', path);
  });
  yield* forEachInSteps(child, costUs, (path) => {
    const stat = state.exists(path);
    if (stat === undefined) notify(eventTypes.deleted, path);
    else if (stat.pzxid > seenZxid) notify(eventTypes.childrenChanged, path);
    else watches.add(session, 'child', path);
  });
  yield* forEachInSteps(persistent, costUs, (path) => watches.add(session, 'persistent', path));
  yield* forEachInSteps(recursive, costUs, (path) => watches.add(session, 'recursive', path));
}

function* readPaths(reader: JuteReader): Steps<string[]> {
  const paths: string[] = [];
  for (let count = reader.requiredCount(); count > 0; count--) {
    paths.push(reader.string());
    yield costsUs.text;
  }
  return paths;
}
