/**
 * Column store for znode metadata: typed arrays outside V8's heap, indexed by node number
 * (docs/design/storage.md#the-off-heap-tree).
 *
 * One object per znode would give the garbage collector a million objects to trace, on all members
 * at once. Node numbers are reused; 0 means no node.
 */

import type { SessionId } from '#protocol/core/ids.ts';
import type { Acl } from '../model/acl.ts';
import { openAcl } from '../model/acl.ts';
import type { ByteSink } from '../model/data.ts';
import { SegmentedMap } from '../model/segmented-map.ts';
import { DataStore } from './data-store.ts';
import { type PathKey, paddedLength } from './path-key.ts';
import { SlabAllocator } from './slab-allocator.ts';
import type { SortedNames } from './sorted-names.ts';

export const NO_NODE = 0;

const PAGE_BITS = 10;
const PAGE_NODES = 1 << PAGE_BITS;

/** Columns of 64-bit floats: zxids, counters and times. */
export const wide = {
  czxid: 0,
  mzxid: 1,
  pzxid: 2,
  ctimeMs: 3,
  mtimeMs: 4,
  creates: 5,
  ttlMs: 6,
} as const;
export const WIDE_COLUMNS = 7;

/** Columns of 32-bit integers. */
export const narrow = {
  version: 0,
  aversion: 1,
  container: 2,
  dataReference: 3,
  dataLength: 4,
  parent: 5,
  childCount: 6,
  firstChild: 7,
  next: 8,
  previous: 9,
  snapshot: 10,
  pathHigh: 11,
  pathLow: 12,
  dataHigh: 13,
  dataLow: 14,
  hashHigh: 15,
  hashLow: 16,
  /** Whether `hashHigh` and `hashLow` are included in the sum over all nodes (node-sum.ts). */
  sum: 17,
  /** 1 if `dataHigh` and `dataLow` are up to date. */
  dataHashed: 18,
  pathReference: 19,
  pathLength: 20,
} as const;
export const NARROW_COLUMNS = 21;

/** Path cache: recently used paths as strings, indexed by the low bits of the node number. */
const PATH_STRING_CACHE_SIZE = 512;

export class NodePage {
  readonly wide = new Float64Array(PAGE_NODES * WIDE_COLUMNS);
  readonly narrow = new Int32Array(PAGE_NODES * NARROW_COLUMNS);
  /**
   * Undefined while all nodes of the page have the open ACL, as is usual. That spares the garbage
   * collector the references.
   */
  private acls: Acl[] | undefined;

  getAcl(row: number): Acl {
    return this.acls === undefined ? openAcl : this.acls[row]!;
  }

  setAcl(row: number, acl: Acl): void {
    if (this.acls === undefined && acl === openAcl) return;
    this.acls ??= new Array<Acl>(PAGE_NODES).fill(openAcl);
    this.acls[row] = acl;
  }
}

/** All zeros. `NodeSum` may still read the row of a released node. */
const RELEASED_PAGE = new NodePage();

/** The names of a node's children. They are sorted in steps, while children come and go. */
export interface ChildNames {
  readonly sorted: SortedNames;
  /** This child and its later siblings may be missing from `sorted`. NO_NODE once it is complete. */
  nextUnsorted: number;
  changesSinceRead: number;
}

export class NodeStore {
  readonly data = new DataStore();
  /** The owning session of each ephemeral node. */
  readonly owners = new SegmentedMap<number, SessionId>();
  /** Sorted child names, only for nodes whose children were listed. */
  readonly names = new SegmentedMap<number, ChildNames>();
  private readonly pages = new SlabAllocator(PAGE_BITS, () => new NodePage(), RELEASED_PAGE);
  private readonly cachedPaths = new Array<string>(PATH_STRING_CACHE_SIZE).fill('');
  private readonly cachedPathNodes = new Int32Array(PATH_STRING_CACHE_SIZE);

  page(number: number): NodePage {
    return this.pages.getMemory(number);
  }

  /** A node's row within its page. */
  static row(number: number): number {
    return number & (PAGE_NODES - 1);
  }

  /** Returns a free node number. Its columns are not cleared. */
  allocate(): number {
    return this.pages.allocate(1);
  }

  release(number: number): void {
    const page = this.page(number);
    const row = NodeStore.row(number);
    const at = row * NARROW_COLUMNS;
    this.data.release(
      page.narrow[at + narrow.dataReference]!,
      page.narrow[at + narrow.dataLength]!,
    );
    const pathLength = paddedLength(page.narrow[at + narrow.pathLength]!);
    this.data.release(page.narrow[at + narrow.pathReference]!, pathLength);
    page.setAcl(row, openAcl);
    this.owners.delete(number);
    this.names.delete(number);
    this.pages.release(number, 1);
  }

  /** Sets the path of a newly allocated node. `key` must hold the same path. */
  setPath(number: number, path: string, key: PathKey): void {
    const reference = this.data.putWords(key.words, paddedLength(key.length) >>> 2);
    this.setColumn(number, narrow.pathReference, reference);
    this.setColumn(number, narrow.pathLength, key.length);
    this.cachePath(number, path);
  }

  hasPath(number: number, { words, length }: PathKey): boolean {
    if (this.getColumn(number, narrow.pathLength) !== length) return false;
    const reference = this.getColumn(number, narrow.pathReference);
    return this.data.beginsWith(reference, words, paddedLength(length) >>> 2);
  }

  getPath(number: number): string {
    const index = number & (PATH_STRING_CACHE_SIZE - 1);
    if (this.cachedPathNodes[index] !== number) {
      const reference = this.getColumn(number, narrow.pathReference);
      this.cachePath(number, this.data.text(reference, this.getColumn(number, narrow.pathLength)));
    }
    return this.cachedPaths[index]!;
  }

  /** Decodes the node's name. A slice of its path would be several times slower to compare. */
  getName(number: number): string {
    const reference = this.getColumn(number, narrow.pathReference);
    const start = this.getNameOffset(this.getColumn(number, narrow.parent));
    return this.data.text(reference, this.getColumn(number, narrow.pathLength), start);
  }

  /** Copies the names of `first` and its later siblings, at most `count`. Returns the next one. */
  copyNames(first: number, count: number, sink: ByteSink): number {
    const start = this.getNameOffset(this.getColumn(first, narrow.parent));
    let number = first;
    for (let copied = 0; copied < count && number !== NO_NODE; copied++) {
      const row = this.page(number).narrow;
      const at = NodeStore.row(number) * NARROW_COLUMNS;
      this.data.copy(row[at + narrow.pathReference]!, start, row[at + narrow.pathLength]!, sink);
      number = row[at + narrow.next]!;
    }
    return number;
  }

  /** Where the name starts in the path of a child of `parent`, in bytes. */
  private getNameOffset(parent: number): number {
    const length = this.getColumn(parent, narrow.pathLength);
    return length === '/'.length ? length : length + 1;
  }

  private cachePath(number: number, path: string): void {
    this.cachedPathNodes[number & (PATH_STRING_CACHE_SIZE - 1)] = number;
    this.cachedPaths[number & (PATH_STRING_CACHE_SIZE - 1)] = path;
  }

  getColumn(number: number, column: number): number {
    return this.page(number).narrow[NodeStore.row(number) * NARROW_COLUMNS + column]!;
  }

  setColumn(number: number, column: number, to: number): void {
    this.page(number).narrow[NodeStore.row(number) * NARROW_COLUMNS + column] = to;
  }
}
