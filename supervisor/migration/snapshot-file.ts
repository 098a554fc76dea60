/**
 * ZooKeeper's snapshot: a header, the sessions, a table of ACLs, the nodes (parents first) up to the
 * path "/", and a checksum. Versions since 3.6 append optional blocks, which are not needed here.
 */
import { type JuteReader, JuteWriter } from '#actors/coord/api/zookeeper/wire/jute.ts';
import type { StateImage } from '#actors/coord/znodes/image.ts';
import { type Acl, internAcl, openAcl } from '#actors/coord/znodes/model/acl.ts';
import { dataOrNull, NULL_DATA } from '#actors/coord/znodes/model/data.ts';
import { successor } from '#actors/coord/znodes/snapshot/snapshot.ts';
import type { NodeRecord, Znode } from '#actors/coord/znodes/store/tree.ts';
import type { SessionId, Zxid } from '#protocol/core/ids.ts';
import { badData, CHUNK_BYTES, computeChecksum, type RecordStream } from './record-stream.ts';
import type { ZooKeeperState } from './zookeeper-state.ts';

/** "ZKSN" and format 2. */
const HEADER = '5a4b534e00000002';
/** "mesozoo", in the header's database id. ZooKeeper writes -1 there, and ignores what it reads. */
const EXPORT_ID = '6d65736f7a6f6f00';
const END_PATH = '/';
const OPEN_ACL_NUMBER = -1;
/** Containers and TTLs are stored in the field of the ephemeral's owner. */
const CONTAINER_OWNER = '8000000000000000';
const TTL_OWNER_PREFIX = 'ff0000';

/** Rejects with BAD_ZOOKEEPER_DATA, after which `state` is unusable. */
export async function readSnapshot(stream: RecordStream, state: ZooKeeperState): Promise<void> {
  const tables = await stream.readOne((reader) => {
    if (reader.hex() !== HEADER) throw badData('it has an unknown format');
    reader.long();
    return {
      sessions: reader.vector(() => [reader.hex() as SessionId, reader.int()] as const),
      acls: new Map(reader.vector(() => [reader.long(), internAcl(reader.acl())] as const)),
    };
  });
  if (tables === undefined) throw badData('it is incomplete');
  for (const [id, timeoutMs] of tables.sessions) state.sessionTimeoutsMs.set(id, timeoutMs);
  tables.acls.set(OPEN_ACL_NUMBER, openAcl);
  const isComplete = await stream.readWhile((reader) => {
    const path = reader.string();
    if (path !== END_PATH) state.restore(readNode(reader, path || '/', tables.acls, state));
    return path !== END_PATH;
  });
  if (!isComplete) throw badData('it is incomplete');
  const { checksum } = stream;
  if ((await stream.readOne((reader) => reader.long())) !== checksum)
    throw badData('its checksum is wrong');
}

export function hasExportHeader(stream: RecordStream): Promise<boolean | undefined> {
  return stream.readOne((reader) => reader.hex() === HEADER && reader.hex() === EXPORT_ID);
}

function readNode(
  reader: JuteReader,
  path: string,
  acls: ReadonlyMap<number, Acl>,
  { sessionTimeoutsMs }: ZooKeeperState,
): NodeRecord {
  const node = {
    path,
    data: dataOrNull(reader.buffer()),
    // An ACL may be newer than the table. Then the log has it.
    acl: acls.get(reader.long()) ?? internAcl([]),
    czxid: reader.long() as Zxid,
    mzxid: reader.long() as Zxid,
    ctimeMs: reader.long(),
    mtimeMs: reader.long(),
    version: reader.int(),
    creates: reader.int() >>> 0,
    aversion: reader.int(),
    owner: readOwner(reader),
    pzxid: reader.long() as Zxid,
    container: false,
    ttlMs: 0,
  };
  const { owner } = node;
  // The session ids of server 255 can look like a TTL.
  if (owner === '' || sessionTimeoutsMs.has(owner)) return node;
  if (owner === CONTAINER_OWNER) return { ...node, owner: '', container: true };
  if (!owner.startsWith(TTL_OWNER_PREFIX)) return node;
  return { ...node, owner: '', ttlMs: Number.parseInt(owner.slice(TTL_OWNER_PREFIX.length), 16) };
}

function readOwner(reader: JuteReader): SessionId | '' {
  if (reader.long() === 0) return '';
  reader.unread(8);
  return reader.hex() as SessionId;
}

/** Yields the content of an uncompressed snapshot file. */
export function* encodeSnapshot({ tree, sessions }: StateImage): Generator<Uint8Array> {
  // Equal ACLs may be different objects, and ZooKeeper expects each once.
  const aclsByText = new Map<string, { acl: Acl; number: number }>();
  const aclNumbers = new Map<Acl, number>();
  for (let node = tree.find('/'); node !== undefined; node = successor(node)) {
    const { acl } = node;
    if (aclNumbers.has(acl)) continue;
    const text = JSON.stringify(acl.entries, ['permissions', 'scheme', 'id']);
    if (!aclsByText.has(text)) aclsByText.set(text, { acl, number: aclsByText.size + 1 });
    aclNumbers.set(acl, aclsByText.get(text)!.number);
  }
  const writer = new JuteWriter();
  let checksum = 1;
  const flush = () => {
    const chunk = writer.take();
    checksum = computeChecksum(chunk, checksum);
    return chunk;
  };
  writer.hex(HEADER);
  writer.hex(EXPORT_ID);
  writer.vector([...sessions.all.values()], ({ id, timeoutMs }) => {
    writer.hex(id);
    writer.int(timeoutMs);
  });
  writer.vector([...aclsByText.values()], ({ acl, number }) => {
    writer.long(number);
    writer.acl(acl.entries);
  });
  for (let node = tree.find('/'); node !== undefined; node = successor(node)) {
    writeNode(writer, node, aclNumbers.get(node.acl)!);
    if (writer.length >= CHUNK_BYTES) yield flush();
  }
  writer.string(END_PATH);
  yield flush();
  writer.long(checksum);
  writer.string(END_PATH);
  yield writer.take();
}

function writeNode(writer: JuteWriter, node: Znode, aclNumber: number): void {
  const { path, dataView, ttlMs } = node;
  writer.string(path === '/' ? '' : path);
  writer.buffer(dataView === NULL_DATA ? null : dataView);
  for (const value of [aclNumber, node.czxid, node.mzxid, node.ctimeMs, node.mtimeMs])
    writer.long(value);
  for (const value of [node.version, node.creates, node.aversion]) writer.int(value);
  if (ttlMs > 0) writer.hex(TTL_OWNER_PREFIX + ttlMs.toString(16).padStart(10, '0'));
  else writer.hex(node.container ? CONTAINER_OWNER : node.owner);
  writer.long(node.pzxid);
}
