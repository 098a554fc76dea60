/**
 * The steps of `mesozoo upgrade` (docs/design/hosts.md#upgrades). Each rejects with MesozooError,
 * and can be repeated.
 */

import { hash } from 'node:crypto';
import { transition } from 'xstate';
import { type UpgradeEvent, upgradeMachine } from '#machines/supervisor/upgrade.ts';
import {
  assertPeerRelease,
  isOlderMinorRelease,
  LATEST_CLUSTER_VERSION,
} from '#protocol/core/cluster-version.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { isOlderRelease, version as ownVersion } from '#runtime/process/version.ts';
import { removeStateCopies } from '../config/state-copy.ts';
import {
  describeUpgrade,
  MIXED,
  type Release,
  type UpgradeRecord,
} from '../hosts/model/upgrade-record.ts';
import { readPackage, stageRelease } from '../install/releases.ts';
import type { ClusterUpgrader } from './cluster-upgrader.ts';

export interface ProcessRelease {
  /** For messages, such as `coord 2`. */
  readonly name: string;
  readonly version: string | undefined;
}

/** Resolves with a closing message. A dry run ends before the first restart. */
export async function upgradeCluster(
  upgrader: ClusterUpgrader,
  path: string,
  isDryRun = false,
): Promise<string> {
  assertHasHosts(upgrader);
  assertPeerRelease(await upgrader.store.readClusterVersion(), 'the cluster');
  const content = await readPackage(path);
  const digest = hash('sha256', content);
  const version = await stageRelease(upgrader.data, digest, async () => content);
  const release = { version, digest };
  const before = await upgrader.read();
  // Our first write would take the upgrade over from a command that is still running, and make it
  // fail. So we check without writing that this request will be accepted.
  applyEvent(before, 'UPGRADE_REQUESTED', release);
  await assertFinalizedBefore(upgrader, version);
  const listOutdated = async () =>
    (await upgrader.queryHosts()).filter((host) => host.version !== version);
  const hosts = await listOutdated();
  if (
    hosts.length === 0 &&
    before.state === 'idle' &&
    upgrader.data.readCluster()!.version === version
  )
    return `every host runs ${version} already`;
  const newer = hosts.find((host) => isOlderRelease(version, host.version!));
  if (newer !== undefined)
    throw new MesozooError(
      'BAD_REQUEST',
      `${path} has version ${version}, but ${newer.name} runs ${newer.version}: only a backup leads back to an older release`,
    );
  await upgrader.send(hosts, { type: 'stage', release });
  upgrader.options.reporter.success('staged', `${version}, with SHA-256 ${digest}`);
  await upgrader.waitUntilHealthy();
  if (isDryRun)
    return `the upgrade would restart ${hosts.map(({ name }) => name).join(', ') || 'no host'}`;
  await sendEvent(upgrader, 'UPGRADE_REQUESTED', release);
  // Leaders may have changed, and until now hosts could join.
  const outdated = await listOutdated();
  const joined = outdated.filter(({ key }) => !hosts.some((host) => host.key === key));
  await upgrader.send(joined, { type: 'stage', release });
  await upgrader.sendInTurn(outdated, { type: 'upgrade', release });
  await assertAllRun(upgrader, release);
  return describeUpgrade(await sendEvent(upgrader, 'HOSTS_DONE'));
}

export async function rollBackUpgrade(upgrader: ClusterUpgrader): Promise<string> {
  assertHasHosts(upgrader);
  const release = (await sendEvent(upgrader, 'ROLLBACK_REQUESTED')).target!;
  // A host reports MIXED if its supervisor and some of its children run different releases, as
  // after an interrupted restart.
  const hosts = (await upgrader.queryHosts()).filter(
    ({ version }) => version === release.version || version === MIXED,
  );
  const isForced = upgrader.options.force;
  // Agents should not be newer than the masters. But if those are broken, no agent becomes ready.
  if (!isForced) hosts.sort((a, b) => Number(a.isTrusted) - Number(b.isTrusted));
  await upgrader.sendInTurn(hosts, { type: 'rollback', release, isForced });
  await sendEvent(upgrader, 'HOSTS_DONE');
  return `the upgrade to ${release.version} is rolled back`;
}

/**
 * Ends the time in which a rollback is possible, and lets the cluster write the new formats. After
 * an upgrade by hand, where the operator has restarted the processes and no upgrade is recorded, it
 * finalizes the release of this command. With `--nats` and under Docker Compose, no supervisor
 * takes orders, so we record the version in the local directory ourselves. The volumes of Docker
 * Compose have no file for it.
 */
