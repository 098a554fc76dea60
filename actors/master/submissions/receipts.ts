/**
 * The receipts in the tree: one for each task request that a leader has handled, committed in the
 * same multi as its task. They are numbered across leaders, and stored in pages below
 * `/mesozoo/receipts` that are named after their first index. That znode exists once the cluster
 * has had a standby, and from then on every leader writes receipts.
 */
import { anyText, decodeStored, list, tuple } from '#protocol/core/checks.ts';
import { encodeRecord } from '#protocol/core/codec.ts';
import { limits } from '#protocol/core/limits.ts';
import type { AclEntry } from '#protocol/znodes/operations.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import type { Write, WriteGroup } from '../../client/system/bundled-framework.ts';
import { TreeReader, type TreeReaderDeps } from '../../client/tree-reader.ts';
import type { Clock } from '../../ports/actor.ts';
import { splitIntoMultis } from '../persistence/write-batcher.ts';

/**
 * The digest of a request and, if its sender gets an answer, the reply or the sealed refusal. An
 * error message may quote a secret of the request.
 */
export type Receipt = readonly [
  digest: string,
  answer?: string | readonly [taskId: string, state: string, number?: number | null],
];

export interface StoredReceipts {
  /** The first index of each page, ascending. */
  readonly pages: readonly number[];
  /** Undefined if there is no page, or if it is damaged. */
  readonly lastPage: readonly Receipt[] | undefined;
  /** The index of the next receipt. */
  readonly next: number;
  /** The receipts that were read and lead up to `next` without a deleted or damaged page. */
  readonly latest: readonly Receipt[];
}

/** A page is rewritten until it has this many receipts, so that most commits create no znode. */
const PAGE_RECEIPTS_MIN = 16;
/** A sealed refusal can have 2 KB. */
const REFUSALS_PER_WRITE = 200;
/** What a multi leaves free for the receipts of its tasks. */
const RESERVED = { operations: 1, bytes: 192 * 1024 };
/** The index advances by this much after a damaged last page, whose length is unknown. */
const DAMAGED_PAGE_RECEIPTS = 10_000;
/** A standby that is further behind cannot use what it has retained. */
const RECEIPTS_KEPT = 2 * limits.retainedRequests;
const PRUNE_INTERVAL_MS = 10_000;
const INDEX_DIGITS = 15;
const PAGE_NAME = new RegExp(`^\\d{${INDEX_DIGITS}}$`);
const storedPage = list(tuple(anyText));

/**
 * Reads the pages that have the receipts from the index `from` on. `done` gets
 * undefined if leaders write no receipts. Failed reads are retried until `cancel`.
 */
export function readReceipts(
  deps: TreeReaderDeps,
  from: number,
  done: (stored: StoredReceipts | undefined) => void,
): { cancel(): void } {
  const pages: number[] = [];
  const contents = new Map<number, readonly Receipt[] | undefined>();
  let exists = false;
  let reader = new TreeReader(deps);
  const listPages = () => {
    reader.get(treePaths.receipts, (data) => {
      exists = data !== undefined;
    });
    reader.children(treePaths.receipts, (name) => PAGE_NAME.test(name) && pages.push(Number(name)));
  };
  const readPages = () => {
    const at = pages.findLastIndex((first) => first <= from);
    for (const first of pages.slice(Math.max(0, at)))
      reader.get(toPagePath(first), (data) => contents.set(first, decodePage(data)));
  };
  reader.start(treePaths.root, listPages, () => {
    if (!exists) return done(undefined);
    reader = new TreeReader(deps);
    reader.start(treePaths.root, readPages, () => done(joinPages(pages, contents)));
  });
  return { cancel: () => reader.cancel() };
}

function decodePage(data: Uint8Array | undefined): readonly Receipt[] | undefined {
  try {
    return decodeStored(data, storedPage);
  } catch {
    // The page is damaged, or was deleted after the listing. Either is a gap.
    return undefined;
  }
}

function joinPages(
  pages: readonly number[],
  contents: ReadonlyMap<number, readonly Receipt[] | undefined>,
): StoredReceipts {
  const last = pages.at(-1);
  const lastPage = last === undefined ? undefined : contents.get(last);
  const next = last === undefined ? 0 : last + (lastPage?.length ?? DAMAGED_PAGE_RECEIPTS);
  const gapAt = pages.findLastIndex(
    (first, at) => contents.get(first)?.length !== (pages[at + 1] ?? next) - first,
  );
  const latest = pages.slice(gapAt + 1).flatMap((first) => contents.get(first)!);
  return { pages, lastPage, next, latest };
}

