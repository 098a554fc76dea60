/** Follows docs/operations/upgrades.md on four hosts that the real previous release has installed. */
import { copyFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, onTestFailed, test } from 'vitest';
import { releaseVersion } from '#runtime/process/version.ts';
import { SeededRandom } from '#simulation/core/random.ts';
import { buildEarlierRelease, PREVIOUS_RELEASE } from '#tests/operations/releases/build.ts';
import { packCheckout } from '#tests/operations/upgrade/release.ts';
import { DrillCluster, GPU_HOST, HOSTS, namesHost, SERVERS } from '../drill/cluster.ts';
import { saveEvidence } from '../drill/drill.ts';
import { faults } from '../drill/faults.ts';
import { Jobs, type Submission } from '../drill/jobs.ts';
import { Timeline, waitFor } from '../drill/timeline.ts';
import { DATA } from '../host.ts';
import { Lab } from '../lab.ts';
import { LargeHistory } from './history.ts';
import { MixedReleases } from './mixed.ts';
import { Shop } from './shop.ts';

const TIMEOUT_MS = 3_600_000;
/** The cpus leave room for short jobs beside the long ones and the services. The unit keeps all. */
const VARIABLES = 'MESOZOO_CPUS=5';
const LINK_SLURM = 'command -v sbatch || ln -s "$(mesozoo slurm path)"/* /usr/local/bin';
/** They run from before the first upgrade. A chain submits a successor at its end. */
const LONG_JOBS: Submission[] = [
  { name: 'long-head', owner: 'ada', kind: 'chain', hosts: ['head'], seconds: 0 },
  { name: 'long-n1', owner: 'bob', kind: 'chain', hosts: ['n1'], seconds: 0 },
  { name: 'long-n2', owner: 'ada', kind: 'plain', hosts: ['n2'], seconds: 0 },
  { name: 'long-gpu-a', owner: 'ada', kind: 'gpu', seconds: 0 },
  { name: 'long-gpu-b', owner: 'bob', kind: 'gpu', seconds: 0 },
  { name: 'long-steps', owner: 'bob', kind: 'late-steps', hosts: ['head', GPU_HOST], seconds: 0 },
];
/** The new release starts it, and its step begins after the rollback. */
const ROLLED_BACK_JOB: Submission = {
  name: 'rolled-back',
  owner: 'ada',
  kind: 'late-steps',
  hosts: ['n1', 'n2'],
  seconds: 0,
};

const timeline = new Timeline();
const znodes: string[] = [];
let lab: Lab;
let cluster: DrillCluster;
let jobs: Jobs;
let history: LargeHistory;
let shop: Shop;
let mixed: MixedReleases;

beforeAll(async () => {
  lab = await Lab.open({ packageFile: (await buildEarlierRelease(PREVIOUS_RELEASE)).packageFile });
  copyFileSync(await packCheckout(), join(lab.outside, 'next.tgz'));
  cluster = new DrillCluster(lab, new SeededRandom(1));
  // The agent-only host is trusted with its accounts only after the upgrade.
  cluster.loginHosts = SERVERS;
  jobs = new Jobs(cluster, timeline);
  history = new LargeHistory(cluster);
  shop = new Shop(cluster);
  mixed = new MixedReleases(cluster, timeline);
}, TIMEOUT_MS);
afterAll(() => lab.close(), TIMEOUT_MS);

