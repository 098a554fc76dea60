/**
 * The cluster version, and the features that depend on it (decision 87). It is a minor release such
 * as `1.1`: no older release runs in the cluster any more, so that release's formats may be written.
 * It is the data of the znode `/mesozoo`, and only `mesozoo upgrade finalize` raises it.
 */
import { MesozooError } from './errors.ts';

/** The cluster version that this release gives a new cluster, and a finalized one. */
export const LATEST_CLUSTER_VERSION = '1.3';
/** That of data without a cluster version, which release 1.0 wrote. */
export const FIRST_CLUSTER_VERSION = '1.0';

export const CLUSTER_VERSION_PATTERN = /^\d{1,4}\.\d{1,4}$/;

/** What an earlier release would misread, with the cluster version from which it may be written. */
const features = {
  agentFiles2: { since: '1.1', name: "version 2 of an agent's journal and sandboxes" },
  agentProtocol9: { since: '1.1', name: 'version 9 of the protocol between masters and agents' },
  sessionlessAgents: { since: '1.1', name: 'an agent without a session' },
  largeRequests: { since: '1.1', name: 'a request above the default jute.maxbuffer' },
  singleTaskRecord: { since: '1.1', name: 'a task record that includes its launches' },
  receipts: { since: '1.1', name: 'retaining task requests through a failover' },
  lending: { since: '1.1', name: 'lending idle cpus' },
  serviceFields: { since: '1.1', name: 'this setting' },
  fragments: { since: '1.2', name: 'a log entry that may not fit into one message' },
  retryPolicy: { since: '1.2', name: 'this setting' },
  roleLimits: { since: '1.2', name: 'this setting' },
  drainBackfill: { since: '1.2', name: 'starting a task on a draining agent' },
  unreachableWait: { since: '1.2', name: 'this setting' },
  endPositions: { since: '1.2', name: "the position of a task's end" },
  autoValues: { since: '1.2', name: 'a record of a service version that contains "auto"' },
  entryBallots: { since: '1.2', name: 'a log entry that carries its ballot' },
  applications: { since: '1.2', name: 'this setting' },
  namedSenders: { since: '1.3', name: 'ignoring a coord that does not name its cluster' },
  addressSources: { since: '1.3', name: "a coord's address that names its source" },
} as const satisfies Record<string, { since: string; name: string }>;
export type Feature = keyof typeof features;

export function isFeatureEnabled(feature: Feature, clusterVersion: string): boolean {
  return !isOlderMinorRelease(clusterVersion, features[feature].since);
}

/** Returns the refusal, NOT_FINALIZED, of a feature that is not enabled. `field` is what uses it. */
export function refuseFeature(
  feature: Feature,
  clusterVersion: string,
  field?: string,
): MesozooError {
  const { name, since } = features[feature];
  return new MesozooError(
    'NOT_FINALIZED',
    `${field === undefined ? '' : `${field}: `}${name} needs the cluster version ${since}, because release ${clusterVersion} could not read it after a rollback: upgrade every host, and run "mesozoo upgrade finalize"`,
  );
}

/** Compares the first two numbers of releases or cluster versions. Other text has no order. */
export function isOlderMinorRelease(one: string, other: string): boolean {
  const [first, second] = [one, other].map((text) => /^(\d+)\.(\d+)/.exec(text));
  if (!first || !second) return false;
  return (Number(first[1]) - Number(second[1]) || Number(first[2]) - Number(second[2])) < 0;
}

/** Decodes the data of `/mesozoo`. Returns any text as it is; see `assertClusterVersion`. */
export function decodeClusterVersion(data: Uint8Array | undefined): string {
  return new TextDecoder().decode(data) || FIRST_CLUSTER_VERSION;
}

/** Throws UNSUPPORTED_FORMAT unless this release may use `source`, which has this cluster version. */
export function assertClusterVersion(found: string, source: string): void {
  if (CLUSTER_VERSION_PATTERN.test(found) && !isOlderMinorRelease(LATEST_CLUSTER_VERSION, found))
    return;
  throw new MesozooError(
    'UNSUPPORTED_FORMAT',
    `${source} has the cluster version ${JSON.stringify(found.slice(0, 20))}, but this is release ${LATEST_CLUSTER_VERSION}: upgrade mesozoo on this host`,
  );
}
