/**
 * Interface of the replicated state machine: the znode tree and the sessions, changed only by
 * `apply`.
 *
 * `apply` is deterministic, including its failures. The time comes from the entry, so members at
 * the same slot have equal trees. Reads are local.
 */
import type { TableUsage } from '#actors/shared/auth/shared-limit.ts';
import type {
  Ballot,
  MemberId,
  SessionId,
  SessionIncarnation,
  Slot,
  Zxid,
} from '#protocol/core/ids.ts';
import type {
  AclEntry,
  Configuration,
  Identity,
  OperationResult,
  Stat,
  TreeEvent,
} from '#protocol/znodes/operations.ts';
import type { StringInterner } from '../../codec/byte-view.ts';
import type { ByteSink } from './data.ts';
import type { Steps } from './steps.ts';

/**
 * The outcome of one operation, which the session owner turns into a reply. A malformed operation
 * yields an error for session '' with number and tag 0.
 */
export interface Applied {
  readonly session: SessionId;
  readonly incarnation: SessionIncarnation;
  readonly number: number;
  readonly tag: number;
  /** The operation's zxid; for a duplicate, the original's. */
  readonly zxid: Zxid;
  readonly result: OperationResult;
  /** Whether this is a duplicate of an applied write. `result` is then the original result. */
  readonly repeat: boolean;
  /** In order of occurrence. Watchers must receive them before the reply. */
  readonly events: readonly TreeEvent[];
  /** The session that this write of a member session has opened. `result` describes that one. */
  readonly created?: SessionId;
  /** Set if this operation ended the session or moved it to another member. */
  readonly ended?: {
    readonly session: SessionId;
    readonly reason: 'closed' | 'expired' | 'moved';
    /** The incarnation that ended. */
    readonly incarnation: SessionIncarnation;
  };
}

export interface ApplyListener {
  /**
   * Whether a client waits for the operation with this tag. If not, a successful result may be just
   * `checked`.
   */
  needsResult(tag: number): boolean;
  /** Called before `onApplied`. The operation's zxid stays invisible until the steps have ended. */
  fireWatches?(applied: Applied): Steps | undefined;
  /** Called after each operation, while reads see exactly the state that it left. */
  onApplied(applied: Applied): void;
}

/** Receives a listing: the number of names, and then each as a string or as UTF-8. */
export interface NameWriter extends ByteSink {
  int(count: number): void;
  string(name: string): void;
}

export interface SessionView {
  readonly id: SessionId;
  readonly incarnation: SessionIncarnation;
  readonly owner: MemberId;
  readonly timeoutMs: number;
  /** Number of the last applied write. */
  readonly number: number;
  readonly clientNumbered: boolean;
  readonly ephemeralCount: number;
  /** True for a member's own session, which never expires. */
  readonly isMemberSession: boolean;
}

export interface ReadNode {
  readonly data: Uint8Array;
  /** Whether the data were written as null rather than as an empty array. */
  readonly isNull: boolean;
  readonly stat: Stat;
}

export interface ZnodeState {
  /** The last zxid assigned. */
  readonly zxid: Zxid;
  /** The last slot that is applied completely. */
  readonly slot: Slot;
  /** The greatest ballot of the applied entries, or NO_BALLOT. */
  readonly ballot: Ballot;
  /** False while `applyInSteps` is unfinished. A snapshot or digest then belongs to no slot. */
  readonly isBetweenSlots: boolean;
  /** The configuration after `slot`. */
  readonly configuration: Configuration;
  /** Applies an entry made by `encodeEntry`. Slots must be applied in order, each once. */
  apply(slot: Slot, entry: Uint8Array): readonly Applied[];
  /**
   * Like `apply`, but reports each operation to the listener. Yields undefined between operations,
   * where the tree may be read, and costs as `Steps` do within an operation, where it must not.
   */
  applyInSteps(
    slot: Slot,
    entry: Uint8Array,
    listener: ApplyListener,
  ): Generator<number | undefined, void, void>;
  /** Applies a noop or a configuration. Returns an outcome if `/zookeeper/config` changed. */
  applyOther(slot: Slot, configuration?: Configuration): Applied | undefined;

  /** All reads throw NO_NODE, NO_AUTH, or BAD_PATH for an invalid path. */
  get(path: string, identities: readonly Identity[]): ReadNode;
  /** Like `get`, without copying the data. They are valid until the tree changes. */
  view(path: string, identities: readonly Identity[]): ReadNode;
  /** Returns undefined if the node does not exist, which needs no permission. */
  stat(path: string, identities: readonly Identity[]): Stat | undefined;
  /** Like `stat`, without an ACL check. For internal use. */
  exists(path: string): Stat | undefined;
  /**
   * Returns at most `limit` names after `after`, in byte order. The first call sorts all names at
   * once, unless `sortSomeChildren` has done so.
   */
  children(
    path: string,
    identities: readonly Identity[],
    after?: string,
    limit?: number,
  ): { readonly names: readonly string[]; readonly stat: Stat; readonly more: boolean };
  /**
   * Does one step of preparing `children`, and returns how many names it sorted: 0 if none is left
   * or the node does not exist. The tree may change between the steps.
   */
  sortSomeChildren(path: string): number;
  /**
   * Writes all names, sorted up to `limits.sortedListingNames`. The tree must not change meanwhile.
   */
  writeChildren(path: string, identities: readonly Identity[], out: NameWriter): Steps<Stat>;
  /**
   * Returns the positions in `names` whose subtree may have changed; see `changed` in the reply to
   * `children`.
   */
  findChanged(
    parent: string,
    names: readonly string[],
    identities: readonly Identity[],
    sinceZxid: number,
  ): number[];
  acl(
    path: string,
    identities: readonly Identity[],
  ): { readonly acl: readonly AclEntry[]; readonly stat: Stat };

