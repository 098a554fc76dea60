/** The replicated state machine, as the client APIs use it. */
import type { MemberId, SessionId } from '#protocol/core/ids.ts';
import type { Identity, Operation, WriteOperation } from '#protocol/znodes/operations.ts';
import type { ReconfigArguments, ReconfigDone } from '../membership/membership.ts';
import type { OperationDone } from '../replication/forwarding.ts';
import type { SessionStart } from '../sessions/member-session.ts';
import type { WorkScheduler } from '../timing/work-scheduler.ts';
import type { ZnodeState } from '../znodes/model/contract.ts';
import type { ClientAccess } from './access/client-access.ts';
import type { SessionHolder } from './access/session-shares.ts';

export interface Quorum {
  readonly member: MemberId;
  /** The interval at which this coord reports live sessions to the leader. */
  readonly reportIntervalMs: number;
  /** A request may read the tree only when the scheduler allows it. */
  readonly scheduler: WorkScheduler;
  /** Every write and every new session below passes its checks. */
  readonly access: ClientAccess;
  /** Do not keep the result: the state object is replaced when a snapshot is installed. */
  state(): ZnodeState;
  /** Throws TOO_MANY_REQUESTS or PAYLOAD_TOO_LARGE, in which case nothing was submitted. */
  submit(operation: Omit<Operation, 'tag'>, done: OperationDone): void;
  /**
   * Like `submit`, for a write of up to `limits.largeOperationBytes`. Returns how many write numbers
   * it has used.
   */
  submitInParts(write: Omit<Operation, 'tag'>, done: OperationDone): number;
  /**
   * Submits a write that has no session, using the coord's own session. May also throw UNAVAILABLE.
   */
  submitForMember(body: WriteOperation, identities: readonly Identity[], done: OperationDone): void;
  /**
   * Opens a new session, or attaches one to this coord. A new session counts against `holder`, whose
   * tag replaces the start of `body.password`. Throws TOO_MANY_REQUESTS.
   */
  startSession(
    session: SessionId,
    body: SessionStart,
    holder: SessionHolder,
    done: OperationDone,
  ): void;
  /**
   * Read index: calls `done` once the local state includes everything committed before this call.
   * Never calls it while there is no majority.
   */
  readIndex(done: () => void): void;
  /** Requests a membership change. Throws TOO_MANY_REQUESTS. */
  reconfigure(change: ReconfigArguments, done: ReconfigDone): void;
  /** False while the limit on pending operations is reached, and `submit` would throw. */
  hasCapacity(): boolean;
  /** Records activity of the session. The next session report passes it on to the leader. */
  touch(session: SessionId): void;
  /**
   * Like `touch`, but does not end quiescence. `answer` is called immediately or, during and just
   * after quiescence, within `resendMs`.
   */
  recordPing(session: SessionId, answer: (isQuiescent: boolean) => void): void;
  /**
   * The time of the session's latest activity that a majority has confirmed
   * (sessions/session-reporter.ts). Undefined if this coord has reported none.
   */
  confirmedMs(session: SessionId): number | undefined;
  /**
   * True if this coord has or recently had a leader, is heard by it, and is not far behind.
   * Otherwise it cannot keep sessions alive, or its reads would be too stale.
   */
  isInContact(): boolean;
}
