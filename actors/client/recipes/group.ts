/**
 * Group membership (Curator's GroupMember): each member has an ephemeral child znode, named after
 * it, with data that all clients can read.
 */
import { baseName } from '#protocol/znodes/paths.ts';
import type { CoordClient } from '../contract.ts';
import { type CachedNode, CachedTree } from './cached-tree.ts';
import type { RecipeDeps } from './common.ts';
import { Presence, type PresenceHandlers } from './presence.ts';

/**
 * Joins the group. Membership lasts until `stop`, or as long as this process keeps a session alive.
 */
export function joinGroup(
  deps: RecipeDeps,
  path: string,
  member: { readonly name: string; readonly data?: string | Uint8Array },
  handlers?: PresenceHandlers,
): Presence {
  return new Presence(deps, `${path}/${member.name}`, member.data ?? '', handlers);
}

/** Calls `handler` with the members' data by name, after the initial load and after each change. */
export function watchGroup(
  client: CoordClient,
  path: string,
  handler: (members: ReadonlyMap<string, Uint8Array>) => void,
): { stop(): void } {
  return watchChildren(client, path, (nodes) =>
    handler(new Map(nodes.map((node) => [baseName(node.path), node.data]))),
  );
}

/**
 * Calls `handler` with a znode's children sorted by name, after the initial load and after each
 * change.
 */
export function watchChildren(
  client: CoordClient,
  path: string,
  handler: (nodes: readonly CachedNode[]) => void,
): { stop(): void } {
  const tree = new CachedTree(client, { path, depth: 1 }, (event) => {
    // The parent znode is not a member.
    if (!tree.isReady || (event.type !== 'ready' && event.node.path === path)) return;
    handler(tree.all().filter((node) => node.path !== path));
  });
  return tree;
}
