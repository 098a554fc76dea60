/**
 * Reads a part of the tree, a bounded number of reads at a time: lists of children in pages, data of many znodes at once.
 *
 * For recovery: reads that fail are tried again, until the reader is cancelled. A session that has seen a change made
 * by another one sees all that came before it; `sync` first makes that true after a change of member too.
 *
 * What a reader has made of `records` it leaves in its `memory`; the next one reads only those that have changed.
 */
import type {
  ZnodeReplies,
  ZnodeRequest,
  ZnodeRequestName,
} from '../../protocol/znodes/znode-api.ts';
import type { Clock, Logger } from '../ports/actor.ts';
import { interned } from '../shared/shared-parts.ts';
import type { CoordClient } from './contract.ts';

const READS_AT_ONCE = 16;
/** As many small ones as fit an answer. */
const DATA_PER_READ = 500;
const RETRY_MS = 200;

export interface TreeReaderDeps {
  readonly client: CoordClient;
  readonly clock: Clock;
  readonly log: Logger;
  /** Left by an earlier reader of the same session. */
  readonly memory?: TreeMemory;
}

/** By the path of their parent. */
export type TreeMemory = Map<string, Remembered<unknown>>;

interface Remembered<Value> {
  /** None is older. */
  readonly zxid: number;
  /** In the order of their names. */
  readonly entries: readonly Entry<Value>[];
}

interface Entry<Value> {
  readonly name: string;
  /** Missing until it is read, and for good where it is gone or of no use. */
  value: Value | undefined;
}

/** Asks the reader for what one child holds; `keep` is called once, or never. */
export type ReadRecord<Value> = (name: string, keep: (value: Value) => void) => void;

type Page = ZnodeReplies['children'];

interface Wanted {
  readonly path: string;
  readonly handler: (data: Uint8Array | undefined) => void;
}

export class TreeReader {
  private readonly deps: TreeReaderDeps;
  private readonly lists: ((finished: () => void) => void)[] = [];
  private readonly data: Wanted[] = [];
  /** Parents of records. */
  private readonly listed = new Set<string>();
  private underWay = 0;
  private cancelled = false;
  private done: () => void = () => undefined;

  constructor(deps: TreeReaderDeps) {
    this.deps = deps;
  }

  /** `begin` asks for the first reads; `done` is called once, when all of them and what they asked for are answered. */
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

  /** Data of a znode; undefined where there is none. */
  get(path: string, handler: (data: Uint8Array | undefined) => void): void {
    this.data.push({ path, handler });
  }

  /** Names of the children, each once; none where the znode is not there. */
  children(path: string, handler: (name: string) => void): void {
    this.list({ path }, (page) => page?.children.forEach((name) => void handler(name)));
  }

  /** `found` gets what `read` makes of each child, or has made of it before where nothing in it has changed. */
  records<Value>(path: string, read: ReadRecord<Value>, found: (value: Value) => void): void {
    const { memory } = this.deps;
    const before = memory?.get(path) as Remembered<Value> | undefined;
    const earlier = inOrder(before?.entries ?? []);
    const entries: Entry<Value>[] = [];
    let zxid: number | undefined;
    this.list({ path, ...(before && { changedSince: before.zxid }) }, (page) => {
      if (page === undefined) return;
      zxid ??= page.zxid;
      const changed = page.changed && new Set(page.changed);
      page.children.forEach((name, position) => {
        const same = changed?.has(position) === false ? earlier(name) : undefined;
        const entry = same ?? { name: interned(name), value: undefined };
        entries.push(entry);
        if (entry.value !== undefined) found(entry.value);
        else
          read(entry.name, (value) => {
            entry.value = value;
            found(value);
          });
      });
      if (page.more) return;
      memory?.set(path, { zxid, entries });
      this.listed.add(path);
    });
  }

  /** When it is done: the memory keeps only the records that this reader has found. */
  forgetOthers(): void {
    const { memory } = this.deps;
    for (const path of memory?.keys() ?? []) if (!this.listed.has(path)) memory?.delete(path);
  }

  /** `handler` gets each page; undefined where the znode is not there. */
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

  private readData(wanted: readonly Wanted[], finished: () => void): void {
    const paths = wanted.map(({ path }) => path);
    this.read('get.many', { paths }, (answer) => {
      const found = answer?.found ?? [];
      // What did not fit the answer is asked for again.
      this.data.push(...wanted.slice(found.length));
      for (const [index, one] of found.entries())
        wanted[index]!.handler((one as Uint8Array | null) ?? undefined);
      finished();
    });
  }

  private next(): void {
    const { lists, data } = this;
    const finished = () => {
      this.underWay -= 1;
      this.next();
    };
    while (this.underWay < READS_AT_ONCE && lists.length + data.length > 0) {
      this.underWay += 1;
      // What one list has led to before the next list, so that few names wait.
      if (data.length >= DATA_PER_READ || lists.length === 0)
        this.readData(data.splice(-DATA_PER_READ), finished);
      else lists.pop()!(finished);
    }
    if (this.underWay > 0 || this.cancelled) return;
    this.cancelled = true;
    this.done();
  }

  /** Undefined where there is no such znode. */
  private read<Name extends ZnodeRequestName>(
    name: Name,
    request: ZnodeRequest<Name>,
    handler: (value: ZnodeReplies[Name] | undefined) => void,
  ): void {
    this.deps.client.request(name, request, (answer) => {
      if (this.cancelled) return;
      if (answer.ok) handler(answer.value);
      else if (answer.error.code === 'NO_NODE') handler(undefined);
      else if (answer.error.code === 'UNKNOWN_FIELD' && 'changedSince' in request) {
        // A coord of an earlier version, during an upgrade: all is read.
        const { changedSince: _, ...plain } = request;
        this.read(name, plain as ZnodeRequest<Name>, handler);
      } else {
        this.deps.log.warn('read of the tree failed, and is tried again', {
          error: answer.error.message,
        });
        this.deps.clock.after(RETRY_MS, () => this.cancelled || this.read(name, request, handler));
      }
    });
  }
}

/** Finds entries by names that are asked for in their order: far cheaper than a map of a hundred thousand. */
function inOrder<Value>(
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
