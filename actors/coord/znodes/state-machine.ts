/**
 * The replicated state machine: the znode tree and the sessions, changed only by `apply`.
 *
 * An operation is decoded (codec/), checked against its session for duplicates and gaps, and
 * executed (operations/). It leaves a cached reply and events for the watches (sessions/).
 */
import { assert, InvariantError } from '#protocol/core/errors.ts';
import {
  type Ballot,
  NO_BALLOT,
  type SessionId,
  type Slot,
  type Zxid,
} from '#protocol/core/ids.ts';
import { limits } from '#protocol/core/limits.ts';
import {
  type AclEntry,
  type Configuration,
  type Identity,
  permissions,
  type Stat,
  type TreeEvent,
} from '#protocol/znodes/operations.ts';
import type { StringInterner } from '../codec/byte-view.ts';
import { ByteReader } from '../codec/bytes.ts';
import { isEntryComplete, readEntryHead } from './codec/entry-codec.ts';
import { computeDigest } from './digest.ts';
import type { StateImage } from './image.ts';
import { allows } from './model/acl.ts';
import type {
  Applied,
  ApplyListener,
  NameWriter,
  ReadNode,
  SessionView,
  SnapshotReader,
  ZnodeState,
  ZnodeStateFactory,
} from './model/contract.ts';
import { runAtOnce, type Steps } from './model/steps.ts';
import { writeConfigNode } from './operations/config-node.ts';
import { NO_SESSION, OperationExecutor } from './operations/executor.ts';
import {
  countBelow,
  findChanged,
  findStalePaths,
  listEphemerals,
  readAcl,
  readChildren,
  readNode,
  readStat,
  writeChildren,
} from './operations/reads.ts';
import { samePassword } from './operations/session-operations.ts';
import { type Session, SessionStore } from './sessions/sessions.ts';
import { damaged, SnapshotRestore } from './snapshot/restore.ts';
import { Snapshot } from './snapshot/snapshot.ts';
import { Tree } from './store/tree.ts';
import { measureNode } from './store/usage.ts';

class ZnodeStateMachine implements ZnodeState {
  zxid: Zxid;
  slot: Slot;
  ballot: Ballot;
  isBetweenSlots = true;
  configuration: Configuration;
  readonly tree: Tree;
  readonly sessionStore: SessionStore;
  private readonly executor: OperationExecutor;
  private running: Snapshot | undefined;

  constructor(start: StateImage, ballot = NO_BALLOT) {
    this.ballot = ballot;
    this.slot = start.slot;
    this.zxid = start.zxid;
    this.configuration = start.configuration;
    this.tree = start.tree;
    this.sessionStore = start.sessions;
    this.executor = new OperationExecutor(start.tree, start.sessions);
  }

  apply(slot: Slot, entry: Uint8Array): readonly Applied[] {
    const all: Applied[] = [];
    const listener = { needsResult: () => true, onApplied: (one: Applied) => all.push(one) };
    runAtOnce(this.applyInSteps(slot, entry, listener));
    return all;
  }

  *applyInSteps(
    slot: Slot,
    entry: Uint8Array,
    listener: ApplyListener,
  ): Generator<number | undefined, void, void> {
    this.assertNext(slot);
    this.isBetweenSlots = false;
    const reader = new ByteReader(entry);
    const head = isEntryComplete(entry) ? readEntryHead(reader) : undefined;
    // A malformed entry is skipped entirely. So is one of a deposed leader that comes after an
    // entry of its successor. Paxos allows that: a third leader may recover what only the first had
    // stored, such as the expiry of a session that the second has confirmed since
    // (replication/ballot-fence.ts).
    const isSkipped = head === undefined || head.ballot < this.ballot;
    if (!isSkipped) this.ballot = head.ballot;
    const { wallMs, count } = isSkipped ? EMPTY_ENTRY : head;
    for (let index = 0; index < count; index++) {
      if (index > 0) yield undefined;
      reader.end = entry.length;
      const size = reader.varuint();
      const end = reader.position + size;
      reader.end = end;
      const zxid = (this.zxid + 1) as Zxid;
      const started = this.executor.execute(reader, zxid, wallMs, listener);
      // A short operation returns its outcome. A long one returns steps that produce it.
      const outcome = 'result' in started ? started : yield* started;
      const firing = listener.fireWatches?.(outcome);
      if (firing !== undefined) yield* firing;
      // Only now, so that no client learns this zxid before the watch events of its change are
      // queued.
      this.zxid = zxid;
      listener.onApplied(outcome);
      reader.position = end;
    }
    this.slot = slot;
    this.isBetweenSlots = true;
  }

