/** Runs docs/integrations/kubernetes.md on a cluster of `mesozoo up`. Only the ports and the home differ. */
import { afterEach, expect, test, vi } from 'vitest';
import { listGuideSteps } from '../../guide-steps.ts';
import { useLatestNats } from '../../hosts/latest-nats.ts';
import { isLong } from '../../long-form.ts';
import { openShell } from '../../operations/shell.ts';
import { findBlock, guide, openControlPlane } from './control-plane.ts';
import { killPrograms, Program } from './programs.ts';

await useLatestNats();

vi.setConfig({ testTimeout: 600_000 });
afterEach(killPrograms);

test('the commands print what the guide shows, also after a rotation of the passwords', async () => {
  const { run, directory, env } = await openShell();
  await run('mesozoo up --detach --no-example --no-link --anonymous off --agents 1 --masters 1');
  const plane = await openControlPlane(directory);
  const adapter = new Program(['sh', '-ec', findBlock('npm start')], { ...env, HOME: directory });
  await adapter.waitUntil((output) => output.includes('Serving /kubernetes at revision 1'));
  await plane.startApiServer(0);
  plane.startControllerManager();
  for (const { command, pattern } of listGuideSteps(guide))
    expect(await plane.run(command), command).toMatch(pattern);
  await run('mesozoo rotate');
  const create = () => plane.run('kubectl create configmap later -o name');
  await expect.poll(create, { timeout: 120_000, interval: 500 }).toBe('configmap/later\n');
});

if (isLong)
  test('an adapter logs in over TLS with the variables of "mesozoo whoami --env"', async () => {
    const [head, worker] = [await openShell(), await openShell()];
    await head.run('mesozoo up --detach --no-example --no-link --coords 1 --agents 1 --masters 1');
    const invitation = await head.run('mesozoo host invite --json --address 127.0.0.1 2>/dev/null');
    await worker.run(`mesozoo join ${JSON.parse(invitation).token} --name worker --no-link`);
    const variables = await head.run('mesozoo whoami --env 2>/dev/null');
    expect(variables).toMatch(/tls:.*MESOZOO_CA/s);
    const script = `${variables}\n${findBlock('npm start')}`;
    const adapter = new Program(['sh', '-ec', script], { ...worker.env, HOME: worker.directory });
    await adapter.waitUntil((output) => output.includes('Serving'));
  });