test('a busy lab is upgraded, rolled back, upgraded and finalized', {
  timeout: TIMEOUT_MS,
}, async () => {
  onTestFailed(
    async () => timeline.note(`see ${await saveEvidence(lab, timeline, 'upgrade')}`),
    TIMEOUT_MS,
  );
  await installPreviousRelease();
  await cluster.deployServices();
  await shop.deploy();
  await mixed.installClients();
  for (const job of LONG_JOBS) await jobs.startHeld(job);
  await useCluster('installed', PREVIOUS_RELEASE);
  const instances = await listInstances();

  timeline.note(
    await shop.serveDuring('upgrades', () => mixed.followDuring(upgradeRollBackAndUpgrade)),
  );
  expect(listRestartedJobs()).toEqual([]);
  expect(await listInstances()).toEqual(instances);

  // The host's unit and installation are still those of the previous release.
  await injectAndHeal('power-cut', 'n2');
  await useCluster('power-cut', releaseVersion);

  timeline.note(await shop.serveDuring('finalizing', finalize));
  await moveVolume();
  await run('head', `mesozoo host invite --host ${GPU_HOST} --trust-accounts`);
  cluster.loginHosts = HOSTS;
  await useCluster('finalized', releaseVersion);

  for (const name of znodes) expect(jobs.countStarts(buildQueuedJob(name)), name).toBe(0);
  for (const job of LONG_JOBS) jobs.release(job);
  await jobs.waitUntilEnded();
  expect(listRestartedJobs()).toEqual(['long-n2']);

  await injectAndHeal('new-address', GPU_HOST);
  await injectAndHeal('power-cut', 'head');
  await lab.join(await lab.addHost('n3'));
  await useCluster('joined', releaseVersion);
  expect(await cluster.getHost(GPU_HOST).runOk('srun -w n3 id -un', 'bob')).toBe('bob');
  await jobs.waitUntilEnded();
  await jobs.check();
  expect(timeline.failures).toEqual([]);
  await shop.checkWrites();
  await run('head', 'mesozoo status');
});

async function upgradeRollBackAndUpgrade(): Promise<void> {
  await run('head', 'head -c 24 /dev/urandom | base64 >passphrase');
  await run('head', 'mesozoo backup save before.backup --passphrase-file passphrase');
  await run('head', 'mesozoo upgrade /mnt/next.tgz --dry-run');
  await mixed.upgradeOneHost();
  await mixed.useUnderBothLeaders();
  await runBesideArray('head', 'mesozoo upgrade /mnt/next.tgz');
  await useCluster('upgraded', releaseVersion);

  await jobs.startHeld(ROLLED_BACK_JOB);
  await runBesideArray('n1', 'mesozoo upgrade rollback');
  jobs.release(ROLLED_BACK_JOB);
  await jobs.waitUntilEnded([ROLLED_BACK_JOB]);
  await useCluster('rolled-back', PREVIOUS_RELEASE);

  await runBesideArray('n2', 'mesozoo upgrade /mnt/next.tgz');
  await useCluster('upgraded-again', releaseVersion);
}

/** Includes the guide's "Afterwards". */
async function finalize(): Promise<void> {
  const instances = await listInstances();
  expect(await run('head', 'mesozoo upgrade finalize')).toContain(`version is ${releaseVersion}`);
  for (const name of HOSTS) await installCommand(name);
  await history.check();
  await run('head', 'mesozoo status history');
  await shop.apply();
  expect(await listInstances()).toEqual(instances);
}

/** The volume and the proxies are those that the previous release has created. */
async function moveVolume(): Promise<void> {
  const volumes = await shop.runAsOwner('mesozoo volume ls');
  const target = HOSTS.find((name) => !namesHost(volumes, name));
  timeline.note(await shop.runAsOwner(`mesozoo volume move store-data-0 --to ${target}`));
  await shop.waitUntilServing();
  await shop.checkWrites();
}

async function installPreviousRelease(): Promise<void> {
  const head = await lab.addInstalledHost('head');
  await history.create(head);
  await run('head', `${VARIABLES} mesozoo up --at-boot --no-example --data ${DATA}`);
  for (const name of HOSTS.slice(1)) {
    const isServer = SERVERS.includes(name);
    const host = await lab.addHost(name, { gpus: isServer ? 0 : 2 });
    const command = await head.runOk(`mesozoo host invite ${isServer ? '--coord --master' : ''}`);
    await host.runOk(`${VARIABLES} ${command} --at-boot`);
  }
  for (const name of SERVERS) await run(name, LINK_SLURM);
  await history.check();
  await history.waitUntilCompacted();
  await cluster.waitUntilHealthy();
}