function toPagePath(first: number): string {
  return `${treePaths.receipts}/${String(first).padStart(INDEX_DIGITS, '0')}`;
}

export interface UnwrittenReceipt {
  readonly receipt: Receipt;
  /** The znode of the task that the request has created or named. Calls share theirs. */
  taskPath?: string | undefined;
}

/** Appends the receipts of one leadership, and deletes old ones. */
export class ReceiptWriter {
  /** The index of the next receipt. */
  next: number;
  private readonly clock: Clock;
  /** Oldest first, each with the monotonic time of its last write. */
  private readonly pages: { readonly first: number; atMs: number }[];
  private lastPage: Receipt[] | undefined;
  private prunedAtMs: number;

  constructor(clock: Clock, stored: StoredReceipts | undefined) {
    const atMs = clock.monotonicMs();
    this.clock = clock;
    this.next = stored?.next ?? 0;
    this.pages = stored?.pages.map((first) => ({ first, atMs })) ?? [];
    this.lastPage = stored?.lastPage && [...stored.lastPage];
    this.prunedAtMs = atMs;
  }

  /**
   * Adds each receipt to the multi that writes its task. The others follow all groups, because a
   * refusal may depend on any of them. `written` receives the receipts in the order of their indexes.
   */
  *addTo<Item extends UnwrittenReceipt>(
    groups: Iterable<WriteGroup>,
    items: readonly Item[],
    acl: AclEntry[],
    written: Item[],
    operationsMax: number = limits.multiOperations,
  ): Generator<WriteGroup> {
    const unwritten = new Set(items);
    const byPath = Map.groupBy(items, ({ taskPath }) => taskPath);
    // A multi has room for as many receipts as operations.
    const weigh = (group: WriteGroup) =>
      group.reduce((sum, { path }) => sum + (byPath.get(path)?.length ?? 1), 0);
    const append = (some: readonly Item[]) => {
      written.push(...some);
      const receipts = some.map(({ receipt }) => receipt);
      return this.append(receipts, acl);
    };
    for (const operations of splitIntoMultis(groups, operationsMax, RESERVED, weigh)) {
      const own = operations
        .flatMap(({ path }) => byPath.get(path) ?? [])
        .filter((item) => unwritten.delete(item));
      yield own.length === 0 ? operations : [...operations, append(own)];
    }
    const rest = [...unwritten];
    while (rest.length > 0) yield [append(rest.splice(0, REFUSALS_PER_WRITE))];
  }

  /** Returns the deletions of pages that no standby needs. The last page holds the next index. */
  takeDeletions(): WriteGroup[] {
    const nowMs = this.clock.monotonicMs();
    if (nowMs - this.prunedAtMs < PRUNE_INTERVAL_MS) return [];
    this.prunedAtMs = nowMs;
    const keptAt = this.pages.findIndex(({ first, atMs }) => {
      // A page is kept for as long as a standby retains requests. Beyond `RECEIPTS_KEPT` it goes
      // sooner, but not while NATS may still deliver one of its requests to a master that has just
      // started. Without the receipt, that master could serve the request again.
      const keptMs = this.next - first < RECEIPTS_KEPT ? limits.retainedMs : limits.requestDelayMs;
      return nowMs - atMs < keptMs;
    });
    const deleted = this.pages.splice(0, keptAt < 0 ? this.pages.length - 1 : keptAt);
    return deleted.map(({ first }) => [{ op: 'delete', path: toPagePath(first) }]);
  }

  private append(receipts: readonly Receipt[], acl: AclEntry[]): Write {
    const isNew = this.lastPage === undefined || this.lastPage.length >= PAGE_RECEIPTS_MIN;
    if (isNew) this.pages.push({ first: this.next, atMs: 0 });
    const page = this.pages.at(-1)!;
    page.atMs = this.clock.monotonicMs();
    this.lastPage = [...(isNew ? [] : this.lastPage!), ...receipts];
    this.next += receipts.length;
    const write = { path: toPagePath(page.first), data: encodeRecord(this.lastPage) };
    return isNew ? { op: 'create', ...write, acl } : { op: 'set', ...write };
  }
}
