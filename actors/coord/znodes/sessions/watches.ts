/**
 * The watches of the sessions that one member owns.
 *
 * As in ZooKeeper, data and exists watches fire on a node's creation, change and deletion. Child
 * watches fire when a child is created or deleted, or the node itself is deleted. These kinds fire
 * once. Persistent watches fire on all of these events and remain. Recursive watches fire on
 * creation, change and deletion of the node and its descendants, and also remain.
 */
import { MesozooError } from '../../../../protocol/core/errors.ts';
import type { SessionId } from '../../../../protocol/core/ids.ts';
import { limits } from '../../../../protocol/core/limits.ts';
import type { TreeEvent } from '../../../../protocol/znodes/operations.ts';
import { parentPath } from '../../../../protocol/znodes/paths.ts';
import type { WatchKind, WatchRemoval, WatchTable } from '../model/contract.ts';
import { SessionPaths } from './session-paths.ts';

const NO_SESSIONS: readonly SessionId[] = Object.freeze([]);

class Watches implements WatchTable {
  private readonly nodes = new SessionPaths();
  private readonly children = new SessionPaths();
  private readonly persistent = new SessionPaths();
  private readonly recursive = new SessionPaths();
  private readonly all = [this.nodes, this.children, this.persistent, this.recursive] as const;

  add(session: SessionId, kind: WatchKind, path: string): void {
    const table = this.selectTable(kind);
    if (table.has(session, path)) return;
    if (this.count(session) >= limits.watchesPerSession)
      throw new MesozooError(
        'TOO_MANY_REQUESTS',
        `a session has at most ${limits.watchesPerSession} watches`,
      );
    table.add(session, path);
  }

  remove(session: SessionId, kind: WatchRemoval, path: string): boolean {
    if (kind !== 'any') return this.selectTable(kind).remove(session, path);
    let removed = false;
    for (const table of this.all) removed = table.remove(session, path) || removed;
    return removed;
  }

  has(session: SessionId, kind: WatchKind | 'any', path: string): boolean {
    return kind === 'any'
      ? this.all.some((table) => table.has(session, path))
      : this.selectTable(kind).has(session, path);
  }

  fire(
    event: TreeEvent,
    mayNotify?: (session: SessionId, event: TreeEvent) => boolean,
  ): readonly SessionId[] {
    return this.mayFire(event) ? this.takeWatchers(event, mayNotify) : NO_SESSIONS;
  }

  private takeWatchers(
    event: TreeEvent,
    mayNotify: ((session: SessionId, event: TreeEvent) => boolean) | undefined,
  ): readonly SessionId[] {
    const { type, path } = event;
    const sets: ReadonlySet<SessionId>[] = [];
    const collect = (sessions: ReadonlySet<SessionId> | undefined) => {
      if (sessions !== undefined) sets.push(sessions);
    };
    if (type !== 'childrenChanged') collect(this.nodes.removePath(path));
    if (type === 'childrenChanged' || type === 'deleted') collect(this.children.removePath(path));
    collect(this.persistent.get(path));
    if (type !== 'childrenChanged' && this.recursive.size > 0) {
      for (let at = path; ; at = parentPath(at)) {
        collect(this.recursive.get(at));
        if (at === '/') break;
      }
    }
    const [first] = sets;
    if (first === undefined) return NO_SESSIONS;
    const watchers = sets.length === 1 ? [...first] : [...new Set(sets.flatMap((set) => [...set]))];
    return mayNotify === undefined
      ? watchers
      : watchers.filter((session) => mayNotify(session, event));
  }

  /** Fast check without allocation: most written nodes have no watchers. */
  private mayFire({ path }: TreeEvent): boolean {
    if (this.total === 0) return false;
    return (
      this.recursive.size > 0 ||
      this.nodes.get(path) !== undefined ||
      this.children.get(path) !== undefined ||
      this.persistent.get(path) !== undefined
    );
  }

  removeSession(session: SessionId): void {
    for (const table of this.all) table.removeSession(session);
  }

  count(session: SessionId): number {
    return this.all.reduce((sum, table) => sum + table.count(session), 0);
  }

  get total(): number {
    const { nodes, children, persistent, recursive } = this;
    return nodes.size + children.size + persistent.size + recursive.size;
  }

  paths(): Iterable<readonly [string, readonly SessionId[]]> {
    return mergeTables(this.all.map((table) => table.byPath()));
  }

  sessions(): Iterable<readonly [SessionId, readonly string[]]> {
    return mergeTables(this.all.map((table) => table.bySession()));
  }

  private selectTable(kind: WatchKind): SessionPaths {
    switch (kind) {
      case 'data':
      case 'exist':
        return this.nodes;
      case 'child':
        return this.children;
      case 'persistent':
        return this.persistent;
      case 'recursive':
        return this.recursive;
      default:
        return kind satisfies never;
    }
  }
}

function mergeTables<Key, Value>(
  tables: readonly Iterable<readonly [Key, ReadonlySet<Value>]>[],
): Iterable<readonly [Key, readonly Value[]]> {
  const all = new Map<Key, Set<Value>>();
  for (const table of tables)
    for (const [key, values] of table) {
      const known = all.get(key);
      if (known === undefined) all.set(key, new Set(values));
      else for (const value of values) known.add(value);
    }
  return [...all].map(([key, values]) => [key, [...values]]);
}

/** `add` throws TOO_MANY_REQUESTS beyond `limits.watchesPerSession`. */
export function createWatchTable(): WatchTable {
  return new Watches();
}
