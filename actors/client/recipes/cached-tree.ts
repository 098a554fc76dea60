/**
 * An in-memory cache of a subtree, kept current by watches (Curator's TreeCache). Changes are
 * reported as events. Rapid changes to one znode may be coalesced, because each event reports a
 * fresh read. Each znode costs two watches. While the quorum is unreachable, and until a new
 * session has reloaded it, the cache keeps its last contents.
 */
import type { StatBody } from '#protocol/znodes/znode-api.ts';
import type { CoordClient, FollowResult, Result } from '../contract.ts';

export interface CachedNode {
  readonly path: string;
  readonly data: Uint8Array;
  readonly stat: StatBody;
}

export type CacheEvent =
  | { readonly type: 'added' | 'changed' | 'removed'; readonly node: CachedNode }
  /** Emitted once, after the initial contents have been reported. */
  | { readonly type: 'ready' };

export interface CachedTreeOptions {
  readonly path: string;
  /** 0 caches only the znode, 1 also its children. Defaults to all levels. */
  readonly depth?: number;
}

/** A watched path. The znode may or may not exist. */
interface Entry {
  readonly path: string;
  readonly depth: number;
  readonly children: Map<string, Entry>;
  readonly following: { stop(): void }[];
  node?: CachedNode;
  /** Number of reads that are still waiting for their first result. */
  pendingReads: number;
}

export class CachedTree {
  private readonly client: CoordClient;
  private readonly handler: (event: CacheEvent) => void;
  private readonly depth: number;
  private readonly entries = new Map<string, Entry>();
  private pendingReads = 0;
  private stopped = false;
  isReady = false;

  constructor(
    client: CoordClient,
    options: CachedTreeOptions,
    handler: (event: CacheEvent) => void,
  ) {
    this.client = client;
    this.handler = handler;
    this.depth = options.depth ?? Number.POSITIVE_INFINITY;
    this.add(options.path, 0);
  }

  get(path: string): CachedNode | undefined {
    return this.entries.get(path)?.node;
  }

  /** Returns all existing znodes, parents before children. */
  all(): readonly CachedNode[] {
    const nodes: CachedNode[] = [];
    for (const { node } of this.entries.values()) if (node !== undefined) nodes.push(node);
    return nodes.sort((a, b) => (a.path < b.path ? -1 : 1));
  }

  stop(): void {
    this.stopped = true;
    for (const { following } of this.entries.values()) for (const each of following) each.stop();
  }

  private add(path: string, depth: number): Entry {
    const entry: Entry = { path, depth, children: new Map(), following: [], pendingReads: 0 };
    this.entries.set(path, entry);
    this.follow(entry, 'get', (result) => this.handleNode(entry, result));
    if (depth < this.depth)
      this.follow(entry, 'children', (result) => this.handleChildren(entry, result));
    return entry;
  }

  private follow(
    entry: Entry,
    kind: 'get' | 'children',
    handler: (result: Result<FollowResult>) => void,
  ): void {
    let first = true;
    entry.pendingReads += 1;
    this.pendingReads += 1;
    entry.following.push(
      this.client.follow(kind, entry.path, (result) => {
        if (this.stopped) return;
        // Ignore expiry: following continues in the next session.
        if (!result.ok && result.error.code === 'SESSION_EXPIRED') return;
        handler(result);
        if (first) {
          first = false;
          entry.pendingReads -= 1;
          this.pendingReads -= 1;
        }
        this.checkReady();
      }),
    );
  }

  private handleNode(entry: Entry, result: Result<FollowResult>): void {
    const before = entry.node;
    // The znode was deleted or does not exist yet, or its ACL does not let us read it.
    if (!result.ok || result.value.kind !== 'get') {
      this.clearNode(entry);
      return;
    }
    const { data, stat } = result.value;
    const node = { path: entry.path, data, stat };
    // A new session reads every znode again, also those that have not changed.
    if (before?.stat.czxid === stat.czxid && before.stat.mzxid === stat.mzxid) return;
    entry.node = node;
    this.handler({ type: before === undefined ? 'added' : 'changed', node });
  }

  private handleChildren(entry: Entry, result: Result<FollowResult>): void {
    const listed = result.ok && result.value.kind === 'children' ? result.value.children : [];
    const names = new Set(listed);
    for (const [name, child] of [...entry.children]) {
      if (names.has(name)) continue;
      entry.children.delete(name);
      this.drop(child);
    }
    const parent = entry.path === '/' ? '' : entry.path;
    for (const name of names)
      if (!entry.children.has(name))
        entry.children.set(name, this.add(`${parent}/${name}`, entry.depth + 1));
  }

  /** Removes a subtree, reporting children before their parent, in the order of deletion. */
  private drop(entry: Entry): void {
    for (const child of entry.children.values()) this.drop(child);
    for (const each of entry.following) each.stop();
    this.entries.delete(entry.path);
    // The stopped reads will never report, and `ready` must not wait for them.
    this.pendingReads -= entry.pendingReads;
    this.clearNode(entry);
  }

  private clearNode(entry: Entry): void {
    const { node } = entry;
    entry.node = undefined;
    if (node !== undefined) this.handler({ type: 'removed', node });
  }

  private checkReady(): void {
    if (this.isReady || this.pendingReads > 0) return;
    this.isReady = true;
    this.handler({ type: 'ready' });
  }
}
