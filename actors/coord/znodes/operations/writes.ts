/**
 * Writes to a single znode. Each is fully validated before it changes anything, in ZooKeeper's
 * order (PrepRequestProcessor), so that clients get the same first error.
 */

import { limits } from '#protocol/core/limits.ts';
import { validateAcl } from '#protocol/znodes/acl.ts';
import {
  type OperationResult,
  permissions,
  TTL_MS_MAX,
  type ZnodeOperation,
} from '#protocol/znodes/operations.ts';
import { treePaths, validatePath } from '#protocol/znodes/paths.ts';
import { failure } from '../codec/result-codec.ts';
import { allows, createEvent, internAcl } from '../model/acl.ts';
import { dataOrNull } from '../model/data.ts';
import type { Steps } from '../model/steps.ts';
import { isProtected, type Znode } from '../store/tree.ts';
import { type Context, emitEvents, OMITTED_RESULT } from './context.ts';
import { exceedsQuota, initQuotaStats, isQuotaStats, updateQuotaStats } from './quotas.ts';

type Create = Extract<ZnodeOperation, { kind: 'create' }>;
type Delete = Extract<ZnodeOperation, { kind: 'delete' }>;
type SetData = Extract<ZnodeOperation, { kind: 'set' }>;
type Check = Extract<ZnodeOperation, { kind: 'check' }>;
type SetAcl = Extract<ZnodeOperation, { kind: 'setAcl' }>;
type RemoveStale = Extract<ZnodeOperation, { kind: 'removeStale' }>;

const ANY_VERSION = -1;

export function writeZnode(context: Context, operation: ZnodeOperation): OperationResult {
  switch (operation.kind) {
    case 'create':
      return createNode(context, operation);
    case 'delete':
      return deleteNode(context, operation);
    case 'set':
      return setData(context, operation);
    case 'check':
      return checkVersion(context, operation);
    case 'setAcl':
      return setAcl(context, operation);
    case 'removeStale':
      return removeStale(context, operation);
    default:
      return operation satisfies never;
  }
}

function createNode(context: Context, operation: Create): OperationResult {
  const { tree, session, identities } = context;
  const modeError = validateCreateMode(operation);
  if (modeError !== undefined) return failure('BAD_REQUEST', modeError);
  if (isMalformedPath(operation.path)) return failure('BAD_PATH', 'the path must begin with "/"');
  const bytes = operation.data?.length ?? 0;
  // `isLarge` marks a write that was replicated in parts, which a raised `jute.maxbuffer` allows.
  if (bytes > limits.znodeDataBytes && !context.isLarge) return tooLarge();
  const aclError = validateAcl(operation.acl);
  if (aclError !== undefined) return failure('INVALID_ACL', aclError);
  // A client without a session writes through its coord's own. That never ends, so the znode would
  // never be deleted.
  if (operation.ephemeral && session.isMemberSession)
    return failure('BAD_REQUEST', 'an ephemeral znode needs a session');
  const parent = tree.findParent(operation.path);
  if (parent === undefined) return failure('NO_NODE', 'the parent of the znode does not exist');
  if (!allows(parent.acl, permissions.create, identities)) return failure('NO_AUTH');
  const pathError = validatePath(operation.path, operation.sequential);
  if (pathError !== undefined) return failure('BAD_PATH', pathError);
  const path = operation.sequential
    ? operation.path + sequenceName(parent.creates)
    : operation.path;
  if (path.length > limits.pathBytes)
    return failure('BAD_PATH', `the path is longer than ${limits.pathBytes} bytes`);
  if (tree.find(path) !== undefined) return failure('NODE_EXISTS');
  if (parent.owner !== '') return failure('NO_CHILDREN_FOR_EPHEMERALS');
  if (operation.enforceQuota === true && exceedsQuota(tree, path, 1, bytes))
    return failure('QUOTA_EXCEEDED');
  const node = tree.create(parent, {
    path,
    data: dataOrNull(operation.data),
    acl: internAcl(operation.acl),
    czxid: context.zxid,
    mzxid: context.zxid,
    pzxid: context.zxid,
    ctimeMs: context.wallMs,
    mtimeMs: context.wallMs,
    version: 0,
    aversion: 0,
    creates: 0,
    owner: operation.ephemeral ? session.id : '',
    container: operation.container === true,
    ttlMs: operation.ttlMs ?? 0,
  });
  emitEvents(
    context,
    createEvent('created', path, node.acl),
    createEvent('childrenChanged', parent.path, parent.acl),
  );
  const result = context.needsResult
    ? ({ kind: 'created', path, stat: node.stat() } as const)
    : OMITTED_RESULT;
  // A new statistics node of a quota must first count its subtree. That can take long, so the
  // caller runs it in steps.
  if (isQuotaStats(path)) context.unfinished = finishQuotaStats(context, node);
  else updateQuotaStats(tree, path, 1, bytes);
  return result;
}

function* finishQuotaStats(context: Context, node: Znode): Steps {
  const { dataLength } = node;
  context.unfinished = undefined;
  yield* initQuotaStats(context.tree, node);
  updateQuotaStats(context.tree, node.path, 1, dataLength);
}

/** A znode can be only one of ephemeral, container and TTL node. */
function validateCreateMode({
  ephemeral,
  sequential,
  container,
  ttlMs,
}: Create): string | undefined {
  if (ttlMs !== undefined && (ttlMs < 1 || ttlMs > TTL_MS_MAX))
    return `ttlMs must be 1 to ${TTL_MS_MAX}`;
  if (ephemeral && ttlMs !== undefined) return 'an ephemeral znode cannot have a ttlMs';
  if (container === true && (ephemeral || sequential || ttlMs !== undefined))
    return 'a container cannot be ephemeral or sequential, or have a ttlMs';
  return undefined;
}