  applyOther(slot: Slot, configuration?: Configuration): Applied | undefined {
    this.assertNext(slot);
    this.slot = slot;
    if (configuration === undefined) return undefined;
    const { members, observers } = configuration;
    this.configuration = { members, ...(observers !== undefined && { observers }) };
    const zxid = (this.zxid + 1) as Zxid;
    const events: TreeEvent[] = [];
    // `/zookeeper/config` stays as it is while a member's address is unknown. It also does for a
    // configuration without a time, such as one that only admits a disk.
    if (!writeConfigNode(this.tree, configuration, zxid, events)) return undefined;
    this.zxid = zxid;
    return { ...NO_SESSION, zxid, result: { kind: 'checked' }, events };
  }

  private assertNext(slot: Slot): void {
    if (slot !== this.slot + 1 || !this.isBetweenSlots)
      throw new InvariantError(`slot ${slot} does not follow ${this.slot}`);
  }

  get(path: string, identities: readonly Identity[]): ReadNode {
    return readNode(this.tree, path, identities, 'copy');
  }

  view(path: string, identities: readonly Identity[]): ReadNode {
    return readNode(this.tree, path, identities, 'view');
  }

  stat(path: string, identities: readonly Identity[]): Stat | undefined {
    return readStat(this.tree, path, identities);
  }

  exists(path: string): Stat | undefined {
    return this.tree.find(path)?.stat();
  }

  children(
    path: string,
    identities: readonly Identity[],
    after?: string,
    limit: number = limits.childrenPerPage,
  ): { readonly names: readonly string[]; readonly stat: Stat; readonly more: boolean } {
    return readChildren(this.tree, path, identities, after, limit);
  }

  sortSomeChildren(path: string): number {
    return this.tree.find(path)?.sortSomeNames() ?? 0;
  }

  writeChildren(path: string, identities: readonly Identity[], out: NameWriter): Steps<Stat> {
    return writeChildren(this.tree, path, identities, out);
  }

  findChanged(
    parent: string,
    names: readonly string[],
    identities: readonly Identity[],
    sinceZxid: number,
  ): number[] {
    return findChanged(this.tree, parent, names, identities, sinceZxid);
  }

  acl(
    path: string,
    identities: readonly Identity[],
  ): { readonly acl: readonly AclEntry[]; readonly stat: Stat } {
    return readAcl(this.tree, path, identities);
  }

  session(id: SessionId): SessionView | undefined {
    const session = this.sessionStore.find(id);
    return session === undefined ? undefined : this.toSessionView(session);
  }

  isPassword(id: SessionId, password: Uint8Array): boolean {
    const session = this.sessionStore.find(id);
    return (
      session !== undefined && !session.isMemberSession && samePassword(session.password, password)
    );
  }

  *sessions(): Iterable<SessionView> {
    for (const session of this.sessionStore.all.values()) yield this.toSessionView(session);
  }

  get approximateBytes(): number {
    return this.tree.byteLength;
  }

  get paths(): StringInterner {
    return this.tree.paths;
  }

  get nodeCount(): number {
    return this.tree.size;
  }

