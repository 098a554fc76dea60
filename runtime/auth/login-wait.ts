/**
 * Decides what a client does while local authentication gives it no login
 * (docs/design/access.md#waiting-for-a-supervisor). The Python module has the same rules for a NATS
 * server that a supervisor has started.
 *
 * A client on the cluster's host gets its login from the supervisor, the process of `mesozoo up`.
 * No answer may mean that the supervisor is starting, upgrading or dead, or that the NATS server is
 * an *external* one, which has no supervisor. We tell these apart through /proc, and wait only as
 * long as a login may still come.
 */
import { setTimeout as pause } from 'node:timers/promises';
import { LOCAL_USER } from '#protocol/auth/owners.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { type NoLogin, PROOF_TIMEOUT_MS } from './local-auth.ts';
import { findManagedServer } from './managed-server.ts';

export interface LoginWaitOptions {
  /** The user to request in local authentication; see `readRequestedOwner`. */
  readonly requestedOwner?: string | undefined;
  /** No attempt at local authentication begins after this time; five minutes by default. */
  readonly loginTimeoutMs?: number | undefined;
  /** Called once if the login takes long. */
  readonly notify?: ((text: string) => void) | undefined;
  readonly signal?: AbortSignal | undefined;
}

/** For a supervisor that is stuck. By default, an upgrade gives up on one after three minutes. */
const LOGIN_TIMEOUT_MS = 300_000;
/** systemd restarts a killed supervisor after 3 s. */
const RESTART_TIMEOUT_MS = 10_000;
/** The server is probably an external one, but /proc may be hiding a supervisor. */
const UNKNOWN_SERVER_TIMEOUT_MS = 4_000;
/** Short, so that a suspended supervisor (Ctrl-Z) does not block a command that needs no login. */
const FIRST_ATTEMPT_MS = 1_000;
const NOTICE_MS = 2_000;
const POLL_MS = 250;
const OUTAGE_POLL_MS = 1_000;

/** Its message is complete, and does not depend on the address that the client has asked for. */
export class LoginUnavailableError extends MesozooError {
  constructor(message: string) {
    super('UNAVAILABLE', message);
  }
}

/** Whether a supervisor runs, but has yet to answer. */
export function isLoginPending(natsPort: number, reason: NoLogin): boolean {
  if (reason === 'noSocket') return findManagedServer(natsPort)?.hasSupervisor === true;
  return reason === 'noAnswer';
}

export class LoginWait {
  /** Set while a server that seems external has rejected the client. It logs each further attempt. */
  externalRejection: MesozooError | undefined;
  private readonly natsPort: number;
  private readonly options: LoginWaitOptions;
  private readonly startedMs = performance.now();
  private supervisorSeenMs = this.startedMs;
  private hasNotified = false;
  /** In the previous attempt. */
  private hasNatsAnswered = false;

  constructor(natsPort: number, options: LoginWaitOptions) {
    this.natsPort = natsPort;
    this.options = options;
  }

  /** Grows with the wait, so that a silent socket delays neither the notice nor a timeout by much. */
  get attemptTimeoutMs(): number {
    return Math.min(FIRST_ATTEMPT_MS + performance.now() - this.startedMs, PROOF_TIMEOUT_MS);
  }

  /** A job that is about to end cannot wait for a supervisor that waits for its cluster. */
  get replyTimeoutMs(): number {
    const { loginTimeoutMs = LOGIN_TIMEOUT_MS } = this.options;
    return Math.min(FIRST_ATTEMPT_MS + loginTimeoutMs, PROOF_TIMEOUT_MS);
  }

  /**
   * Resolves when the next attempt is due during an outage, or rejects with LoginUnavailableError.
   * A person can try again, but a task would fail, so it waits longer.
   */
  async awaitRecovery(problem: string): Promise<void> {
    const { loginTimeoutMs = LOGIN_TIMEOUT_MS, requestedOwner, signal } = this.options;
    const waitedMs = performance.now() - this.startedMs;
    if (
      waitedMs > loginTimeoutMs ||
      (requestedOwner === undefined && waitedMs > RESTART_TIMEOUT_MS)
    )
      throw new LoginUnavailableError(problem);
    await pause(waitedMs > NOTICE_MS ? OUTAGE_POLL_MS : POLL_MS);
    signal?.throwIfAborted();
  }

  /** An anonymous connection acts as `local`, so it must not replace the login of another user. */
  acceptsAnonymous(reason: NoLogin): boolean {
    if (reason === 'notIssued') return true;
    const server = findManagedServer(this.natsPort);
    // /proc shows no NATS server of a supervisor. If no login socket exists either, we take the
    // server for an external one. A silent socket means that /proc hides a supervisor.
    if (server === undefined) return reason === 'noSocket';
    // A slow supervisor may be the next release, which may end anonymous access.
    if (server.hasSupervisor && (reason === 'noSocket' || !server.isParentSuspended)) return false;
    const { requestedOwner = LOCAL_USER } = this.options;
    return server.uid === process.getuid?.() && requestedOwner === LOCAL_USER;
  }

  /**
   * Resolves when the next attempt is due. If there is none, rejects with AUTH_FAILED, or with
   * `failure`, the error of an anonymous connection.
   */
  async awaitRetry(reason: NoLogin, failure?: MesozooError): Promise<void> {
    const { loginTimeoutMs = LOGIN_TIMEOUT_MS, notify, signal } = this.options;
    const nowMs = performance.now();
    const waitedMs = nowMs - this.startedMs;
    const isOver = (timeoutMs: number) =>
      waitedMs > loginTimeoutMs || nowMs - this.supervisorSeenMs > timeoutMs;
    const supervisor = `the supervisor of the cluster on port ${this.natsPort}`;
    this.externalRejection = undefined;
    if (isLoginPending(this.natsPort, reason)) {
      this.supervisorSeenMs = nowMs;
      if (waitedMs > loginTimeoutMs)
        refuse(`${supervisor} does not answer: see its output, or resume it if it is suspended`);
      if (!this.hasNotified && waitedMs > NOTICE_MS) {
        this.hasNotified = true;
        notify?.(`no login yet from ${supervisor}; still trying`);
      }
    } else if (failure?.code === 'UNAVAILABLE') {
      // Neither a supervisor nor NATS answers, so the cluster is probably stopped. But a new
      // supervisor opens its socket and then stops the old NATS, and this attempt may have missed
      // both. So if NATS has answered the previous attempt, we try once more.
      if (!this.hasNatsAnswered) throw failure;
    } else if (failure && (reason === 'notIssued' || !findManagedServer(this.natsPort))) {
      if (isOver(UNKNOWN_SERVER_TIMEOUT_MS)) throw failure;
      this.externalRejection = failure;
    } else if (isOver(RESTART_TIMEOUT_MS)) {
      refuse(`${supervisor} has exited and left NATS running: start it again with "mesozoo up"`);
    }
    this.hasNatsAnswered = failure?.code !== 'UNAVAILABLE';
    await pause(POLL_MS);
    signal?.throwIfAborted();
  }
}

function refuse(reason: string): never {
  throw new MesozooError('AUTH_FAILED', `cannot log in, because ${reason}`);
}
