/**
 * Parses ZooKeeper write requests into log operations. Data fields are views into the frame.
 *
 * Only what `apply` cannot know is handled here: the flags of a create, and the ACL scheme `auth`,
 * which expands to the caller's identities. Everything else is validated when the operation is
 * applied.
 */

import type { StringInterner } from '#actors/coord/codec/byte-view.ts';
import type { MutableCreate } from '#actors/coord/znodes/codec/operation-codec.ts';
import { multiFailure } from '#actors/coord/znodes/codec/result-codec.ts';
import { costsUs, type Steps } from '#actors/coord/znodes/model/steps.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import {
  type AclEntry,
  hasReserve,
  type Identity,
  type OperationResult,
  type WriteOperation,
  type ZnodeOperation,
} from '#protocol/znodes/operations.ts';
import type { GatewaySettings } from '../config/settings.ts';
import type { JuteReader } from './jute.ts';
import { createFlags, opcodes } from './opcodes.ts';

export interface Caller {
  readonly identities: readonly Identity[];
  /**
   * Whether the path is denied whatever its ACL says. If NATS requires credentials, this keeps the
   * system's znodes from ZooKeeper clients that have none.
   */
  readonly isWithheld: (path: string, access: 'write') => boolean;
  readonly settings: GatewaySettings;
  /** The paths of existing znodes, whose strings can be reused. */
  readonly paths: StringInterner;
}

/**
 * A parsed write. `types` are the opcodes of a multi's operations, needed to encode their results.
 */
export interface ParsedWrite {
  readonly operation: WriteOperation;
  readonly types: readonly number[];
  /**
   * The first operation of a multi that was rejected during parsing. An earlier operation may still
   * fail first when it is applied.
   */
  readonly refused?: Refused;
}

interface Refused {
  readonly index: number;
  readonly error: MesozooError;
}

/**
 * Replaces a rejected operation and makes the multi fail there, because no znode has an empty path.
 */
const failingCheck: ZnodeOperation = { kind: 'check', path: '', version: -1 };

const single: readonly number[] = [];

export function isWrite(type: number): boolean {
  switch (type) {
    case opcodes.create:
    case opcodes.create2:
    case opcodes.createContainer:
    case opcodes.createTtl:
    case opcodes.delete:
    case opcodes.setData:
    case opcodes.setAcl:
    case opcodes.multi:
      return true;
    default:
      return false;
  }
}

function isAllowedInMulti(type: number): boolean {
  if (type === opcodes.check) return true;
  return isWrite(type) && type !== opcodes.multi && type !== opcodes.setAcl;
}

/**
 * Parses any write but a multi. Throws MARSHALLING_ERROR, BAD_REQUEST, INVALID_ACL, NO_AUTH,
 * UNIMPLEMENTED.
 */
export function parseWrite(type: number, reader: JuteReader, caller: Caller): ParsedWrite {
  return { operation: readOne(type, reader, caller), types: single };
}

/** Throws MARSHALLING_ERROR. */
export function* parseMulti(reader: JuteReader, caller: Caller): Steps<ParsedWrite> {
  const operations: ZnodeOperation[] = [];
  const types: number[] = [];
  let refused: Refused | undefined;
  for (;;) {
    const type = reader.int();
    const done = reader.bool();
    reader.int();
    if (done) break;
    if (!isAllowedInMulti(type))
      throw new MesozooError(
        'MARSHALLING_ERROR',
        `operation type ${type} is not allowed in a multi`,
      );
    types.push(type);
    try {
      const operation = readOne(type, reader, caller);
      if (refused === undefined) operations.push(operation);
    } catch (error) {
      if (!(error instanceof MesozooError) || error.code === 'MARSHALLING_ERROR') throw error;
      refused ??= { index: types.length - 1, error };
      yield costsUs.failure;
    }
    yield costsUs.request;
  }
  // If we have rejected an operation, we still cannot answer: ZooKeeper reports the first failure,
  // and only the tree knows whether an earlier operation fails. So we submit the earlier ones,
  // followed by a check that fails and rolls them back.
  if (refused === undefined) return { operation: { kind: 'multi', operations }, types };
  return {
    operation: { kind: 'multi', operations: [...operations, failingCheck] },
    types,
    refused,
  };
}

/**
 * Expands the result of a multi that was cut off at a rejected operation into a result for all its
 * operations.
 */
export function expandMultiResult(
  result: OperationResult,
  types: readonly number[],
  refused: Refused | undefined,
): OperationResult {
  // An error without `failures` concerns the whole request, as when the session has expired.
  if (refused === undefined || result.kind !== 'error' || result.failures === undefined)
    return result;
  const failed = result.failures.findIndex((failure) => failure !== undefined);
  const error = failed === refused.index ? refused.error.toBody() : result.error;
  return multiFailure(error, failed, types.length);
}

