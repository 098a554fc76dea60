/**
 * Snapshot records: one head, the sessions, the nodes (parents before children), one end record.
 * Each consists of length, kind and body. Chunk boundaries may fall anywhere.
 */

import { hasBallot } from '#formats/coord.ts';
import { assert } from '#protocol/core/errors.ts';
import { assertFormat, formatVersions } from '#protocol/core/formats.ts';
import {
  type Ballot,
  type DiskId,
  type MemberId,
  NO_BALLOT,
  type SessionId,
  type SessionIncarnation,
  type Slot,
  type Zxid,
} from '#protocol/core/ids.ts';
import { validateAcl } from '#protocol/znodes/acl.ts';
import type { Configuration, QuorumMember } from '#protocol/znodes/operations.ts';
import { EMPTY_VIEW } from '../../codec/byte-view.ts';
import { type ByteReader, ByteWriter, decodeError } from '../../codec/bytes.ts';
import { readAcl, writeAcl } from '../codec/acl-codec.ts';
import { type Acl, internAcl } from '../model/acl.ts';
import { NULL_DATA } from '../model/data.ts';
import type { Attachment, SessionRecord } from '../sessions/sessions.ts';
import type { NodeBytes, NodeRecord } from '../store/tree.ts';

const kinds = { head: 1, session: 2, node: 3, end: 4 } as const;

export interface SnapshotHead {
  readonly slot: Slot;
  readonly zxid: Zxid;
  readonly ballot: Ballot;
  readonly configuration: Configuration;
}
export interface SessionImage extends SessionRecord {
  readonly firstReply: number;
  readonly replies: readonly string[];
}
export interface SnapshotEnd {
  readonly sessions: number;
  readonly nodes: number;
  readonly digest: string;
}
export type SnapshotRecord =
  | { readonly kind: 'head'; readonly head: SnapshotHead }
  | { readonly kind: 'session'; readonly session: SessionImage }
  | { readonly kind: 'node'; readonly node: NodeRecord }
  | { readonly kind: 'end'; readonly end: SnapshotEnd };

const body = new ByteWriter(64 * 1024);

export function writeHead(
  target: ByteWriter,
  { slot, zxid, ballot, configuration }: SnapshotHead,
): void {
  const { members, observers = [] } = configuration;
  begin(kinds.head);
  // This version must also change when the hashed fields change, because a restore verifies the
  // digest in the end record.
  body.u8(formatVersions.znodeTree);
  body.varuint(ballot);
  body.varuint(slot);
  body.varuint(zxid);
  body.varuint(members.length);
  for (const { id, disk, address = '' } of members) {
    body.varuint(id);
    body.string(disk);
    body.string(address);
  }
  body.varuint(observers.length);
  for (const { id, address = '' } of observers) {
    body.varuint(id);
    body.string(address);
  }
  finish(target);
}

export function writeSession(target: ByteWriter, session: SessionImage): void {
  begin(kinds.session);
  body.hex8(session.id);
  body.block(session.password);
  body.u8((session.clientNumbered ? 1 : 0) | (session.isMemberSession ? 2 : 0));
  body.varuint(session.owner);
  body.varuint(session.incarnation);
  body.varuint(session.timeoutMs);
  body.varuint(session.number);
  body.varuint(session.attachments.length);
  for (const beginning of session.attachments) {
    body.u32(beginning.tag);
    body.varuint(beginning.owner);
    body.varuint(beginning.incarnation);
    body.varuint(beginning.number);
  }
  body.varuint(session.firstReply);
  body.varuint(session.replies.length);
  for (const reply of session.replies) body.latin1(reply);
  // Optional trailer: the parts of a large write (`WritePart`) whose last part is yet to come.
  const { parts = [] } = session;
  if (parts.length > 0) body.varuint(parts.length);
  for (const part of parts) body.block(part);
  finish(target);
}

/** The third argument passes views of the node's path and data, to avoid copying them. */
export function writeNode(
  target: ByteWriter,
  node: NodeRecord,
  { path, data }: NodeBytes = { path: Buffer.from(node.path), data: node.data },
): void {
  begin(kinds.node);
  body.block(path);
  body.block(data);
  body.raw(encodeAcl(node.acl));
  body.varuint(node.czxid);
  body.varuint(node.mzxid);
  body.varuint(node.pzxid);
  body.varuint(node.ctimeMs);
  body.varuint(node.mtimeMs);
  body.varint(node.version);
  body.varint(node.aversion);
  body.varuint(node.creates);
  body.string(node.owner);
  // Optional trailer, omitted for ordinary nodes.
  const isNull = data === NULL_DATA;
  if (node.container || node.ttlMs > 0 || isNull) {
    body.u8((node.container ? CONTAINER : 0) | (isNull ? NULL : 0));
    body.varuint(node.ttlMs);
  }
  finish(target);
}

const aclWriter = new ByteWriter();
/** Caches the last encoded ACL: most nodes have the same ACL as the previous one. */
let written: { readonly acl: Acl; readonly bytes: Uint8Array } | undefined;

function encodeAcl(acl: Acl): Uint8Array {
  if (written?.acl !== acl) {
    writeAcl(aclWriter, acl.entries);
    written = { acl, bytes: aclWriter.take() };
  }
  return written.bytes;
}

export function writeEnd(target: ByteWriter, end: SnapshotEnd): void {
  begin(kinds.end);
  body.varuint(end.sessions);
  body.varuint(end.nodes);
  body.string(end.digest);
  finish(target);
}

