/**
 * ZooKeeper's transaction log: a header, records of checksum, length, transaction and end marker,
 * and then preallocated zeros.
 */
import { JuteReader } from '#actors/coord/api/zookeeper/wire/jute.ts';
import { opcodes } from '#actors/coord/api/zookeeper/wire/opcodes.ts';
import { ByteView } from '#actors/coord/codec/byte-view.ts';
import { internAcl } from '#actors/coord/znodes/model/acl.ts';
import { dataOrNull } from '#actors/coord/znodes/model/data.ts';
import type { MesozooError } from '#protocol/core/errors.ts';
import type { SessionId, Zxid } from '#protocol/core/ids.ts';
import { badData, computeChecksum, type RecordStream } from './record-stream.ts';
import { formatZxid, type ZooKeeperState, ZXIDS_PER_EPOCH } from './zookeeper-state.ts';

/** "ZKLG" and format 2. */
const HEADER = '5a4b4c4700000002';
const RECORD_HEADER_BYTES = 12;
const END_MARKER = 0x42;
const DIGEST_BYTES = 12;
const CREATE_SESSION = -10;

interface TransactionHeader {
  readonly session: SessionId;
  readonly cxid: number;
  readonly zxid: Zxid;
  readonly wallMs: number;
}

/**
 * Applies the transactions after `state.zxid`. `isTorn` means that the file ends with a partly
 * written record, as after a crash. Rejects with BAD_ZOOKEEPER_DATA for any other damage or a gap.
 */
export async function replayLog(stream: RecordStream, state: ZooKeeperState) {
  await stream.readOne((reader) => {
    if (reader.hex() !== HEADER) throw badData('it has an unknown format');
    reader.long();
  });
  const damaged = () => badData(`a record after zxid ${formatZxid(state.zxid)} is damaged`);
  await stream.readWhile((reader) => {
    const { remaining } = reader;
    const [checksum, body, hasMarker] = [reader.long(), reader.buffer(), reader.bool()];
    if (!body?.length || !hasMarker) {
      reader.unread(remaining - reader.remaining);
      return false;
    }
    if (computeChecksum(body) !== checksum) throw damaged();
    try {
      replayRecord(new JuteReader(new ByteView(body)), state);
    } catch (error) {
      throw (error as MesozooError).code === 'MARSHALLING_ERROR' ? damaged() : error;
    }
    return true;
  });
  let isTorn = false;
  for await (const chunk of stream.readRest()) {
    if (isAllZero(chunk)) continue;
    if (hasIntactRecord(chunk)) throw damaged();
    isTorn = true;
  }
  return { isTorn };
}

function isAllZero(bytes: Uint8Array): boolean {
  return !bytes[0] && Buffer.compare(bytes.subarray(1), bytes.subarray(0, -1)) === 0;
}

/** A damaged length or a zeroed block looks like the end of the log, except that records follow. */
function hasIntactRecord(bytes: Uint8Array): boolean {
  const { words } = new ByteView(bytes);
  for (let start = RECORD_HEADER_BYTES; start < bytes.length; start++) {
    const end = start + words.getUint32(start - 4);
    if (end === start || bytes[end] !== END_MARKER || words.getUint32(start - 12) !== 0) continue;
    if (computeChecksum(bytes.subarray(start, end)) === words.getUint32(start - 8)) return true;
  }
  return false;
}

function replayRecord(reader: JuteReader, state: ZooKeeperState): void {
  const header: TransactionHeader = {
    session: reader.hex() as SessionId,
    cxid: reader.int(),
    zxid: reader.long() as Zxid,
    wallMs: reader.long(),
  };
  const { zxid } = header;
  if (zxid <= state.zxid) return;
  // Zxids are consecutive, except that each new leader begins a new epoch at 1.
  if (zxid !== state.zxid + 1 && zxid % ZXIDS_PER_EPOCH !== 1)
    throw badData(
      `the transactions between ${formatZxid(state.zxid)} and ${formatZxid(zxid)} are missing`,
    );
  state.zxid = zxid;
  const type = reader.int();
  const parts =
    type === opcodes.multi
      ? reader.vector(() => ({
          type: reader.int(),
          reader: new JuteReader(new ByteView(dataOrNull(reader.buffer()))),
        }))
      : [{ type, reader }];
  // A failed multi also logs the operations before the one that failed.
  if (parts.every((part) => part.type !== opcodes.error))
    for (const part of parts) applyTransaction(part.type, part.reader, header, state);
}

function applyTransaction(
  type: number,
  reader: JuteReader,
  { session, zxid, wallMs }: TransactionHeader,
  state: ZooKeeperState,
): void {
  switch (type) {
    case opcodes.create:
    case opcodes.create2:
    case opcodes.createContainer:
    case opcodes.createTtl: {
      const [path, data, acl] = [reader.string(), reader.buffer(), reader.acl()];
      const isEphemeral = (type === opcodes.create || type === opcodes.create2) && reader.bool();
      const parentCreates = reader.int();
      state.create(
        {
          path,
          data: dataOrNull(data),
          acl: internAcl(acl),
          czxid: zxid,
          mzxid: zxid,
          ctimeMs: wallMs,
          mtimeMs: wallMs,
          version: 0,
          creates: 0,
          aversion: 0,
          owner: isEphemeral ? session : '',
          pzxid: zxid,
          container: type === opcodes.createContainer,
          ttlMs: type === opcodes.createTtl ? reader.long() : 0,
        },
        parentCreates,
      );
      break;
    }
    case opcodes.delete:
    case opcodes.deleteContainer:
      state.delete(reader.string());
      break;
    case opcodes.setData:
      state.update(reader.string(), {
        data: dataOrNull(reader.buffer()),
        version: reader.int(),
        mzxid: zxid,
        mtimeMs: wallMs,
      });
      break;
    case opcodes.setAcl:
      state.update(reader.string(), { acl: internAcl(reader.acl()), aversion: reader.int() });
      break;
    case CREATE_SESSION:
      state.sessionTimeoutsMs.set(session, reader.int());
      break;
    case opcodes.closeSession:
      state.closeSession(session);
      for (const path of readClosedPaths(reader)) state.delete(path);
      break;
    case opcodes.check:
    case opcodes.reconfig:
      break;
    default:
      throw badData(`transaction ${formatZxid(zxid)} has the unknown type ${type}`);
  }
}

/** The list and the digest after it are both optional. A digest begins with its version, 2. */
function readClosedPaths(reader: JuteReader): string[] {
  const { remaining } = reader;
  if (remaining === 0 || (reader.int() > 1 && remaining === DIGEST_BYTES)) return [];
  reader.unread(4);
  return reader.vector(() => reader.string());
}