/**
 * Consumes the whole operation even if it rejects it, so that the rest of a multi can be parsed.
 */
function readOne(type: number, reader: JuteReader, caller: Caller): ZnodeOperation {
  const operation = readOperation(type, reader, caller);
  if (operation.kind !== 'check' && caller.isWithheld(operation.path, 'write'))
    throw new MesozooError('NO_AUTH');
  return operation;
}

function readOperation(type: number, reader: JuteReader, caller: Caller): ZnodeOperation {
  switch (type) {
    case opcodes.create:
    case opcodes.create2:
    case opcodes.createContainer:
    case opcodes.createTtl:
      return readCreate(type, reader, caller);
    case opcodes.delete:
      return { kind: 'delete', path: reader.requiredString(), version: reader.int() };
    case opcodes.setData: {
      const path = reader.path(caller.paths, '');
      const data = reader.buffer();
      const version = reader.int();
      return isBoundByQuotas(caller)
        ? { kind: 'set', path, data, version, enforceQuota: true }
        : { kind: 'set', path, data, version };
    }
    case opcodes.check:
      return { kind: 'check', path: reader.string(), version: reader.int() };
    case opcodes.setAcl: {
      const path = reader.string();
      const entries = reader.acl();
      const aversion = reader.int();
      return { kind: 'setAcl', path, acl: expandAuthScheme(entries, caller.identities), aversion };
    }
    default:
      throw new MesozooError('UNIMPLEMENTED', `unknown write type ${type}`);
  }
}

function readCreate(type: number, reader: JuteReader, caller: Caller): ZnodeOperation {
  const path = reader.requiredString();
  const data = reader.buffer();
  const entries = reader.acl();
  const flags = reader.int();
  const ttlMs = type === opcodes.createTtl ? reader.long() : undefined;
  // As in ZooKeeper, `createContainer` creates a container whatever the flags are.
  const isContainer = type === opcodes.createContainer || flags === createFlags.container;
  if (
    type === opcodes.createTtl &&
    flags !== createFlags.ttl &&
    flags !== createFlags.sequentialTtl
  )
    throw new MesozooError('BAD_REQUEST', 'a TTL requires the create flags 5 or 6');
  const isTtl = flags === createFlags.ttl || flags === createFlags.sequentialTtl;
  if (flags < createFlags.persistent || flags > createFlags.sequentialTtl)
    throw new MesozooError('BAD_REQUEST', `invalid create flags ${flags}`);
  if (isTtl && !caller.settings.extendedTypesEnabled)
    throw new MesozooError('UNIMPLEMENTED', 'extendedTypesEnabled is false');
  if (isTtl && (ttlMs === undefined || ttlMs < 1 || ttlMs > TTL_MS_MAX))
    throw new MesozooError('BAD_REQUEST', `a TTL must be between 1 and ${TTL_MS_MAX} ms`);
  const create: MutableCreate = {
    kind: 'create',
    path,
    data,
    acl: expandAuthScheme(entries, caller.identities),
    ephemeral:
      !isContainer &&
      (flags === createFlags.ephemeral || flags === createFlags.ephemeralSequential),
    sequential:
      flags === createFlags.sequential ||
      flags === createFlags.ephemeralSequential ||
      flags === createFlags.sequentialTtl,
  };
  if (isBoundByQuotas(caller)) create.enforceQuota = true;
  if (isContainer) create.container = true;
  if (ttlMs !== undefined) create.ttlMs = ttlMs;
  return create;
}

/** Any client can set a quota, so none binds the system or an operator. */
function isBoundByQuotas({ settings, identities }: Caller): boolean {
  return settings.enforceQuota && !identities.some(hasReserve);
}

/** The limit of ZooKeeper's EphemeralType.TTL. */
const TTL_MS_MAX = 0xff_ffff_ffff;

/**
 * Expands the scheme `auth` to the caller's authenticated identities. An IP address does not count
 * as authenticated.
 */
function expandAuthScheme(
  entries: readonly AclEntry[],
  identities: readonly Identity[],
): readonly AclEntry[] {
  if (!entries.some(({ scheme }) => scheme === 'auth')) return entries;
  return entries.flatMap((entry) => {
    if (entry.scheme !== 'auth') return [entry];
    const authenticated = identities.filter(({ scheme }) => scheme !== 'ip' && scheme !== 'super');
    if (authenticated.length === 0)
      throw new MesozooError('INVALID_ACL', 'the scheme auth needs an authenticated connection');
    return authenticated.map(({ scheme, id }) => ({ permissions: entry.permissions, scheme, id }));
  });
}
