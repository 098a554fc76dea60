/**
 * Bulk reader of a subtree, used for recovery. It limits the number of concurrent reads, pages
 * through child lists, and fetches the data of many znodes per request. Failed reads are retried
 * until the reader is cancelled.
 *
 * The reader starts with `sync`, so that it sees all earlier writes even after a change of session
 * owner. Results of `records` are stored in `cache`, and a later reader re-reads only the records
 * that have changed.
 */
import type { ZnodeReplies, ZnodeRequest, ZnodeRequestName } from '#protocol/znodes/znode-api.ts';
import type { Ports } from '../ports/actor.ts';
import { internString } from '../shared/interning.ts';
import type { CoordClient } from './contract.ts';

const CONCURRENT_READS_MAX = 16;
/** About as many small znodes as fit into one reply. */
const DATA_PER_READ = 500;
const RETRY_MS = 200;

export interface TreeReaderDeps extends Pick<Ports, 'clock' | 'log'> {
  readonly client: CoordClient;
  /** Filled by an earlier reader of the same session. */
  readonly cache?: TreeCache;
  /** A standby has none: it meets the same records again when it leads. */
  readonly skipRecord?: SkipRecord;
}

/** Reports a record that cannot be used. `children` are the paths of its other znodes. */
export type SkipRecord = (path: string, error: unknown, children?: readonly string[]) => void;

/** What a store needs to recover its records. */
export type RecordReader = Pick<TreeReader, 'get' | 'children' | 'skip'>;

/** Cached records, keyed by the path of their parent. */
export type TreeCache = Map<string, CachedRecords<unknown>>;

interface CachedRecords<Value> {
  /** All entries are at least as recent as this zxid. */
  readonly zxid: number;
  /** Sorted by name. */
  readonly entries: readonly Entry<Value>[];
}

interface Entry<Value> {
  readonly name: string;
  /** Undefined until read. Stays undefined if the znode is gone or unusable. */
  value: Value | undefined;
}

/** Reads one child through the reader, and calls `keep` with the result at most once. */
export type ReadRecord<Value> = (name: string, keep: (value: Value) => void) => void;

type Page = ZnodeReplies['children'];

interface DataRequest {
  readonly path: string;
  readonly handler: (data: Uint8Array | undefined) => void;
}

export class TreeReader {
  private readonly deps: TreeReaderDeps;
  private readonly lists: ((finished: () => void) => void)[] = [];
  private readonly data: DataRequest[] = [];
  /** Parent paths for which `records` has completed. */
  private readonly listed = new Set<string>();
  private inFlight = 0;
  private cancelled = false;
  private done: () => void = () => undefined;

  constructor(deps: TreeReaderDeps) {
    this.deps = deps;
  }

  /**
   * `begin` queues the first reads. `done` is called once, when they and all reads that they queued
   * have completed.
   */
  start(path: string, begin: () => void, done: () => void): void {
    this.done = done;
    this.read('sync', { path }, () => {
      begin();
      this.next();
    });
  }

  cancel(): void {
    this.cancelled = true;
  }

  /** Reads a znode's data. `handler` gets undefined if the znode does not exist. */
  get(path: string, handler: (data: Uint8Array | undefined) => void): void {
    this.data.push({ path, handler });
  }

  skip(...args: Parameters<SkipRecord>): void {
    this.deps.skipRecord?.(...args);
  }

  /** Calls `handler` once for each child name. A missing znode has no children. */
  children(path: string, handler: (name: string) => void): void {
    this.list({ path }, (page) => page?.children.forEach((name) => void handler(name)));
  }

