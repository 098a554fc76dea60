/** A znode as a short-lived view of its row in the node store, created by each lookup. */
import type { SessionId, Zxid } from '#protocol/core/ids.ts';
import type { Stat } from '#protocol/znodes/operations.ts';
import { CONFIG_PATH } from '#protocol/znodes/paths.ts';
import type { Acl } from '../model/acl.ts';
import type { ByteSink } from '../model/data.ts';
import { hasher } from '../model/hash.ts';
import type { Steps } from '../model/steps.ts';
import { copyNames, findNamesToUpdate, measureSubtree, sortSomeNames } from './children.ts';
import {
  NARROW_COLUMNS,
  NO_NODE,
  type NodePage,
  NodeStore,
  narrow,
  WIDE_COLUMNS,
  wide,
} from './node-store.ts';

/** A node's state, without its links in the tree. */
export interface NodeRecord {
  readonly path: string;
  readonly data: Uint8Array;
  readonly acl: Acl;
  readonly czxid: Zxid;
  readonly mzxid: Zxid;
  /** Zxid of the last creation or deletion of a child. */
  readonly pzxid: Zxid;
  readonly ctimeMs: number;
  readonly mtimeMs: number;
  readonly version: number;
  readonly aversion: number;
  /** Number of children ever created, which is the next sequence number. */
  readonly creates: number;
  readonly owner: SessionId | '';
  readonly container: boolean;
  /** 0 if the node has no TTL. */
  readonly ttlMs: number;
}

export interface NodeBytes {
  readonly path: Uint8Array;
  readonly data: Uint8Array;
}

/** After its node is deleted, the view stays valid until the next create or delete. */
export class Znode implements NodeRecord {
  readonly number: number;
  private readonly store: NodeStore;
  private readonly page: NodePage;
  private readonly row: number;
  private readonly wideAt: number;
  private readonly narrowAt: number;

  constructor(store: NodeStore, number: number) {
    this.store = store;
    this.number = number;
    this.page = store.page(number);
    this.row = NodeStore.row(number);
    this.wideAt = this.row * WIDE_COLUMNS;
    this.narrowAt = this.row * NARROW_COLUMNS;
  }

  /**
   * Allocates a row for a node that is not yet linked into the tree. The path index sets its path.
   */
  static from(record: NodeRecord, parent: Znode | undefined, store: NodeStore): Znode {
    const node = new Znode(store, store.allocate());
    const { page, row, wideAt } = node;
    page.setAcl(row, record.acl);
    const wideRow = page.wide;
    wideRow[wideAt + wide.czxid] = record.czxid;
    wideRow[wideAt + wide.mzxid] = record.mzxid;
    wideRow[wideAt + wide.pzxid] = record.pzxid;
    wideRow[wideAt + wide.ctimeMs] = record.ctimeMs;
    wideRow[wideAt + wide.mtimeMs] = record.mtimeMs;
    wideRow[wideAt + wide.creates] = record.creates;
    wideRow[wideAt + wide.ttlMs] = record.ttlMs;
    for (let column = 0; column < NARROW_COLUMNS; column++) node.setNarrow(column, 0);
    node.setNarrow(narrow.version, record.version);
    node.setNarrow(narrow.aversion, record.aversion);
    node.setNarrow(narrow.container, record.container ? 1 : 0);
    node.setNarrow(narrow.parent, parent?.number ?? NO_NODE);
    if (record.owner !== '') store.owners.add(node.number, record.owner);
    hasher.begin(2);
    hasher.text(record.path);
    hasher.text(record.owner);
    // Ordinary nodes hash neither field.
    if (record.container) hasher.word(1);
    if (record.ttlMs > 0) hasher.number(record.ttlMs);
    node.setNarrow(narrow.pathHigh, hasher.high);
    node.setNarrow(narrow.pathLow, hasher.low);
    node.setData(record.data);
    return node;
  }

