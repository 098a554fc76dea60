/** ZooKeeper's tree and sessions while they are rebuilt from a snapshot and a log. */

import type { StateImage } from '#actors/coord/znodes/image.ts';
import { openAcl } from '#actors/coord/znodes/model/acl.ts';
import { runAtOnce } from '#actors/coord/znodes/model/steps.ts';
import { initQuotaStats } from '#actors/coord/znodes/operations/quotas.ts';
import { Session } from '#actors/coord/znodes/sessions/sessions.ts';
import { toImage, znodeStates } from '#actors/coord/znodes/state-machine.ts';
import { QUOTA_ROOT } from '#actors/coord/znodes/store/quota-paths.ts';
import {
  isProtected,
  type MutableField,
  type NodeRecord,
  type Tree,
  type Znode,
} from '#actors/coord/znodes/store/tree.ts';
import type { MemberId, SessionId, SessionIncarnation, Zxid } from '#protocol/core/ids.ts';
import { limits } from '#protocol/core/limits.ts';
import { validateAcl } from '#protocol/znodes/acl.ts';
import { CONFIG_PATH, treePaths, validatePath } from '#protocol/znodes/paths.ts';
import { badData } from './record-stream.ts';

/** These subtrees belong to one mesozoo cluster, and are never migrated. */
export const RESERVED_PATHS: readonly string[] = [treePaths.masters, treePaths.root];
/** The upper half of ZooKeeper's zxid is its leader's epoch. */
export const ZXIDS_PER_EPOCH = 2 ** 32;
const LISTED_PROBLEMS_MAX = 20;

type NodeChange = Partial<Pick<NodeRecord, 'data' | MutableField>>;

export class ZooKeeperState {
  private readonly image = toImage(znodeStates.empty({ members: [] }));
  private readonly tree = this.image.tree;
  readonly sessionTimeoutsMs = new Map<SessionId, number>();
  /** Every transaction up to this one has been applied. */
  zxid: Zxid;
  /**
   * ZooKeeper writes a snapshot while it goes on serving, so the snapshot has some effects of later
   * transactions, up to this one. Replaying the log may therefore create a node that exists, or
   * change one that is missing.
   */
  fuzzyZxid = 0;
  private readonly owners = new Set<SessionId>();
  /** Paths that had an unsupported value at some time. Only the final state matters. */
  private readonly suspects = new Set<string>();

  constructor(zxid: number) {
    this.zxid = zxid as Zxid;
  }

  /** Adds a node of a snapshot. Throws BAD_ZOOKEEPER_DATA. */
  restore(record: NodeRecord): void {
    const { path } = record;
    // This znode lists ZooKeeper's servers. The new quorum lists its own coords there.
    if (path === CONFIG_PATH) return;
    this.fuzzyZxid = Math.max(this.fuzzyZxid, record.mzxid, record.pzxid);
    // Built-in znodes such as `/zookeeper` were created by no transaction. Our empty tree has them
    // already, so we only take over their fields.
    if (record.czxid === 0 && isProtected(path)) {
      const { data, acl, mzxid, pzxid, mtimeMs, version, aversion, creates } = record;
      this.update(path, { data, acl, mzxid, pzxid, mtimeMs, version, aversion, creates });
    } else if (this.admit(record) && !this.tree.restore(record))
      throw badData(`${path} is duplicated or has no parent`);
  }

  /** If the snapshot already has the node, the rest of the log rebuilds it and its descendants. */
  create(record: NodeRecord, parentCreates: number): void {
    this.delete(record.path);
    const parent = this.admit(record) ? this.tree.findParent(record.path) : undefined;
    if (parent === undefined || isProtected(record.path)) return;
    const counters = { creates: Math.max(parent.creates, parentCreates), pzxid: parent.pzxid };
    this.tree.create(parent, record);
    this.tree.overwrite(parent, counters);
  }

  delete(path: string): void {
    if (isProtected(path)) return;
    this.suspects.delete(path);
    const parent = this.tree.findParent(path);
    if (parent === undefined) return;
    const pzxid = Math.max(parent.pzxid, this.zxid) as Zxid;
    removeSubtree(this.tree, path, pzxid);
    this.tree.overwrite(parent, { pzxid });
  }

  update(path: string, { data, ...fields }: NodeChange): void {
    const node = this.tree.find(path);
    if (node === undefined || path === CONFIG_PATH) return;
    if (data !== undefined) this.tree.replaceData(node, data);
    this.tree.overwrite(node, fields);
    if (validateNode(node, node.dataLength) !== undefined) this.suspects.add(path);
  }

  /** Returns the paths of the session's ephemerals. */
  closeSession(id: SessionId): string[] {
    const paths = Array.from(this.tree.iterateEphemerals(id), ({ path }) => path);
    for (const path of paths) this.delete(path);
    this.sessionTimeoutsMs.delete(id);
    return paths;
  }

