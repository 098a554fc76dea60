/**
 * Follows "Older releases" of docs/operations/upgrades.md on three hosts that a real earlier release has
 * installed, and restores their backup on a fourth. The contents and checks are those of the
 * recordings in tests/operations/releases.
 */
import { mkdtempSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, type TestContext, test, vi } from 'vitest';
import {
  buildEarlierRelease,
  EARLIER_RELEASES,
  type EarlierRelease,
} from '#tests/operations/releases/build.ts';
import { listBusyTasks, startBusyTasks } from '#tests/operations/releases/busy-tasks.ts';
import { checkCluster } from '#tests/operations/releases/checks.ts';
import {
  createContents,
  isSince,
  type Run,
  waitForServices,
} from '#tests/operations/releases/contents.ts';
import { takeListing } from '#tests/operations/releases/listing.ts';
import { packCheckout } from '#tests/operations/upgrade/release.ts';
import type { LabHost } from '../host.ts';
import { Lab } from '../lab.ts';
import { installOnce } from '../packages.ts';
import { quote, runOk } from '../shell.ts';

type End = 'stopped' | 'killed';

const PATIENT = { timeout: 300_000, interval: 2000 };
const BACKUP = '/mnt/backup --passphrase-file /mnt/passphrase';

const prefix = await installOnce(await packCheckout());

const runOn =
  (host: LabHost): Run =>
  (script) =>
    host.runOk(`set -e\n${script}`);

/** Defines a test for each earlier release, whose hosts have ended in this way. */
export function testReleases(end: End): void {
  test.for(EARLIER_RELEASES)(
    `%s: three ${end} hosts open whole, and so does their backup`,
    { timeout: 1_800_000 },
    (release, context) => openRelease(release, end, context),
  );
}

async function openRelease(
  release: EarlierRelease,
  end: End,
  { onTestFinished }: TestContext,
): Promise<void> {
  const { packageFile } = await buildEarlierRelease(release);
  const lab = await Lab.open({ packageFile, cpusPerHost: 4 });
  onTestFinished(async ({ task }) => {
    if (task.result?.state === 'fail') {
      const directory = mkdtempSync(join(tmpdir(), 'mesozoo-releases-'));
      await lab.saveLogs(directory);
      console.error(`the hosts' logs are in ${directory}`);
    }
    await lab.close();
  }, PATIENT.timeout);

  const hosts = await startThreeHosts(lab, release);
  const run = runOn(hosts[0]!);
  const contents = [{ release, clusterVersion: release, hasLogins: true }];
  await createContents(run, contents[0]!);
  await waitForServices(run);
  const saved = { contents, listing: await takeListing(run, contents) };
  await run(`echo only for this test >/mnt/passphrase; mesozoo backup save ${BACKUP}`);

  if (end === 'killed') await startBusyTasks(hosts.map(runOn), hosts.length);
  const busy = end === 'killed' && { busyTasks: await listBusyTasks(run) };
  if (end === 'stopped') for (const host of hosts) await host.runOk('mesozoo down');
  await Promise.all(hosts.map((host) => host.cutPower()));

  const openedAtMs = Date.now();
  for (const host of hosts) await install(host);
  // The units are still those that the earlier release has written.
  for (const host of hosts) await host.boot();
  await waitForAgents(run, hosts.length);
  await checkCluster({ run, openedAtMs, isRestored: false }, { ...saved, ...busy });
  await vi.waitFor(() => run('mesozoo status'), PATIENT);
  await Promise.all(hosts.map((host) => host.cutPower()));

  const spare = runOn(await lab.addHost('spare', { prefix }));
  await spare(`mesozoo backup restore ${BACKUP}; mesozoo up --at-boot --no-example`);
  await checkCluster({ run: spare, openedAtMs, isRestored: true }, saved);
}

/** Each host has a coord, a master, and a setting that `agent ls` shows. */
async function startThreeHosts(lab: Lab, release: EarlierRelease): Promise<LabHost[]> {
  const head = await lab.startCluster('--attributes rack:head');
  const invite = `mesozoo ${isSince('1.1.0', release) ? 'host invite' : 'invite'}`;
  const hosts = [head];
  for (const name of ['n1', 'n2']) {
    const host = await lab.addInstalledHost(name);
    const { token } = JSON.parse(await head.runOk(`${invite} --coord --master --json`));
    await host.runOk(`mesozoo join ${token} --at-boot --attributes rack:${name}`);
    hosts.push(host);
  }
  await waitForAgents(runOn(head), hosts.length);
  await vi.waitFor(() => head.runOk('mesozoo status'), PATIENT);
  return hosts;
}

function waitForAgents(run: Run, count: number): Promise<void> {
  return vi.waitFor(async () => {
    const agents: { state: string }[] = JSON.parse(await run('mesozoo agent ls --json'));
    expect(agents.map(({ state }) => state)).toEqual(Array(count).fill('active'));
  }, PATIENT);
}

/** Leaves what `npm install -g` would, on a host that is off. */
async function install(host: LabHost): Promise<void> {
  const target = host.path('/usr/local');
  await runOk(`rm -r ${target}/lib/node_modules/mesozoo
    cp -a --remove-destination ${quote(prefix)}/{bin,lib} ${target}`);
}
