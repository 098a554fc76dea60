/**
 * Encoding of operations. They are encoded where the request arrives, and decoded only by `apply`.
 *
 * Layout: kind (1 byte), session (8), incarnation, number, tag (4), identities (a block), body.
 * Integers have variable length. The open ACL, which nearly all nodes have, takes one bit.
 */
import { InvariantError } from '#protocol/core/errors.ts';
import type { MemberId, SessionId, SessionIncarnation } from '#protocol/core/ids.ts';
import {
  type AclEntry,
  type Identity,
  type NewSession,
  type Operation,
  permissions,
  type WriteOperation,
  type ZnodeOperation,
} from '#protocol/znodes/operations.ts';
import { NO_INTERNING, type StringInterner } from '../../codec/byte-view.ts';
import { ByteReader, ByteWriter, decodeError } from '../../codec/bytes.ts';
import { openAcl } from '../model/acl.ts';
import { costsUs, type Steps } from '../model/steps.ts';
import { readAcl, writeAcl } from './acl-codec.ts';
import { readIdentities, writeIdentities } from './identity-codec.ts';

const kindCodes = {
  create: 1,
  delete: 2,
  set: 3,
  check: 4,
  setAcl: 5,
  multi: 6,
  openSession: 7,
  attachSession: 8,
  closeSession: 9,
  memberSession: 10,
  removeStale: 11,
  part: 16,
  createSession: 17,
} as const satisfies Record<Operation['body']['kind'], number>;

const EPHEMERAL = 1;
const SEQUENTIAL = 2;
/** The ACL is world:anyone with all permissions, and is omitted. */
const OPEN_ACL = 4;

const CONTAINER = 8;
/** `ttlMs` follows. */
const TTL = 16;
const ENFORCE_QUOTA = 32;
/** The data are null, and are omitted. */
const NULL_DATA = 64;
const ALL_FLAGS = EPHEMERAL | SEQUENTIAL | OPEN_ACL | CONTAINER | TTL | ENFORCE_QUOTA | NULL_DATA;
/** Kind codes for a `set` that enforces quotas, sets null, or both. */
const ENFORCED_SET = 12;
const NULL_SET = 13;
const ENFORCED_NULL_SET = 14;
/** Kind code for a `removeStale` with `unusedMs`. */
const REMOVE_UNUSED = 15;

type Create = Extract<ZnodeOperation, { kind: 'create' }>;
/**
 * Optional fields are assigned afterwards, because an object spread would take longer than the
 * decoding.
 */
export type MutableCreate = { -readonly [Field in keyof Create]: Create[Field] };

const writer = new ByteWriter();

/** Encodes an operation, whose tag is passed separately. */
export function encodeTagged(operation: Omit<Operation, 'tag'>, tag: number): Uint8Array {
  const { body } = operation;
  writer.clear();
  writer.u8(toKindCode(body));
  writer.hex8(operation.session);
  writeCount(operation.incarnation, 'incarnation');
  writeCount(operation.number, 'number');
  writer.u32(tag);
  writeIdentities(writer, operation.identities);
  writeBody(body);
  return writer.take();
}

function toKindCode(body: Operation['body']): number {
  if (body.kind === 'removeStale' && body.unusedMs !== undefined) return REMOVE_UNUSED;
  if (body.kind !== 'set') return kindCodes[body.kind];
  if (body.enforceQuota === true) return body.data === null ? ENFORCED_NULL_SET : ENFORCED_SET;
  return body.data === null ? NULL_SET : kindCodes.set;
}

function writeBody(body: Operation['body']): void {
  switch (body.kind) {
    case 'multi':
      writeCount(body.operations.length, 'operations');
      for (const operation of body.operations) {
        writer.u8(toKindCode(operation));
        writeZnodeOperation(operation);
      }
      return;
    case 'part':
      writer.block(body.bytes);
      writer.u8(body.isLast ? 1 : 0);
      return;
    case 'createSession':
    case 'openSession':
      if (body.kind === 'createSession') writer.hex8(body.id);
      writer.block(body.password);
      writeCount(body.timeoutMs, 'timeoutMs');
      writeCount(body.owner, 'owner');
      writer.u8(body.clientNumbered ? 1 : 0);
      return;
    case 'attachSession':
      writer.block(body.password);
      writeCount(body.timeoutMs, 'timeoutMs');
      writeCount(body.owner, 'owner');
      return;
    case 'closeSession':
      writer.u8(body.expired ? 1 : 0);
      return;
    case 'memberSession':
      writeCount(body.owner, 'owner');
      return;
    default:
      writeZnodeOperation(body);
  }
}

