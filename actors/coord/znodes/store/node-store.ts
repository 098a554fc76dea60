/**
 * What is kept of every znode, in columns: numbers in typed arrays, outside of V8's heap, by the number of the node.
 *
 * An object for each of a million znodes would be a million for the collector to follow, in every member at the same
 * time. Numbers of nodes are used again; 0 is no node.
 */

import type { SessionId } from '../../../../protocol/core/ids.ts';
import type { Acl } from '../operations/acl.ts';
import { openAcl } from '../operations/acl.ts';
import type { ChildNames } from './children.ts';
import { DataStore } from './data-store.ts';
import { type PathKey, paddedLength } from './path-key.ts';

export const NO_NODE = 0;

const PAGE_BITS = 10;
const PAGE_NODES = 1 << PAGE_BITS;

/** Whole numbers up to 2^53, and times. */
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

/** Whole numbers of 32 bits. */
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
  /** Whether `hashHigh` and `hashLow` are in the sum of all nodes (node-sum.ts). */
  sum: 17,
  /** 1: `dataHigh` and `dataLow` are of the present data. */
  dataHashed: 18,
  pathReference: 19,
  pathLength: 20,
} as const;
export const NARROW_COLUMNS = 21;

/** Paths that are kept as texts too, by the lowest bits of their nodes' numbers. */
const TEXTS_KEPT = 512;

export class NodePage {
  readonly wide = new Float64Array(PAGE_NODES * WIDE_COLUMNS);
  readonly narrow = new Int32Array(PAGE_NODES * NARROW_COLUMNS);
  /** None while all are open, as in most pages: the collector would look at each of a million. */
  private acls: Acl[] | undefined;

  aclOf(row: number): Acl {
    return this.acls === undefined ? openAcl : this.acls[row]!;
  }

  setAcl(row: number, acl: Acl): void {
    if (this.acls === undefined && acl === openAcl) return;
    this.acls ??= new Array<Acl>(PAGE_NODES).fill(openAcl);
    this.acls[row] = acl;
  }
}

export class NodeStore {
  readonly data = new DataStore();
  /** Of ephemeral nodes. */
  readonly owners = new Map<number, SessionId>();
  /** Of nodes whose children somebody has asked for. */
  readonly names = new Map<number, ChildNames>();
  private readonly pages: NodePage[] = [];
  private readonly free: number[] = [];
  private last = NO_NODE;
  private readonly texts = new Array<string>(TEXTS_KEPT).fill('');
  private readonly textNumbers = new Int32Array(TEXTS_KEPT);

  page(number: number): NodePage {
    return this.pages[number >>> PAGE_BITS]!;
  }

  /** Where the row of a node stands in its page. */
  static row(number: number): number {
    return number & (PAGE_NODES - 1);
  }

  /** A number whose columns hold anything. */
  take(): number {
    const again = this.free.pop();
    if (again !== undefined) return again;
    this.last += 1;
    if (this.last >>> PAGE_BITS >= this.pages.length) this.pages.push(new NodePage());
    return this.last;
  }

  give(number: number): void {
    const page = this.page(number);
    const row = NodeStore.row(number);
    const at = row * NARROW_COLUMNS;
    this.data.give(page.narrow[at + narrow.dataReference]!, page.narrow[at + narrow.dataLength]!);
    const pathLength = paddedLength(page.narrow[at + narrow.pathLength]!);
    this.data.give(page.narrow[at + narrow.pathReference]!, pathLength);
    page.setAcl(row, openAcl);
    this.owners.delete(number);
    this.names.delete(number);
    this.free.push(number);
  }

  /** Of a number that was just taken; `key` holds the path. */
  setPath(number: number, path: string, key: PathKey): void {
    const reference = this.data.putWords(key.words, paddedLength(key.length) >>> 2);
    this.link(number, narrow.pathReference, reference);
    this.link(number, narrow.pathLength, key.length);
    this.keepText(number, path);
  }

  hasPath(number: number, { words, length }: PathKey): boolean {
    if (this.linked(number, narrow.pathLength) !== length) return false;
    const reference = this.linked(number, narrow.pathReference);
    return this.data.beginsWith(reference, words, paddedLength(length) >>> 2);
  }

  pathOf(number: number): string {
    const place = number & (TEXTS_KEPT - 1);
    if (this.textNumbers[place] !== number) {
      const reference = this.linked(number, narrow.pathReference);
      this.keepText(number, this.data.text(reference, this.linked(number, narrow.pathLength)));
    }
    return this.texts[place]!;
  }

  private keepText(number: number, path: string): void {
    this.textNumbers[number & (TEXTS_KEPT - 1)] = number;
    this.texts[number & (TEXTS_KEPT - 1)] = path;
  }

  linked(number: number, column: number): number {
    return this.page(number).narrow[NodeStore.row(number) * NARROW_COLUMNS + column]!;
  }

  link(number: number, column: number, to: number): void {
    this.page(number).narrow[NodeStore.row(number) * NARROW_COLUMNS + column] = to;
  }
}
