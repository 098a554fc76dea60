/**
 * The cluster version, and the features that depend on it
 * (docs/design/hosts.md#the-cluster-version). It is a minor release such as `1.5`: no older release
 * runs in the cluster any more, so that release's formats may be written. It is the data of the
 * znode `/mesozoo`, and only `mesozoo upgrade finalize` raises it.
 */
import { MesozooError } from './errors.ts';

/** The cluster version that this release gives a new cluster, and a finalized one. */
export const LATEST_CLUSTER_VERSION = '1.6';
/** The previous minor release: no older one may run in a cluster. The data of all releases opens. */
export const OLDEST_CLUSTER_VERSION = '1.5';

export const CLUSTER_VERSION_PATTERN = /^\d{1,4}\.\d{1,4}$/;

/**
 * What the previous release would misread, so that it must not be written before the upgrade is
 * finalized: each feature with the cluster version from which it may be used. A row is deleted when
 * no peer of that release is supported any more.
 */
const features = { outputGrants: '1.6', calls: '1.6', sources: '1.6' } as const satisfies Record<
  string,
  typeof LATEST_CLUSTER_VERSION
>;
export type Feature = keyof typeof features;

export function isFeatureEnabled(feature: Feature, clusterVersion: string): boolean {
  return !isOlderMinorRelease(clusterVersion, features[feature]);
}

/** Compares the first two numbers of releases or cluster versions. Other text has no order. */
export function isOlderMinorRelease(one: string, other: string): boolean {
  const [first, second] = [one, other].map((text) => /^(\d+)\.(\d+)/.exec(text));
  if (!first || !second) return false;
  return (Number(first[1]) - Number(second[1]) || Number(first[2]) - Number(second[2])) < 0;
}

/** Decodes the data of `/mesozoo`. Returns any text as it is; see `assertClusterVersion`. */
export function decodeClusterVersion(data: Uint8Array | undefined): string {
  // Release 1.0 left the znode empty.
  return new TextDecoder().decode(data) || '1.0';
}

/** Throws UNSUPPORTED_FORMAT if `found`, the cluster version of `source`, is of a later release. */
export function assertClusterVersion(found: string, source: string): void {
  if (CLUSTER_VERSION_PATTERN.test(found) && !isOlderMinorRelease(LATEST_CLUSTER_VERSION, found))
    return;
  throw new MesozooError(
    'UNSUPPORTED_FORMAT',
    `${source} has the cluster version ${JSON.stringify(found.slice(0, 20))}, but this is release ${LATEST_CLUSTER_VERSION}: upgrade mesozoo on this host`,
  );
}

/** Throws UNSUPPORTED_FORMAT if `peer`, which runs the release `found`, cannot run beside this one. */
export function assertPeerRelease(found: string, peer: string): void {
  if (!isOlderMinorRelease(found, OLDEST_CLUSTER_VERSION)) return;
  throw new MesozooError(
    'UNSUPPORTED_FORMAT',
    `${peer} runs release ${found.slice(0, 20)}, but ${LATEST_CLUSTER_VERSION} runs only beside ${OLDEST_CLUSTER_VERSION}: stop mesozoo on all hosts, install ${LATEST_CLUSTER_VERSION} on each, and start them again`,
  );
}
