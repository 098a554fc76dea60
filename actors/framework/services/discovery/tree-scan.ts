/**
 * Reads a public subtree, and tells the system's znodes from those of clients by their ACL. Unlike
 * `TreeReader`, it expects znodes that it may not read.
 */

import type { CoordClient, Result } from '#actors/client/contract.ts';
import type { MesozooError } from '#protocol/core/errors.ts';
import type { AclEntry } from '#protocol/znodes/operations.ts';
import { parentPath } from '#protocol/znodes/paths.ts';
import type { StatBody, ZnodeReplies, ZnodeRequest } from '#protocol/znodes/znode-api.ts';

const CONCURRENT_READS_MAX = 16;
/**
 * Clients may keep millions of znodes in a public subtree, and the master would run out of memory
 * reading them. A scan looks at about this many, at about 2 KiB each.
 */
const FOREIGN_ZNODES_MAX = 10_000;

export interface KnownZnode {
  /** Undefined for a foreign znode. */
  data: string | undefined;
  /**
   * The version of a foreign, persistent znode without data or children, which may be replaced.
   * Curator's cache creates one for a service that does not exist yet.
   */
  vacantVersion?: number;
  /** What a foreign znode is, as far as it could be read. */
  stat?: Pick<StatBody, 'dataLength' | 'ephemeralOwner'>;
  /** Full paths. */
  readonly children: Set<string>;
}

/** Keyed by path. */
export type KnownTree = Map<string, KnownZnode>;

export function addZnode(tree: KnownTree, path: string, data: string | undefined): void {
  tree.set(path, { data, children: new Set() });
  tree.get(parentPath(path))?.children.add(path);
}

export interface ScanRequest {
  readonly root: string;
  /** The paths that the system is going to write. They and their ancestors are always read. */
  readonly wantedPaths: Iterable<string>;
}

/**
 * Calls `done` once. Among very many foreign znodes, the result lacks some that are not wanted. The
 * caller meets a foreign one as if it had been created after the scan; one of the system's is stale,
 * and stays until a later scan finds it.
 */
export function scanTree(
  { client, acl }: { readonly client: CoordClient; readonly acl: readonly AclEntry[] },
  { root, wantedPaths }: ScanRequest,
  done: (result: Result<KnownTree>) => void,
): void {
  const tree: KnownTree = new Map();
  const wantedChildren = groupByParent(wantedPaths);
  const withForeignChild = new Set<string>();
  let foreignBudget = FOREIGN_ZNODES_MAX;
  /** A stack, so that the scan finishes a page of children before it asks for the next. */
  const steps: (() => void)[] = [];
  let inFlight = 0;
  let error: MesozooError | undefined;

  function read<Name extends 'sync' | 'acl.get' | 'get' | 'children'>(
    name: Name,
    request: ZnodeRequest<Name>,
    handler: (reply: ZnodeReplies[Name]) => void,
  ): void {
    inFlight += 1;
    client.request(name, request, (result) => {
      inFlight -= 1;
      // A znode that we may not read is a client's. One that is missing does not exist yet, or was
      // deleted since its parent was listed.
      if (result.ok) handler(result.value);
      else if (result.error.code === 'NO_AUTH') addForeign(request.path!);
      else if (result.error.code !== 'NO_NODE') error = result.error;
      runSteps();
    });
  }

  function runSteps(): void {
    while (!error && inFlight < CONCURRENT_READS_MAX && steps.length > 0) steps.pop()!();
    if (inFlight === 0) done(error ? { ok: false, error } : { ok: true, value: tree });
  }

  function addForeign(path: string): KnownZnode {
    foreignBudget -= 1;
    withForeignChild.add(parentPath(path));
    addZnode(tree, path, undefined);
    return tree.get(path)!;
  }

  /** Without a budget, a directory is read up to its first foreign child, which keeps it alive. */
  function exploreIn(directory: string, step: () => void): void {
    steps.push(() => {
      if (foreignBudget > 0 || !withForeignChild.has(directory)) step();
    });
  }

  function visit(path: string): void {
    read('acl.get', { path }, ({ acl: found, stat }) => {
      if (formatAcl(found) === formatAcl(acl)) visitOwn(path, stat);
      else visitForeign(path, stat);
    });
  }

  function visitOwn(path: string, { numChildren }: StatBody): void {
    read('get', { path }, ({ data }) => {
      addZnode(tree, path, Buffer.from(data ?? '').toString());
      if (numChildren === 0) return;
      steps.push(() => listChildren({ path }));
      visitWantedChildren(path);
    });
  }

  function visitForeign(path: string, stat: StatBody): void {
    const znode = addForeign(path);
    znode.stat = stat;
    if (stat.numChildren === 0) {
      if (stat.dataLength === 0 && !stat.ephemeralOwner) znode.vacantVersion = stat.version;
      return;
    }
    // A shared root counts as foreign, but has the system's znodes. Any other directory is paid for
    // in advance, or a chain of large ones would fill `steps` with names.
    const price = path === root ? 0 : stat.numChildren;
    if (price <= foreignBudget) {
      foreignBudget -= price;
      steps.push(() => listChildren({ path }));
    }
    visitWantedChildren(path);
  }

  function visitWantedChildren(path: string): void {
    for (const child of wantedChildren.get(path) ?? []) steps.push(() => visit(child));
  }

  function listChildren(request: { path: string; after?: string | undefined }): void {
    const { path } = request;
    read('children', request, ({ children, more }) => {
      if (more) exploreIn(path, () => listChildren({ path, after: children.at(-1) }));
      for (const name of children) {
        const child = `${path}/${name}`;
        if (!wantedChildren.get(path)?.has(child)) exploreIn(path, () => visit(child));
      }
    });
  }

  read('sync', { path: '/' }, () => visit(root));
}

/** Returns the paths and their ancestors, by parent. */
function groupByParent(paths: Iterable<string>): Map<string, Set<string>> {
  const byParent = new Map<string, Set<string>>();
  for (const leaf of paths)
    for (let path = leaf; path !== '/'; path = parentPath(path)) {
      const parent = parentPath(path);
      byParent.getOrInsertComputed(parent, () => new Set()).add(path);
    }
  return byParent;
}

function formatAcl(acl: readonly AclEntry[]): string {
  return `${acl.map(({ scheme, id, permissions }) => `${scheme}:${id}:${permissions}`).sort()}`;
}