  /**
   * Calls `found` with the result of `read` for each child, or with the cached result if the child
   * is unchanged.
   */
  records<Value>(path: string, read: ReadRecord<Value>, found: (value: Value) => void): void {
    const { cache } = this.deps;
    const before = cache?.get(path) as CachedRecords<Value> | undefined;
    const earlier = createSortedLookup(before?.entries ?? []);
    const entries: Entry<Value>[] = [];
    let zxid: number | undefined;
    this.list({ path, ...(before && { changedSince: before.zxid }) }, (page) => {
      // The parent does not exist. It is not marked as listed, so `evictUnlisted` drops its cache.
      if (page === undefined) return;
      // Children can change between two pages. We keep the first page's zxid, so that the next
      // reader reads again whatever has changed since then.
      zxid ??= page.zxid;
      const changed = page.changed && new Set(page.changed);
      page.children.forEach((name, position) => {
        const same = changed?.has(position) === false ? earlier(name) : undefined;
        const entry = same ?? { name: internString(name), value: undefined };
        entries.push(entry);
        if (entry.value !== undefined) found(entry.value);
        else
          read(entry.name, (value) => {
            entry.value = value;
            found(value);
          });
      });
      if (page.more) return;
      cache?.set(path, { zxid, entries });
      this.listed.add(path);
    });
  }

  /** Evicts cached records that this reader did not list. Call it after the reader is done. */
  evictUnlisted(): void {
    const { cache } = this.deps;
    for (const path of cache?.keys() ?? []) if (!this.listed.has(path)) cache?.delete(path);
  }

  /** Calls `handler` with each page, or with undefined if the znode does not exist. */
  private list(request: ZnodeRequest<'children'>, handler: (page: Page | undefined) => void): void {
    this.lists.push((finished) => this.page(request, handler, finished));
  }

  private page(
    request: ZnodeRequest<'children'>,
    handler: (page: Page | undefined) => void,
    finished: () => void,
  ): void {
    this.read('children', request, (page) => {
      handler(page);
      const after = page?.children.at(-1);
      if (page?.more && after !== undefined) this.page({ ...request, after }, handler, finished);
      else finished();
    });
  }

  private readData(requests: readonly DataRequest[], finished: () => void): void {
    const paths = requests.map(({ path }) => path);
    this.read('get.bulk', { paths }, (result) => {
      const found = result?.found ?? [];
      // Requeue the paths that did not fit into the reply.
      this.data.push(...requests.slice(found.length));
      for (const [index, one] of found.entries())
        requests[index]!.handler((one as Uint8Array | null) ?? undefined);
      finished();
    });
  }

  private next(): void {
    const { lists, data } = this;
    const finished = () => {
      this.inFlight -= 1;
      this.next();
    };
    while (this.inFlight < CONCURRENT_READS_MAX && lists.length + data.length > 0) {
      this.inFlight += 1;
      // Fetch queued data before the next list, to keep the backlog small.
      if (data.length >= DATA_PER_READ || lists.length === 0)
        this.readData(data.splice(-DATA_PER_READ), finished);
      else lists.pop()!(finished);
    }
    if (this.inFlight > 0 || this.cancelled) return;
    // All reads are done. The flag keeps `done` from being called twice.
    this.cancelled = true;
    this.done();
  }

  /** `handler` gets undefined if the znode does not exist. */
  private read<Name extends ZnodeRequestName>(
    name: Name,
    request: ZnodeRequest<Name>,
    handler: (value: ZnodeReplies[Name] | undefined) => void,
  ): void {
    this.deps.client.request(name, request, (result) => {
      if (this.cancelled) return;
      if (result.ok) handler(result.value);
      else if (result.error.code === 'NO_NODE') handler(undefined);
      else {
        // A read fails, for example, if the quorum has no leader until its deadline. Recovery must
        // not continue with a part of the tree, so we never skip it.
        this.deps.log.warn('tree read failed; retrying', {
          error: result.error.message,
        });
        this.deps.clock.after(RETRY_MS, () => this.cancelled || this.read(name, request, handler));
      }
    });
  }
}

/**
 * Returns a lookup function for names requested in sorted order. This is much cheaper than a map of
 * 100,000 entries.
 */
function createSortedLookup<Value>(
  entries: readonly Entry<Value>[],
): (name: string) => Entry<Value> | undefined {
  let next = 0;
  return (name) => {
    for (; next < entries.length; next += 1) {
      const known = entries[next]!.name;
      if (known === name) return entries[next++];
      if (known > name) break;
    }
    return undefined;
  };
}
