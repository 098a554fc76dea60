/**
 * ZooKeeper's quotas. `/zookeeper/quota/PATH/zookeeper_limits` limits the nodes and data bytes at
 * and below PATH. Its sibling `zookeeper_stats` holds the current usage, and is updated by each
 * write.
 *
 * Of several quotas on one branch the deepest applies. Soft limits (`count`, `bytes`) reject
 * nothing.
 */
import { parentPath } from '#protocol/znodes/paths.ts';
import type { Steps } from '../model/steps.ts';
import { LIMITS_SUFFIX, parseQuotaPath, QUOTA_ROOT, STATS_SUFFIX } from '../store/quota-paths.ts';
import type { Tree, Znode } from '../store/tree.ts';

/** Returns the deepest path at or above `path` that has a quota. */
function findQuotaPath(tree: Tree, path: string): string | undefined {
  if (tree.quotaPaths.size === 0) return undefined;
  for (let at = path; at !== '/'; at = parentPath(at)) if (tree.quotaPaths.has(at)) return at;
  return undefined;
}

/** Whether adding `nodes` and `bytes` would exceed a hard limit. */
export function exceedsQuota(tree: Tree, path: string, nodes: number, bytes: number): boolean {
  const limited = findQuotaPath(tree, path);
  if (limited === undefined) return false;
  const limits = parseTrack(tree.find(QUOTA_ROOT + limited + LIMITS_SUFFIX));
  const stats = parseTrack(tree.find(QUOTA_ROOT + limited + STATS_SUFFIX));
  if (limits === undefined || stats === undefined) return false;
  const isAbove = (name: string, hardName: string, more: number) => {
    const hard = readField(limits, hardName);
    return more !== 0 && hard > -1 && readField(stats, name) + more > hard;
  };
  return isAbove('count', 'countHardLimit', nodes) || isAbove('bytes', 'byteHardLimit', bytes);
}

/**
 * Called after a node was created (`nodes` is 1), deleted (-1) or changed (0). `bytes` is the
 * change in data size.
 */
export function updateQuotaStats(tree: Tree, path: string, nodes: number, bytes: number): void {
  const limited = findQuotaPath(tree, path);
  if (limited === undefined) return;
  const node = tree.find(QUOTA_ROOT + limited + STATS_SUFFIX);
  const stats = parseTrack(node);
  if (node === undefined || stats === undefined) return;
  stats.set('count', readField(stats, 'count') + nodes);
  stats.set('bytes', readField(stats, 'bytes') + bytes);
  writeTrack(tree, node, stats);
}

export function isQuotaStats(path: string): boolean {
  return parseQuotaPath(path, STATS_SUFFIX) !== undefined;
}

/** If `node` is a new `zookeeper_stats` znode, replaces its data with the current usage. */
export function* initQuotaStats(tree: Tree, node: Znode): Steps {
  const path = parseQuotaPath(node.path, STATS_SUFFIX);
  if (path === undefined) return;
  const top = tree.find(path);
  const { count, bytes } = top === undefined ? { count: 0, bytes: 0 } : yield* top.measureSubtree();
  writeTrack(
    tree,
    node,
    new Map([
      ['count', count],
      ['bytes', bytes],
    ]),
  );
}

type StatsTrack = Map<string, number>;

function readField(track: StatsTrack, name: string): number {
  return track.get(name) ?? -1;
}

/** Parses ZooKeeper's StatsTrack format, skipping anything that is not `name=number`. */
function parseTrack(node: Znode | undefined): StatsTrack | undefined {
  if (node === undefined) return undefined;
  const track: StatsTrack = new Map();
  for (const pair of Buffer.from(node.data).toString('utf8').split(/[,;]+/)) {
    const [, name, value] = /^(\w+)=(-?\d{1,15})=?$/.exec(pair) ?? [];
    if (name !== undefined) track.set(name, Number(value));
  }
  return track;
}

/**
 * Writes ZooKeeper's format, in which a second `=` after the bytes hides the remaining fields from
 * old clients.
 */
function writeTrack(tree: Tree, node: Znode, track: StatsTrack): void {
  const more = [...track.keys()].filter((name) => name !== 'count' && name !== 'bytes').sort();
  const text = [
    `count=${readField(track, 'count')},bytes=${readField(track, 'bytes')}${more.length > 0 ? '=' : ''}`,
    ...more.map((name) => `${name}=${readField(track, name)}`),
  ].join(';');
  tree.replaceData(node, Buffer.from(text));
}
