/** Computes the writes that turn the known znodes of a group into the desired ones. */
import { parentPath } from '#protocol/znodes/paths.ts';
import type { KnownTree } from './tree-scan.ts';

/** How a public subtree is divided into groups: the znodes of one service, or of one key prefix. */
export interface TreeLayout {
  /** Created on demand, and never deleted. */
  readonly root: string;
  /** Whether the root is created with the open ACL, so that clients can use it too. */
  readonly isShared: boolean;
  /**
   * Which foreign znodes the system makes its own where it needs their paths. They get its ACL, and
   * keep their children. An ephemeral one can have none, and is replaced. By default, a foreign
   * znode stays as it is, unless it is vacant.
   */
  readonly takesOver?: 'all' | 'withoutData';
  /** A group consists of the subtrees `<parent>/<group>`. */
  readonly parents: readonly string[];
  /** The data of a znode that exists only for its children. */
  readonly directoryData: string;
  /** For readers that watch only the root's children: created and deleted with every change. */
  readonly triggerPath?: string;
  /** A deletion waits this long after the previous write, so that readers have finished. */
  readonly deleteDelayMs?: number;
}

/** Data by path. Ancestors are implied. */
export type Znodes = ReadonlyMap<string, string>;

export type Change =
  | { readonly op: 'create' | 'set'; readonly path: string; readonly data: string }
  | {
      readonly op: 'delete';
      readonly path: string;
      readonly version?: number;
      readonly data?: undefined;
    };

/**
 * Returns the changes in a valid order, deletions last, and the desired paths that stay foreign. The
 * znodes in `toTakeOver` must get the system's ACL first.
 */
export function diffGroup(layout: TreeLayout, tree: KnownTree, group: string, desired: Znodes) {
  const changes: Change[] = [];
  const foreign: string[] = [];
  const toTakeOver: string[] = [];
  const kept = new Set(['/']);
  const deleted = new Set<string>();

  function keep(path: string): void {
    if (kept.has(path)) return;
    kept.add(path);
    keep(parentPath(path));
    const data = desired.get(path) ?? layout.directoryData;
    const known = tree.get(path);
    if (known === undefined) changes.push({ op: 'create', path, data });
    else if (known.vacantVersion !== undefined && known.children.size === 0 && desired.has(path))
      changes.push(
        { op: 'delete', path, version: known.vacantVersion },
        { op: 'create', path, data },
      );
    else if (known.data === undefined) {
      const isEmptyGroup = known.stat?.dataLength === 0 && desired.has(path);
      if (layout.takesOver !== 'all' && !(layout.takesOver === 'withoutData' && isEmptyGroup)) {
        if (desired.has(path)) foreign.push(path);
      } else if (!known.stat?.ephemeralOwner) toTakeOver.push(path);
      else changes.push({ op: 'delete', path }, { op: 'create', path, data });
    } else if (known.data !== data) changes.push({ op: 'set', path, data });
  }

  function deleteIfUnused(path: string): void {
    const known = tree.get(path);
    if (known?.data === undefined || kept.has(path)) return;
    if (known.children.values().every((child) => deleted.has(child))) deleted.add(path);
  }

  function prune(path: string): void {
    for (const child of tree.get(path)?.children ?? []) prune(child);
    deleteIfUnused(path);
  }

  for (const path of desired.keys()) keep(path);
  for (const parent of layout.parents) {
    prune(`${parent}/${group}`);
    for (let path = parent; path !== layout.root; path = parentPath(path)) deleteIfUnused(path);
  }
  for (const path of deleted) changes.push({ op: 'delete', path });
  return { changes, foreign, toTakeOver };
}
