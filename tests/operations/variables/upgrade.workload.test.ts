/** The variables that the real previous release has stored in the clear. */
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { buildEarlierRelease } from '../releases/build.ts';
import { openShell } from '../shell.ts';
import { CANARY, CHECK, findFilesWith } from './canary.ts';

const UP =
  'MESOZOO_ENDED_TASKS_IN_TREE=0 mesozoo up --detach --no-example --no-link --masters 1 --coords 1';
const PATIENT = { timeout: 120_000, interval: 2000 };

test('release 1.4 can read variables until the finalization encrypts them', async () => {
  const { run, directory } = await openShell();
  const { installation } = await buildEarlierRelease('1.4.0');
  const runPrevious = (script: string) => run(`set -e; INSTALLATION=${installation}; ${script}`);
  const options = `--cpus 0.1 -e WORD=${CANARY}`;
  const submit = (name: string, more = '') =>
    `mesozoo submit ${more} --name ${name} ${options} -- '${CHECK}'`;
  // Without `.mesozoo`, a package that runs as root would keep its data in /var/lib.
  await run('mkdir .mesozoo');
  await runPrevious(`${UP}
    ${submit('archived')}
    ${submit('old', '-d --hold')}
    mesozoo cron add @yearly --name yearly ${options} -- '${CHECK}'
    mesozoo down`);
  await run(`set -e; ${UP}; ${submit('new', '-d --hold')}; mesozoo down`);
  await runPrevious(`${UP}; mesozoo release new; mesozoo wait new; mesozoo down`);

  await run(`${UP} && mesozoo submit -d --name running ${options} -- sleep 1000`);
  const findInCluster = () => findFilesWith(join(directory, '.mesozoo'), CANARY);
  await expect.poll(() => findInCluster().join(), PATIENT).toMatch(/(?=.*history)(?=.*journal)/);
  const findInBackup = async () => {
    await run('rm -rf out; mkdir out; mesozoo backup save out/file --secrets-kept-elsewhere');
    return findFilesWith(join(directory, 'out'), CANARY);
  };
  expect(await findInBackup()).toEqual(['file']);
  await run('mesozoo upgrade finalize');
  await expect.poll(findInBackup, PATIENT).toEqual([]);
  // A coord's log is never rewritten.
  const findOutsideCoords = () => findInCluster().filter((path) => !path.startsWith('coord-'));
  await expect.poll(findOutsideCoords, PATIENT).toEqual([]);

  await run(`set -e; mesozoo down; ${UP}
    mesozoo release old; mesozoo retry archived; mesozoo cron run yearly
    mesozoo wait old archived yearly`);
}, 900_000);
