/**
 * A member's own session, used to open clients' sessions and for writes of clients that have none.
 * Each restart opens a new incarnation, which fences the operations of the previous process.
 *
 * An incarnation is the number of a session's attachment. "Fenced" means that the state machine
 * rejects a write because it names an older one.
 */
import { assert, MesozooError } from '#protocol/core/errors.ts';
import type { MemberId, SessionId, SessionIncarnation } from '#protocol/core/ids.ts';
import { limits } from '#protocol/core/limits.ts';
import type {
  Identity,
  Operation,
  OperationResult,
  SessionCreation,
  SessionOperation,
  WriteOperation,
} from '#protocol/znodes/operations.ts';
import type { Logger } from '../../ports/actor.ts';
import type { OperationDone } from '../replication/forwarding.ts';
import type { ZnodeState } from '../znodes/model/contract.ts';

/** Client session ids are random, so a collision with these ids is as unlikely as any other. */
function memberSessionId(member: MemberId): SessionId {
  return member.toString(16).padStart(16, '0') as SessionId;
}

const NOT_OPEN = 'this member has not reached the quorum yet; retry later';
/** The fields of an operation that begins an incarnation. */
const UNNUMBERED = { incarnation: 0 as SessionIncarnation, number: 0, identities: [] } as const;

export type SessionStart = Extract<SessionOperation, { kind: 'openSession' | 'attachSession' }>;
export type Submit = (operation: Omit<Operation, 'tag'>, done: OperationDone) => void;

export class MemberSession {
  readonly id: SessionId;
  private readonly member: MemberId;
  private readonly submit: Submit;
  private readonly tree: () => ZnodeState;
  private readonly log: Logger;
  private incarnation: SessionIncarnation | undefined;
  private number = 0;
  private isOpening = false;
  /** Clients' sessions that can be opened once this one is. */
  private readonly waiting: Parameters<MemberSession['startSession']>[] = [];

  constructor(member: MemberId, submit: Submit, tree: () => ZnodeState, log: Logger) {
    this.id = memberSessionId(member);
    this.member = member;
    this.submit = submit;
    this.tree = tree;
    this.log = log;
  }

  get isOpen(): boolean {
    return this.incarnation !== undefined;
  }

  /** Opens the session unless it is open. Called periodically. */
  ensureOpen(): void {
    if (this.isOpen || this.isOpening) return;
    this.isOpening = true;
    const body = { kind: 'memberSession', owner: this.member } as const;
    this.submit({ session: this.id, ...UNNUMBERED, body }, (result) => {
      this.isOpening = false;
      if (result.kind === 'session') {
        this.incarnation = result.incarnation;
        this.number = result.number;
        this.log.info('member session opened', { incarnation: result.incarnation });
        this.startWaiting();
      } else {
        this.log.warn('member session refused', { result });
      }
    });
  }

  /** Opens or attaches a client's session. Throws TOO_MANY_REQUESTS. */
  startSession(
    id: SessionId,
    body: SessionStart,
    identities: readonly Identity[],
    done: OperationDone,
  ): void {
    const isNew = body.kind === 'openSession';
    // A new session is created by a numbered write of ours. A late copy of that write is then
    // recognized as a duplicate, and cannot revive a session that has ended. Just after our start
    // we cannot write yet, so the client waits. An attach needs no such write.
    if (isNew && !this.isOpen) {
      if (this.waiting.length >= limits.operationsWaiting)
        throw new MesozooError('TOO_MANY_REQUESTS', NOT_OPEN);
      this.waiting.push([id, body, identities, done]);
    } else if (isNew) this.write({ ...body, kind: 'createSession', id }, identities, done);
    else this.submit({ session: id, ...UNNUMBERED, identities, body }, done);
  }

  private startWaiting(): void {
    for (const [id, body, identities, done] of this.waiting.splice(0)) {
      try {
        this.startSession(id, body, identities, done);
      } catch (error) {
        if (!(error instanceof MesozooError)) throw error;
        done({ kind: 'error', error: error.toBody() }, this.tree().zxid);
      }
    }
  }

  /** Throws UNAVAILABLE while the session is not open, and whatever `submit` throws. */
  write(
    body: WriteOperation | SessionCreation,
    identities: readonly Identity[],
    done: OperationDone,
  ): void {
    const { incarnation } = this;
    if (incarnation === undefined) throw new MesozooError('UNAVAILABLE', NOT_OPEN);
    const number = this.number + 1;
    this.submit({ session: this.id, incarnation, number, identities, body }, (result, zxid) => {
      if (isFenced(result)) this.onFenced(incarnation);
      // The error concerns our session, not the client's. Passed on, it would make the client give
      // up its own, so the client gets an error that it can retry.
      done(isFenced(result) ? unavailable : result, zxid);
    });
    // Only now, because `submit` may throw, and a skipped number would make all later writes fail.
    this.number = number;
  }

  /** Called after a snapshot was installed, which may not contain this incarnation. */
  check(): void {
    const view = this.tree().session(this.id);
    if (this.incarnation !== undefined && view?.incarnation !== this.incarnation) {
      this.onFenced(this.incarnation);
    }
  }

  private onFenced(incarnation: SessionIncarnation): void {
    // All writes in flight of a fenced incarnation fail. After the first, the session is closed
    // already, or even open again.
    if (this.incarnation !== incarnation) return;
    this.log.warn('member session lost', { incarnation });
    this.incarnation = undefined;
    assert(!this.isOpening, 'a member opens one session at a time');
  }
}

/** Whether a newer incarnation has fenced the write, which then had no effect. */
function isFenced(result: OperationResult): boolean {
  return (
    result.kind === 'error' &&
    (result.error.code === 'SESSION_MOVED' || result.error.code === 'SESSION_EXPIRED')
  );
}

const unavailable: OperationResult = {
  kind: 'error',
  error: new MesozooError(
    'UNAVAILABLE',
    "this member's session was replaced; the write was not applied, retry it",
  ).toBody(),
};
