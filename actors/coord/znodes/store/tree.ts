/**
 * The znode tree: lookup by path, parent and child links, and the primitive mutations.
 *
 * Validation happens in operations/writes.ts; an invalid mutation here is a bug. Between `begin`
 * and `commit` each mutation records how to undo it, for multi. A running snapshot is notified
 * before a node is changed or deleted.
 */
import { assert } from '#protocol/core/errors.ts';
import type { SessionId, Zxid } from '#protocol/core/ids.ts';
import { parentPath } from '#protocol/znodes/paths.ts';
import type { StringInterner } from '../../codec/byte-view.ts';
import { type Acl, openAcl, readOnlyAcl } from '../model/acl.ts';
import { NO_DATA } from '../model/data.ts';
import { SegmentedMap } from '../model/segmented-map.ts';
import { costsUs, forEachInSteps, type Steps } from '../model/steps.ts';
import { NO_NODE, NodeStore } from './node-store.ts';
import { NodeSum } from './node-sum.ts';
import { PathIndex } from './path-index.ts';
import { LIMITS_SUFFIX, parseQuotaPath } from './quota-paths.ts';
import { measureNode, TreeUsage } from './usage.ts';
import { type NodeRecord, Znode } from './znode.ts';

export type { NodeBytes, NodeRecord, Znode } from './znode.ts';

/** The fields that `overwrite` can set. */
export type MutableField =
  'acl' | 'mzxid' | 'pzxid' | 'mtimeMs' | 'version' | 'aversion' | 'creates';

/** Notified before each change to a node. */
export interface TreeObserver {
  beforeChange(node: Znode): void;
  /** The node has no children. A rollback may restore it. */
  beforeRemove(node: Znode): void;
}

export class Tree {
  private readonly store = new NodeStore();
  private readonly index = new PathIndex(this.store);
  /** Interns the paths of existing nodes. */
  readonly paths: StringInterner = this.index;
  /** Ephemeral nodes by owning session, then by node number. */
  private readonly ephemerals = new Map<SessionId, SegmentedMap<number, Znode>>();
  /** Containers and TTL nodes, by node number. */
  private readonly expiring = new SegmentedMap<number, Znode>();
  /** Paths that have a quota (operations/quotas.ts). */
  readonly quotaPaths = new Set<string>();
  readonly sum = new NodeSum(this.store);
  /** Total size of the paths and data of all nodes. */
  byteLength = 0;
  readonly usage = new TreeUsage();
  totalEphemeralCount = 0;
  /** The running snapshot, if there is one. */
  observer: TreeObserver | undefined;
  /** Snapshot generation for new nodes, so that a running snapshot skips them. */
  snapshot = 0;
  private journal: (() => void)[] | undefined;
  /** Deleted nodes whose rows may still be read, or restored by a rollback. */
  private readonly removed = new Set<number>();
  /** The last parent looked up; the next node often has the same one. */
  private lastParent: Znode | undefined;

  /** A tree with only the built-in nodes, as in a new ZooKeeper. */
  static initial(): Tree {
    const tree = new Tree();
    for (const [path, acl] of systemNodes)
      assert(tree.restore({ ...emptyRecord, path, acl }), 'the first nodes are in order');
    return tree;
  }

  get size(): number {
    return this.index.size;
  }

  find(path: string): Znode | undefined {
    const number = this.index.get(path);
    return number === NO_NODE ? undefined : new Znode(this.store, number);
  }

  /** In no particular order. The iteration survives changes of the tree. */
  iterateEphemerals(session: SessionId): Iterable<Znode> {
    return this.ephemerals.get(session)?.values() ?? [];
  }

  ephemeralCount(session: SessionId): number {
    return this.ephemerals.get(session)?.size ?? 0;
  }

  /** Containers and TTL nodes. The iteration survives changes of the tree. */
  expiringNodes(): Iterable<Znode> {
    return this.expiring.values();
  }

  /**
   * Adds a node from a snapshot, without changing its parent's counters. Returns false if the
   * parent is missing or the node exists; the tree is then unusable.
   */
  restore(record: NodeRecord): boolean {
    const { path } = record;
    const parent = path === '/' ? undefined : this.findParent(path);
    if (path === '/' ? this.size > 0 : parent === undefined) return false;
    if (parent !== undefined) this.beforeChange(parent);
    const node = Znode.from(record, parent, this.store);
    if (!this.index.add(path, node.number)) return false;
    this.attach(node, parent);
    return true;
  }