async function installCommand(name: string): Promise<void> {
  const install =
    name === 'head'
      ? 'npm install -g --prefix /usr/local --offline --omit=optional /mnt/next.tgz'
      : `${await cluster.runOk('mesozoo host invite')} --install-only`;
  await cluster.getHost(name).runOk(install);
  expect(listReleases(await run(name, 'mesozoo --version'))).toEqual([releaseVersion]);
  await run(name, LINK_SLURM);
}

/** Checks the health, releases, services, history and znodes. Leaves a znode and a queued job. */
async function useCluster(stage: string, release: string): Promise<void> {
  const hosts = lab.hosts.map(({ name }) => name);
  await cluster.waitUntilHealthy();
  await cluster.waitForServices(hosts);
  await shop.waitUntilServing();
  await history.check();
  expect(listReleases(await run('head', 'mesozoo status'))).toEqual([release]);
  const rows = (await run('head', 'mesozoo upgrade status')).split('\n');
  for (const name of hosts)
    expect(listReleases(rows.find((row) => row.startsWith(`${name} `))), name).toEqual([release]);

  for (const name of znodes) expect(await cluster.runOk(`mesozoo zk get /${name}`)).toBe(name);
  await cluster.runOk(`mesozoo zk create /${stage} ${stage}`);
  znodes.push(stage);

  await jobs.submit(buildQueuedJob(stage));
  const { out, all } = await cluster.run(`srun -N ${hosts.length} hostname`, 'ada');
  expect(out.trim().split('\n').sort(), all).toEqual(hosts.sort());
}

/** It waits until the long jobs free the GPUs. */
function buildQueuedJob(stage: string): Submission {
  return {
    name: `queued-${stage}`,
    owner: 'cy@ad.example.org',
    kind: 'gpu',
    elements: 2,
    seconds: 0,
  };
}

/** Short jobs start and end while the command restarts the hosts. */
async function runBesideArray(host: string, command: string): Promise<void> {
  const array: Submission = {
    name: `short-${host}`,
    owner: 'bob',
    kind: 'plain',
    elements: 20,
    seconds: 15,
  };
  await jobs.submit(array);
  await run(host, `${command} --timeout 10m`);
  await jobs.waitUntilEnded([array]);
  expect(jobs.countStarts(array)).toBe(array.elements);
}

async function injectAndHeal(kind: 'power-cut' | 'new-address', name: string): Promise<void> {
  timeline.note(`${kind}@${name}`);
  await cluster.avoid(name);
  const heal = await faults[kind].inject(cluster.getHost(name), cluster);
  await waitFor(`${name} is down`, async () => {
    const { all } = await cluster.run('mesozoo host ls');
    return new RegExp(`^${name} +\\S+ +(away|down) `, 'm').test(all) ? [] : [all];
  });
  await heal();
  await cluster.waitUntilRecovered(name, true);
  cluster.useAgain(name);
}

async function run(host: string, script: string): Promise<string> {
  const output = await cluster.getHost(host).runOk(`exec 2>&1; ${script}`, 'root', TIMEOUT_MS);
  timeline.note(`root on ${host}: ${script}\n${output}`);
  return output;
}

const listRestartedJobs = () =>
  [...LONG_JOBS, ROLLED_BACK_JOB]
    .filter((job) => jobs.countStarts(job) !== 1)
    .map(({ name }) => name);

/** Returns the host and pid of each instance of the services. */
async function listInstances(): Promise<string[]> {
  const script = String.raw`pgrep -f '^\S*python3 (-m http\.server|/mnt/store)' | sed "s/^/$HOSTNAME:/"`;
  const outputs = await Promise.all(lab.hosts.map((host) => host.runOk(script)));
  const instances = outputs.flatMap((output) => output.split('\n')).filter(Boolean);
  expect(instances).toHaveLength(4);
  return instances;
}

/** Returns the distinct versions in a command's output, without their commits. */
const listReleases = (text = '') => [...new Set(text.match(/\d+\.\d+\.\d+(-dev)?(?=\+)/g))];
