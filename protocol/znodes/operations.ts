/**
 * The contents of the replicated log: operations on the znode tree and on sessions, batched into
 * entries.
 *
 * An operation is encoded once, by the session owner, and decoded only by `apply`. An entry is the
 * value of one slot: the leader's wall time followed by the encoded operations.
 */

import type { ErrorBody } from '../core/errors.ts';
import type { DiskId, MemberId, SessionId, SessionIncarnation, Zxid } from '../core/ids.ts';

export const permissions = { read: 1, write: 2, create: 4, delete: 8, admin: 16, all: 31 } as const;

/** A ZooKeeper ACL entry. See acl.ts for the schemes and their ids. */
export interface AclEntry {
  readonly permissions: number;
  readonly scheme: string;
  readonly id: string;
}

/**
 * An identity of the caller, authenticated by the session owner, for example scheme `digest` with
 * id `user:hash`. The scheme `super` bypasses all checks.
 */
export interface Identity {
  readonly scheme: string;
  readonly id: string;
}

/**
 * ZooKeeper's Stat. Times are Unix milliseconds. `ephemeralOwner` is '' unless the znode is
 * ephemeral.
 */
export interface Stat {
  readonly czxid: Zxid;
  readonly mzxid: Zxid;
  readonly pzxid: Zxid;
  readonly ctimeMs: number;
  readonly mtimeMs: number;
  readonly version: number;
  readonly cversion: number;
  readonly aversion: number;
  readonly ephemeralOwner: SessionId | '';
  readonly dataLength: number;
  readonly numChildren: number;
}

/** 40 bits, as in ZooKeeper. */
export const TTL_MS_MAX = 0xff_ffff_ffff;

export type ZnodeOperation =
  | {
      readonly kind: 'create';
      readonly path: string;
      /** Only ZooKeeper clients can write null. It is preserved and read back as null. */
      readonly data: Uint8Array | null;
      readonly acl: readonly AclEntry[];
      readonly ephemeral: boolean;
      /** The parent's counter is appended to the path as %010d. */
      readonly sequential: boolean;
      /**
       * A container is deleted automatically after its last child. It cannot be ephemeral or
       * sequential, or have a `ttlMs`.
       */
      readonly container?: boolean;
      /**
       * 1 to `TTL_MS_MAX`. The znode is deleted automatically if it has no children and was not
       * modified for this long. It cannot be ephemeral.
       */
      readonly ttlMs?: number;
      /**
       * If set, exceeding a hard quota fails with QUOTA_EXCEEDED. Otherwise quotas are not
       * enforced.
       */
      readonly enforceQuota?: boolean;
    }
  | {
      readonly kind: 'delete';
      readonly path: string;
      /** -1 matches any version. */
      readonly version: number;
    }
  | {
      readonly kind: 'set';
      readonly path: string;
      /** As for `create`. */
      readonly data: Uint8Array | null;
      /** As for `delete`. */
      readonly version: number;
      /** As for `create`. */
      readonly enforceQuota?: boolean;
    }
  | { readonly kind: 'check'; readonly path: string; readonly version: number }
  | {
      readonly kind: 'setAcl';
      readonly path: string;
      readonly acl: readonly AclEntry[];
      readonly aversion: number;
    }
  /**
   * Proposed by the leader to delete an empty container or an expired TTL znode. Any other znode is
   * kept, with the result `checked`.
   */
  | {
      readonly kind: 'removeStale';
      readonly path: string;
      /**
       * Also deletes a container that never had a child, if it was not modified for longer than
       * this.
       */
      readonly unusedMs?: number | undefined;
    };

/** A write in a session. `apply` accepts only the next write number of the current incarnation. */
export type WriteOperation =
  | ZnodeOperation
  /** Atomic, with a single zxid. */
  | { readonly kind: 'multi'; readonly operations: readonly ZnodeOperation[] };

export interface NewSession {
  readonly password: Uint8Array;
  readonly timeoutMs: number;
  readonly owner: MemberId;
  readonly clientNumbered: boolean;
}

/**
 * Opens the session `id`, as a numbered write in the member session of its owner. A late copy is
 * then a duplicate, and cannot open a session again that has ended.
 */
export interface SessionCreation extends NewSession {
  readonly kind: 'createSession';
  readonly id: SessionId;
}

/**
 * Operations on sessions. If the owner numbers a session's writes, the numbers restart at 1 with
 * each incarnation. If the client does (`clientNumbered`), they continue across incarnations.
 */
