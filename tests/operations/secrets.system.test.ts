/** Named secrets on real hosts. tests/cluster/secrets.system.test.ts has failovers, and searches for leaks. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { getData } from './rotation/checks.ts';
import { openShell } from './shell.ts';

const UP = 'mesozoo up --detach --no-example --masters 1';

test('the guide runs as written', async () => {
  const { directory, run, runGuide } = await openShell();
  const guide = readFileSync(new URL('../../docs/guides/secrets.md', import.meta.url), 'utf8');
  writeFileSync(join(directory, 'web.yaml'), /^```yaml\n(.*?)^```$/ms.exec(guide)![1]!);
  await run(`${UP} --coords 1`);
  await runGuide('secrets.md');
}, 300_000);

test('secrets outlast a rotation, the one after a master has left, and a restore, and are in no bundle', async () => {
  const [first, second] = [await openShell(), await openShell()];
  const { run } = first;
  const set = (name: string) => run(`echo HIDDEN-${name} | mesozoo secret set ${name}`);
  const read = (names: readonly string[], options = '') => {
    const secrets = names.map((name) => `--secret ${name}=secret:${name}`).join(' ');
    const variables = names.map((name) => `$${name}`).join(' ');
    return run(`mesozoo submit --cpus 0.1 --no-cwd ${options} ${secrets} -- 'echo ${variables}'`);
  };
  await run(`${UP} --coords 1 --anonymous off`);
  await set('a');
  const invitation = await run('mesozoo host invite --json --master --address 127.0.0.1');
  const [, token] = /"token": "(.*?)"/.exec(invitation)!;
  await second.run(`mesozoo join ${token} --name second --no-link`);
  await run('mesozoo rotate');
  await set('b');
  expect(await read(['a', 'b'], '--on second')).toContain('HIDDEN-a HIDDEN-b');

  const before = getData(first).loadSecrets().system;
  await run('mesozoo leave second && mesozoo rotate --wait');
  expect(getData(first).loadSecrets().system).not.toBe(before);
  expect(await set('a')).toContain('has this value already');
  await set('c');
  await run('mesozoo debug bundle.tgz');
  const bundle = await run('tar -xzOf bundle.tgz');
  expect(bundle).toContain('"action":"secret.set"');
  expect(bundle).not.toContain('HIDDEN');

  await run('echo a long passphrase > passphrase');
  await run('mesozoo backup save backup --passphrase-file passphrase');
  await run('mesozoo down && mv .mesozoo broken');
  await run('mesozoo backup restore backup --passphrase-file passphrase --coords 1');
  await run(UP);
  expect(await read(['a', 'b', 'c'])).toContain('HIDDEN-a HIDDEN-b HIDDEN-c');
}, 600_000);
