/**
 * The watches of the sessions that one member owns.
 *
 * As in ZooKeeper, data and exists watches fire on a node's creation, change and deletion. Child
 * watches fire when a child is created or deleted, or the node itself is deleted. These kinds fire
 * once. Persistent watches fire on all of these events and remain. Recursive watches fire on
 * creation, change and deletion of the node and its descendants, and also remain.
 */
import { MesozooError } from '#protocol/core/errors.ts';
import type { SessionId } from '#protocol/core/ids.ts';
import { limits } from '#protocol/core/limits.ts';
import type { TreeEvent } from '#protocol/znodes/operations.ts';
import { parentPath } from '#protocol/znodes/paths.ts';
import type { WatchKind, WatchRemoval, WatchTable } from '../model/contract.ts';
import { runAtOnce, type Steps } from '../model/steps.ts';
import { SessionPaths } from './session-paths.ts';

const NO_SESSIONS: readonly SessionId[] = Object.freeze([]);
/**
 * Up to this many watches of an ended session are freed at once, and more in the background. It is
 * small, because thousands of connections can close in one turn.
 */
const SWEPT_AT_ONCE_MAX = 8;
/** The memory of a watch, without its path. */
const WATCH_BYTES = 350;

class Watches implements WatchTable {
  private readonly nodes = new SessionPaths();
  private readonly children = new SessionPaths();
  private readonly persistent = new SessionPaths();
  private readonly recursive = new SessionPaths();
  private readonly all = [this.nodes, this.children, this.persistent, this.recursive] as const;
  private readonly runInBackground: (steps: Steps) => void;
  private readonly getBytesMax: () => number;

  constructor(runInBackground: (steps: Steps) => void, getBytesMax: () => number) {
    this.getBytesMax = getBytesMax;
    this.runInBackground = runInBackground;
  }

  add(session: SessionId, kind: WatchKind, path: string, usesReserve = false): void {
    const table = this.selectTable(kind);
    if (table.has(session, path)) return;
    if (this.count(session) >= limits.watchesPerSession)
      throw new MesozooError(
        'TOO_MANY_REQUESTS',
        `a session has at most ${limits.watchesPerSession} watches`,
      );
    // A client can open thousands of sessions, and a coord that runs out of memory stops the
    // scheduler too. The cluster's own watches must still be set when clients have reached this limit.
    if (!usesReserve && this.bytes >= this.getBytesMax())
      throw new MesozooError(
        'TOO_MANY_REQUESTS',
        `the watches at this coord take all the memory that they may: close sessions, or raise the limit with "mesozoo up --znode-data-mib N"`,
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

  fire(event: TreeEvent): readonly SessionId[] {
    return this.mayFire(event) ? this.takeWatchers(event) : NO_SESSIONS;
  }

  private takeWatchers(event: TreeEvent): readonly SessionId[] {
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
    return sets.length === 1 ? [...first] : [...new Set(sets.flatMap((set) => [...set]))];
  }

  mayFire({ path }: TreeEvent): boolean {
    if (this.total === 0) return false;
    return (
      this.recursive.size > 0 ||
      this.nodes.mayHavePath(path) ||
      this.children.mayHavePath(path) ||
      this.persistent.mayHavePath(path)
    );
  }

  removeSession(session: SessionId): void {
    for (const table of this.all) {
      const isSmall = table.count(session) <= SWEPT_AT_ONCE_MAX;
      const steps = table.removeSession(session);
      if (steps === undefined) continue;
      if (isSmall) runAtOnce(steps);
      else this.runInBackground(steps);
    }
  }

  count(session: SessionId): number {
    return this.all.reduce((sum, table) => sum + table.count(session), 0);
  }

  get total(): number {
    const { nodes, children, persistent, recursive } = this;
    return nodes.size + children.size + persistent.size + recursive.size;
  }

  paths(): Iterable<readonly [string, Iterable<SessionId>]> {
    return mergeTables(
      this.all,
      (table) => table.listPaths(),
      (table, path) => table.get(path),
    );
  }

  sessions(): Iterable<readonly [SessionId, Iterable<string>]> {
    return mergeTables(
      this.all,
      (table) => table.listSessions(),
      (table, session) => table.getPaths(session),
    );
  }

  private get bytes(): number {
    return this.all.reduce((sum, table) => sum + table.pathCharacters, this.total * WATCH_BYTES);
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

/** Yields each key once, with its values in all tables. */
function* mergeTables<Key, Value>(
  tables: readonly SessionPaths[],
  listKeys: (table: SessionPaths) => Iterable<Key>,
  getValues: (table: SessionPaths, key: Key) => ReadonlySet<Value> | undefined,
): Generator<readonly [Key, Iterable<Value>]> {
  for (const [index, table] of tables.entries())
    for (const key of listKeys(table)) {
      const sets = tables.map((each) => getValues(each, key));
      if (sets.findIndex((set) => set !== undefined) === index) yield [key, mergeSets(sets)];
    }
}

function* mergeSets<Value>(sets: readonly (ReadonlySet<Value> | undefined)[]): Generator<Value> {
  for (const [index, set] of sets.entries())
    for (const value of set ?? [])
      if (sets.findIndex((each) => each?.has(value)) === index) yield value;
}

/** `getBytesMax` limits the memory of all watches together. */
export function createWatchTable(
  runInBackground: (steps: Steps) => void = runAtOnce,
  getBytesMax = () => Number.POSITIVE_INFINITY,
): WatchTable {
  return new Watches(runInBackground, getBytesMax);
}
