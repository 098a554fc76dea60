/** etcd's data model in memory: the result of applying the log's entries in order. */
import { OrderedMap } from '@js-sdsl/ordered-map';

/** Keys are latin1 strings, which sort as their bytes do. A lease's id is its entry's index. */
export type Change =
  | { type: 'put'; key: string; createRevision: number; version: number; lease: number }
  | { type: 'delete'; key: string }
  | { type: 'grant'; ttlSeconds: number }
  | { type: 'expire'; lease: number }
  | { type: 'compact'; upTo: number };

export interface Entry {
  readonly change: Change;
  /** The store's revision after the change. */
  readonly revision: number;
  readonly value: Buffer;
  /** The name of the znode that has the start of a large value. */
  part?: string | undefined;
}

/** A put or a deletion of one key. */
export interface Version {
  readonly key: string;
  readonly index: number;
  readonly entry: Entry;
  /** Undefined for a deletion. */
  readonly put: Extract<Change, { type: 'put' }> | undefined;
  previous: Version | undefined;
}

export class Store {
  /** The index of the last applied entry. */
  index = 0;
  /** As in etcd, an empty store has revision 1. The API server's caches do not start with 0. */
  revision = 1;
  compaction = { index: 0, upTo: -1 };
  /** The versions that each uncompacted revision has made. */
  readonly history = new Map<number, Version[]>();
  /** The deadline of each lease on the monotonic clock, counted from when it was read here. */
  readonly leaseDeadlinesMs = new Map<number, number>();
  private readonly latest = new OrderedMap<string, Version>();

  apply(index: number, entry: Entry): void {
    const { change } = entry;
    this.index = index;
    this.revision = entry.revision;
    if (change.type === 'put') this.addVersion(change.key, entry, change);
    else if (change.type === 'delete') this.addVersion(change.key, entry);
    else if (change.type === 'compact') this.compact(change.upTo);
    else if (change.type === 'grant')
      this.leaseDeadlinesMs.set(index, performance.now() + change.ttlSeconds * 1000);
    else {
      for (const key of this.listLeasedKeys(change.lease)) this.addVersion(key, entry);
      this.leaseDeadlinesMs.delete(change.lease);
    }
  }

  /** Yields the keys that existed at `revision`, in order. `end` is etcd's `range_end`. */
  *range(start: string, end = '', revision = this.revision): Generator<Version> {
    for (const at = this.latest.lowerBound(start); at.isAccessible(); at.next()) {
      let version: Version | undefined = at.pointer[1];
      if (!isInRange(version.key, start, end)) return;
      while (version !== undefined && version.entry.revision > revision) version = version.previous;
      if (version?.put !== undefined) yield version;
    }
  }

  listLeasedKeys(lease: number): string[] {
    const leased = this.range('', '\0').filter(({ put }) => put?.lease === lease);
    return leased.map(({ key }) => key).toArray();
  }

  /** Yields every version that a read or a watch can still return. */
  *listVersions(): Generator<Version> {
    for (const [, latest] of this.latest)
      for (let each: Version | undefined = latest; each; each = each.previous) yield each;
  }

  private addVersion(key: string, entry: Entry, put?: Version['put']): void {
    const previous = this.latest.getElementByKey(key);
    const version = { key, index: this.index, entry, put, previous };
    this.latest.setElement(key, version);
    if (!this.history.has(entry.revision)) this.history.set(entry.revision, []);
    this.history.get(entry.revision)!.push(version);
  }

  private compact(upTo: number): void {
    this.compaction = { index: this.index, upTo };
    for (const [revision, versions] of this.history) {
      if (revision >= upTo) return;
      this.history.delete(revision);
      for (const version of versions) {
        version.previous = undefined;
        if (version.put === undefined && this.latest.getElementByKey(version.key) === version)
          this.latest.eraseElementByKey(version.key);
      }
    }
  }
}

/** An empty `end` selects only `start`, and NUL selects all keys from `start` on. */
export function isInRange(key: string, start: string, end: string): boolean {
  return end === '' ? key === start : key >= start && (end === '\0' || key < end);
}
