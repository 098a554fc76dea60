/**
 * Decodes one operation of an entry, checks it against its session, and executes it.
 *
 * Each attachment of a session to a coord is a new incarnation, and numbers identify its writes. A
 * coord resends its unanswered writes to a new leader, so one write can reach the log twice.
 */

import { MesozooError } from '#protocol/core/errors.ts';
import type { SessionId, SessionIncarnation, Zxid } from '#protocol/core/ids.ts';
import type {
  Operation,
  OperationResult,
  SessionCreation,
  SessionOperation,
  TreeEvent,
  WriteOperation,
  WritePart,
} from '#protocol/znodes/operations.ts';
import type { ByteReader } from '../../codec/bytes.ts';
import { readOperation } from '../codec/operation-codec.ts';
import { failure } from '../codec/result-codec.ts';
import type { Applied, ApplyListener } from '../model/contract.ts';
import type { Steps } from '../model/steps.ts';
import type { Session, SessionStore } from '../sessions/sessions.ts';
import type { Tree } from '../store/tree.ts';
import { type Context, NO_EVENTS } from './context.ts';
import { writeMulti } from './multi.ts';
import { writePart } from './parts.ts';
import { changeSession, closeSession, openSession } from './session-operations.ts';
import { writeZnode } from './writes.ts';

export class OperationExecutor {
  private readonly tree: Tree;
  private readonly sessionStore: SessionStore;

  constructor(tree: Tree, sessionStore: SessionStore) {
    this.tree = tree;
    this.sessionStore = sessionStore;
  }

  /** Returns steps only for operations that can be long, because most are too short to afford any. */
  execute(
    reader: ByteReader,
    zxid: Zxid,
    wallMs: number,
    listener: ApplyListener,
  ): Applied | Steps<Applied> {
    let operation: Operation;
    try {
      operation = readOperation(reader, this.tree.paths);
    } catch (error) {
      if (error instanceof MesozooError) return unreadableOperation(zxid, error);
      throw error;
    }
    const { body } = operation;
    switch (body.kind) {
      case 'openSession':
      case 'attachSession':
      case 'memberSession': {
        const context = { tree: this.tree, sessions: this.sessionStore, zxid, events: NO_EVENTS };
        const { result, repeat, ended } = changeSession(context, operation, body);
        return applied(operation, zxid, result, repeat, NO_EVENTS, ended);
      }
      case 'closeSession':
        return this.applyClose(operation, body, zxid);
      default:
        return this.applyWrite(operation, body, zxid, wallMs, listener);
    }
  }

  private *applyClose(
    operation: Operation,
    body: Extract<SessionOperation, { kind: 'closeSession' }>,
    zxid: Zxid,
  ): Steps<Applied> {
    const context = { tree: this.tree, sessions: this.sessionStore, zxid, events: NO_EVENTS };
    const { result, ended } = yield* closeSession(context, operation, body);
    return applied(operation, zxid, result, false, context.events, ended);
  }

  /** Executes the write only if its number is the session's next one. */
  private applyWrite(
    operation: Operation,
    body: WriteOperation | WritePart | SessionCreation,
    zxid: Zxid,
    wallMs: number,
    listener: ApplyListener,
  ): Applied | Steps<Applied> {
    const { number, identities } = operation;
    const session = this.sessionStore.find(operation.session);
    if (session === undefined) return applied(operation, zxid, failure('SESSION_EXPIRED'));
    // The client has attached elsewhere since. This write of its former coord must not take effect
    // after the writes that it has sent there.
    if (operation.incarnation !== session.incarnation)
      return applied(operation, zxid, failure('SESSION_MOVED'));
    if (number < 1)
      return applied(operation, zxid, failure('BAD_REQUEST', 'write numbers start at 1'));
    if (number <= session.number) return repeated(operation, session, zxid);
    // An earlier write was lost, for example in a leader change. This one must not overtake it.
    if (number > session.number + 1) return applied(operation, zxid, failure('SEQUENCE_GAP'));
    const context: Context = {
      tree: this.tree,
      zxid,
      wallMs,
      session,
      identities,
      needsResult: session.keepsReplies || listener.needsResult(operation.tag),
      isLarge: false,
      events: NO_EVENTS,
      unfinished: undefined,
    };
    if (body.kind === 'createSession') return this.createSession(operation, context, body);
    if (body.kind === 'part')
      return this.finishWrite(operation, context, writePart(context, this.sessionStore, body));
    if (body.kind === 'multi')
      return this.finishWrite(operation, context, writeMulti(context, body.operations));
    const result = writeZnode(context, body);
    // Only the creation of a quota's statistics node leaves work: it must count the whole subtree.
    if (context.unfinished === undefined) return this.recordWrite(operation, context, result);
    return this.finishWrite(operation, context, returnAfter(context.unfinished, result));
  }

  private createSession(operation: Operation, context: Context, body: SessionCreation): Applied {
    const { result } = openSession(this.sessionStore, { ...operation, session: body.id }, body);
    const outcome = this.recordWrite(operation, context, result);
    return result.kind === 'session' ? { ...outcome, created: body.id } : outcome;
  }

  private *finishWrite(
    operation: Operation,
    context: Context,
    steps: Steps<OperationResult>,
  ): Steps<Applied> {
    return this.recordWrite(operation, context, yield* steps);
  }

  private recordWrite(operation: Operation, context: Context, result: OperationResult): Applied {
    const { session, zxid, wallMs, events } = context;
    this.sessionStore.recordWrite(session, operation.number, zxid, wallMs, result);
    return applied(operation, zxid, result, false, events);
  }
}

function* returnAfter<Result>(steps: Steps, result: Result): Steps<Result> {
  yield* steps;
  return result;
}

function applied(
  { session, incarnation, number, tag }: Operation,
  zxid: Zxid,
  result: OperationResult,
  repeat = false,
  events: readonly TreeEvent[] = NO_EVENTS,
  ended?: Applied['ended'],
): Applied {
  return { session, incarnation, number, tag, zxid, result, repeat, events, ended };
}

/** Returns the original reply and zxid of a duplicate write. */
function repeated(operation: Operation, session: Session, zxid: Zxid): Applied {
  const reply = session.replies.find(operation.number);
  // The cache is limited, so the reply to an old duplicate may be gone.
  return reply === undefined
    ? applied(operation, zxid, failure('REPLY_EXPIRED'), true)
    : applied(operation, reply.zxid, reply.result, true);
}

/** No client can be notified, because even the session is unknown. */
function unreadableOperation(zxid: Zxid, error: MesozooError): Applied {
  return {
    ...NO_SESSION,
    zxid,
    result: { kind: 'error', error: error.toBody() },
    events: NO_EVENTS,
  };
}

/** Fields of an outcome that belongs to no session. */
export const NO_SESSION = {
  session: '' as SessionId,
  incarnation: 0 as SessionIncarnation,
  number: 0,
  tag: 0,
  repeat: false,
} as const;
