/** Upgrades the real previous release, which an earlier upgrade has left on Node 24. */
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { releaseVersion } from '#runtime/process/version.ts';
import { ensureNode24 } from '../../support/node-24.ts';
import { buildEarlierRelease, PREVIOUS_RELEASE } from '../releases/build.ts';
import { openShell } from '../shell.ts';
import { packCheckout } from './release.ts';

test('an upgrade on Node 24 is refused before any restart, and its remedy works', async () => {
  const { installation } = await buildEarlierRelease(PREVIOUS_RELEASE);
  const [node24, next] = [await ensureNode24(), await packCheckout()];
  const { run, fail, directory, env } = await openShell();
  env.INSTALLATION = join(directory, 'old');
  const node = join(directory, 'old/node_modules/node/bin/node');
  const readProcesses = () => run('cat .mesozoo/processes.json');
  const readStatus = async () => JSON.parse(await run('mesozoo upgrade status --json'));
  // Without `.mesozoo`, a package that runs as root would keep its data in /var/lib.
  await run(`set -e; mkdir .mesozoo; cp -a ${installation} old; cp ${next} next.tgz
    cp --remove-destination ${node24} ${node}
    mesozoo up --detach --no-example --no-link --coords 1 --masters 1`);
  const before = await readProcesses();
  const refusal = `needs Node 26 or later, but ${node} is 24.`;

  expect(await fail('mesozoo upgrade next.tgz')).toContain(refusal);
  expect(readdirSync(join(directory, '.mesozoo/releases'))).toEqual([]);
  // A command on Node 26 stages the release, which the supervisor then need not unpack.
  const output = await fail(`INSTALLATION=${installation}; mesozoo upgrade next.tgz`);
  expect(output).toContain(refusal);
  expect(output).toContain('replace the file with the new Node or a link to it');
  expect(await readProcesses()).toBe(before);
  expect(await readStatus()).toMatchObject({ state: 'idle' });

  await run(`ln -sf ${process.execPath} ${node}; mesozoo upgrade next.tgz`);
  expect((await readStatus()).hosts[0].version).toContain(releaseVersion);
  expect(await run('mesozoo submit --cpus 0.1 -- echo upgraded')).toContain('upgraded');
}, 600_000);
