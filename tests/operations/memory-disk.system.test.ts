import { mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { expect, onTestFinished, test } from 'vitest';
import { useLatestNats } from '../hosts/latest-nats.ts';
import { openShell } from './shell.ts';

await useLatestNats();

const UP = 'mesozoo up --detach --no-example --coords 1 --masters 1 --agents 0';

test('a host is created in memory only with --data, and then starts without it', async () => {
  const memory = mkdtempSync('/dev/shm/mesozoo-');
  onTestFinished(() => rmSync(memory, { recursive: true }));
  const { run, fail } = await openShell();
  await run(`${UP} && mesozoo backup save file --secrets-kept-elsewhere`);
  const invitation = await run('mesozoo host invite --address 127.0.0.1');
  await run('mesozoo down && mesozoo zk export export');
  await run(`mv .mesozoo disk && ln -s ${memory} .mesozoo`);
  for (const command of [
    UP,
    `mesozoo join ${/mz1\.[^\s']+/.exec(invitation)![0]}`,
    'mesozoo backup restore file --secrets-file disk/secrets.json',
    'mesozoo zk import export',
  ])
    expect(await fail(command)).toMatch(/\.mesozoo is in memory.*--data DIR/);
  expect(readdirSync(memory)).toEqual([]);
  await run(`${UP} --data .mesozoo && mesozoo down && ${UP}`);
}, 300_000);
