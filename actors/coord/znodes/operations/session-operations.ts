/**
 * Session operations: open, attach to a member, and close (by the client or on expiry).
 *
 * Each attachment starts a new incarnation of the session. A coord gives each operation a tag, and
 * resends it after a leader change, so a known tag means that an operation has reached the log
 * twice.
 */
import type { SessionIncarnation } from '#protocol/core/ids.ts';
import { limits } from '#protocol/core/limits.ts';
import type {
  NewSession,
  Operation,
  OperationResult,
  SessionOperation,
} from '#protocol/znodes/operations.ts';
import { failure } from '../codec/result-codec.ts';
import type { Applied } from '../model/contract.ts';
import { costsUs, forEachInSteps, type Steps } from '../model/steps.ts';
import { type Attachment, Session, type SessionStore } from '../sessions/sessions.ts';
import { SortedNames } from '../store/sorted-names.ts';
import type { Context } from './context.ts';
import { removeNode } from './writes.ts';

const PASSWORD_BYTES = 16;
const MEMBER_MAX = 255;
/** Timeout of a member's own session, which never expires. */
const NO_TIMEOUT_MS = 0;
const NO_PASSWORD = new Uint8Array(0);

export interface SessionOutcome {
  readonly result: OperationResult;
  readonly repeat?: boolean;
  readonly ended?: Applied['ended'];
}

type SessionContext = Pick<Context, 'tree' | 'zxid' | 'events'> & {
  readonly sessions: SessionStore;
};

/** Opens or attaches a session. */
export function changeSession(
  context: SessionContext,
  operation: Operation,
  body: Exclude<SessionOperation, { kind: 'closeSession' }>,
): SessionOutcome {
  switch (body.kind) {
    case 'openSession':
      return openSession(context.sessions, operation, body);
    case 'attachSession':
      return attach(context.sessions, operation, body);
    case 'memberSession':
      return attachMember(context.sessions, operation, body);
    default:
      return body satisfies never;
  }
}

export function openSession(
  sessions: SessionStore,
  { session: id, tag }: Pick<Operation, 'session' | 'tag'>,
  body: NewSession,
): SessionOutcome {
  const { password, timeoutMs, owner, clientNumbered } = body;
  if (password.length !== PASSWORD_BYTES) return reject('a session password has 16 bytes');
  if (!isTimeout(timeoutMs)) return reject('the session timeout is out of range');
  if (!isMember(owner)) return reject('the session owner is not a valid member id');
  const existing = sessions.find(id);
  if (existing !== undefined) {
    const attachment = existing.attachments.find((entry) => entry.tag === tag);
    return attachment !== undefined && samePassword(existing.password, password)
      ? repeated(existing, attachment)
      : reject('a session with this id already exists');
  }
  if (sessions.all.size >= limits.sessions) {
    return {
      result: failure('TOO_MANY_REQUESTS', `the limit of ${limits.sessions} sessions is reached`),
    };
  }
  const incarnation = 1 as SessionIncarnation;
  const session = new Session({
    id,
    password: password.slice(),
    clientNumbered,
    isMemberSession: false,
    owner,
    incarnation,
    timeoutMs,
    number: 0,
    attachments: [{ tag, owner, incarnation, number: 0 }],
  });
  sessions.add(session);
  return { result: sessionResult(session) };
}

/** An unknown session, a wrong password and a member's own session all yield the same error. */
function attach(
  sessions: SessionStore,
  { session: id, tag }: Operation,
  body: Extract<SessionOperation, { kind: 'attachSession' }>,
): SessionOutcome {
  const { password, timeoutMs, owner } = body;
  if (!isTimeout(timeoutMs)) return reject('the session timeout is out of range');
  if (!isMember(owner)) return reject('the session owner is not a valid member id');
  const session = sessions.find(id);
  if (session === undefined || session.isMemberSession || !samePassword(session.password, password))
    return { result: failure('SESSION_EXPIRED') };
  return startIncarnation(sessions, session, { tag, owner, timeoutMs });
}

