/** Encodes the history's requests in ZooKeeper's protocol, and decodes their replies. */
import { header } from '#actors/coord/api/zookeeper/testing/frames.ts';
import { JuteReader, type JuteWriter } from '#actors/coord/api/zookeeper/wire/jute.ts';
import { createFlags, opcodes } from '#actors/coord/api/zookeeper/wire/opcodes.ts';
import { ByteView } from '#actors/coord/codec/byte-view.ts';
import { toModelData } from '#actors/coord/znodes/testing/naive-tree.ts';
import type { WriteOperation } from '#protocol/znodes/operations.ts';
import type { StatBody } from '#protocol/znodes/znode-api.ts';
import type { NodeValue, Reply, Request, WatchEvent } from '../../records/znode-history.ts';

const HEADER_BYTES = 16;
const EVENT_TYPES = ['created', 'deleted', 'dataChanged', 'childrenChanged'] as const;
const WATCHER_TYPES = { child: 1, data: 2, persistent: 4, recursive: 5 } as const;
/** KeeperException.Code, negated. */
const ERRORS: Readonly<Record<number, string>> = {
  // BadArguments, which a valid request gets only if it is too large for the cluster version.
  8: 'PAYLOAD_TOO_LARGE',
  101: 'NO_NODE',
  102: 'NO_AUTH',
  103: 'BAD_VERSION',
  108: 'NO_CHILDREN_FOR_EPHEMERALS',
  110: 'NODE_EXISTS',
  111: 'NOT_EMPTY',
  112: 'SESSION_EXPIRED',
  118: 'SESSION_MOVED',
  121: 'NO_WATCHER',
};

const opcodesByKind: Readonly<Record<string, number>> = {
  ...opcodes,
  create: opcodes.create2,
  set: opcodes.setData,
  get: opcodes.getData,
  children: opcodes.getChildren2,
  acl: opcodes.getAcl,
  count: opcodes.getAllChildrenNumber,
  ephemerals: opcodes.getEphemerals,
  bulk: opcodes.multiRead,
  setWatches: opcodes.setWatches2,
  close: opcodes.closeSession,
};

export function getOpcode(request: Request | WriteOperation): number {
  if (request.kind === 'write') return getOpcode(request.body);
  if (request.kind === 'create' && request.container) return opcodes.createContainer;
  if (request.kind === 'create' && request.ttlMs !== undefined) return opcodes.createTtl;
  return opcodesByKind[request.kind]!;
}

export function writeBody(out: JuteWriter, request: Request | WriteOperation): void {
  if ('path' in request) out.string(request.path);
  if ('data' in request) out.buffer(request.data);
  if ('acl' in request) out.acl(request.acl);
  switch (request.kind) {
    case 'write':
      writeBody(out, request.body);
      break;
    case 'create':
      out.int(getCreateFlags(request));
      if (request.ttlMs !== undefined) out.long(request.ttlMs);
      break;
    case 'set':
    case 'delete':
    case 'check':
      out.int(request.version);
      break;
    case 'setAcl':
      out.int(request.aversion);
      break;
    case 'multi':
      writeMulti(out, request.operations);
      break;
    case 'bulk':
      writeMulti(
        out,
        request.paths.map((path) => ({ kind: 'get', path })),
      );
      break;
    case 'get':
    case 'exists':
    case 'children':
      out.bool(request.watch === true);
      break;
    case 'addWatch':
      out.int(request.watchKind === 'persistent' ? 0 : 1);
      break;
    case 'removeWatches':
    case 'checkWatches':
      out.int(WATCHER_TYPES[request.watchKind]);
      break;
    case 'setWatches':
      out.long(request.seenZxid);
      for (const kind of ['data', 'exist', 'child', 'persistent', 'recursive'] as const)
        out.strings(request.paths[kind]);
      break;
    case 'reconfig':
      out.string(request.joining);
      out.string(request.leaving);
      out.buffer(null);
      out.long(request.version);
      break;
    default:
  }
}

