/**
 * Checks a session's reads: each shows the model's tree at the zxid of its reply, and that zxid
 * includes what the session has seen or written before. For a linearizable read it also includes
 * what any other client has seen.
 */
import { isDeepStrictEqual } from 'node:util';
import { isGranted, type ModelNode } from '#actors/coord/znodes/testing/naive-tree.ts';
import { permissions } from '#protocol/znodes/operations.ts';
import type { Violations } from '../../core/violations.ts';
import { type TreeOracle, toStat } from '../../oracles/tree-oracle.ts';
import {
  type Call,
  format,
  type NodeRead,
  type NodeValue,
  type Reply,
  type Request,
  type SessionHistory,
} from '../../records/znode-history.ts';
import { refusals } from './writes.ts';

export class ReadChecker {
  private readonly session: SessionHistory;
  private readonly tree: TreeOracle;
  private readonly violations: Violations;

  constructor(session: SessionHistory, tree: TreeOracle, violations: Violations) {
    this.session = session;
    this.tree = tree;
    this.violations = violations;
  }

  check(): void {
    const { session, tree, violations } = this;
    let earlierZxid = 0;
    for (const call of session.calls) {
      const { request, reply } = call;
      if (reply === undefined || reply.isIndefinite || refusals.has(reply.error)) continue;
      this.checkCall({ ...call, reply }, request.isSessionless ? 0 : earlierZxid);
      // ZooKeeper's protocol orders all requests. Our client may repeat a read after a later one.
      if (session.api === 'zookeeper' || (request.kind === 'write' && !request.isSessionless))
        earlierZxid = Math.max(earlierZxid, reply.zxid ?? 0);
    }
    const { endedBySlot, id, client } = session;
    if (endedBySlot !== undefined && tree.isOpen(id, tree.getZxidAfter(endedBySlot)))
      violations.report(
        'session-end-is-true',
        `${client} was told that session ${id} had ended, but it was open after slot ${endedBySlot}`,
      );
  }

  /** Returns the zxid of a reply. For a read's error without one, it is the first that explains it. */
  findZxid({ request, reply }: Required<Call>, fromZxid: number): number | undefined {
    if (reply.zxid !== undefined || reply.isIndefinite || refusals.has(reply.error))
      return reply.zxid;
    for (let zxid = fromZxid; zxid <= this.tree.getZxidAfter(reply.lastSlot); zxid++)
      if (this.predict(request, zxid) === reply.error) return zxid;
    return undefined;
  }

  private checkCall(call: Required<Call>, earlierZxid: number): void {
    const { session, violations } = this;
    const { request, reply } = call;
    const sessionZxid = Math.max(earlierZxid, call.sessionZxidBefore);
    const isLinearizable =
      request.isSessionless ||
      request.kind === 'sync' ||
      ('linearizable' in request && request.linearizable);
    const requiredZxid = Math.max(sessionZxid, isLinearizable ? call.zxidBefore : 0);
    const zxid = this.findZxid(call, requiredZxid) ?? requiredZxid;
    if (zxid < requiredZxid)
      violations.report(
        zxid < sessionZxid ? 'session-order' : 'linearizable-reads',
        `${session.describe(call)}, although zxid ${requiredZxid} came before`,
      );
    const expected = this.predict(request, zxid);
    if (expected === undefined) return;
    if (
      !isDeepStrictEqual(reply.error ?? reply.values, expected) ||
      this.omitsChange(request, reply)
    )
      violations.report(
        'reads-match-tree',
        `${session.describe(call)}, but at zxid ${zxid} the model has ${format(expected)}`,
      );
  }

  /** Whether a page calls a child unchanged although its subtree has changed. */
  private omitsChange(request: Request, { zxid, values, changed }: Reply): boolean {
    if (request.kind !== 'children' || request.page === undefined) return false;
    const { changedSince } = request.page;
    const hasChanged = (name: string) =>
      this.tree
        .listSubtree(`${request.path}/${name}`, zxid!)
        .some(({ node }) => Math.max(node.mzxid, node.pzxid) > changedSince);
    return (values?.[0]?.names ?? []).some(
      (name, at) => !changed?.includes(at) && hasChanged(name),
    );
  }

  /** Returns the values or the error code of a read at `zxid`, and undefined for other requests. */
  private predict(request: Request, zxid: number): NodeValue[] | string | undefined {
    const { tree, session } = this;
    switch (request.kind) {
      case 'get':
      case 'exists':
      case 'children':
      case 'acl':
      case 'count': {
        const node = tree.find(request.path, zxid);
        if (node === undefined) return request.kind === 'exists' ? [{}] : 'NO_NODE';
        const needed = permissions.read | (request.kind === 'acl' ? permissions.admin : 0);
        return this.may(needed, node) ? [this.readNode(request, node, zxid)] : 'NO_AUTH';
      }
      case 'bulk': {
        const nodes = request.paths.map((path) => tree.find(path, zxid));
        if (nodes.some((node) => node && !this.may(permissions.read, node))) return 'NO_AUTH';
        return nodes.map((node) => (node === undefined ? {} : { data: node.data }));
      }
      case 'ephemerals': {
        const owned = tree
          .listSubtree(request.path, zxid)
          .filter(({ node }) => node.owner === session.id);
        return [{ names: owned.map(({ path }) => path).sort() }];
      }
      case 'sessions':
        return [{ names: request.ids.filter((id) => !tree.isOpen(id, zxid)) }];
      default:
        return undefined;
    }
  }

  private readNode({ kind, path, page }: NodeRead, node: ModelNode, zxid: number): NodeValue {
    const stat = toStat(node);
    switch (kind) {
      case 'get':
        return { data: node.data, stat };
      case 'children': {
        const { after = '', limit = Infinity } = page ?? {};
        const names = node.children.filter((name) => name > after).sort();
        return { names: names.slice(0, limit), more: names.length > limit, stat };
      }
      case 'acl': {
        const masked = node.acl.map((entry) => ({ ...entry, id: entry.id.replace(/:.*/, ':x') }));
        return { acl: this.may(permissions.admin, node) ? node.acl : masked, stat };
      }
      case 'count':
        return { count: this.tree.listSubtree(path, zxid).length - 1 };
      default:
        return { stat };
    }
  }

  private may(permission: number, node: ModelNode): boolean {
    return isGranted(node.acl, permission, this.session.identities);
  }
}
