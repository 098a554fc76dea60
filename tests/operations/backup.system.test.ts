import { expect, test } from 'vitest';
import { openShell } from './shell.ts';

const PATIENT = { timeout: 120_000, interval: 1000 };

test('the backup guide runs as written, and the recovered cluster runs tasks', async () => {
  const { env, run, fail, runGuide } = await openShell();
  delete env.MESOZOO_ANONYMOUS;
  await runGuide('operations/backup.md');
  expect(await run('mesozoo submit --cpus 0.1 -- echo works')).toContain('works');
  for (const command of ['save bare.backup', 'schedule bare'])
    expect(await fail(`mesozoo backup ${command}`)).toContain('--secrets-kept-elsewhere');
  await run('test ! -e bare.backup && test ! -e bare');
  // A schedule that release 1.4 has accepted.
  await run(`mkdir bare && printf '{"directory":"%s","everySeconds":3600,"keep":3}' "$PWD/bare" \\
    >.mesozoo/backup.json`);
  const readStatus = () => run('mesozoo status');
  await expect.poll(readStatus, PATIENT).toContain('could not be restored');
  const verify = 'mesozoo backup verify bare/*.backup --secrets-file .mesozoo/secrets.json';
  await expect.poll(() => run(verify), PATIENT).toContain('is intact');
  await run('mesozoo backup schedule bare --secrets-kept-elsewhere');
  await expect.poll(readStatus, PATIENT).not.toContain('could not be restored');
  expect(await fail('mesozoo recover --yes')).toContain('already running');
}, 300_000);
