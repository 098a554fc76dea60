/** Follows the guide from a real release that is older than the previous one, and back. */
import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { buildEarlierRelease } from '../releases/build.ts';
import { openShell } from '../shell.ts';
import { packCheckout } from './release.ts';

const UP = 'mesozoo up --detach --no-example --no-link --coords 1 --masters 1';
const guide = readFileSync(
  join(import.meta.dirname, '../../../docs/operations/upgrades.md'),
  'utf8',
);
const [install, goBack] = Array.from(
  guide.split('## Older releases')[1]!.matchAll(/```sh\n(.*?)```/gs),
  ([, script]) => script!,
) as [string, string];

test('the copy leads back to release 1.2, until the upgrade is finalized', async () => {
  const [{ installation }, next] = await Promise.all([
    buildEarlierRelease('1.2.0'),
    packCheckout(),
  ]);
  const { run, directory, env } = await openShell();
  const listCopies = () => globSync(join(directory, '.mesozoo/before-migration-*'));
  const old = 'set -e; INSTALLATION=$PWD/lib/mesozoo.old';
  env.INSTALLATION = join(directory, 'lib/mesozoo');
  // Without `.mesozoo`, a package that runs as root would keep its data in /var/lib.
  await run(`set -e; mkdir .mesozoo lib; cp -a ${installation} lib/mesozoo
    touch lib/mesozoo/.digest; cp ${next} lib/mesozoo-next.tgz
    ${UP}
    mesozoo zk create /colour blue
    mesozoo submit -d --hold --name held --cpus 0.1 -e WORD=kept -- 'echo $WORD'
    mesozoo down`);

  await run(`set -e; ${install.replace('/usr/local/lib', 'lib')}`);
  const output = await run(UP);
  expect(listCopies()).toHaveLength(1);
  expect(output).toContain(listCopies()[0]);
  expect(await run('mesozoo zk get /colour')).toContain('blue');
  await run('mesozoo zk set /colour red && mesozoo down');

  await run(`set -e; cd .mesozoo; ${goBack.replaceAll('TIME', '*')}`);
  await run(`${old}; ${UP}`);
  expect(await run(`${old}; mesozoo zk get /colour`)).toContain('blue');

  // The command of the new release stops the old one.
  await run(`mesozoo down && ${UP} && mesozoo release held && mesozoo wait held`);
  expect(await run('mesozoo logs held')).toContain('kept');
  expect(listCopies()).toHaveLength(1);
  await run('mesozoo upgrade finalize');
  expect(listCopies()).toEqual([]);
}, 1_800_000);
