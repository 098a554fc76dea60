import { spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, readdirSync, rmSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { LATEST_CLUSTER_VERSION } from '#protocol/core/cluster-version.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { formatVersions, listIncompatibleFormats } from '#protocol/core/formats.ts';
import { isOlderRelease, releaseVersion } from '#runtime/process/version.ts';
import { DataDirectory } from '../config/data-directory.ts';
import { addInvitation, type HostRegistry, registrySchema } from '../hosts/model/registry.ts';
import { MIXED, reportSchema } from '../hosts/model/upgrade-record.ts';
import { sendRotationEvent } from '../hosts/rotation/progress.ts';
import { CLI_FILE } from '../install/release-links.ts';
import { assertRoom, stageRelease } from '../install/releases.ts';
import { ClusterUpgrader } from './cluster-upgrader.ts';
import { removeUnusedReleases } from './unused-releases.ts';
import {
  assertFinalizedBefore,
  finalizeUpgrade,
  type ProcessRelease,
  rollBackUpgrade,
  upgradeCluster,
} from './upgrade.ts';

const target = { version: '2.0.0', digest: '0'.repeat(64) };

const finalize = (upgrader: ClusterUpgrader, ...processes: ProcessRelease[]) =>
  finalizeUpgrade(upgrader, async () => processes);

/** An upgraded cluster in memory, whose hosts answer at once. A host without a version is away. */
function createCluster(rollout: object = { state: 'upgraded', target }) {
  const names = ['leader', 'worker', 'follower'];
  const versions = new Map(names.map((name) => [name, target.version]));
  const steps: string[] = [];
  let registry = registrySchema.parse({
    hosts: names.map((name) => ({
      ...{ id: name, name, address: '127.0.0.1', portOffset: 0, publicKey: 'k'.repeat(43) },
      ...{
        isTrusted: name !== 'worker',
        coords: [],
        masters: 0,
        joined: { atMs: 0, invitation: '' },
      },
    })),
    rollout,
  });
  const store = {
    read: async () => registry,
    readClusterVersion: async () => (steps.includes('raise') ? LATEST_CLUSTER_VERSION : '1.5'),
    raiseClusterVersion: async () => void steps.push('raise'),
    async update(change: (registry: HostRegistry) => HostRegistry) {
      // Twice, as after a lost reply.
      registry = change(change(registry));
      const { order, reports } = registry.rollout!;
      for (const name of order?.hosts.filter((each) => versions.has(each)) ?? []) {
        const { type } = order!.action;
        if (type !== 'report') steps.push(`${type} ${name}`);
        if (type === 'rollback') versions.set(name, '1.0.0');
        reports[name] = {
          orderId: order!.id,
          version: versions.get(name)!,
          hasLeader: name === 'leader',
        };
      }
    },
  };
  const connect = (timeoutMs = 0) =>
    Object.assign(
      new ClusterUpgrader({
        store,
        hasHosts: true,
        reporter: { success: () => undefined },
        timeoutMs,
      } as never),
      {
        waitUntilHealthy: async () => void steps.push('health'),
      },
    );
  return { versions, steps, connect, getRegistry: () => registry };
}

test('a rollback restarts the leader last, and checks health around each host', async () => {
  const { steps, versions, connect } = createCluster();
  versions.set('follower', MIXED);
  await rollBackUpgrade(connect());
  expect(steps.join(', ')).toBe(
    'health, rollback worker, health, rollback follower, health, rollback leader, health',
  );
  expect(await connect().read()).toMatchObject({ state: 'idle', target: undefined });
});

test('an order is given and withdrawn although the quorum is away for a while', async () => {
  const upgrader = createCluster().connect(60_000);
  const { update } = upgrader.store;
  let writes = 0;
  upgrader.store.update = (change) =>
    ++writes % 2 === 1 ? Promise.reject(new MesozooError('TIMEOUT')) : update(change);
  expect(await upgrader.queryHosts()).toMatchObject(Array(3).fill({ version: target.version }));
  expect((await upgrader.read()).order).toBeUndefined();
});

test('finalizing needs the release on every host, and then lets hosts join', async () => {
  const { steps, versions, connect, getRegistry } = createCluster();
  const invitation = { id: '', coord: false, master: false, expiresAtMs: 1, isUsed: false };
  const invite = () => addInvitation(getRegistry(), invitation, 0);
  versions.delete('worker');
  await expect(finalize(connect())).rejects.toThrow('no report from worker');
  versions.set('worker', '1.0.0');
  await expect(finalize(connect())).rejects.toThrow('host worker is 1.0.0');
  expect(steps).toEqual([]);
  expect(invite).toThrow('is not finalized');
  versions.set('worker', target.version);
  await finalize(connect());
  expect(invite().rollout).toMatchObject({ state: 'idle', clusterVersion: target.version });
});

test('an upgrade by hand is finalized once no older process runs, the hosts before the tree', async () => {
  const { steps, versions, connect } = createCluster({ state: 'idle' });
  versions.set('worker', '1.0.0');
  await expect(finalize(connect())).rejects.toThrow('supervisor of host worker runs 1.0.0');
  versions.set('worker', target.version);
  for (const version of ['1.0.0+f6744b8a', undefined])
    await expect(finalize(connect(), { name: 'coord 2', version })).rejects.toThrow('coord 2 runs');
  steps.length = 0;
  await finalize(connect(), { name: 'coord 2', version: target.version });
  expect(steps.join(', ')).toBe(
    'health, finalize follower, finalize leader, finalize worker, raise',
  );
  expect(await finalize(connect())).toBe('no upgrade is in progress');
});

test('the next minor release must wait until this one is finalized', async () => {
  const { connect } = createCluster({ state: 'idle' });
  await assertFinalizedBefore(connect(), `${LATEST_CLUSTER_VERSION}.9`);
  await expect(assertFinalizedBefore(connect(), '2.0.0')).rejects.toThrow('finalize" first');
  await finalize(connect());
  await assertFinalizedBefore(connect(), '2.0.0');
});

test('a cluster that the previous release has not finalized is refused before anything is staged', async () => {
  const upgrader = createCluster({ state: 'idle' }).connect();
  upgrader.store.readClusterVersion = async () => '1.2';
  await expect(upgradeCluster(upgrader, 'unread.tgz')).rejects.toThrow('stop mesozoo on all hosts');
});

test('the latest cluster version is that of this release', () => {
  expect(releaseVersion.split('.', 2).join('.')).toBe(LATEST_CLUSTER_VERSION);
});

test('a later command takes over, unless it is refused', async () => {
  const { connect } = createCluster();
  const first = connect();
  await first.update(() => ({ state: 'finalizing' }));
  await expect(rollBackUpgrade(connect())).rejects.toThrow('partly finalized');
  await first.queryHosts();
  await finalize(connect());
  await expect(first.queryHosts()).rejects.toThrow('taken over');
});

test('no host restarts during a rotation, unless it is forced', async () => {
  const registry = sendRotationEvent(registrySchema.parse({}), {
    type: 'SECRETS_EXPOSED',
    id: '1',
  });
  const store = { read: async () => registry };
  const wait = (force: boolean) =>
    new ClusterUpgrader({ store, force, timeoutMs: 0 } as never).waitUntilHealthy();
  await expect(wait(false)).rejects.toThrow('being rotated');
  await wait(true);
});

function createData(): DataDirectory {
  const data = new DataDirectory(mkdtempSync(join(tmpdir(), 'mesozoo-stage-')));
  onTestFinished(() => rmSync(data.path, { recursive: true }));
  return data;
}

test('only the releases that no link and no process names are deleted', async () => {
  const data = createData();
  const [unused, ...used] = Array.from({ length: 4 }, () => randomBytes(32).toString('hex'));
  const locate = (name?: string) => data.resolve(`releases/${name}`);
  for (const name of [unused, `${unused}.partial-a1B2c3`, 'notes', ...used])
    mkdirSync(locate(`${name}/cli`), { recursive: true });
  const [linked, inArguments, inPath] = used.map(locate);
  symlinkSync(linked!, locate('current'));
  const child = spawn('/bin/sh', ['-c', 'echo; read _', inArguments!], { env: { PATH: inPath } });
  onTestFinished(() => void child.kill());
  await once(child.stdout, 'data');
  await removeUnusedReleases(data);
  expect(readdirSync(locate('')).sort()).toEqual([...used, 'current', 'notes'].sort());
});

test('a download with another digest is not unpacked', async () => {
  const data = createData();
  await expect(stageRelease(data, target.digest, async () => Buffer.of(1))).rejects.toThrow(
    'SHA-256',
  );
  expect(readdirSync(data.path)).toEqual([]);
});

test('a package that could fill the disk is refused', async () => {
  await expect(assertRoom(createData(), 2 ** 60)).rejects.toThrow('staging the release needs');
});

test('a release that needs other formats is refused, even if it is staged already', async () => {
  const answer = listIncompatibleFormats({ ...formatVersions, logEntry: 0 });
  const [data, file] = [createData(), `releases/${target.digest}/${CLI_FILE}`];
  mkdirSync(dirname(data.resolve(file)), { recursive: true });
  data.writeText(file, `console.log(process.argv[2] === '--version' ? '2.0.0' : '${answer}')`);
  await expect(stageRelease(data, target.digest, vi.fn())).rejects.toThrow(
    /^2.0.0 cannot run beside .*\(logEntry \d+ instead of 0\)/,
  );
});

test("a host's report cannot control a terminal", () => {
  expect(reportSchema.parse({ version: '', hasLeader: false, error: '\x1b[2J' }).error).toBe(
    ' [2J',
  );
});

test.each([
  ['1.9.0', '1.10.0', true],
  ['2.0.0', '1.10.0', false],
  ['1.0.0+11111111', '1.0.0+22222222', false],
  ['1.0.0', MIXED, false],
  ['1.0.0', '1.1.0-dev+11111111', true],
  ['1.1.0', '1.1.0-dev+11111111', false],
])('%s is older than %s: %s', (one, other, isOlder) => {
  expect(isOlderRelease(one, other)).toBe(isOlder);
});
