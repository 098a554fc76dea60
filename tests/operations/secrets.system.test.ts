/** Named secrets on real hosts. tests/cluster/secrets.system.test.ts has failovers, and searches for leaks. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { useLatestNats } from '../hosts/latest-nats.ts';
import { getData } from './rotation/checks.ts';
import { openShell } from './shell.ts';

await useLatestNats();

const UP = 'mesozoo up --detach --no-example --masters 1';

test('the guide runs as written', async () => {
  const { directory, run, runGuide } = await openShell();
  const guide = readFileSync(new URL('../../docs/services/secrets.md', import.meta.url), 'utf8');
  writeFileSync(join(directory, 'web.yaml'), /^```yaml\n(.*?)^```$/ms.exec(guide)![1]!);
  await run(`${UP} --coords 1`);
  await runGuide('services/secrets.md');
}, 300_000);

/** Starts a cluster with the secret `a`. The value of each secret is `HIDDEN-` and its name. */
async function startHost() {
  const host = await openShell();
  const set = (name: string) => host.run(`echo HIDDEN-${name} | mesozoo secret set ${name}`);
  const read = (options = '') =>
    host.run(
      `mesozoo submit --cpus 0.1 --no-cwd ${options} --secret A=secret:a --secret B=secret:b -- 'echo $A $B'`,
    );
  await host.run(`${UP} --coords 1 --anonymous off`);
  await set('a');
  return { ...host, set, read };
}

test('secrets outlast a rotation and a restore, and are in no bundle', async () => {
  const { run, set, read } = await startHost();
  await run('mesozoo rotate');
  await set('b');
  const bundle = await run('mesozoo debug bundle.tgz && tar -xzOf bundle.tgz');
  expect(bundle).toContain('"action":"secret.set"');
  expect(bundle).not.toContain('HIDDEN');

  await run('echo a long passphrase > passphrase');
  await run('mesozoo backup save backup --passphrase-file passphrase');
  await run('mesozoo down && mv .mesozoo broken');
  await run('mesozoo backup restore backup --passphrase-file passphrase --coords 1');
  await run(UP);
  expect(await read()).toContain('HIDDEN-a HIDDEN-b');
}, 600_000);

test('secrets reach a joined host, and outlast the rotation after its master has left', async () => {
  const [first, second] = [await startHost(), await openShell()];
  const { run, set, read } = first;
  const invitation = await run('mesozoo host invite --json --master --address 127.0.0.1');
  const [, token] = /"token": "(.*?)"/.exec(invitation)!;
  await second.run(`mesozoo join ${token} --name second --no-link`);
  await set('b');
  expect(await read('--on second')).toContain('HIDDEN-a HIDDEN-b');

  const before = getData(first).loadSecrets().system;
  await run('mesozoo leave second && mesozoo rotate --wait');
  expect(getData(first).loadSecrets().system).not.toBe(before);
  expect(await read()).toContain('HIDDEN-a HIDDEN-b');
  expect(await set('a')).toContain('has this value already');
}, 600_000);
