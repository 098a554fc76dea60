/** Local reads of the tree. They throw MesozooError: NO_NODE, NO_AUTH; BAD_PATH for what can be no path. */
import { type ErrorCode, MesozooError } from '../../../../protocol/core/errors.ts';
import {
  type AclEntry,
  type Identity,
  permissions,
  type Stat,
} from '../../../../protocol/znodes/operations.ts';
import { pathProblem } from '../../../../protocol/znodes/paths.ts';
import type { ReadNode } from '../contract.ts';
import { firstNotBefore } from '../store/children.ts';
import { NULL_DATA } from '../store/data.ts';
import type { Tree, Znode } from '../store/tree.ts';
import { type Acl, allows, withoutHashes } from './acl.ts';

/** At and below one child: bounds what a page of children costs. */
const COMPARED_MAX = 17;
/** Different ACLs in one page: long ones, for each znode again, would hold a member up for seconds. */
const JUDGED_MAX = 1000;

/** `how`: a copy of its data, or a view that is of use until the tree changes. */
export function readNode(
  tree: Tree,
  path: string,
  identities: readonly Identity[],
  how: 'copy' | 'view',
): ReadNode {
  const node = find(tree, path);
  demand(node, permissions.read, identities);
  const data = how === 'copy' ? node.data : node.dataView;
  return { data, isNull: data === NULL_DATA, stat: node.stat() };
}

export function readStat(
  tree: Tree,
  path: string,
  identities: readonly Identity[],
): Stat | undefined {
  const node = tree.find(path);
  if (node !== undefined) demand(node, permissions.read, identities);
  return node?.stat();
}

export function readChildren(
  tree: Tree,
  path: string,
  identities: readonly Identity[],
  after: string | undefined,
  limit: number,
): { readonly names: readonly string[]; readonly stat: Stat; readonly more: boolean } {
  const node = find(tree, path);
  demand(node, permissions.read, identities);
  const all = node.names();
  const start = after === undefined ? 0 : indexAfter(all, after);
  const names = start === 0 && all.length <= limit ? all : all.slice(start, start + limit);
  return { names, stat: node.stat(), more: start + names.length < all.length };
}

export function changedAmong(
  tree: Tree,
  parent: string,
  names: readonly string[],
  identities: readonly Identity[],
  sinceZxid: number,
): number[] {
  const judged = new Map<Acl, boolean>();
  const isReadable = (acl: Acl) => {
    if (!judged.has(acl) && judged.size < JUDGED_MAX)
      judged.set(acl, allows(acl, permissions.read, identities));
    return judged.get(acl) ?? false;
  };
  const prefix = parent === '/' ? parent : `${parent}/`;
  return names.flatMap((name, position) =>
    mayHaveChanged(find(tree, prefix + name), isReadable, sinceZxid) ? position : [],
  );
}

/** False only where that is certain, and the reader could find it out by reading. */
function mayHaveChanged(top: Znode, isReadable: (acl: Acl) => boolean, sinceZxid: number): boolean {
  const nodes = [top];
  for (const node of nodes) {
    if (node.mzxid > sinceZxid || node.pzxid > sinceZxid) return true;
    if (nodes.length + node.childCount > COMPARED_MAX) return true;
    if (!isReadable(node.acl)) return true;
    for (let child = node.firstChild; child !== undefined; child = child.nextSibling)
      nodes.push(child);
  }
  return false;
}

export function readAcl(
  tree: Tree,
  path: string,
  identities: readonly Identity[],
): { readonly acl: readonly AclEntry[]; readonly stat: Stat } {
  const node = find(tree, path);
  demand(node, permissions.read | permissions.admin, identities);
  const { entries } = node.acl;
  const acl = allows(node.acl, permissions.admin, identities) ? entries : withoutHashes(entries);
  return { acl, stat: node.stat() };
}

/** All below a node, itself not counted. */
export function countBelow(tree: Tree, path: string): number {
  const waiting = [find(tree, path)];
  if (path === '/') return tree.size - 1;
  let count = 0;
  for (let node = waiting.pop(); node !== undefined; node = waiting.pop()) {
    count += node.childCount;
    for (const child of node.children()) if (child.childCount > 0) waiting.push(child);
  }
  return count;
}

export function stalePaths(
  tree: Tree,
  wallMs: number,
  limit: number,
  unusedMs: number | undefined,
): readonly string[] {
  const paths: string[] = [];
  for (const node of tree.passingNodes()) {
    if (paths.length >= limit) return paths;
    if (node.isStale(wallMs, unusedMs)) paths.push(node.path);
  }
  return paths;
}

function find(tree: Tree, path: string): Znode {
  const node = tree.find(path);
  if (node !== undefined) return node;
  const problem = pathProblem(path);
  throw problem === undefined ? readFailure('NO_NODE') : new MesozooError('BAD_PATH', problem);
}

function demand(node: Znode, wanted: number, identities: readonly Identity[]): void {
  if (!allows(node.acl, wanted, identities)) throw readFailure('NO_AUTH');
}

function readFailure(code: ErrorCode): MesozooError {
  return new MesozooError(code);
}

function indexAfter(names: readonly string[], after: string): number {
  const index = firstNotBefore(names, after);
  return names[index] === after ? index + 1 : index;
}
