/** The steps of `mesozoo upgrade` (decision 78). Each rejects with MesozooError, and can be repeated. */

import { hash } from 'node:crypto';
import { transition } from 'xstate';
import { type UpgradeEvent, upgradeMachine } from '../../machines/supervisor/upgrade.ts';
import {
  isOlderMinorRelease,
  LATEST_CLUSTER_VERSION,
} from '../../protocol/core/cluster-version.ts';
import { MesozooError } from '../../protocol/core/errors.ts';
import { isOlderRelease, version as ownVersion } from '../../runtime/process/version.ts';
import {
  describeUpgrade,
  MIXED,
  type Release,
  type RolloutRecord,
} from '../hosts/model/rollout.ts';
import { readPackage, stageRelease } from '../install/releases.ts';
import type { Rollout } from './rollout.ts';

export interface ProcessRelease {
  /** For messages, such as `coord 2`. */
  readonly name: string;
  readonly version: string | undefined;
}

/** Resolves with a closing message. A dry run ends before the first restart. */
export async function upgradeCluster(
  rollout: Rollout,
  path: string,
  isDryRun = false,
): Promise<string> {
  assertHasHosts(rollout);
  const content = await readPackage(path);
  const digest = hash('sha256', content);
  const version = await stageRelease(rollout.data, digest, async () => content);
  const release = { version, digest };
  const before = await rollout.read();
  // A refused command must not take over from a running one.
  applyEvent(before, 'UPGRADE_REQUESTED', release);
  await assertFinalizedBefore(rollout, version);
  const listOutdated = async () =>
    (await rollout.queryHosts()).filter((host) => host.version !== version);
  const hosts = await listOutdated();
  if (
    hosts.length === 0 &&
    before.state === 'idle' &&
    rollout.data.readCluster()!.version === version
  )
    return `every host runs ${version} already`;
  const newer = hosts.find((host) => isOlderRelease(version, host.version!));
  if (newer !== undefined)
    throw new MesozooError(
      'BAD_REQUEST',
      `${path} has version ${version}, but ${newer.name} runs ${newer.version}: only a backup leads back to an older release`,
    );
  await rollout.send(hosts, { type: 'stage', release });
  rollout.options.reporter.success('staged', `${version}, with SHA-256 ${digest}`);
  await rollout.waitUntilHealthy();
  if (isDryRun)
    return `the upgrade would restart ${hosts.map(({ name }) => name).join(', ') || 'no host'}`;
  await sendEvent(rollout, 'UPGRADE_REQUESTED', release);
  // Leaders may have changed, and until now hosts could join.
  const outdated = await listOutdated();
  const joined = outdated.filter(({ key }) => !hosts.some((host) => host.key === key));
  await rollout.send(joined, { type: 'stage', release });
  await rollout.sendInTurn(outdated, { type: 'upgrade', release });
  await assertAllRun(rollout, release);
  return describeUpgrade(await sendEvent(rollout, 'HOSTS_DONE'));
}

export async function rollBackUpgrade(rollout: Rollout): Promise<string> {
  assertHasHosts(rollout);
  const release = (await sendEvent(rollout, 'ROLLBACK_REQUESTED')).target!;
  const hosts = (await rollout.queryHosts()).filter(
    ({ version }) => version === release.version || version === MIXED,
  );
  const isForced = rollout.options.force;
  // Agents should not be newer than the masters. But if those are broken, no agent becomes ready.
  if (!isForced) hosts.sort((a, b) => Number(a.isTrusted) - Number(b.isTrusted));
  await rollout.sendInTurn(hosts, { type: 'rollback', release, isForced });
  await sendEvent(rollout, 'HOSTS_DONE');
  return `the upgrade to ${release.version} is rolled back`;
}