  get path(): string {
    return this.store.getPath(this.number);
  }
  get name(): string {
    return this.store.getName(this.number);
  }
  get acl(): Acl {
    return this.page.getAcl(this.row);
  }
  get czxid(): Zxid {
    return this.wide(wide.czxid) as Zxid;
  }
  get mzxid(): Zxid {
    return this.wide(wide.mzxid) as Zxid;
  }
  get pzxid(): Zxid {
    return this.wide(wide.pzxid) as Zxid;
  }
  get ctimeMs(): number {
    return this.wide(wide.ctimeMs);
  }
  get mtimeMs(): number {
    return this.wide(wide.mtimeMs);
  }
  get creates(): number {
    return this.wide(wide.creates);
  }
  get ttlMs(): number {
    return this.wide(wide.ttlMs);
  }
  get version(): number {
    return this.narrow(narrow.version);
  }
  get aversion(): number {
    return this.narrow(narrow.aversion);
  }
  get container(): boolean {
    return this.narrow(narrow.container) === 1;
  }
  get owner(): SessionId | '' {
    return this.store.owners.get(this.number) ?? '';
  }
  get childCount(): number {
    return this.narrow(narrow.childCount);
  }
  get dataLength(): number {
    return this.narrow(narrow.dataLength);
  }
  /** A copy. */
  get data(): Uint8Array {
    return this.store.data.get(this.narrow(narrow.dataReference), this.dataLength);
  }
  /** A view that is valid until the tree changes. */
  get dataView(): Uint8Array {
    return this.store.data.view(this.narrow(narrow.dataReference), this.dataLength);
  }
  /** Views that are valid until the tree changes. */
  get bytes(): NodeBytes {
    const { data } = this.store;
    return {
      path: data.view(this.narrow(narrow.pathReference), this.narrow(narrow.pathLength)),
      data: this.dataView,
    };
  }
  get parent(): Znode | undefined {
    return this.linked(narrow.parent);
  }
  get nextSibling(): Znode | undefined {
    return this.linked(narrow.next);
  }
  get firstChild(): Znode | undefined {
    return this.linked(narrow.firstChild);
  }
  get hashHigh(): number {
    return this.narrow(narrow.hashHigh);
  }
  get hashLow(): number {
    return this.narrow(narrow.hashLow);
  }
  /**
   * Generation of the last snapshot that has handled this node or can skip it
   * (snapshot/snapshot.ts).
   */
  get snapshot(): number {
    return this.narrow(narrow.snapshot);
  }

  set snapshot(generation: number) {
    this.setNarrow(narrow.snapshot, generation);
  }
  set acl(acl: Acl) {
    this.page.setAcl(this.row, acl);
  }
  set mzxid(zxid: Zxid) {
    this.page.wide[this.wideAt + wide.mzxid] = zxid;
  }
  set pzxid(zxid: Zxid) {
    this.page.wide[this.wideAt + wide.pzxid] = zxid;
  }
  set mtimeMs(wallMs: number) {
    this.page.wide[this.wideAt + wide.mtimeMs] = wallMs;
  }
  set creates(count: number) {
    this.page.wide[this.wideAt + wide.creates] = count;
  }
  set version(version: number) {
    this.setNarrow(narrow.version, version);
  }
  set aversion(version: number) {
    this.setNarrow(narrow.aversion, version);
  }

  setData(data: Uint8Array): void {
    const previous = this.narrow(narrow.dataReference);
    const reference = this.store.data.replace(previous, this.dataLength, data);
    this.setNarrow(narrow.dataReference, reference);
    this.setNarrow(narrow.dataLength, data.length);
    this.setNarrow(narrow.dataHashed, 0);
  }

  stat(): Stat {
    const childCount = this.childCount;
    const { czxid } = this;
    // ZooKeeper reports no versions for the config node. The tree counts them as for any node, and
    // hides that here.
    const isUncounted = czxid === 0 && this.path === CONFIG_PATH;
    return {
      czxid,
      mzxid: this.mzxid,
      pzxid: this.pzxid,
      ctimeMs: this.ctimeMs,
      mtimeMs: this.mtimeMs,
      version: isUncounted ? -1 : this.version,
      // Creations plus deletions of children, as ZooKeeper derives it (DataNode.copyStat).
      cversion: (2 * this.creates - childCount) | 0,
      aversion: isUncounted ? this.aversion - 1 : this.aversion,
      ephemeralOwner: this.owner,
      dataLength: this.dataLength,
      numChildren: childCount,
    };
  }

  /**
   * Whether this is an empty container or an expired TTL node. A container that never had a child
   * is stale after `unusedMs`.
   */
  isStale(wallMs: number, unusedMs = Number.POSITIVE_INFINITY): boolean {
    if (this.childCount > 0) return false;
    const unchangedMs = wallMs - this.mtimeMs;
    if (this.container) return this.creates > 0 || unchangedMs > unusedMs;
    return this.ttlMs > 0 && unchangedMs >= this.ttlMs;
  }

  /** In no particular order. */
  *children(): Generator<Znode> {
    for (let child = this.firstChild; child !== undefined; child = child.nextSibling) yield child;
  }

