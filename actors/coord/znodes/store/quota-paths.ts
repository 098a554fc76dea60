/** Paths of ZooKeeper's quota znodes: `/zookeeper/quota/PATH/zookeeper_limits` and `zookeeper_stats`. */

export const QUOTA_ROOT = '/zookeeper/quota';
export const LIMITS_SUFFIX = '/zookeeper_limits';
export const STATS_SUFFIX = '/zookeeper_stats';

/**
 * Returns PATH if `path` is the quota znode `/zookeeper/quota/PATH<suffix>`, otherwise undefined.
 * The root cannot have a quota.
 */
export function parseQuotaPath(path: string, suffix: string): string | undefined {
  if (!path.startsWith(QUOTA_ROOT) || !path.endsWith(suffix)) return undefined;
  const between = path.slice(QUOTA_ROOT.length, -suffix.length);
  return between.startsWith('/') ? between : undefined;
}
