/**
 * The client-side table of a session's one-shot watches. It is used to re-register them with a new
 * owner and to detect missed events by comparing Stats (ZooKeeper's SetWatches, implemented with
 * ordinary reads).
 */
import type { SessionEvent, StatBody } from '#protocol/znodes/znode-api.ts';
import type { Result } from '../contract.ts';

export type NodeEvent = Extract<SessionEvent, { path: string }>;

/**
 * Named after the request that set the watch: `get` watches data, `exists` existence and data,
 * `children` the child list.
 */
export type WatchKind = 'get' | 'exists' | 'children';

export interface Watch {
  readonly kind: WatchKind;
  readonly path: string;
  /** The zxid of the read that set the watch. Events up to this zxid were already seen. */
  readonly zxid: number;
  /** The Stat at that read, or undefined if the znode did not exist. */
  readonly stat: StatBody | undefined;
}

export type EventType = NodeEvent['event'];

/** The kinds of watch that each event fires (as in ZooKeeper's DataTree). */
const firedBy: Readonly<Record<EventType, readonly WatchKind[]>> = {
  created: ['get', 'exists'],
  dataChanged: ['get', 'exists'],
  deleted: ['get', 'exists', 'children'],
  childrenChanged: ['children'],
};

export function fires(type: EventType, kind: WatchKind): boolean {
  return firedBy[type].includes(kind);
}

export class WatchTable {
  private readonly table = new Map<string, Watch>();

  get size(): number {
    return this.table.size;
  }

  set(watch: Watch): void {
    this.table.set(toKey(watch.kind, watch.path), watch);
  }

  has(watch: Watch): boolean {
    return this.table.get(toKey(watch.kind, watch.path)) === watch;
  }

  /**
   * Removes the watches that the event fires, and returns whether there were any. `late` are
   * watches whose read had already seen the change. They do not fire, but the owner may have
   * consumed them.
   */
  fire(event: NodeEvent): { readonly fired: boolean; readonly late: readonly Watch[] } {
    let fired = false;
    const late: Watch[] = [];
    for (const kind of firedBy[event.event]) {
      const key = toKey(kind, event.path);
      const watch = this.table.get(key);
      if (watch === undefined) continue;
      if (event.zxid <= watch.zxid) {
        late.push(watch);
        continue;
      }
      this.table.delete(key);
      fired = true;
    }
    return { fired, late };
  }

  clear(): void {
    this.table.clear();
  }

  all(): readonly Watch[] {
    return [...this.table.values()];
  }
}

/**
 * Returns the watch that a read has set. A failed read, such as `get` on a missing znode, sets
 * none.
 */
export function toWatch(kind: WatchKind, path: string, result: Result<object>): Watch | undefined {
  if (!result.ok) return undefined;
  const { zxid, stat } = result.value as { zxid: number; stat?: StatBody };
  return { kind, path, zxid, stat };
}

/**
 * Returns the event that the watch has missed, judging by a new read, or undefined if there is
 * none.
 */
export function findMissedEvent(watch: Watch, now: Result<object>): EventType | undefined {
  const before = watch.stat;
  const after = now.ok ? (now.value as { stat?: StatBody }).stat : undefined;
  // The session has ended, or the ACL now denies the read. Neither shows whether the znode changed.
  if (!now.ok && now.error.code !== 'NO_NODE') return undefined;
  if (before === undefined) return after === undefined ? undefined : 'created';
  if (after === undefined) return 'deleted';
  // A different czxid means that the znode was deleted and recreated.
  if (after.czxid !== before.czxid) return watch.kind === 'children' ? 'deleted' : 'dataChanged';
  if (watch.kind === 'children')
    return after.pzxid === before.pzxid ? undefined : 'childrenChanged';
  return after.mzxid === before.mzxid ? undefined : 'dataChanged';
}

function toKey(kind: WatchKind, path: string): string {
  return `${kind} ${path}`;
}