  /** `path` must contain a slash. */
  findParent(path: string): Znode | undefined {
    const last = this.lastParent;
    if (last !== undefined && isChildOf(last.path, path)) return last;
    this.lastParent = this.find(parentPath(path));
    return this.lastParent;
  }

  create(parent: Znode, record: NodeRecord): Znode {
    this.releaseRemoved();
    const node = Znode.from(record, parent, this.store);
    node.snapshot = this.snapshot;
    const { pzxid, creates } = parent;
    this.beforeChange(parent);
    parent.creates = creates + 1;
    parent.pzxid = record.czxid;
    assert(this.index.add(record.path, node.number), 'path already exists');
    this.attach(node, parent);
    this.journal?.push(() => {
      this.beforeChange(parent);
      parent.creates = creates;
      parent.pzxid = pzxid;
      this.detach(node);
    });
    return node;
  }

  remove(node: Znode, zxid: Zxid): void {
    this.releaseRemoved();
    const { parent } = node;
    assert(parent !== undefined && node.childCount === 0, 'only a leaf is removed');
    const { pzxid } = parent;
    this.beforeChange(parent);
    parent.pzxid = zxid;
    this.detach(node);
    this.journal?.push(() => {
      this.beforeChange(parent);
      parent.pzxid = pzxid;
      assert(this.index.reinsert(node.path, node.number), 'path already exists');
      this.attach(node, parent);
    });
  }

  setData(node: Znode, data: Uint8Array, zxid: Zxid, wallMs: number): void {
    this.beforeChange(node, data.length);
    this.journal?.push(this.createSetUndo(node));
    node.version = nextVersion(node.version);
    node.mzxid = zxid;
    node.mtimeMs = wallMs;
    this.putData(node, data);
  }

  private createSetUndo(node: Znode): () => void {
    const { data, version, mzxid, mtimeMs } = node;
    return () => {
      this.beforeChange(node, data.length);
      node.version = version;
      node.mzxid = mzxid;
      node.mtimeMs = mtimeMs;
      this.putData(node, data);
    };
  }

  /** Replaces the data without changing the version or emitting an event. */
  replaceData(node: Znode, data: Uint8Array): void {
    if (this.journal !== undefined) {
      const { data: oldData } = node;
      this.journal.push(() => this.replaceData(node, oldData));
    }
    this.beforeChange(node, data.length);
    this.putData(node, data);
  }

  private putData(node: Znode, data: Uint8Array): void {
    this.byteLength += data.length - node.dataLength;
    this.usage.add(node.acl, data.length - node.dataLength);
    node.setData(data);
  }

  setAcl(node: Znode, acl: Acl): void {
    this.beforeChange(node);
    if (this.journal !== undefined) {
      const { acl: oldAcl, aversion } = node;
      this.journal.push(() => {
        this.beforeChange(node);
        this.putAcl(node, oldAcl);
        node.aversion = aversion;
      });
    }
    this.putAcl(node, acl);
    node.aversion = nextVersion(node.aversion);
  }

  private putAcl(node: Znode, acl: Acl): void {
    const { path, owner } = node;
    this.countUsage(node, path, owner, -1);
    node.acl = acl;
    this.countUsage(node, path, owner, 1);
  }

  /** The callers have read `path` and `owner` already, and each read is a lookup. */
  private countUsage({ acl, dataLength }: Znode, path: string, owner: string, sign: 1 | -1): void {
    this.usage.add(acl, sign * (measureNode(path, owner !== '') + dataLength + acl.byteLength));
  }

  /**
   * Sets fields to the values that a ZooKeeper server has computed, while its data are imported. It
   * cannot be rolled back.
   */
  overwrite(node: Znode, fields: Partial<Pick<NodeRecord, MutableField>>): void {
    this.beforeChange(node);
    if (fields.acl !== undefined) this.putAcl(node, fields.acl);
    Object.assign(node, fields);
  }