export async function finalizeUpgrade(
  upgrader: ClusterUpgrader,
  listProcesses: () => Promise<readonly ProcessRelease[]>,
): Promise<string> {
  const { store, data } = upgrader;
  const record = await upgrader.read();
  const isByHand = record.state === 'idle';
  if (isByHand && !isOlderMinorRelease(await store.readClusterVersion(), LATEST_CLUSTER_VERSION))
    return describeUpgrade(record);
  const target = isByHand ? undefined : applyEvent(record, 'FINALIZE_REQUESTED').target!;
  const release = target ?? { version: ownVersion };
  if (target === undefined) assertNoneOlder(await listSupervisors(upgrader), release.version);
  else await assertAllRun(upgrader, target);
  await upgrader.waitUntilHealthy();
  assertNoneOlder(await listProcesses(), release.version);
  if (target !== undefined) await sendEvent(upgrader, 'FINALIZE_REQUESTED', target);
  // Every data directory must refuse the old release before a new format can be written.
  if (upgrader.hasHosts) {
    await upgrader.send(await upgrader.listHosts(), { type: 'finalize', release });
    await upgrader.update(() => ({ clusterVersion: release.version }));
  } else {
    if (data.exists()) data.raiseVersion(release.version);
    removeStateCopies(data.path);
  }
  // This command may belong to a later release than the one that it finalizes.
  const isEarlier = isOlderMinorRelease(release.version, LATEST_CLUSTER_VERSION);
  await store.raiseClusterVersion(
    isEarlier ? release.version.split('.', 2).join('.') : LATEST_CLUSTER_VERSION,
  );
  if (target !== undefined) await sendEvent(upgrader, 'HOSTS_DONE');
  return `the cluster version is ${release.version}`;
}

/** The next minor release need not write the formats of the previous one. */
export async function assertFinalizedBefore(
  { store }: ClusterUpgrader,
  version: string,
): Promise<void> {
  if (!isOlderMinorRelease(LATEST_CLUSTER_VERSION, version)) return;
  const clusterVersion = await store.readClusterVersion();
  if (isOlderMinorRelease(clusterVersion, LATEST_CLUSTER_VERSION))
    throw new MesozooError(
      'NOT_FINALIZED',
      `the cluster version is still ${clusterVersion}, which is too old for ${version}: run "mesozoo upgrade finalize" first`,
    );
}

async function listSupervisors(upgrader: ClusterUpgrader): Promise<ProcessRelease[]> {
  return (await upgrader.queryHosts()).map(({ name, version }) => ({
    name: `the supervisor of host ${name}`,
    version: version === MIXED ? undefined : version,
  }));
}

function assertNoneOlder(processes: readonly ProcessRelease[], version: string): void {
  const older = processes.find(
    (each) => each.version === undefined || isOlderRelease(each.version, version),
  );
  if (older !== undefined)
    throw new MesozooError(
      'UPGRADE_FAILED',
      `${older.name} runs ${older.version ?? 'an unknown release, or is down'}: restart it with ${version} or remove it, and finalize again`,
    );
}

function assertHasHosts({ hasHosts }: ClusterUpgrader): void {
  if (!hasHosts)
    throw new MesozooError(
      'WRONG_DATA_DIRECTORY',
      'the supervisor runs no nats-server: a cluster with --nats or under Docker Compose must be restarted by hand, and then finalized with "mesozoo upgrade finalize"',
    );
}

async function assertAllRun(upgrader: ClusterUpgrader, { version }: Release): Promise<void> {
  const other = (await upgrader.queryHosts()).find((host) => host.version !== version);
  if (other !== undefined)
    throw new MesozooError(
      'UPGRADE_FAILED',
      `the version of host ${other.name} is ${other.version}, not ${version}: repeat the upgrade`,
    );
}

async function sendEvent(upgrader: ClusterUpgrader, type: UpgradeEvent['type'], release?: Release) {
  let next: ReturnType<typeof applyEvent> | undefined;
  await upgrader.update((record) => {
    // After a lost reply, the update runs again, on a record that already has its result. The next
    // state would refuse a second HOSTS_DONE, so we keep the result of the first.
    if (type !== 'HOSTS_DONE' || next === undefined) next = applyEvent(record, type, release);
    return next;
  });
  return upgrader.read();
}

/** Throws BAD_REQUEST if the state refuses the event, or another version's upgrade is open. */
function applyEvent(record: UpgradeRecord, type: UpgradeEvent['type'], release = record.target) {
  const snapshot = upgradeMachine.resolveState({ value: record.state, context: {} });
  const isAccepted = type in upgradeMachine.states[record.state]!.on;
  if (!isAccepted || (record.target ?? release)?.version !== release?.version)
    throw new MesozooError('BAD_REQUEST', describeUpgrade(record));
  const state = transition(upgradeMachine, snapshot, { type })[0].value;
  return state === 'closed'
    ? { state: 'idle' as const, target: undefined }
    : { state, target: release };
}