/** Also finalizes an upgrade by hand, to the release of this command. */
export async function finalizeUpgrade(
  rollout: Rollout,
  listProcesses: () => Promise<readonly ProcessRelease[]>,
): Promise<string> {
  const { store, data } = rollout;
  const record = await rollout.read();
  const isByHand = record.state === 'idle';
  if (isByHand && !isOlderMinorRelease(await store.readClusterVersion(), LATEST_CLUSTER_VERSION))
    return describeUpgrade(record);
  const target = isByHand ? undefined : applyEvent(record, 'FINALIZE_REQUESTED').target!;
  const release = target ?? { version: ownVersion };
  if (target === undefined) assertNoneOlder(await listSupervisors(rollout), release.version);
  else await assertAllRun(rollout, target);
  await rollout.waitUntilHealthy();
  assertNoneOlder(await listProcesses(), release.version);
  if (target !== undefined) await sendEvent(rollout, 'FINALIZE_REQUESTED', target);
  // Every data directory must refuse the old release before a new format can be written.
  if (rollout.hasHosts) {
    await rollout.send(await rollout.listHosts(), { type: 'finalize', release });
    await rollout.update(() => ({ clusterVersion: release.version }));
  } else if (data.exists()) data.raiseVersion(release.version);
  // This command may belong to a later release than the one that it finalizes.
  const isEarlier = isOlderMinorRelease(release.version, LATEST_CLUSTER_VERSION);
  await store.raiseClusterVersion(
    isEarlier ? release.version.split('.', 2).join('.') : LATEST_CLUSTER_VERSION,
  );
  if (target !== undefined) await sendEvent(rollout, 'HOSTS_DONE');
  return `the cluster version is ${release.version}`;
}

/** The next minor release need not write the formats of the previous one. */
export async function assertFinalizedBefore({ store }: Rollout, version: string): Promise<void> {
  if (!isOlderMinorRelease(LATEST_CLUSTER_VERSION, version)) return;
  const clusterVersion = await store.readClusterVersion();
  if (isOlderMinorRelease(clusterVersion, LATEST_CLUSTER_VERSION))
    throw new MesozooError(
      'NOT_FINALIZED',
      `the cluster version is still ${clusterVersion}, which is too old for ${version}: run "mesozoo upgrade finalize" first`,
    );
}

async function listSupervisors(rollout: Rollout): Promise<ProcessRelease[]> {
  return (await rollout.queryHosts()).map(({ name, version }) => ({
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

function assertHasHosts({ hasHosts }: Rollout): void {
  if (!hasHosts)
    throw new MesozooError(
      'WRONG_DATA_DIRECTORY',
      'the supervisor runs no nats-server: a cluster with --nats or under Docker Compose must be restarted by hand, and then finalized with "mesozoo upgrade finalize"',
    );
}

async function assertAllRun(rollout: Rollout, { version }: Release): Promise<void> {
  const other = (await rollout.queryHosts()).find((host) => host.version !== version);
  if (other !== undefined)
    throw new MesozooError(
      'UPGRADE_FAILED',
      `the version of host ${other.name} is ${other.version}, not ${version}: repeat the upgrade`,
    );
}

async function sendEvent(rollout: Rollout, type: UpgradeEvent['type'], release?: Release) {
  let next: ReturnType<typeof applyEvent> | undefined;
  await rollout.update((record) => {
    // After a lost reply, an update is applied to its own result.
    if (type !== 'HOSTS_DONE' || next === undefined) next = applyEvent(record, type, release);
    return next;
  });
  return rollout.read();
}

/** Throws BAD_REQUEST if the state refuses the event, or another version's upgrade is open. */
function applyEvent(record: RolloutRecord, type: UpgradeEvent['type'], release = record.target) {
  const snapshot = upgradeMachine.resolveState({ value: record.state, context: {} });
  const isAccepted = type in upgradeMachine.states[record.state]!.on;
  if (!isAccepted || (record.target ?? release)?.version !== release?.version)
    throw new MesozooError('BAD_REQUEST', describeUpgrade(record));
  const state = transition(upgradeMachine, snapshot, { type })[0].value;
  return state === 'closed'
    ? { state: 'idle' as const, target: undefined }
    : { state, target: release };
}
