/**
 * Restores tree and sessions from a snapshot's chunks. Throws LOG_DAMAGED unless they are exactly
 * one complete snapshot.
 */
import { MesozooError } from '#protocol/core/errors.ts';
import { limits } from '#protocol/core/limits.ts';
import { validatePath } from '#protocol/znodes/paths.ts';
import { ByteReader } from '../../codec/bytes.ts';
import { Session, SessionStore } from '../sessions/sessions.ts';
import { isProtected, type NodeRecord, Tree } from '../store/tree.ts';
import {
  readRecord,
  type SessionImage,
  type SnapshotEnd,
  type SnapshotHead,
  type SnapshotRecord,
} from './snapshot-codec.ts';

export interface Restored {
  readonly head: SnapshotHead;
  readonly tree: Tree;
  readonly sessions: SessionStore;
  /** The expected digest of the restored state. */
  readonly digest: string;
}

/** Consumes the chunks in order. */
export class SnapshotRestore {
  private readonly tree = new Tree();
  private readonly sessions = new SessionStore();
  private readonly splitter = new RecordSplitter();
  private head: SnapshotHead | undefined;
  private end: SnapshotEnd | undefined;

  addChunk(chunk: Uint8Array): void {
    for (const record of this.splitter.addChunk(chunk)) this.add(record);
  }

  finish(): Restored {
    this.splitter.finish();
    const { tree, sessions, head, end } = this;
    if (head === undefined || end === undefined) throw damaged('it is incomplete');
    if (end.nodes !== tree.size || end.sessions !== sessions.all.size)
      throw damaged('nodes or sessions are missing');
    return { head, tree, sessions, digest: end.digest };
  }

  private add(record: SnapshotRecord): void {
    if (this.end !== undefined) throw damaged('it has data after its end record');
    if ((this.head === undefined) !== (record.kind === 'head'))
      throw damaged('its head is missing or duplicated');
    switch (record.kind) {
      case 'head':
        this.head = record.head;
        break;
      case 'session':
        restoreSession(this.sessions, record.session);
        break;
      case 'node':
        restoreNode(this.tree, this.sessions, record.node);
        break;
      case 'end':
        this.end = record.end;
        break;
      default:
        record satisfies never;
    }
  }
}

function restoreSession(sessions: SessionStore, image: SessionImage): void {
  if (sessions.find(image.id) !== undefined) throw damaged('duplicate session');
  const session = new Session(image);
  for (const [index, reply] of image.replies.entries())
    session.replies.put(image.firstReply + index, reply);
  sessions.add(session);
}

/**
 * Every path that `create` accepts must be restorable, and `create` counts a path's bytes without
 * the sequence suffix.
 */
function mayHaveBeenCreated(path: string): boolean {
  if (validatePath(path) === undefined) return true;
  // The suffix is negative once the parent's 32-bit counter has overflowed, as in ZooKeeper.
  const prefix = path.replace(/(\d{10}|-\d{9,10})$/, '');
  return (
    path.length <= limits.pathBytes && prefix !== path && validatePath(prefix, true) === undefined
  );
}

function restoreNode(tree: Tree, sessions: SessionStore, record: NodeRecord): void {
  if (!mayHaveBeenCreated(record.path)) throw damaged('invalid path');
  if (
    record.owner !== '' &&
    (isProtected(record.path) || sessions.find(record.owner) === undefined)
  )
    throw damaged('an ephemeral node has no session');
  if ((record.container || record.ttlMs > 0) && (record.owner !== '' || isProtected(record.path)))
    throw damaged('a container or TTL node is also ephemeral or a system node');
  if (!tree.restore(record)) throw damaged('a node is duplicated or has no parent');
}

/** Most bytes of a record's length prefix. */
const LENGTH_BYTES_MAX = 8;

/**
 * Splits chunks into records. A record that spans chunks is joined; one within a chunk is read in
 * place.
 */
class RecordSplitter {
  private waiting: Uint8Array[] = [];
  private waitingBytes = 0;
  /**
   * Size of the incomplete record including its length prefix, or one more byte than is buffered if
   * that is unknown.
   */
  private neededBytes = 1;

  *addChunk(chunk: Uint8Array): Generator<SnapshotRecord> {
    this.waiting.push(chunk);
    this.waitingBytes += chunk.length;
    if (this.waitingBytes < this.neededBytes) return;
    const bytes = this.waiting.length === 1 ? chunk : Buffer.concat(this.waiting);
    const reader = new ByteReader(bytes);
    let start = 0;
    for (;;) {
      const size = recordSize(reader, bytes, start);
      this.neededBytes = size ?? bytes.length - start + 1;
      if (size === undefined || start + size > bytes.length) break;
      yield decodeRecord(reader, start, start + size);
      start += size;
    }
    this.waiting = start < bytes.length ? [bytes.subarray(start)] : [];
    this.waitingBytes = bytes.length - start;
  }

  finish(): void {
    if (this.waitingBytes > 0) throw damaged('it ends within a record');
  }
}

/** Size of length prefix and body together; undefined if the prefix is incomplete. */
function recordSize(reader: ByteReader, bytes: Uint8Array, start: number): number | undefined {
  const longest = Math.min(bytes.length, start + LENGTH_BYTES_MAX);
  for (let index = start; index < longest; index++)
    if (bytes[index]! < 0x80) {
      reader.position = start;
      reader.end = index + 1;
      return index + 1 - start + guarded(() => reader.varuint());
    }
  if (bytes.length - start >= LENGTH_BYTES_MAX) throw damaged('a length is not readable');
  return undefined;
}

function decodeRecord(reader: ByteReader, start: number, end: number): SnapshotRecord {
  reader.position = start;
  reader.end = end;
  return guarded(() => {
    reader.varuint();
    return readRecord(reader);
  });
}

function guarded<Result>(read: () => Result): Result {
  try {
    return read();
  } catch (cause) {
    if (cause instanceof MesozooError && cause.code === 'BAD_REQUEST')
      throw damaged('a record is not readable', cause);
    throw cause;
  }
}

export function damaged(reason: string, cause?: unknown): MesozooError {
  return new MesozooError('LOG_DAMAGED', `the snapshot is damaged: ${reason}`, { cause });
}
