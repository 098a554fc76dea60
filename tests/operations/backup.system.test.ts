import { expect, test } from 'vitest';
import { openShell } from './shell.ts';

test('the backup guide runs as written, and the recovered cluster runs tasks', async () => {
  const { env, run, fail, runGuide } = await openShell();
  delete env.MESOZOO_ANONYMOUS;
  await runGuide('backup.md');
  expect(await run('mesozoo submit --cpus 0.1 -- echo works')).toContain('works');
  expect(await fail('mesozoo recover --yes')).toContain('already running');
}, 300_000);