/** Formats a 32-bit counter as %010d. It overflows to negative numbers, as in ZooKeeper. */
export function sequenceName(creates: number): string {
  const number = creates | 0;
  return number < 0 ? `-${String(-number).padStart(9, '0')}` : String(number).padStart(10, '0');
}

function deleteNode(context: Context, operation: Delete): OperationResult {
  const { path } = operation;
  if (isProtected(path)) return failure('BAD_REQUEST', 'this znode cannot be deleted');
  if (isMalformedPath(path)) return failure('BAD_PATH', 'the path must begin with "/"');
  const parent = context.tree.findParent(path);
  if (parent === undefined) return failure('NO_NODE');
  if (!allows(parent.acl, permissions.delete, context.identities)) return failure('NO_AUTH');
  const node = context.tree.find(path);
  if (node === undefined) return failure('NO_NODE');
  // ZooKeeper checks only the parent's ACL for a delete, and the root's is open. The masters'
  // election znode is empty while no master runs, so any client could delete and recreate it, and
  // then redirect everyone to a fake master. We therefore check this znode's own ACL too.
  if (path === treePaths.masters && !allows(node.acl, permissions.delete, context.identities))
    return failure('NO_AUTH');
  if (operation.version !== ANY_VERSION && operation.version !== node.version)
    return failure('BAD_VERSION');
  if (node.childCount > 0) return failure('NOT_EMPTY');
  removeNode(context, node);
  return { kind: 'deleted' };
}

/** Removes a node without any checks. Also used for the ephemerals of a closed session. */
export function removeNode(context: Pick<Context, 'tree' | 'zxid' | 'events'>, node: Znode): void {
  context.tree.remove(node, context.zxid);
  updateQuotaStats(context.tree, node.path, -1, -node.dataLength);
  emitEvents(
    context,
    createEvent('deleted', node.path, node.acl),
    createEvent('childrenChanged', node.parent!.path, node.parent!.acl),
  );
}

/**
 * Deletes an empty container or an expired TTL node that the leader has found. A client may have
 * used it since, so we check again, and then succeed without a change.
 */
function removeStale(context: Context, { path, unusedMs }: RemoveStale): OperationResult {
  const node = context.tree.find(path);
  if (node?.isStale(context.wallMs, unusedMs) !== true) return { kind: 'checked' };
  removeNode(context, node);
  return { kind: 'deleted' };
}

function setData(context: Context, operation: SetData): OperationResult {
  const { path } = operation;
  const bytes = operation.data?.length ?? 0;
  if (bytes > limits.znodeDataBytes && !context.isLarge) return tooLarge();
  const node = context.tree.find(path);
  if (node === undefined) return missing(path);
  const { acl } = node;
  if (!allows(acl, permissions.write, context.identities)) return failure('NO_AUTH');
  const addedBytes = bytes - node.dataLength;
  if (operation.enforceQuota === true && exceedsQuota(context.tree, path, 0, addedBytes))
    return failure('QUOTA_EXCEEDED');
  if (operation.version !== ANY_VERSION && operation.version !== node.version)
    return failure('BAD_VERSION');
  const data = dataOrNull(operation.data);
  context.tree.setData(node, data, context.zxid, context.wallMs);
  emitEvents(context, createEvent('dataChanged', path, acl));
  const result = context.needsResult
    ? ({ kind: 'stat', stat: node.stat() } as const)
    : OMITTED_RESULT;
  updateQuotaStats(context.tree, path, 0, addedBytes);
  return result;
}

function checkVersion(context: Context, operation: Check): OperationResult {
  const node = context.tree.find(operation.path);
  if (node === undefined) return missing(operation.path);
  if (!allows(node.acl, permissions.read, context.identities)) return failure('NO_AUTH');
  if (operation.version !== ANY_VERSION && operation.version !== node.version)
    return failure('BAD_VERSION');
  return { kind: 'checked' };
}

/** Fires no watch. */
function setAcl(context: Context, operation: SetAcl): OperationResult {
  const node = context.tree.find(operation.path);
  const pathError = node === undefined ? validatePath(operation.path) : undefined;
  if (pathError !== undefined) return failure('BAD_PATH', pathError);
  const aclError = validateAcl(operation.acl);
  if (aclError !== undefined) return failure('INVALID_ACL', aclError);
  if (node === undefined) return failure('NO_NODE');
  if (!allows(node.acl, permissions.admin, context.identities)) return failure('NO_AUTH');
  if (operation.aversion !== ANY_VERSION && operation.aversion !== node.aversion)
    return failure('BAD_VERSION');
  context.tree.setAcl(node, internAcl(operation.acl));
  return { kind: 'stat', stat: node.stat() };
}

/** As in ZooKeeper, only this much of a path is validated before its parent is looked up. */
function isMalformedPath(path: string): boolean {
  return !path.includes('/') || path.includes('\0');
}

/**
 * The error for a path without a node. Only such paths need validation: existing ones are valid.
 */
function missing(path: string): OperationResult {
  const pathError = validatePath(path);
  return pathError === undefined ? failure('NO_NODE') : failure('BAD_PATH', pathError);
}

function tooLarge(): OperationResult {
  return failure('PAYLOAD_TOO_LARGE', `data are larger than ${limits.znodeDataBytes} bytes`);
}