function writeZnodeOperation(operation: ZnodeOperation): void {
  switch (operation.kind) {
    case 'create': {
      const open = isOpen(operation.acl);
      writer.u8(
        (operation.ephemeral ? EPHEMERAL : 0) |
          (operation.sequential ? SEQUENTIAL : 0) |
          (open ? OPEN_ACL : 0) |
          (operation.container === true ? CONTAINER : 0) |
          (operation.ttlMs === undefined ? 0 : TTL) |
          (operation.enforceQuota === true ? ENFORCE_QUOTA : 0) |
          (operation.data === null ? NULL_DATA : 0),
      );
      if (operation.ttlMs !== undefined) writeCount(operation.ttlMs, 'ttlMs');
      writer.string(operation.path);
      if (operation.data !== null) writer.block(operation.data);
      if (!open) writeAcl(writer, operation.acl);
      return;
    }
    case 'delete':
    case 'check':
      writer.string(operation.path);
      writeVersion(operation.version);
      return;
    case 'set':
      writer.string(operation.path);
      if (operation.data !== null) writer.block(operation.data);
      writeVersion(operation.version);
      return;
    case 'setAcl':
      writer.string(operation.path);
      writeAcl(writer, operation.acl);
      writeVersion(operation.aversion);
      return;
    case 'removeStale':
      writer.string(operation.path);
      if (operation.unusedMs !== undefined) writeCount(operation.unusedMs, 'unusedMs');
      return;
    default:
      operation satisfies never;
  }
}

function writeCount(value: number, field: string): void {
  if (!Number.isSafeInteger(value) || value < 0)
    throw new InvariantError(`${field} must be a whole number: ${value}`);
  writer.varuint(value);
}

function writeVersion(version: number): void {
  if ((version | 0) !== version) throw new InvariantError(`invalid version: ${version}`);
  writer.varint(version);
}

function isOpen(acl: readonly AclEntry[]): boolean {
  const [only] = acl;
  return (
    acl.length === 1 &&
    only!.permissions === permissions.all &&
    only!.scheme === 'world' &&
    only!.id === 'anyone'
  );
}

/**
 * Reads one operation that ends at `reader.end`. `paths` interns existing paths. Data are views.
 * Throws BAD_REQUEST.
 */
export function readOperation(reader: ByteReader, paths: StringInterner = NO_INTERNING): Operation {
  const kind = reader.u8();
  const operation: Operation = {
    session: reader.hex8() as SessionId,
    incarnation: reader.varuint() as SessionIncarnation,
    number: reader.varuint(),
    tag: reader.u32(),
    identities: readIdentities(reader),
    body: readBody(reader, kind, paths),
  };
  reader.finish();
  return operation;
}

/** Decodes a write that was joined from parts. Data are views. Throws BAD_REQUEST. */
export function* decodeLargeWrite(
  bytes: Uint8Array,
): Steps<{ readonly identities: readonly Identity[]; readonly body: WriteOperation }> {
  const reader = new ByteReader(bytes);
  const kind = reader.u8();
  // The last part has the session, incarnation, number and tag that count.
  reader.hex8();
  reader.varuint();
  reader.varuint();
  reader.u32();
  const identities = readIdentities(reader);
  const operations: ZnodeOperation[] = [];
  const isMulti = kind === kindCodes.multi;
  for (let count = isMulti ? reader.varuint() : 1; count > 0; count--) {
    operations.push(readZnodeOperation(reader, isMulti ? reader.u8() : kind, NO_INTERNING));
    yield costsUs.request;
  }
  reader.finish();
  return { identities, body: isMulti ? { kind: 'multi', operations } : operations[0]! };
}

