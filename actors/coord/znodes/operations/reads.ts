/** Local reads of the tree. They throw NO_NODE, NO_AUTH, or BAD_PATH for an invalid path. */
import { type ErrorCode, MesozooError } from '#protocol/core/errors.ts';
import type { SessionId } from '#protocol/core/ids.ts';
import { limits } from '#protocol/core/limits.ts';
import {
  type AclEntry,
  type Identity,
  permissions,
  type Stat,
} from '#protocol/znodes/operations.ts';
import { validatePath } from '#protocol/znodes/paths.ts';
import { type Acl, allows, withoutHashes } from '../model/acl.ts';
import type { NameWriter, ReadNode } from '../model/contract.ts';
import { NULL_DATA } from '../model/data.ts';
import { costsUs, STEP_ITEMS, type Steps } from '../model/steps.ts';
import type { Tree, Znode } from '../store/tree.ts';

/** Most nodes compared in one child's subtree; limits the cost of a page of children. */
const COMPARED_MAX = 17;
/**
 * Most distinct ACLs checked per page. Checking a long ACL for every znode could stall a member for
 * seconds.
 */
const ACL_CHECKS_MAX = 1000;

/** `mode`: whether to copy the data, or return a view that is valid until the tree changes. */
export function readNode(
  tree: Tree,
  path: string,
  identities: readonly Identity[],
  mode: 'copy' | 'view',
): ReadNode {
  const node = find(tree, path);
  requirePermission(node, permissions.read, identities);
  const data = mode === 'copy' ? node.data : node.dataView;
  return { data, isNull: data === NULL_DATA, stat: node.stat() };
}

export function readStat(
  tree: Tree,
  path: string,
  identities: readonly Identity[],
): Stat | undefined {
  const node = tree.find(path);
  if (node !== undefined) requirePermission(node, permissions.read, identities);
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
  requirePermission(node, permissions.read, identities);
  const names = node.names(after, limit + 1);
  const more = names.length > limit;
  if (more) names.pop();
  return { names, stat: node.stat(), more };
}

export function* writeChildren(
  tree: Tree,
  path: string,
  identities: readonly Identity[],
  out: NameWriter,
): Steps<Stat> {
  const node = find(tree, path);
  requirePermission(node, permissions.read, identities);
  out.int(node.childCount);
  // ZooKeeper promises no order, and sorting a very long list would keep the tree locked for long.
  if (node.childCount > limits.sortedListingNames) yield* node.copyNames(out);
  else {
    for (let count = node.sortSomeNames(); count > 0; count = node.sortSomeNames())
      yield count * costsUs.sortedName;
    for (const name of node.names()) out.string(name);
    yield node.childCount * costsUs.text;
  }
  return node.stat();
}

export function* listEphemerals(tree: Tree, session: SessionId): Generator<string> {
  const nodes = tree.iterateEphemerals(session);
  if (tree.ephemeralCount(session) > limits.sortedListingNames)
    for (const { path } of nodes) yield path;
  else yield* Array.from(nodes, ({ path }) => path).sort();
}

/**
 * Returns the positions in `names` of the children whose subtree may have changed after
 * `sinceZxid`. A client that caches the subtrees re-reads only those. Reporting too many is
 * harmless, so a subtree that is large or unreadable counts as changed.
 */
export function findChanged(
  tree: Tree,
  parent: string,
  names: readonly string[],
  identities: readonly Identity[],
  sinceZxid: number,
): number[] {
  const aclResults = new Map<Acl, boolean>();
  const isReadable = (acl: Acl) => {
    if (!aclResults.has(acl) && aclResults.size < ACL_CHECKS_MAX)
      aclResults.set(acl, allows(acl, permissions.read, identities));
    return aclResults.get(acl) ?? false;
  };
  const prefix = parent === '/' ? parent : `${parent}/`;
  if (names.length === 0) return [];
  const node = find(tree, parent);
  const { acl } = find(tree, prefix + names[0]);
  // Walking the children is much cheaper than looking up each name, but cannot be limited to a page.
  const candidates =
    names.length === node.childCount && isReadable(acl)
      ? listCandidates(node, acl, sinceZxid)
      : undefined;
  const changed: number[] = [];
  names.forEach((name, position) => {
    if (candidates?.has(name) === false) return;
    if (mayHaveChanged(find(tree, prefix + name), isReadable, sinceZxid)) changed.push(position);
  });
  return changed;
}

/** Returns the names of all children except those whose subtree is unchanged and has only this ACL. */
function listCandidates(parent: Znode, acl: Acl, sinceZxid: number): Set<string> {
  const names = new Set<string>();
  const isSame = (other: Acl) => other === acl;
  for (let child = parent.firstChild; child !== undefined; child = child.nextSibling)
    if (mayHaveChanged(child, isSame, sinceZxid)) names.add(child.name);
  return names;
}

/** False only if the subtree is certainly unchanged and the client may read all of it. */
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
  requirePermission(node, permissions.read | permissions.admin, identities);
  const { entries } = node.acl;
  const acl = allows(node.acl, permissions.admin, identities) ? entries : withoutHashes(entries);
  return { acl, stat: node.stat() };
}

/** Number of descendants, excluding the node itself. */
export function* countBelow(tree: Tree, path: string): Steps<number> {
  const node = find(tree, path);
  return (path === '/' ? tree.size : (yield* node.measureSubtree()).count) - 1;
}

export function* findStalePaths(
  tree: Tree,
  wallMs: number,
  limit: number,
  unusedMs: number | undefined,
): Steps<readonly string[]> {
  const paths: string[] = [];
  let count = 0;
  for (const node of tree.expiringNodes()) {
    if (paths.length >= limit) return paths;
    if (node.isStale(wallMs, unusedMs)) paths.push(node.path);
    if (++count % STEP_ITEMS === 0) yield STEP_ITEMS * costsUs.visit;
  }
  return paths;
}

function find(tree: Tree, path: string): Znode {
  const node = tree.find(path);
  if (node !== undefined) return node;
  const pathError = validatePath(path);
  throw pathError === undefined ? readFailure('NO_NODE') : new MesozooError('BAD_PATH', pathError);
}

function requirePermission(node: Znode, required: number, identities: readonly Identity[]): void {
  if (!allows(node.acl, required, identities)) throw readFailure('NO_AUTH');
}

function readFailure(code: ErrorCode): MesozooError {
  return new MesozooError(code);
}
