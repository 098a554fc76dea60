/** The variables that the real release 1.4 has stored in the clear. */
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { buildEarlierRelease } from '../releases/build.ts';
import { openShell } from '../shell.ts';
import { CANARY, CHECK, findFilesWith } from './canary.ts';

const UP =
  'MESOZOO_ENDED_TASKS_IN_TREE=0 mesozoo up --detach --no-example --no-link --masters 1 --coords 1';
const PATIENT = { timeout: 120_000, interval: 2000 };

test('the variables that release 1.4 has stored are encrypted after the first start', async () => {
  const { run, directory } = await openShell();
  const { installation } = await buildEarlierRelease('1.4.0');
  const options = `--cpus 0.1 -e WORD=${CANARY}`;
  const submit = (name: string, more = '') =>
    `mesozoo submit ${more} --name ${name} ${options} -- '${CHECK}'`;
  // Without `.mesozoo`, a package that runs as root would keep its data in /var/lib.
  await run('mkdir .mesozoo');
  await run(`set -e; INSTALLATION=${installation}; ${UP}
    ${submit('archived')}
    ${submit('old', '-d --hold')}
    mesozoo cron add @yearly --name yearly ${options} -- '${CHECK}'
    mesozoo submit -d --name running ${options} -- sleep 1000`);
  const findInCluster = () => findFilesWith(join(directory, '.mesozoo'), CANARY);
  await expect.poll(() => findInCluster().join(), PATIENT).toMatch(/(?=.*history)(?=.*journal)/);
  await run(`set -e; INSTALLATION=${installation}; mesozoo down`);

  await run(UP);
  const findInBackup = async () => {
    await run('rm -rf out; mkdir out; mesozoo backup save out/file --secrets-kept-elsewhere');
    return findFilesWith(join(directory, 'out'), CANARY);
  };
  await expect.poll(findInBackup, PATIENT).toEqual([]);
  // This deletes the migration's copy.
  await run('mesozoo upgrade finalize');
  // A coord's log is never rewritten.
  const findOutsideCoords = () => findInCluster().filter((path) => !path.startsWith('coord-'));
  await expect.poll(findOutsideCoords, PATIENT).toEqual([]);

  await run(`set -e; mesozoo down; ${UP}
    mesozoo release old; mesozoo retry archived; mesozoo cron run yearly
    mesozoo wait old archived yearly`);
}, 900_000);
