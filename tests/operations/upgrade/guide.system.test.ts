import { join } from 'node:path';
import { expect, test } from 'vitest';
import { openShell } from '../shell.ts';
import { buildRelease } from './release.ts';

test('the upgrade guide runs as written, while a task keeps running', async () => {
  const { run, fail, runGuide, directory } = await openShell();
  await buildRelease(join(directory, 'mesozoo-next.tgz'), '99.0.0');
  await run('mesozoo up --detach --no-example --coords 1 --masters 1');
  const script = `echo started >> ${directory}/starts; until [ -e ${directory}/gate ]; do sleep 1; done`;
  await run(`mesozoo submit -d --cpus 0.1 --name long -- '${script}'`);
  await expect
    .poll(() => run('mesozoo upgrade status --json'), { timeout: 60_000 })
    .toContain('"version":');

  await runGuide('upgrading.md', 'Upgrade');
  expect(await run('mesozoo status')).toContain('99.0.0');
  await runGuide('upgrading.md', 'Roll back');
  expect(await run('mesozoo status')).not.toContain('99.0.0');
  await run('mesozoo upgrade mesozoo-next.tgz');
  await run('mkdir .mesozoo/releases/$(pwd | sha256sum | cut -c-64)');
  await runGuide('upgrading.md', 'Finalize');
  expect(await run('ls .mesozoo/releases | grep -vc current')).toBe('1\n');
  expect(await fail('mesozoo upgrade rollback')).toContain('no upgrade is in progress');

  expect(await run('touch gate && mesozoo wait long > /dev/null && cat starts')).toBe('started\n');
  await run('mesozoo down && rm .mesozoo/releases/current');
  expect(await run('mesozoo up --detach 2>&1 || echo status $?')).toMatch(
    /has the cluster version 99.0.0.*status 65/s,
  );
}, 600_000);
