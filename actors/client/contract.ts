/**
 * The interface of a quorum session over NATS, used by masters, the command line and user programs.
 *
 * The client is callback-based; session/async.ts wraps it in promises. It numbers its writes and
 * resends unanswered ones in order after a reconnect, so each write is applied exactly once and
 * gets its own reply. After a reconnect it also re-registers its watches and fires those whose
 * znode has changed.
 */

import type { SessionState } from '#machines/quorum/session.ts';
import type { SecretSource } from '#protocol/auth/keyring.ts';
import type { MesozooError } from '#protocol/core/errors.ts';
import type { SessionId, Zxid } from '#protocol/core/ids.ts';
import type { AclEntry, TreeEvent } from '#protocol/znodes/operations.ts';
import type {
  StatBody,
  ZnodeReplies,
  ZnodeRequest,
  ZnodeRequestName,
} from '#protocol/znodes/znode-api.ts';

export type Result<Reply> =
  | { readonly ok: true; readonly value: Reply }
  | { readonly ok: false; readonly error: MesozooError };

/** Whoever has these can attach to the session or close it. */
export interface SessionCredentials {
  readonly sessionId: string;
  readonly password: string;
}

export interface CoordClientOptions {
  readonly cluster: string;
  readonly timeoutMs: number;
  /** `user:password` for the scheme digest. */
  readonly digest?: SecretSource;
  /**
   * If true, the client opens a new session after an expiry (watches and ephemeral znodes are
   * lost). If false, it stays `expired` until `open` is called.
   */
  readonly reopen: boolean;
  /**
   * For masters: while the client observes pauses, it asks the quorum to expire the session later
   * (session/extension.ts). The lease stays as long as it is.
   */
  readonly isExtensible?: boolean;
  readonly timing?: Partial<ClientTiming>;
  /** Shows the session in the inspector as `session.<inspectionId>`. */
  readonly inspectionId?: string;
}

/**
 * The defaults are derived from the session timeout and the coords' session report interval
 * (session/timing.ts).
 */
export interface ClientTiming {
  readonly tickMs: number;
  /** Interval between pings. */
  readonly pingIntervalMs: number;
  /**
   * Ping interval while the quorum is quiescent, that is, after a ping that a majority had already
   * confirmed when it was answered. These pings use coalesced timers.
   */
  readonly idlePingIntervalMs: number;
  /** When a request has been unanswered for this long, the client pings the session owner. */
  readonly probeAfterMs: number;
  /**
   * When a ping has been unanswered for this long, the client attaches the session to another
   * member.
   */
  readonly silenceMs: number;
  /**
   * When a request has been unanswered for this long, the client attaches to another member even if
   * pings succeed: the owner may be partitioned from the quorum.
   */
  readonly stuckMs: number;
  /**
   * Delay before a request is resent to the same owner. Backs off exponentially, up to four times
   * this value.
   */
  readonly resendMs: number;
  /**
   * Delay between attempts to open or attach. Backs off exponentially, up to four times this value.
   */
  readonly attachRetryMs: number;
  /**
   * A lock holder gives up its lock this long before the session can expire, to allow for late
   * timers.
   */
  readonly marginMs: number;
  /**
   * In a healthy cluster the session lease is renewed within this time. A contender does not take a
   * lock with less lease remaining.
   */
  readonly renewalMs: number;
}

export interface CoordClient {
  open(): void;
  close(done?: () => void): void;
  /**
   * `connected`: a coord owns the session. `suspended`: the owner was lost, but the session may still be alive.
   * `expired`: the quorum has ended the session, and all pending requests have failed with SESSION_EXPIRED.
   */
  readonly state: SessionState;
  readonly session: SessionId | undefined;
  /**
   * The latest monotonic time at which a majority has confirmed the session to be alive. The
   * session cannot expire until `timeoutMs` after it (session/lease.ts). A reply from a single
   * member does not count, because that member may be partitioned.
   */
  readonly confirmedMs: number;
  /** The requested timeout until the session is open, then the negotiated one. */
  readonly timeoutMs: number;
  readonly timing: ClientTiming;
  /** Calls `handler` on every state change, until `stop`. */
  onState(handler: (state: SessionState) => void): { stop(): void };
  /**
   * Sends a request. `done` is called exactly once, and never synchronously. Data in replies are
   * bytes.
   *
   * Writes are applied and answered in call order, and a read sees every write requested before it.
   * While the session is suspended, a write waits until the session resumes or expires, and a read
   * waits up to `limits.requestDeadlineMs`. Fails with TOO_MANY_REQUESTS when too many requests are
   * pending. With `watch`, the one-shot event is delivered to `onEvent`, even across a change of
   * session owner.
   */
  request<Name extends ZnodeRequestName>(
    name: Name,
    request: ZnodeRequest<Name>,
    done: (result: Result<ZnodeReplies[Name]>) => void,
  ): void;
  /**
   * Reads a znode and keeps watching it: `handler` gets the result, and a new result after each
   * change, until `stop`. For `children`, all pages are read. A missing znode is reported as
   * NO_NODE and watched for creation. Transient errors are not reported. Expiry is reported as
   * SESSION_EXPIRED; with `reopen`, following continues in the new session.
   */
  follow(
    kind: 'get' | 'exists' | 'children',
    path: string,
    handler: (result: Result<FollowResult>) => void,
    options?: FollowOptions,
  ): { stop(): void };
  onEvent(handler: (event: TreeEvent & { readonly zxid: Zxid }) => void): void;
}

export type FollowResult =
  | {
      readonly kind: 'get';
      readonly data: Uint8Array;
      readonly zxid: number;
      readonly version: number;
      readonly stat: StatBody;
    }
  | { readonly kind: 'exists'; readonly exists: boolean; readonly zxid: number }
  | { readonly kind: 'children'; readonly children: readonly string[]; readonly zxid: number };

export interface ElectionOptions {
  /** The persistent parent znode of the candidates. Created if missing. */
  readonly parent: string;
  /** Name prefix of the candidates' znodes, for example `json.info_`. */
  readonly prefix: string;
  /** ACL of the candidate's znode. Defaults to the open ACL. */
  readonly acl?: readonly AclEntry[];
  /** See `ContenderOptions.isFenced` (recipes/contender.ts). */
  readonly isFenced?: boolean;
  /** Shows the candidate in the inspector as `contender.<inspectionId>`. */
  readonly inspectionId?: string;
}

export interface Leader {
  readonly path: string;
  readonly data: Uint8Array;
  readonly czxid: Zxid;
}

/** Handle for a running `watchLeader`. */
export interface LeaderWatch {
  stop(): void;
}

export interface FollowOptions {
  /**
   * With false, a missing znode is not watched. A watch stays at the coord until it fires, so one
   * for each deleted znode would use up the session's limit.
   */
  readonly awaitsCreation?: boolean;
}