  get ephemeralCount(): number {
    return this.tree.totalEphemeralCount;
  }

  get clientSessionCount(): number {
    return this.sessionStore.clientCount;
  }

  get sessionsByHolder(): ZnodeState['sessionsByHolder'] {
    return this.sessionStore.byHolder;
  }

  countClientBytes(systemId: string): number {
    return this.tree.usage.countClientBytes(systemId);
  }

  measure(path: string): ReturnType<ZnodeState['measure']> {
    const found = this.tree.find(path);
    if (found === undefined) return { node: 0, data: 0, acl: 0 };
    const { owner, dataLength, acl } = found;
    return { node: measureNode(path, owner !== ''), data: dataLength, acl: acl.byteLength };
  }

  isOwnedBy(path: string, systemId: string): boolean {
    return this.tree.find(path)?.acl.systemId === systemId;
  }

  ephemerals(session: SessionId): Iterable<string> {
    return listEphemerals(this.tree, session);
  }

  findStale(wallMs: number, limit: number, unusedMs?: number): Steps<readonly string[]> {
    return findStalePaths(this.tree, wallMs, limit, unusedMs);
  }

  descendantCount(path: string): Steps<number> {
    return countBelow(this.tree, path);
  }

  mayRead(path: string, identities: readonly Identity[]): boolean {
    const node = this.tree.find(path);
    return node === undefined || allows(node.acl, permissions.read, identities);
  }

  digest(): string {
    return computeDigest(this, this.tree, this.sessionStore);
  }

  snapshot(chunkBytes: number): SnapshotReader {
    assert(this.running === undefined, 'a snapshot is already in progress');
    assert(this.isBetweenSlots, 'a snapshot started within a slot');
    const { slot, zxid, ballot, configuration } = this;
    const head = { slot, zxid, ballot, configuration };
    this.running = new Snapshot(
      head,
      this.digest(),
      this.tree,
      this.sessionStore,
      chunkBytes,
      () => {
        this.running = undefined;
      },
    );
    return this.running;
  }

  private toSessionView(session: Session): SessionView {
    const { id, incarnation, owner, timeoutMs, number, clientNumbered, isMemberSession } = session;
    const ephemeralCount = this.tree.ephemeralCount(id);
    return {
      id,
      incarnation,
      owner,
      timeoutMs,
      number,
      clientNumbered,
      ephemeralCount,
      isMemberSession,
    };
  }
}

const EMPTY_ENTRY = { wallMs: 0, count: 0 };

/** The image shares its tree and sessions with `state`, which must not be used afterwards. */
export function toImage(state: ZnodeState): StateImage {
  assert(state instanceof ZnodeStateMachine, 'the state comes from znodeStates');
  const { slot, zxid, configuration, tree, sessionStore: sessions } = state;
  return { slot, zxid, configuration, tree, sessions };
}

/** The state has no ballot, because a quorum that starts from an image counts its ballots anew. */
export function fromImage(image: StateImage): ZnodeState {
  return new ZnodeStateMachine(image);
}

export const znodeStates: ZnodeStateFactory = {
  empty: (configuration) =>
    new ZnodeStateMachine({
      slot: 0 as Slot,
      zxid: 0 as Zxid,
      configuration,
      tree: Tree.initial(),
      sessions: new SessionStore(),
    }),
  restore: (chunks) => {
    const restorer = znodeStates.beginRestore();
    for (const chunk of chunks) restorer.addChunk(chunk);
    return restorer.finish();
  },
  beginRestore: () => {
    const restore = new SnapshotRestore();
    return {
      addChunk: (chunk) => restore.addChunk(chunk),
      finish() {
        const { head, tree, sessions, digest } = restore.finish();
        const state = new ZnodeStateMachine({ ...head, tree, sessions }, head.ballot);
        if (state.digest() !== digest) throw damaged('its digest does not match its content');
        return state;
      },
    };
  },
};