function getCreateFlags(create: Extract<WriteOperation, { kind: 'create' }>): number {
  const { container, ttlMs, sequential, ephemeral } = create;
  if (container) return createFlags.container;
  if (ttlMs !== undefined) return sequential ? createFlags.sequentialTtl : createFlags.ttl;
  return (ephemeral ? createFlags.ephemeral : 0) | (sequential ? createFlags.sequential : 0);
}

function writeMulti(out: JuteWriter, requests: readonly (Request | WriteOperation)[]): void {
  const writeHeader = (type: number) => {
    out.int(type);
    out.bool(type === opcodes.error);
    out.int(-1);
  };
  for (const request of requests) {
    writeHeader(getOpcode(request));
    writeBody(out, request);
  }
  writeHeader(opcodes.error);
}

export function readEvent(frame: Buffer): WatchEvent {
  const reader = new JuteReader(new ByteView(frame), HEADER_BYTES);
  const type = EVENT_TYPES[reader.int() - 1]!;
  reader.int();
  return { type, path: reader.string(), zxid: header(frame).zxid };
}

export function readReply(opcode: number, frame: Buffer): Reply {
  const { zxid, error: number } = header(frame);
  const error = toError(number);
  if (opcode === opcodes.exists && error === 'NO_NODE') return { zxid, values: [{}] };
  if (error !== undefined) return { zxid, error };
  const reader = new JuteReader(new ByteView(frame), HEADER_BYTES);
  if (opcode === opcodes.multi || opcode === opcodes.multiRead)
    return { zxid, ...readMulti(reader, opcode === opcodes.multiRead) };
  return { zxid, values: readValues(reader, opcode) };
}

/** A `multiRead` gets the form of `get.bulk` over NATS. */
function readMulti(reader: JuteReader, isRead: boolean): Reply {
  const values: NodeValue[] = [];
  for (;;) {
    const [opcode, isDone] = [reader.int(), reader.bool(), reader.int()];
    if (isDone) return { values };
    const error = opcode === opcodes.error ? toError(reader.int()) : undefined;
    if (isRead && error === 'NO_NODE') values.push({});
    else if (error !== undefined) return { error };
    for (const value of readValues(reader, opcode))
      values.push(isRead ? { data: value.data } : value);
  }
}

function readValues(reader: JuteReader, opcode: number): NodeValue[] {
  switch (opcode) {
    case opcodes.create2:
    case opcodes.createContainer:
    case opcodes.createTtl:
      return [{ path: reader.string(), stat: readStat(reader) }];
    case opcodes.setData:
    case opcodes.setAcl:
    case opcodes.exists:
      return [{ stat: readStat(reader) }];
    case opcodes.getData:
    case opcodes.reconfig:
      return [{ data: toModelData(reader.buffer()), stat: readStat(reader) }];
    case opcodes.getChildren2:
      return [{ names: reader.strings(), more: false, stat: readStat(reader) }];
    case opcodes.getAcl:
      return [{ acl: reader.acl(), stat: readStat(reader) }];
    case opcodes.getAllChildrenNumber:
      return [{ count: reader.int() }];
    case opcodes.getEphemerals:
      return [{ names: reader.strings() }];
    default:
      return [];
  }
}

function readStat(reader: JuteReader): StatBody {
  return {
    czxid: reader.long(),
    mzxid: reader.long(),
    ctimeMs: reader.long(),
    mtimeMs: reader.long(),
    version: reader.int(),
    cversion: reader.int(),
    aversion: reader.int(),
    ephemeralOwner: reader.hex().replace(/^0+$/, ''),
    dataLength: reader.int(),
    numChildren: reader.int(),
    pzxid: reader.long(),
  };
}

function toError(number: number): string | undefined {
  return number === 0 ? undefined : (ERRORS[-number] ?? String(number));
}