function readBody(reader: ByteReader, kind: number, paths: StringInterner): Operation['body'] {
  switch (kind) {
    case kindCodes.multi:
      return readMulti(reader, paths);
    case kindCodes.part:
      return { kind: 'part', bytes: reader.block(), isLast: reader.flag() };
    case kindCodes.createSession:
      return { kind: 'createSession', id: reader.hex8() as SessionId, ...readNewSession(reader) };
    case kindCodes.openSession:
      return { kind: 'openSession', ...readNewSession(reader) };
    case kindCodes.attachSession:
      return {
        kind: 'attachSession',
        password: reader.block(),
        timeoutMs: reader.varuint(),
        owner: reader.varuint() as MemberId,
      };
    case kindCodes.closeSession:
      return { kind: 'closeSession', expired: reader.flag() };
    case kindCodes.memberSession:
      return { kind: 'memberSession', owner: reader.varuint() as MemberId };
    default:
      return readZnodeOperation(reader, kind, paths);
  }
}

function readNewSession(reader: ByteReader): NewSession {
  return {
    password: reader.block(),
    timeoutMs: reader.varuint(),
    owner: reader.varuint() as MemberId,
    clientNumbered: reader.flag(),
  };
}

function readMulti(reader: ByteReader, paths: StringInterner): WriteOperation {
  const count = reader.varuint();
  // Each operation takes at least two bytes, so a bogus count is rejected before memory is
  // allocated.
  if (count * 2 > reader.remaining) throw decodeError('unexpected end of data');
  const operations: ZnodeOperation[] = [];
  for (let index = 0; index < count; index++)
    operations.push(readZnodeOperation(reader, reader.u8(), paths));
  return { kind: 'multi', operations };
}

function readZnodeOperation(
  reader: ByteReader,
  kind: number,
  paths: StringInterner,
): ZnodeOperation {
  switch (kind) {
    case kindCodes.create:
      return readCreate(reader, paths);
    case kindCodes.delete:
      return { kind: 'delete', path: reader.internedString(paths), version: readVersion(reader) };
    case kindCodes.set:
    case NULL_SET:
    case ENFORCED_SET:
    case ENFORCED_NULL_SET:
      return readSet(reader, kind, paths);
    case kindCodes.check:
      return { kind: 'check', path: reader.internedString(paths), version: readVersion(reader) };
    case kindCodes.setAcl:
      return {
        kind: 'setAcl',
        path: reader.internedString(paths),
        acl: readAcl(reader),
        aversion: readVersion(reader),
      };
    case kindCodes.removeStale:
      return { kind: 'removeStale', path: reader.internedString(paths) };
    case REMOVE_UNUSED:
      return {
        kind: 'removeStale',
        path: reader.internedString(paths),
        unusedMs: reader.varuint(),
      };
    default:
      throw decodeError(`unknown operation kind ${kind}`);
  }
}

function readSet(reader: ByteReader, kind: number, paths: StringInterner): ZnodeOperation {
  const path = reader.internedString(paths);
  const data = kind === NULL_SET || kind === ENFORCED_NULL_SET ? null : reader.block();
  const version = readVersion(reader);
  return kind === ENFORCED_SET || kind === ENFORCED_NULL_SET
    ? { kind: 'set', path, data, version, enforceQuota: true }
    : { kind: 'set', path, data, version };
}

function readCreate(reader: ByteReader, paths: StringInterner): ZnodeOperation {
  const flags = reader.u8();
  if (flags > ALL_FLAGS) throw decodeError('unknown flags');
  const ttlMs = (flags & TTL) === 0 ? undefined : reader.varuint();
  const create: MutableCreate = {
    kind: 'create',
    path: reader.internedString(paths),
    data: (flags & NULL_DATA) !== 0 ? null : reader.block(),
    acl: (flags & OPEN_ACL) !== 0 ? openAcl.entries : readAcl(reader),
    ephemeral: (flags & EPHEMERAL) !== 0,
    sequential: (flags & SEQUENTIAL) !== 0,
  };
  if ((flags & ENFORCE_QUOTA) !== 0) create.enforceQuota = true;
  if ((flags & CONTAINER) !== 0) create.container = true;
  if (ttlMs !== undefined) create.ttlMs = ttlMs;
  return create;
}

function readVersion(reader: ByteReader): number {
  const version = reader.varint();
  if ((version | 0) !== version) throw decodeError('a version is too large');
  return version;
}
