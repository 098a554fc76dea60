/** Every later release must start from the files that record.sh has kept of each earlier one. */
import { globSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { releaseVersion } from '../../../runtime/process/version.ts';
import { openShell } from '../shell.ts';

const fixtures = globSync('*.tgz', { cwd: import.meta.dirname });

test('the latest minor release has a fixture', () => {
  const [major, minor] = releaseVersion.split('.');
  const isUnreleased = releaseVersion.endsWith('.0-dev');
  expect(fixtures).toContain(`${major}.${Number(minor) - Number(isUnreleased)}.0.tgz`);
});

test.each(fixtures)(
  'a cluster starts from %s with all of its state',
  async (fixture) => {
    const { run } = await openShell();
    await run(`tar xzf ${join(import.meta.dirname, fixture)}`);
    await run('mesozoo backup restore backup --passphrase-file passphrase --data restored');
    await run(
      'export MESOZOO_HISTORY_DAYS=3650; mesozoo up --detach --no-example --no-link --masters 1',
    );
    const expected = {
      'zk get /app/colour': 'blue',
      'zk create -s /app/item-': '/app/item-0000000002',
      'role ls': /batch +7/,
      'config get greeter/greeting': 'Hello',
      'cron ls': 'leap',
      'explain ended': 'finished',
      'release held && mesozoo wait held': 'finished',
      'user password ada': await run('cat password'),
      "submit --cpus 0.1 --volume notes -- sh -c 'cat $MESOZOO_VOLUME_NOTES/note'": 'kept',
    };
    for (const [command, output] of Object.entries(expected))
      expect(await run(`mesozoo ${command}`), command).toMatch(output);
    await expect
      .poll(() => run('mesozoo service ls'), { timeout: 120_000, interval: 1000 })
      .toMatch(/idle.* 1\/1/);
  },
  300_000,
);
