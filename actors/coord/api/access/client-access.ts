/**
 * Decides what a coord admits from its clients, on both of its APIs
 * (docs/design/sessions.md#admitting-clients). All of it happens before an operation enters the
 * log: coords of the previous release apply the same log, so `apply` must not change.
 */

import { digestId } from '#actors/client/system-acl.ts';
import type { OperationDone } from '#actors/coord/replication/forwarding.ts';
import type { SessionStart } from '#actors/coord/sessions/member-session.ts';
import { errorBody, multiFailure } from '#actors/coord/znodes/codec/result-codec.ts';
import type { ZnodeState } from '#actors/coord/znodes/model/contract.ts';
import { readKeyring, type SecretSource } from '#protocol/auth/keyring.ts';
import { formatProblem } from '#protocol/cluster/problems.ts';
import type { ErrorBody } from '#protocol/core/errors.ts';
import type { MemberId } from '#protocol/core/ids.ts';
import type { Identity, Operation, WriteOperation } from '#protocol/znodes/operations.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import { findPathViolation } from './cluster-paths.ts';
import { type AccessSettings, CoordSettings } from './coord-settings.ts';
import { DataLimit } from './data-limit.ts';
import { ANONYMOUS, operatorIdentity, superIdentity, systemIdentity } from './identities.ts';
import { Logins } from './logins.ts';
import { type SessionHolder, SessionShares } from './session-shares.ts';

export interface ClientAccessOptions {
  readonly member: MemberId;
  readonly state: () => ZnodeState;
  readonly systemDigest: SecretSource;
  readonly settings: AccessSettings | undefined;
  readonly sessionsMax: number;
}

/**
 * Takes the place of a refused write in the log, and fails with NO_NODE. The write must use up its
 * number, and keep its place among the session's replies. It may also be the retransmission of a
 * write that was applied while there was room; the state machine then returns the original result.
 */
const FAILING_WRITE: WriteOperation = {
  kind: 'multi',
  operations: [{ kind: 'check', path: `${treePaths.root}/refused`, version: -1 }],
};

/** Enough for one session with all the watches that it may have, however low the limit on data is. */
const WATCH_BYTES_MIN = 256 * 1024 * 1024;

export class ClientAccess {
  readonly logins: Logins;
  readonly sessions: SessionShares;
  readonly settings: CoordSettings;
  readonly data: DataLimit;
  private readonly state: () => ZnodeState;
  private readonly systemId: string;

  constructor({ member, state, systemDigest, settings, sessionsMax }: ClientAccessOptions) {
    this.state = state;
    this.systemId = digestId(readKeyring(systemDigest).known[0]!);
    this.logins = new Logins(state, systemDigest);
    this.sessions = new SessionShares(state, sessionsMax);
    this.settings = new CoordSettings(member, settings, systemDigest);
    this.data = new DataLimit(state, this.settings, this.systemId);
  }

  /** The watches of each API may take as much memory as the clients' data. */
  get watchBytesMax(): number {
    return Math.max(WATCH_BYTES_MIN, this.settings.limitBytes);
  }

  /**
   * Starts a session through `start`, unless it is new and its holder has no room. Sessions that
   * exist can always attach. Throws TOO_MANY_REQUESTS.
   */
  admitSession(
    body: SessionStart,
    holder: SessionHolder,
    done: OperationDone,
    start: (identities: readonly Identity[], done: OperationDone) => void,
  ): void {
    // Only a new session takes room in the table. An attach moves one that is counted already.
    const release =
      body.kind === 'openSession' ? this.sessions.admit(holder, body.password) : undefined;
    try {
      // The identity lets a server's session start while the queue of writes is full.
      start(holder.privilege ? [holder.privilege] : ANONYMOUS, (result, zxid) => {
        release?.();
        done(result, zxid);
      });
    } catch (error) {
      release?.();
      throw error;
    }
  }

  /** Passes a request to `submit`, or else one that fails in its place. Returns what `submit` does. */
  admit<Request extends Pick<Operation, 'body' | 'identities'>, Result>(
    request: Request,
    done: OperationDone,
    submit: (request: Request, done: OperationDone) => Result,
  ): Result {
    const { body, identities } = request;
    if (body.kind === 'closeSession' || identities.includes(systemIdentity))
      return submit(request, done);
    const write = body as WriteOperation;
    const operations = write.kind === 'multi' ? write.operations : [write];
    // A super user of zoo.cfg may write everywhere, as in ZooKeeper.
    if (!identities.includes(superIdentity)) {
      const isOperator = identities.includes(operatorIdentity);
      const context = { state: this.state(), systemId: this.systemId, isOperator };
      for (let index = 0; index < operations.length; index++) {
        const violation = findPathViolation(operations[index]!, context);
        if (violation !== undefined)
          return submit(
            { ...request, body: FAILING_WRITE },
            failWith(errorBody('NO_AUTH', violation), write, index, done),
          );
      }
    }
    const verdict = this.data.check(operations);
    if ('refusedIndex' in verdict) {
      const error = errorBody('QUOTA_EXCEEDED', formatProblem(this.data.describe()));
      return submit(
        { ...request, body: FAILING_WRITE },
        failWith(error, write, verdict.refusedIndex, done),
      );
    }
    const submitted = submit(request, (result, zxid) => {
      this.data.inFlightBytes -= verdict.addedBytes;
      done(result, zxid);
    });
    // The tree shows this write only once it is applied. Until then we count it here, or a burst of
    // writes would all be admitted against the same free space.
    this.data.inFlightBytes += verdict.addedBytes;
    return submitted;
  }
}

/** Replaces the result of `FAILING_WRITE` by the refusal of operation `index`. */
function failWith(
  error: ErrorBody,
  write: WriteOperation,
  index: number,
  done: OperationDone,
): OperationDone {
  const count = write.kind === 'multi' ? write.operations.length : undefined;
  return (result, zxid) => {
    // Any other result is not that of `FAILING_WRITE`: the session has ended, for example, or this
    // was a retransmission that got its original result.
    if (result.kind !== 'error' || result.error.code !== 'NO_NODE') done(result, zxid);
    else
      done(
        count === undefined ? { kind: 'error', error } : multiFailure(error, index, count),
        zxid,
      );
  };
}
