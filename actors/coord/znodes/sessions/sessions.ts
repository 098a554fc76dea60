/**
 * The replicated session table: each session's owner, last write number and cached replies.
 *
 * Each attachment to a member starts a new incarnation, which fences the operations of older ones.
 * An attach may reach the log twice, when the owner resends it to a new leader; its tag is
 * remembered, so the duplicate has no effect.
 *
 * The members compare a digest of their state, which includes the sum of all sessions' hashes. A
 * changed session is "dirty": its hash is out of the sum until it is computed again.
 */
import { OwnerCounts } from '#actors/shared/auth/shared-limit.ts';
import type { MemberId, SessionId, SessionIncarnation, Zxid } from '#protocol/core/ids.ts';
import { limits } from '#protocol/core/limits.ts';
import type { OperationResult } from '#protocol/znodes/operations.ts';
import { HashSum, hasher } from '../model/hash.ts';
import { ReplyCache } from './reply-cache.ts';

/** The open or attach operation that started an incarnation. */
export interface Attachment {
  readonly tag: number;
  readonly owner: MemberId;
  readonly incarnation: SessionIncarnation;
  /** The last write number at that time. */
  readonly number: number;
}

/** A session's state, without its cached replies and ephemerals. */
export interface SessionRecord {
  readonly id: SessionId;
  readonly password: Uint8Array;
  readonly clientNumbered: boolean;
  readonly isMemberSession: boolean;
  owner: MemberId;
  incarnation: SessionIncarnation;
  timeoutMs: number;
  /** Number of the last applied write. */
  number: number;
  /** The most recent attachments, up to a limit. The array is replaced, never modified. */
  attachments: readonly Attachment[];
  /** The parts of a large write that have arrived so far. The array is replaced, never modified. */
  parts?: readonly Uint8Array[];
}

const NO_PARTS: readonly Uint8Array[] = Object.freeze([]);

export class Session implements SessionRecord {
  readonly id: SessionId;
  readonly password: Uint8Array;
  readonly clientNumbered: boolean;
  readonly isMemberSession: boolean;
  owner: MemberId;
  incarnation: SessionIncarnation;
  timeoutMs: number;
  number: number;
  attachments: readonly Attachment[];
  parts: readonly Uint8Array[];
  readonly replies = new ReplyCache();
  /**
   * Generation of the last snapshot that has handled this session or can skip it
   * (snapshot/snapshot.ts).
   */
  snapshot = 0;
  hashHigh = 0;
  hashLow = 0;
  /** Whether the hash is included in the sum over all sessions. */
  isSummed = false;
  private staticHigh = 0;
  private staticLow = 0;

  constructor(record: SessionRecord) {
    this.id = record.id;
    this.password = record.password;
    this.clientNumbered = record.clientNumbered;
    this.isMemberSession = record.isMemberSession;
    this.owner = record.owner;
    this.incarnation = record.incarnation;
    this.timeoutMs = record.timeoutMs;
    this.number = record.number;
    this.attachments = record.attachments;
    this.parts = record.parts ?? NO_PARTS;
    this.hashStaticFields();
  }

  /** Hashes the fields that do not change with each write. */
  hashStaticFields(): void {
    hasher.begin(6);
    hasher.text(this.id);
    hasher.bytes(this.password);
    hasher.word((this.clientNumbered ? 1 : 0) | (this.isMemberSession ? 2 : 0));
    hasher.word(this.owner);
    hasher.number(this.incarnation);
    hasher.number(this.timeoutMs);
    for (const attachment of this.attachments) {
      hasher.word(attachment.tag);
      hasher.word(attachment.owner);
      hasher.number(attachment.incarnation);
      hasher.number(attachment.number);
    }
    this.staticHigh = hasher.high;
    this.staticLow = hasher.low;
  }

  /**
   * Replies are cached for duplicate writes. If the owner numbers a client's writes, none is
   * needed: the owner sees the first application of each write, or loses the session.
   */
  get keepsReplies(): boolean {
    return this.clientNumbered || this.isMemberSession;
  }

  hash(): void {
    hasher.begin(7);
    hasher.word(this.staticHigh);
    hasher.word(this.staticLow);
    hasher.number(this.number);
    hasher.number(this.replies.first);
    hasher.word(this.replies.sum.high);
    hasher.word(this.replies.sum.low);
    for (const { length } of this.parts) hasher.word(length);
    hasher.end();
    this.hashHigh = hasher.high;
    this.hashLow = hasher.low;
  }
}

/** Dirty sessions are hashed at this count, so that hashing causes no noticeable pause. */
const DIRTY_SESSIONS_MAX = 4096;

/** The first bytes of a password name the session's holder (api/access/session-shares.ts). */
export const HOLDER_TAG_BYTES = 4;

