/**
 * A set of (session, path) pairs, indexed in both directions.
 *
 * A session can have hundreds of thousands of watches, too many to remove in one step. So
 * `removeSession` only drops its entry in `paths`, and a sweep cleans `sessions` in the background.
 */
import type { SessionId } from '#protocol/core/ids.ts';
import { SegmentedMap } from '../model/segmented-map.ts';
import { costsUs, forEachInSteps, type Steps } from '../model/steps.ts';

export class SessionPaths {
  /** Number of pairs. */
  size = 0;
  /** The length of all their paths, with those that still await their sweep. */
  pathCharacters = 0;
  /** May also have pairs that `removeSession` has ended, while `unswept` is not 0. */
  private readonly sessions = new SegmentedMap<string, Set<SessionId>>();
  private readonly paths = new SegmentedMap<SessionId, Set<string>>();
  private unswept = 0;

  has(session: SessionId, path: string): boolean {
    return this.paths.get(session)?.has(path) === true;
  }

  /** The pair must not exist yet. */
  add(session: SessionId, path: string): void {
    put(this.sessions, path, session);
    put(this.paths, session, path);
    this.size += 1;
    this.pathCharacters += path.length;
  }

  /** Returns false if the pair did not exist. */
  remove(session: SessionId, path: string): boolean {
    if (!this.has(session, path)) return false;
    drop(this.sessions, path, session);
    drop(this.paths, session, path);
    this.size -= 1;
    this.pathCharacters -= path.length;
    return true;
  }

  get(path: string): ReadonlySet<SessionId> | undefined {
    const sessions = this.sessions.get(path);
    if (sessions === undefined || this.unswept === 0) return sessions;
    const live = new Set([...sessions].filter((session) => this.has(session, path)));
    return live.size === 0 ? undefined : live;
  }

  /** If false, no pair has this path. */
  mayHavePath(path: string): boolean {
    return this.sessions.get(path) !== undefined;
  }

  getPaths(session: SessionId): ReadonlySet<string> | undefined {
    return this.paths.get(session);
  }

  /** Removes all pairs with this path, and returns their sessions. */
  removePath(path: string): ReadonlySet<SessionId> | undefined {
    const sessions = this.get(path);
    if (sessions === undefined) return undefined;
    this.sessions.delete(path);
    for (const session of sessions) drop(this.paths, session, path);
    this.size -= sessions.size;
    this.pathCharacters -= sessions.size * path.length;
    return sessions;
  }

  /** Ends the session's pairs at once. The caller must run the steps, which free their memory. */
  removeSession(session: SessionId): Steps | undefined {
    const paths = this.paths.get(session);
    if (paths === undefined) return undefined;
    this.paths.delete(session);
    this.size -= paths.size;
    this.unswept += 1;
    return this.sweep(session, paths);
  }

  private *sweep(session: SessionId, paths: ReadonlySet<string>): Steps {
    yield* forEachInSteps(paths, costsUs.watch, (path) => {
      this.pathCharacters -= path.length;
      // The session may have reconnected and set the watch again.
      if (!this.has(session, path)) drop(this.sessions, path, session);
    });
    this.unswept -= 1;
  }

  count(session: SessionId): number {
    return this.paths.get(session)?.size ?? 0;
  }

  listPaths(): Iterable<string> {
    return this.sessions.keys();
  }

  listSessions(): Iterable<SessionId> {
    return this.paths.keys();
  }
}

function put<Key, Value>(map: SegmentedMap<Key, Set<Value>>, key: Key, value: Value): void {
  const values = map.get(key);
  if (values === undefined) map.add(key, new Set([value]));
  else values.add(value);
}

function drop<Key, Value>(map: SegmentedMap<Key, Set<Value>>, key: Key, value: Value): void {
  const values = map.get(key);
  // A sweep finds a path gone if `removePath` has deleted it since the session's pairs ended.
  if (values === undefined) return;
  values.delete(value);
  if (values.size === 0) map.delete(key);
}