  /** Starts recording changes for `rollBack`, until `commit`. */
  begin(): void {
    assert(this.journal === undefined, 'a journal is open already');
    this.releaseRemoved();
    this.journal = [];
  }

  /** Frees the rows of the deleted nodes, so no view of them may be used afterwards. */
  *commit(): Steps {
    this.journal = undefined;
    if (this.removed.size === 0) return;
    yield* forEachInSteps(this.removed, costsUs.text, (number) => this.store.release(number));
    this.removed.clear();
  }

  *rollBack(): Steps {
    const journal = this.journal;
    assert(journal !== undefined, 'no journal is open');
    this.journal = undefined;
    yield* forEachInSteps(journal.reverse(), costsUs.operation, (undo) => undo());
    yield* this.commit();
  }

  /**
   * Frees the rows of deleted nodes, once no caller reads them and no rollback can restore them.
   */
  private releaseRemoved(): void {
    if (this.removed.size === 0 || this.journal !== undefined) return;
    for (const number of this.removed) this.store.release(number);
    this.removed.clear();
  }

  /** `bytes`: size of the new data, if they are replaced. */
  private beforeChange(node: Znode, bytes?: number): void {
    this.observer?.beforeChange(node);
    this.sum.beforeChange(node, bytes);
  }

  /** Links a node that is already in the index. `beforeChange` was called for its parent. */
  private attach(node: Znode, parent: Znode | undefined): void {
    const { path, owner, number } = node;
    if (this.removed.size > 0) this.removed.delete(number);
    this.byteLength += path.length + node.dataLength;
    this.countUsage(node, path, owner, 1);
    this.sum.add(node);
    if (parent !== undefined) node.attach();
    const quotaPaths = parseQuotaPath(path, LIMITS_SUFFIX);
    if (quotaPaths !== undefined) this.quotaPaths.add(quotaPaths);
    if (node.container || node.ttlMs > 0) this.expiring.add(number, node);
    if (owner === '') return;
    this.totalEphemeralCount += 1;
    const owned = this.ephemerals.getOrInsertComputed(owner, () => new SegmentedMap());
    owned.add(number, node);
  }

  private detach(node: Znode): void {
    const { path, owner, number } = node;
    this.observer?.beforeRemove(node);
    this.index.delete(path);
    if (this.lastParent?.number === number) this.lastParent = undefined;
    this.removed.add(number);
    this.byteLength -= path.length + node.dataLength;
    this.countUsage(node, path, owner, -1);
    this.sum.remove(node);
    node.detach();
    const quotaPaths = parseQuotaPath(path, LIMITS_SUFFIX);
    if (quotaPaths !== undefined) this.quotaPaths.delete(quotaPaths);
    this.expiring.delete(number);
    if (owner === '') return;
    this.totalEphemeralCount -= 1;
    const owned = this.ephemerals.get(owner)!;
    owned.delete(number);
    if (owned.size === 0) this.ephemerals.delete(owner);
  }
}

function isChildOf(parent: string, path: string): boolean {
  const { length } = parent;
  return path[length] === '/' && !path.includes('/', length + 1) && path.startsWith(parent);
}

/**
 * Versions have 32 bits, as in ZooKeeper. -1 is skipped, because it means "any version" in
 * requests.
 */
function nextVersion(version: number): number {
  const next = (version + 1) | 0;
  return next === -1 ? 0 : next;
}

const emptyRecord = {
  data: NO_DATA,
  czxid: 0 as Zxid,
  mzxid: 0 as Zxid,
  pzxid: 0 as Zxid,
  ctimeMs: 0,
  mtimeMs: 0,
  version: 0,
  aversion: 0,
  creates: 0,
  owner: '',
  container: false,
  ttlMs: 0,
} as const;

const systemNodes: readonly (readonly [string, Acl])[] = [
  ['/', openAcl],
  ['/zookeeper', openAcl],
  ['/zookeeper/quota', openAcl],
  // Only reconfiguration writes it.
  ['/zookeeper/config', readOnlyAcl],
];

const protectedPaths: ReadonlySet<string> = new Set(systemNodes.map(([path]) => path));

/** Whether the path is a built-in node, which cannot be deleted. */
export function isProtected(path: string): boolean {
  return protectedPaths.has(path);
}