function attachMember(
  sessions: SessionStore,
  { session: id, tag }: Operation,
  { owner }: Extract<SessionOperation, { kind: 'memberSession' }>,
): SessionOutcome {
  if (!isMember(owner)) return reject('the session owner is not a valid member id');
  const existing = sessions.find(id);
  // A member's session never ends, so it exists already when the member has restarted.
  if (existing !== undefined) {
    if (!existing.isMemberSession || existing.owner !== owner)
      return reject('another session with this id already exists');
    return startIncarnation(sessions, existing, { tag, owner, timeoutMs: NO_TIMEOUT_MS });
  }
  const incarnation = 1 as SessionIncarnation;
  const session = new Session({
    id,
    password: NO_PASSWORD,
    clientNumbered: false,
    isMemberSession: true,
    owner,
    incarnation,
    timeoutMs: NO_TIMEOUT_MS,
    number: 0,
    attachments: [{ tag, owner, incarnation, number: 0 }],
  });
  sessions.add(session);
  return { result: sessionResult(session) };
}

function startIncarnation(
  sessions: SessionStore,
  session: Session,
  next: Pick<Attachment, 'tag' | 'owner'> & { readonly timeoutMs: number },
): SessionOutcome {
  const attachment = session.attachments.find(
    (entry) => entry.tag === next.tag && entry.owner === next.owner,
  );
  if (attachment !== undefined) return repeated(session, attachment);
  const { incarnation } = session;
  sessions.attach(session, next.tag, next.owner, next.timeoutMs);
  return {
    result: sessionResult(session),
    ended: { session: session.id, reason: 'moved', incarnation },
  };
}

/** Handles an operation that reached the log twice. Fails if the session has moved since. */
function repeated(session: Session, attachment: Attachment): SessionOutcome {
  const { incarnation, number } = attachment;
  if (incarnation !== session.incarnation)
    return { result: failure('SESSION_MOVED'), repeat: true };
  return {
    result: { kind: 'session', incarnation, timeoutMs: session.timeoutMs, number },
    repeat: true,
  };
}

/** Deletes the session's ephemerals in path order, all under one zxid. */
export function* closeSession(
  context: SessionContext,
  { session: id, incarnation }: Operation,
  { expired }: Extract<SessionOperation, { kind: 'closeSession' }>,
): Steps<SessionOutcome> {
  const session = context.sessions.find(id);
  if (session === undefined) return { result: failure('SESSION_EXPIRED') };
  if (session.isMemberSession) return reject("a member's own session cannot be closed");
  // The client has attached again since this close or expiry was proposed, so it is alive.
  if (session.incarnation !== incarnation) return { result: failure('SESSION_MOVED') };
  const { tree } = context;
  const paths = new SortedNames();
  yield* forEachInSteps(tree.iterateEphemerals(id), costsUs.sortedName, ({ path }) =>
    paths.add(path),
  );
  yield* forEachInSteps(paths, 2 * costsUs.operation, (path) =>
    removeNode(context, tree.find(path)!),
  );
  context.sessions.remove(session);
  return {
    result: { kind: 'closed' },
    ended: { session: id, reason: expired ? 'expired' : 'closed', incarnation },
  };
}

function sessionResult({ incarnation, timeoutMs, number }: Session): OperationResult {
  return { kind: 'session', incarnation, timeoutMs, number };
}

function reject(reason: string): SessionOutcome {
  return { result: failure('BAD_REQUEST', reason) };
}

function isTimeout(timeoutMs: number): boolean {
  return timeoutMs >= 1 && timeoutMs <= limits.tcpSessionTimeoutMaxMs;
}

function isMember(owner: number): boolean {
  return owner >= 1 && owner <= MEMBER_MAX;
}

export function samePassword(expected: Uint8Array, actual: Uint8Array): boolean {
  let difference = expected.length ^ actual.length;
  for (let index = 0; index < expected.length; index++)
    difference |= expected[index]! ^ (actual[index] ?? 0);
  return difference === 0;
}