/**
 * Returns the tag in hexadecimal. The passwords of older and imported sessions are random, and would
 * each count as a holder; nearly all of them get the empty tag instead.
 */
function readHolderTag({ password }: Session): string {
  const tag = Buffer.from(password.subarray(0, HOLDER_TAG_BYTES)).toString('hex');
  return /^d[0-2]/.test(tag) ? tag : '';
}

export class SessionStore {
  readonly all = new Map<SessionId, Session>();
  /** Sessions other than the members' own. */
  readonly byHolder = new OwnerCounts();
  /** The last session found; a session's writes are usually adjacent. */
  private last: Session | undefined;
  private readonly sum = new HashSum();
  /** Sessions to hash when the sum is needed. Some may have ended since. */
  private dirty: Session[] = [];
  /**
   * Size of all cached replies. It follows from the replicated state, so it is equal on all
   * members.
   */
  replyBytes = 0;
  private readonly replyBytesMax: number;
  /** Set by a running snapshot; called before each change of a session. */
  beforeChange: ((session: Session) => void) | undefined;
  /** Snapshot generation for new sessions, so that a running snapshot skips them. */
  snapshot = 0;

  constructor(replyBytesMax: number = limits.replyBytes) {
    this.replyBytesMax = replyBytesMax;
  }

  get clientCount(): number {
    return this.byHolder.total;
  }

  find(id: SessionId): Session | undefined {
    if (this.last?.id !== id) this.last = this.all.get(id);
    return this.last;
  }

  add(session: Session): void {
    session.snapshot = this.snapshot;
    this.replyBytes += session.replies.byteLength;
    this.all.set(session.id, session);
    if (!session.isMemberSession) this.byHolder.add(readHolderTag(session), 1);
    this.last = session;
    this.markDirty(session);
  }

  /** Starts a new incarnation. If the owner numbers the writes, the numbers restart. */
  attach(session: Session, tag: number, owner: MemberId, timeoutMs: number): void {
    this.prepareChange(session);
    session.incarnation = (session.incarnation + 1) as SessionIncarnation;
    session.owner = owner;
    session.timeoutMs = timeoutMs;
    session.parts = NO_PARTS;
    if (!session.clientNumbered) {
      session.number = 0;
      this.replyBytes -= session.replies.byteLength;
      session.replies.clear();
    }
    const { incarnation, number } = session;
    session.attachments = [...session.attachments, { tag, owner, incarnation, number }].slice(
      -limits.sessionAttachHistory,
    );
    session.hashStaticFields();
  }

  setParts(session: Session, parts: readonly Uint8Array[]): void {
    this.prepareChange(session);
    session.parts = parts;
  }

  remove(session: Session): void {
    this.prepareChange(session);
    this.replyBytes -= session.replies.byteLength;
    this.all.delete(session.id);
    if (!session.isMemberSession) this.byHolder.add(readHolderTag(session), -1);
    this.last = undefined;
  }

  /** Records a write. Its number is consumed whether it succeeded or failed. */
  recordWrite(
    session: Session,
    number: number,
    zxid: Zxid,
    wallMs: number,
    result: OperationResult,
  ): void {
    this.prepareChange(session);
    session.number = Math.max(session.number, number);
    if (session.keepsReplies) this.remember(session, number, zxid, wallMs, result);
  }

  private remember(
    session: Session,
    number: number,
    zxid: Zxid,
    wallMs: number,
    result: OperationResult,
  ): void {
    const others = this.replyBytes - session.replies.byteLength;
    session.replies.remember(number, zxid, wallMs, result);
    // All caches together are over their limit. Only the writing session gives up replies, so a
    // duplicate of one of its older writes gets REPLY_EXPIRED.
    if (others + session.replies.byteLength > this.replyBytesMax) session.replies.evictAllButLast();
    this.replyBytes = others + session.replies.byteLength;
  }

  /** Returns the sum of the current hashes of all sessions. */
  computeSum(): HashSum {
    this.hashDirty();
    return this.sum;
  }

  private hashDirty(): void {
    for (const session of this.dirty) {
      if (session.isSummed || this.all.get(session.id) !== session) continue;
      session.hash();
      this.sum.add(session.hashHigh, session.hashLow);
      session.isSummed = true;
    }
    this.dirty = [];
  }

  /** Must be called before a session changes, while no other session is partly changed. */
  private prepareChange(session: Session): void {
    this.beforeChange?.(session);
    if (!session.isSummed) return;
    this.sum.subtract(session.hashHigh, session.hashLow);
    session.isSummed = false;
    this.markDirty(session);
  }

  /**
   * Hashes the other dirty sessions first if there are many, because this one is about to change.
   */
  private markDirty(session: Session): void {
    if (this.dirty.length >= DIRTY_SESSIONS_MAX) this.hashDirty();
    this.dirty.push(session);
  }
}