  /** Throws BAD_ZOOKEEPER_DATA if a znode that is not excluded cannot be served. */
  finish(zxid: Zxid, excluded: readonly string[], warn: (text: string) => void): StateImage {
    const { tree, sessions } = this.image;
    this.zxid = zxid;
    for (const path of excluded) removeSubtree(tree, path, zxid);
    for (const id of this.owners)
      for (const path of this.sessionTimeoutsMs.has(id) ? [] : this.closeSession(id))
        warn(`the ephemeral znode ${path} is left out, because its session has ended`);
    const problems = RESERVED_PATHS.filter((path) => tree.find(path)).map(
      (path) => `${path}: mesozoo needs this path for itself`,
    );
    for (const path of this.suspects) {
      const node = tree.find(path);
      const problem = node ? validateNode(node, node.dataLength) : validatePath(path);
      if (problem && !excluded.some((top) => `${path}/`.startsWith(`${top}/`)))
        problems.push(`${path}: ${problem}`);
    }
    refuseProblems(problems);
    for (const [id, timeoutMs] of this.sessionTimeoutsMs)
      sessions.add(createSession(id, timeoutMs));
    recountQuotas(tree);
    return { ...this.image, zxid };
  }

  /** Returns false if the tree cannot hold the node. */
  private admit(record: NodeRecord): boolean {
    const isValid = validatePath(record.path) === undefined;
    if (!isValid || validateNode(record, record.data.length)) this.suspects.add(record.path);
    if (record.owner !== '') this.owners.add(record.owner);
    return isValid;
  }
}

function validateNode(node: NodeRecord, dataBytes: number): string | undefined {
  if (dataBytes > limits.largeRequestBytes)
    return `its data exceed ${limits.largeRequestBytes} bytes`;
  const { czxid, mzxid, pzxid, ctimeMs, mtimeMs, ttlMs, acl } = node;
  if (![czxid, mzxid, pzxid, ctimeMs, mtimeMs, ttlMs].every(isInRange))
    return 'a zxid or time is out of range';
  return acl === openAcl ? undefined : validateAcl(acl.entries);
}

function isInRange(value: number): boolean {
  return value >= 0 && value <= Number.MAX_SAFE_INTEGER;
}

/** Throws BAD_ZOOKEEPER_DATA unless the list of `path: reason` is empty. */
export function refuseProblems(problems: readonly string[], remedy = 'change them'): void {
  if (problems.length === 0) return;
  const lines = problems.slice(0, LISTED_PROBLEMS_MAX);
  if (problems.length > lines.length) lines.push(`and ${problems.length - lines.length} more`);
  throw badData(
    `these znodes cannot be imported: ${remedy}, or leave them out with --exclude PATH\n  ${lines.join('\n  ')}`,
  );
}

/** Parents come before their children. */
function listSubtree(top: Znode): Znode[] {
  const nodes = [top];
  for (const node of nodes) for (const child of node.children()) nodes.push(child);
  return nodes;
}

export function removeSubtree(tree: Tree, path: string, zxid: Zxid): void {
  const top = tree.find(path);
  if (top !== undefined) for (const node of listSubtree(top).reverse()) tree.remove(node, zxid);
}

/** ZooKeeper changes a quota's usage without a transaction. */
export function recountQuotas(tree: Tree): void {
  for (const node of listSubtree(tree.find(QUOTA_ROOT)!)) runAtOnce(initQuotaStats(tree, node));
}

/** The session gets its true owner when its client reconnects. */
function createSession(id: SessionId, timeoutMs: number): Session {
  return new Session({
    id,
    password: derivePassword(id),
    timeoutMs: Math.max(1, timeoutMs),
    clientNumbered: false,
    isMemberSession: false,
    owner: 1 as MemberId,
    incarnation: 1 as SessionIncarnation,
    number: 0,
    attachments: [],
  });
}

/** ZooKeeper's files have no session passwords: its servers derive them with java.util.Random. */
export function derivePassword(id: SessionId): Buffer {
  const multiplier = 0x5deece66dn;
  const password = Buffer.alloc(16);
  let seed = BigInt(`0x${id}`) ^ 0xb3415c00n ^ multiplier;
  for (let offset = 0; offset < password.length; offset += 4) {
    seed = BigInt.asUintN(48, seed * multiplier + 11n);
    password.writeUInt32LE(Number(seed >> 16n), offset);
  }
  return password;
}

export interface Summary {
  readonly znodes: number;
  readonly sessions: number;
  readonly hasTtls: boolean;
  /** The last transaction of the source. */
  readonly lastZxid: number;
}

export function summarize({ tree, sessions }: StateImage, lastZxid: number): Summary {
  const hasTtls = [...tree.expiringNodes()].some(({ ttlMs }) => ttlMs > 0);
  return { znodes: tree.size, sessions: sessions.all.size, hasTtls, lastZxid };
}

export function startNextEpoch(zxid: number): Zxid {
  return ((Math.floor(zxid / ZXIDS_PER_EPOCH) + 1) * ZXIDS_PER_EPOCH) as Zxid;
}

export function formatZxid(zxid: number): string {
  return `0x${zxid.toString(16)}`;
}