  session(id: SessionId): SessionView | undefined;
  sessions(): Iterable<SessionView>;
  /** Whether a client session has this password; false for an unknown session. */
  isPassword(id: SessionId, password: Uint8Array): boolean;
  readonly nodeCount: number;
  readonly ephemeralCount: number;
  /** Sessions other than the members' own. */
  readonly clientSessionCount: number;
  /** The clients' sessions by the tag in their passwords (api/access/session-shares.ts). */
  readonly sessionsByHolder: TableUsage;
  /** The estimated memory of all znodes whose ACL does not name `systemId`. */
  countClientBytes(systemId: string): number;
  /** The parts of that estimate for one znode, in bytes. All are 0 if it does not exist. */
  measure(path: string): { readonly node: number; readonly data: number; readonly acl: number };
  /** Whether the znode exists, and its ACL names `systemId`. */
  isOwnedBy(path: string, systemId: string): boolean;
  /** Interns node paths. Decoding a path through it makes the next lookup of that path free. */
  readonly paths: StringInterner;
  /** Size of all paths and data, as in ZooKeeper's `approximate_data_size`. */
  readonly approximateBytes: number;
  /** The session's ephemeral paths, sorted up to `limits.sortedListingNames`. */
  ephemerals(session: SessionId): Iterable<string>;
  /**
   * Returns at most `limit` paths that `removeStale` with this `unusedMs` would remove at `wallMs`.
   * The tree may change between the steps.
   */
  findStale(wallMs: number, limit: number, unusedMs?: number): Steps<readonly string[]>;
  /** Number of descendants, excluding the node itself. Throws NO_NODE, BAD_PATH. */
  descendantCount(path: string): Steps<number>;
  /** Also true if the node does not exist, which needs no permission. */
  mayRead(path: string, identities: readonly Identity[]): boolean;

  /**
   * Digest of all replicated state. Incremental: only what changed since the last call is hashed.
   */
  digest(): string;
  /**
   * Starts a copy-on-write snapshot of the current state, which is read in chunks of at most
   * `chunkBytes` while `apply` continues. Only one runs at a time: the next may start after `next`
   * has returned undefined, or after `cancel`.
   */
  snapshot(chunkBytes: number): SnapshotReader;
}

export interface SnapshotReader {
  readonly slot: Slot;
  /**
   * Returns undefined at the end. A chunk may be empty if only nodes newer than the snapshot were
   * visited. Chunks have no checksums; the caller adds them.
   */
  next(): Uint8Array | undefined;
  /** Ends the snapshot early and frees its copies. */
  cancel(): void;
}

export interface ZnodeStateFactory {
  empty(configuration: Configuration): ZnodeState;
  /** Throws LOG_DAMAGED unless the chunks are a complete snapshot. */
  restore(chunks: Iterable<Uint8Array>): ZnodeState;
  /**
   * Like `restore`, one chunk at a time: a large tree takes seconds, during which a member has
   * other work.
   */
  beginRestore(): StateRestorer;
}

/** Throws LOG_DAMAGED as soon as the chunks are invalid, and is unusable afterwards. */
export interface StateRestorer {
  /** The caller must not modify the chunk afterwards. */
  addChunk(chunk: Uint8Array): void;
  /** Called after the last chunk. */
  finish(): ZnodeState;
}

/**
 * `data` and `exist` fire on the same events. They and `child` fire once; the other kinds persist.
 */
export type WatchKind = 'data' | 'exist' | 'child' | 'persistent' | 'recursive';
/** `data` covers `exist`. */
export type WatchRemoval = Exclude<WatchKind, 'exist'> | 'any';

/** The watches of the sessions that one member owns. */
export interface WatchTable {
  /**
   * Throws TOO_MANY_REQUESTS beyond `limits.watchesPerSession`, and beyond the table's memory unless
   * the session `usesReserve`.
   */
  add(session: SessionId, kind: WatchKind, path: string, usesReserve?: boolean): void;
  /** Returns false if there was no such watch. */
  remove(session: SessionId, kind: WatchRemoval, path: string): boolean;
  has(session: SessionId, kind: WatchKind | 'any', path: string): boolean;
  /** Returns the sessions to notify, each once, and removes the one-shot watches. */
  fire(event: TreeEvent): readonly SessionId[];
  /** A fast check without allocation. If false, `fire` would return no session. */
  mayFire(event: TreeEvent): boolean;
  /** The watches end at once. The memory of many is freed in the background. */
  removeSession(session: SessionId): void;
  count(session: SessionId): number;
  /** Number of watches of all sessions. */
  readonly total: number;
  /** These two are lazy, and their iteration survives changes of the table. */
  paths(): Iterable<readonly [path: string, sessions: Iterable<SessionId>]>;
  sessions(): Iterable<readonly [session: SessionId, paths: Iterable<string>]>;
}