const CONTAINER = 1;
/** The data are null; they are written as an empty block. */
const NULL = 2;

function begin(kind: number): void {
  body.clear();
  body.u8(kind);
}

function finish(target: ByteWriter): void {
  assert(body.length > 1, 'a record has a body');
  body.appendTo(target);
}

/** Reads one record, without its length, that ends at `reader.end`. Throws MesozooError BAD_REQUEST. */
export function readRecord(reader: ByteReader): SnapshotRecord {
  const record = readBody(reader, reader.u8());
  reader.finish();
  return record;
}

function readBody(reader: ByteReader, kind: number): SnapshotRecord {
  switch (kind) {
    case kinds.head:
      return { kind: 'head', head: readHead(reader) };
    case kinds.session:
      return { kind: 'session', session: readSession(reader) };
    case kinds.node:
      return { kind: 'node', node: readNode(reader) };
    case kinds.end:
      return {
        kind: 'end',
        end: { sessions: reader.varuint(), nodes: reader.varuint(), digest: reader.string() },
      };
    default:
      throw decodeError(`unknown record kind ${kind}`);
  }
}

function readHead(reader: ByteReader): SnapshotHead {
  const format = reader.u8();
  assertFormat('znodeTree', format, "the snapshot's znode tree");
  const ballot = hasBallot(format) ? (reader.varuint() as Ballot) : NO_BALLOT;
  const slot = reader.varuint() as Slot;
  const zxid = reader.varuint() as Zxid;
  const members = readList(reader, () => {
    const id = reader.varuint() as MemberId;
    const disk = reader.string() as DiskId;
    return { id, disk, ...readAddress(reader) };
  });
  const observers = readList(reader, () => ({
    id: reader.varuint() as MemberId,
    ...readAddress(reader),
  }));
  return {
    slot,
    zxid,
    ballot,
    configuration: { members, ...(observers.length > 0 && { observers }) },
  };
}

function readAddress(reader: ByteReader): Pick<QuorumMember, 'address'> {
  const address = reader.string();
  // A member has no address until it has announced one, and the leader has proposed that.
  return address === '' ? {} : { address };
}

function readSession(reader: ByteReader): SessionImage {
  const id = reader.hex8() as SessionId;
  const password = reader.block().slice();
  const flags = reader.u8();
  if (flags > 3) throw decodeError('unknown flags');
  return {
    id,
    password,
    clientNumbered: (flags & 1) !== 0,
    isMemberSession: (flags & 2) !== 0,
    owner: reader.varuint() as MemberId,
    incarnation: reader.varuint() as SessionIncarnation,
    timeoutMs: reader.varuint(),
    number: reader.varuint(),
    attachments: readList(
      reader,
      (): Attachment => ({
        tag: reader.u32(),
        owner: reader.varuint() as MemberId,
        incarnation: reader.varuint() as SessionIncarnation,
        number: reader.varuint(),
      }),
    ),
    firstReply: reader.varuint(),
    replies: readList(reader, () => reader.latin1()),
    parts: reader.remaining === 0 ? [] : readList(reader, () => new Uint8Array(reader.block())),
  };
}

/** Caches the last decoded ACL with its bytes: the next node's is usually the same. */
let lastAclBytes = EMPTY_VIEW;
let lastAcl: Acl | undefined;

function readCachedAcl(reader: ByteReader): Acl {
  if (lastAcl !== undefined && reader.skipEqual(lastAclBytes)) return lastAcl;
  const start = reader.position;
  const entries = readAcl(reader);
  if (validateAcl(entries) !== undefined) throw decodeError('an ACL is not valid');
  lastAcl = internAcl(entries);
  lastAclBytes = reader.copySince(start);
  return lastAcl;
}

function readNode(reader: ByteReader): NodeRecord {
  const path = reader.string();
  const data = reader.block();
  const acl = readCachedAcl(reader);
  return {
    path,
    data,
    acl,
    czxid: reader.varuint() as Zxid,
    mzxid: reader.varuint() as Zxid,
    pzxid: reader.varuint() as Zxid,
    ctimeMs: reader.varuint(),
    mtimeMs: reader.varuint(),
    version: reader.varint(),
    aversion: reader.varint(),
    creates: reader.varuint(),
    owner: reader.string() as SessionId | '',
    ...(reader.remaining === 0 ? ORDINARY : readSpecial(reader, data)),
  };
}

const ORDINARY = Object.freeze({ container: false, ttlMs: 0 });

function readSpecial(
  reader: ByteReader,
  bytes: Uint8Array,
): Pick<NodeRecord, 'container' | 'ttlMs' | 'data'> {
  const flags = reader.u8();
  const ttlMs = reader.varuint();
  const container = (flags & CONTAINER) !== 0;
  const isNull = (flags & NULL) !== 0;
  if (flags > (CONTAINER | NULL) || (flags === 0 && ttlMs === 0))
    throw decodeError('unknown flags');
  if (container && ttlMs > 0) throw decodeError('a container has a TTL');
  if (isNull && bytes.length > 0) throw decodeError('null data are not empty');
  return { container, ttlMs, data: isNull ? NULL_DATA : bytes };
}

function readList<Item>(reader: ByteReader, read: () => Item): Item[] {
  const count = reader.varuint();
  if (count > reader.remaining) throw decodeError('unexpected end of data');
  const items: Item[] = [];
  for (let index = 0; index < count; index++) items.push(read());
  return items;
}