export type SessionOperation =
  /** Replaced by `SessionCreation` once entries carry ballots. */
  | ({ readonly kind: 'openSession' } & NewSession)
  /**
   * Attaches the session to a new (or the same) owner and increments its incarnation. A wrong
   * password fails with SESSION_EXPIRED.
   */
  | {
      readonly kind: 'attachSession';
      readonly password: Uint8Array;
      readonly timeoutMs: number;
      readonly owner: MemberId;
    }
  /**
   * Proposed for the client, or by the leader on expiry. The operation's `incarnation` must be the
   * session's current one.
   */
  | { readonly kind: 'closeSession'; readonly expired: boolean }
  /**
   * Creates a coord's own session, used for requests without a session, or starts its next
   * incarnation. It never expires.
   */
  | { readonly kind: 'memberSession'; readonly owner: MemberId };

/**
 * A piece of an encoded write that exceeds the limits of one operation. Each piece takes a write
 * number, and the last one executes the write.
 */
export interface WritePart {
  readonly kind: 'part';
  readonly bytes: Uint8Array;
  readonly isLast: boolean;
}

export interface Operation {
  readonly session: SessionId;
  /** 0 for openSession, attachSession and memberSession, which begin an incarnation. */
  readonly incarnation: SessionIncarnation;
  /** 1, 2, … for writes; 0 for session operations. */
  readonly number: number;
  /**
   * Lets the owner match the result to its request, and identifies duplicates of session
   * operations. Random, 0 to 2^32-1.
   */
  readonly tag: number;
  readonly identities: readonly Identity[];
  readonly body: WriteOperation | WritePart | SessionCreation | SessionOperation;
}

export type OperationResult =
  | { readonly kind: 'created'; readonly path: string; readonly stat: Stat }
  | { readonly kind: 'deleted' }
  | { readonly kind: 'stat'; readonly stat: Stat }
  | { readonly kind: 'checked' }
  | { readonly kind: 'multi'; readonly results: readonly OperationResult[] }
  /**
   * For a failed multi, `failures` has undefined for the operations before the failing one, its
   * error, and RUNTIME_INCONSISTENCY for the rest.
   */
  | {
      readonly kind: 'error';
      readonly error: ErrorBody;
      readonly failures?: readonly (ErrorBody | undefined)[];
    }
  | {
      readonly kind: 'session';
      readonly incarnation: SessionIncarnation;
      readonly timeoutMs: number;
      /** Number of the last applied write. */
      readonly number: number;
    }
  | { readonly kind: 'closed' };

/** A change to a path, before it is matched against watches. */
export interface TreeEvent {
  readonly type: 'created' | 'deleted' | 'dataChanged' | 'childrenChanged';
  readonly path: string;
  /**
   * The znode's ACL at the time of the change, unless everyone may read it. Watchers without read
   * permission get no event.
   */
  readonly acl?: readonly AclEntry[];
}

/** Where an operator wrote a coord's client address, or `guess` if nobody did. */
export type AddressSource = 'zooCfg' | 'reconfig' | 'guess';

/** Precedes `server.N=…` in a supervisor's reconfig request, whose address is a guess. */
export const GUESSED_SERVER_PREFIX = 'guessed.';

/** A voting member. `disk` identifies its storage, so that votes from a wiped disk do not count. */
export interface QuorumMember {
  readonly id: MemberId;
  readonly disk: DiskId;
  /**
   * `HOST:2888:3888;HOST:PORT;SOURCE`, with the address for ZooKeeper clients in the middle. The
   * `AddressSource` is missing in a configuration that was stored before the cluster version 1.3.
   * Absent until it is known.
   */
  readonly address?: string;
}
/** A non-voting replica. It needs no disk id, because wiping its disk cannot affect safety. */
export interface QuorumObserver {
  readonly id: MemberId;
  /** See `QuorumMember.address`. */
  readonly address?: string;
}
export interface Configuration {
  readonly members: readonly QuorumMember[];
  /** Absent if there are none. An observer is never also a member. */
  readonly observers?: readonly QuorumObserver[];
  /**
   * The time of the proposal, for a configuration that is shown to clients. Stored only in the log
   * entry.
   */
  readonly wallMs?: number;
  /**
   * Id of the request that caused the change, by which its caller recognizes it. Stored only in the
   * log entry.
   */
  readonly request?: string;
}

/**
 * Whether this is the identity of the system or of an operator, for whom a coord keeps reserves. The
 * super users of a zoo.cfg have no id: with `skipACL`, every client is one.
 */
export function hasReserve({ scheme, id }: Identity): boolean {
  return scheme === 'super' && id !== '';
}
