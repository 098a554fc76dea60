/**
 * Copy-on-write snapshots, taken incrementally while `apply` continues.
 *
 * The tree is traversed parents first. A node that changes before it is visited is copied, a node
 * created after the start is skipped, and a node deleted before it is visited is written at the
 * end. So nothing is listed up front, and a snapshot needs memory only for what changes while it
 * runs.
 */
import { assert } from '#protocol/core/errors.ts';
import { ByteWriter } from '../../codec/bytes.ts';
import type { SnapshotReader } from '../model/contract.ts';
import type { Session, SessionStore } from '../sessions/sessions.ts';
import type { NodeRecord, Tree, TreeObserver, Znode } from '../store/tree.ts';
import {
  type SessionImage,
  type SnapshotHead,
  writeEnd,
  writeHead,
  writeNode,
  writeSession,
} from './snapshot-codec.ts';

/**
 * Each snapshot has a new generation, which marks the nodes and sessions that it has handled or
 * must skip.
 */
let lastGeneration = 0;

/** Most nodes and sessions visited per chunk. Many may be new and produce no bytes. */
const VISITS_MAX = 10_000;

export class Snapshot implements SnapshotReader, TreeObserver {
  readonly slot: SnapshotHead['slot'];
  private readonly tree: Tree;
  private readonly sessions: SessionStore;
  private readonly chunkBytes: number;
  private readonly digest: string;
  private readonly generation: number;
  private readonly sessionList: readonly Session[];
  private readonly sessionsBefore = new Map<Session, SessionImage>();
  /** Original records of changed nodes that are not written yet, by node number. */
  private readonly nodesBefore = new Map<number, NodeRecord>();
  /**
   * Deleted nodes that are not written yet, in order of deletion: children before their parents.
   */
  private readonly nodesRemoved: NodeRecord[] = [];
  private readonly writer: ByteWriter;
  private sessionsDone = 0;
  /** The next node to visit. */
  private nextNode: Znode | undefined;
  private readonly nodeCount: number;
  /** In `rest` the end record is written, but `writer` may still have bytes to hand out. */
  private state: 'records' | 'rest' | 'ended' = 'records';
  private readonly ended: () => void;

  constructor(
    head: SnapshotHead,
    digest: string,
    tree: Tree,
    sessions: SessionStore,
    chunkBytes: number,
    ended: () => void,
  ) {
    assert(chunkBytes >= 1, 'chunks need at least one byte');
    this.slot = head.slot;
    this.digest = digest;
    this.tree = tree;
    this.sessions = sessions;
    this.chunkBytes = chunkBytes;
    this.ended = ended;
    lastGeneration += 1;
    this.generation = lastGeneration;
    this.sessionList = [...sessions.all.values()];
    this.nodeCount = tree.size;
    this.nextNode = tree.find('/');
    tree.snapshot = this.generation;
    tree.observer = this;
    sessions.snapshot = this.generation;
    sessions.beforeChange = (session) => this.preserveSession(session);
    this.writer = new ByteWriter(chunkBytes);
    writeHead(this.writer, head);
  }

  next(): Uint8Array | undefined {
    for (let visits = 0; visits < VISITS_MAX; visits++) {
      if (this.state !== 'records' || this.writer.length >= this.chunkBytes) break;
      this.writeRecord();
    }
    const count = Math.min(this.writer.length, this.chunkBytes);
    if (count === 0 && this.state !== 'records') {
      this.cancel();
      return undefined;
    }
    const chunk = this.writer.copy(0, count);
    this.writer.drop(count);
    return chunk;
  }

  cancel(): void {
    if (this.state === 'ended') return;
    this.stopCopyOnWrite();
    this.state = 'ended';
    this.writer.clear();
    this.ended();
  }

  private writeRecord(): void {
    if (this.sessionsDone < this.sessionList.length) {
      const session = this.sessionList[this.sessionsDone++]!;
      writeSession(this.writer, this.sessionsBefore.get(session) ?? captureSession(session));
      this.sessionsBefore.delete(session);
      session.snapshot = this.generation;
    } else if (this.nextNode !== undefined) {
      const node = this.nextNode;
      this.nextNode = successor(node);
      this.writeNode(node);
    } else {
      // In reverse order of deletion, because a restore needs each parent before its children.
      const removed = this.nodesRemoved.pop();
      if (removed !== undefined) writeNode(this.writer, removed);
      else this.writeEnd();
    }
  }

  private writeNode(node: Znode): void {
    if (node.snapshot !== this.generation) {
      writeNode(this.writer, node, node.bytes);
      node.snapshot = this.generation;
      return;
    }
    const before = this.nodesBefore.get(node.number);
    // The node is new, or was deleted and restored by a rollback; then it is in `nodesRemoved`.
    if (before === undefined) return;
    writeNode(this.writer, before);
    this.nodesBefore.delete(node.number);
  }

  private writeEnd(): void {
    const { length: sessions } = this.sessionList;
    writeEnd(this.writer, { sessions, nodes: this.nodeCount, digest: this.digest });
    this.stopCopyOnWrite();
    this.state = 'rest';
  }

  beforeChange(node: Znode): void {
    if (node.snapshot === this.generation) return;
    node.snapshot = this.generation;
    this.nodesBefore.set(node.number, node.record());
  }

  beforeRemove(node: Znode): void {
    // The node is a leaf, so the traversal continues after it.
    if (this.nextNode?.number === node.number) this.nextNode = successor(node);
    const before = this.nodesBefore.get(node.number);
    if (before !== undefined) {
      this.nodesBefore.delete(node.number);
      this.nodesRemoved.push(before);
    } else if (node.snapshot !== this.generation) {
      node.snapshot = this.generation;
      this.nodesRemoved.push(node.record());
    }
  }

  private preserveSession(session: Session): void {
    if (session.snapshot === this.generation) return;
    session.snapshot = this.generation;
    this.sessionsBefore.set(session, captureSession(session));
  }

  private stopCopyOnWrite(): void {
    this.tree.observer = undefined;
    this.sessions.beforeChange = undefined;
    this.nodesBefore.clear();
    this.nodesRemoved.length = 0;
    this.nextNode = undefined;
    this.sessionsBefore.clear();
  }
}

/** The next node in pre-order. */
export function successor(node: Znode): Znode | undefined {
  const child = node.firstChild;
  if (child !== undefined) return child;
  for (let at: Znode | undefined = node; at !== undefined; at = at.parent) {
    const sibling = at.nextSibling;
    if (sibling !== undefined) return sibling;
  }
  return undefined;
}

function captureSession(session: Session): SessionImage {
  const { id, password, clientNumbered, isMemberSession, owner, incarnation, timeoutMs } = session;
  const { number, attachments, parts, replies } = session;
  return {
    id,
    password,
    clientNumbered,
    isMemberSession,
    owner,
    incarnation,
    timeoutMs,
    number,
    attachments,
    parts,
    firstReply: replies.first,
    replies: replies.all(),
  };
}
