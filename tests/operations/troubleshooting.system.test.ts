import { join } from 'node:path';
import { expect, test } from 'vitest';
import { DataDirectory } from '#supervisor/config/data-directory.ts';
import { openShell } from './shell.ts';

test('the troubleshooting guide runs as written, and no bundle has a secret', async () => {
  const { directory, portOffset, env, run, fail, runGuide } = await openShell();
  delete env.MESOZOO_ANONYMOUS;
  await runGuide('operations/troubleshooting.md');
  await run('mesozoo log-level debug');
  const { password } = JSON.parse(await run('mesozoo user add ada --json'));
  const task = `TOKEN=HIDDEN-secret PLAIN=HIDDEN-variable mesozoo submit --cpus 0.1 --secret TOKEN -- 'echo $TOKEN $PLAIN HIDDEN-argument'`;
  expect(await run(task)).toContain('HIDDEN-secret HIDDEN-variable');
  await run('mesozoo debug up.tgz');
  await run('mesozoo down');
  expect(await fail(`mesozoo doctor --port-offset ${portOffset}`)).toMatch(
    /✗ processes +nothing is running/,
  );
  expect(await run(`mesozoo debug down.tgz --port-offset ${portOffset}`)).toContain(
    'left out status.json',
  );

  const secrets = Object.values(new DataDirectory(join(directory, '.mesozoo')).loadSecrets());
  for (const bundle of ['up.tgz', 'down.tgz']) {
    const content = await run(`tar -xzOf ${bundle}`);
    expect(content).toContain('"action":"user.add"');
    for (const secret of [...secrets, password, 'HIDDEN']) {
      expect(secret).toMatch(/^\S{6,}$/);
      expect(content).not.toContain(secret);
    }
  }
}, 300_000);