  /**
   * Returns at most `limit` names of children after `after`, in byte order. Sorts whatever
   * `sortSomeNames` has left.
   */
  names(after?: string, limit?: number): string[] {
    while (this.sortSomeNames() > 0);
    return this.store.names.get(this.number)?.sorted.list(after, limit) ?? [];
  }

  sortSomeNames(): number {
    return sortSomeNames(this.store, this.number);
  }

  copyNames(sink: ByteSink): Steps {
    return copyNames(this.store, this.number, sink);
  }

  measureSubtree(): ReturnType<typeof measureSubtree> {
    return measureSubtree(this.store, this.number);
  }

  /** Links the node as its parent's first child. */
  attach(): void {
    const { store, number } = this;
    const parent = this.narrow(narrow.parent);
    if (parent === NO_NODE) return;
    const first = store.getColumn(parent, narrow.firstChild);
    this.setNarrow(narrow.next, first);
    this.setNarrow(narrow.previous, NO_NODE);
    if (first !== NO_NODE) store.setColumn(first, narrow.previous, number);
    store.setColumn(parent, narrow.firstChild, number);
    store.setColumn(parent, narrow.childCount, store.getColumn(parent, narrow.childCount) + 1);
    findNamesToUpdate(store, parent)?.sorted.add(store.getName(number));
  }

  /** Unlinks the node from its siblings. It keeps its parent, for a rollback. */
  detach(): void {
    const { store } = this;
    const [parent, next, previous] = [narrow.parent, narrow.next, narrow.previous].map((column) =>
      this.narrow(column),
    ) as [number, number, number];
    if (next !== NO_NODE) store.setColumn(next, narrow.previous, previous);
    if (previous !== NO_NODE) store.setColumn(previous, narrow.next, next);
    else store.setColumn(parent, narrow.firstChild, next);
    store.setColumn(parent, narrow.childCount, store.getColumn(parent, narrow.childCount) - 1);
    const names = findNamesToUpdate(store, parent);
    names?.sorted.delete(store.getName(this.number));
    // The parent's names are being sorted in steps, and the next step would have started at this
    // node.
    if (names?.nextUnsorted === this.number) names.nextUnsorted = next;
  }

  /** Computes the node's hash, which the tree adds to its digest. */
  hash(): void {
    const { acl } = this;
    if (this.narrow(narrow.dataHashed) === 0) this.hashData();
    hasher.begin(4);
    hasher.word(this.narrow(narrow.pathHigh));
    hasher.word(this.narrow(narrow.pathLow));
    hasher.word(this.narrow(narrow.dataHigh));
    hasher.word(this.narrow(narrow.dataLow));
    hasher.word(acl.hashHigh);
    hasher.word(acl.hashLow);
    hasher.number(this.czxid);
    hasher.number(this.mzxid);
    hasher.number(this.pzxid);
    hasher.number(this.ctimeMs);
    hasher.number(this.mtimeMs);
    hasher.word(this.version);
    hasher.word(this.aversion);
    hasher.word(this.creates);
    hasher.word(this.childCount);
    hasher.end();
    this.setNarrow(narrow.hashHigh, hasher.high);
    this.setNarrow(narrow.hashLow, hasher.low);
  }

  private hashData(): void {
    this.store.data.hash(this.narrow(narrow.dataReference), this.dataLength);
    this.setNarrow(narrow.dataHigh, hasher.high);
    this.setNarrow(narrow.dataLow, hasher.low);
    this.setNarrow(narrow.dataHashed, 1);
  }

  /** Returns a copy that later changes do not affect. */
  record(): NodeRecord {
    const { path, data, acl, czxid, mzxid, pzxid, ctimeMs, mtimeMs } = this;
    const { version, aversion, creates, owner, container, ttlMs } = this;
    return {
      path,
      data,
      acl,
      czxid,
      mzxid,
      pzxid,
      ctimeMs,
      mtimeMs,
      version,
      aversion,
      creates,
      owner,
      container,
      ttlMs,
    };
  }

  private wide(column: number): number {
    return this.page.wide[this.wideAt + column]!;
  }

  private narrow(column: number): number {
    return this.page.narrow[this.narrowAt + column]!;
  }

  private setNarrow(column: number, value: number): void {
    this.page.narrow[this.narrowAt + column] = value;
  }

  private linked(column: number): Znode | undefined {
    const number = this.narrow(column);
    return number === NO_NODE ? undefined : new Znode(this.store, number);
  }
}
