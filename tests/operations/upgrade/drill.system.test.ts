/** Upgrades the real previous release to this checkout under load, with the guide's commands. */

import { copyFileSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { releaseVersion } from '#runtime/process/version.ts';
import { DataDirectory } from '#supervisor/config/data-directory.ts';
import { findLocalCluster } from '#supervisor/coords/local.ts';
import { buildEarlierRelease, PREVIOUS_RELEASE } from '../releases/build.ts';
import { openShell } from '../shell.ts';
import { type Shell, startLoad } from './load.ts';
import { packCheckout } from './release.ts';
import { startSeries } from './series.ts';
import { AGENTS, StatefulService, UnchangedServices, writeApplication } from './services.ts';

const GUIDE = 'operations/upgrades.md';
const PATIENT = { timeout: 120_000, interval: 500 };
/** The command of this checkout. */
const NEXT = 'INSTALLATION= mesozoo';
const toClusterVersion = (release: string) => release.split('.', 2).join('.');

/**
 * Submits a task, a gang, an array and three tasks that compete for two slots, which all block.
 * Resolves with a function that lets them end, and checks that each has run exactly once.
 */
async function submitBlockingTasks({ run, directory }: Shell, batch: string) {
  const submit = (name: string, options = '', suffix = '') =>
    `mesozoo submit -d --cpus 0.01 --mem 32 --name ${batch}-${name} ${options} -- ` +
    `'echo ${name}${suffix} >> ${batch}.starts; until [ -e ${batch}.gate ]; do sleep 1; done'`;
  await run(
    [
      `touch ${batch}.starts`,
      submit('single'),
      submit('gang', '--nodes 2', '$MESOZOO_RANK'),
      submit('array', '--array 1-4%2', '$MESOZOO_INDEX'),
      ...[1, 2, 3].map((number) => submit(`slot${number}`, `--resource ${batch}=1`)),
    ].join(' && '),
  );
  const listStarts = () =>
    readFileSync(join(directory, `${batch}.starts`), 'utf8')
      .split('\n')
      .filter(Boolean)
      .sort();
  const running = ['array1', 'array2', 'gang0', 'gang1', 'single', 'slot1', 'slot2'];
  await expect.poll(listStarts, PATIENT).toEqual(running);
  return async () => {
    expect(listStarts()).toEqual(running);
    await run(`touch ${batch}.gate && mesozoo wait --timeout 120 '${batch}-*'`);
    expect(listStarts()).toEqual([...running, 'array3', 'array4', 'slot3'].sort());
  };
}

test('the previous release is upgraded, rolled back, upgraded and finalized, and loses nothing', async () => {
  const [{ installation }, next] = await Promise.all([
    buildEarlierRelease(PREVIOUS_RELEASE),
    packCheckout(),
  ]);
  const shell = await openShell();
  const { run, fail, runGuide, directory, env } = shell;
  // As for a user, the command on the PATH stays the previous one. Its login must work throughout.
  env.INSTALLATION = installation;
  env.MESOZOO_ANONYMOUS = 'off';
  env.UPGRADE_TIMEOUT = '10m';
  copyFileSync(next, join(directory, 'mesozoo-next.tgz'));
  const listReleases = async () => [
    ...new Set((await run('mesozoo status')).match(/(?<= )\d+\.\d+\.\d+(-dev)?(?=\+|$)/gm)),
  ];
  const readClusterVersion = async () =>
    JSON.parse(await run('mesozoo status --json 2>/dev/null')).state.clusterVersion;

  // Without `.mesozoo`, a package that runs as root would keep its data in /var/lib.
  await run('mkdir .mesozoo');
  await run(
    `mesozoo up --detach --no-example --no-link --agents ${AGENTS} --resources "before:1;during:1;series:1"`,
  );
  const data = new DataDirectory(join(directory, '.mesozoo'));
  const clientPorts = [1, 2, 3].map(findLocalCluster(data)!.clientPort);
  const checkLoad = await startLoad(shell, clientPorts);
  const finishEarlierTasks = await submitBlockingTasks(shell, 'before');
  const db = new StatefulService(shell);
  await db.deploy('before', 8);
  const unchanged = new UnchangedServices(shell);
  await unchanged.deploy('before', 'mesozoo');
  expect(await listReleases()).toEqual([PREVIOUS_RELEASE]);

  const finishEarlierSeries = await startSeries(shell, 'before');
  await runGuide(GUIDE, 'Upgrade');
  await finishEarlierSeries();
  expect(data.read('settings.json')).toMatchObject({
    agents: AGENTS,
    'port-offset': shell.portOffset,
  });
  expect(await listReleases()).toEqual([releaseVersion]);
  expect(await readClusterVersion()).toBe(toClusterVersion(PREVIOUS_RELEASE));
  for (const command of ['mesozoo', NEXT])
    for (const name of ['web', 'db'])
      expect(await run(`${command} service plan ${name}.json --json`)).toMatch(/"action": ?"none"/);
  await db.check(8);
  writeApplication(shell);
  await run(`${NEXT} service apply app.json`);
  await unchanged.check(NEXT);
  // The previous release must take over what the new one has written and started.
  await db.deploy('during', 16, NEXT);
  await unchanged.deploy('during', NEXT);
  const finishLaterTasks = await submitBlockingTasks(shell, 'during');

  const finishLaterSeries = await startSeries(shell, 'during');
  await runGuide(GUIDE, 'Roll back');
  await finishLaterSeries();
  expect(await listReleases()).toEqual([PREVIOUS_RELEASE]);
  await finishLaterTasks();
  await db.check(16);
  await db.deploy('rolled-back', 16);
  await unchanged.check('mesozoo');
  // The new release first sees these files after finalizing.
  await unchanged.deploy('later', 'mesozoo');

  await run('mesozoo upgrade mesozoo-next.tgz');
  await run('mkdir .mesozoo/releases/$(pwd | sha256sum | cut -c-64)');
  await runGuide(GUIDE, 'Finalize');
  await expect.poll(readClusterVersion, PATIENT).toBe(toClusterVersion(releaseVersion));
  await unchanged.check(NEXT);
  expect(await run('ls .mesozoo/releases | grep -vc current')).toBe('1\n');
  expect(await fail('mesozoo upgrade rollback')).toContain('no upgrade is in progress');
  await finishEarlierTasks();
  await checkLoad();
  await db.check(16);

  await run(`${NEXT} service apply app.json`);
  expect(await run('cat migrated')).toMatch(/^\d+\n$/);
  await unchanged.check('mesozoo');

  await run('mesozoo down && rm .mesozoo/releases/current');
  expect(await run('mesozoo up --detach || echo status $?')).toMatch(
    new RegExp(
      `has the cluster version .* but this is mesozoo ${PREVIOUS_RELEASE}.*status 65`,
      's',
    ),
  );
}, 2_400_000);
