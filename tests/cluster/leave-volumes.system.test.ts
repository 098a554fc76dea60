/**
 * A host with a user's database leaves, and an operator restores the volume by running what the
 * commands print. Each host is a data directory and a port offset on loopback.
 */

import { exec } from 'node:child_process';
import { chmodSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir, userInfo } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { DataDirectory } from '#supervisor/config/data-directory.ts';
import { useLatestNats } from '../hosts/latest-nats.ts';
import { reservePortOffset } from '../support/nats-server.ts';

await useLatestNats();

const entry = join(import.meta.dirname, '../../cli/launcher/mesozoo.mjs');
const directory = mkdtempSync(join(tmpdir(), 'mesozoo-leave-'));
chmodSync(directory, 0o755);
const account = process.getuid!() === 0 ? 'nobody' : userInfo().username;
const WAIT = { timeout: 60_000, interval: 500 };
let operatorUrl = '';

function run(script: string, url = operatorUrl): Promise<{ code: number; all: string }> {
  const env = { ...process.env, XDG_CONFIG_HOME: directory, MESOZOO_NATS: url };
  const prelude = `mesozoo() { "${process.execPath}" "${entry}" "$@"; }; exec </dev/null`;
  return new Promise((resolve) =>
    exec(`${prelude}; ${script}`, { env, cwd: directory }, (error, out, stderr) =>
      resolve({ code: Number(error?.code ?? 0), all: out + stderr }),
    ),
  );
}

async function runOk(script: string, url?: string): Promise<string> {
  const { code, all } = await run(script, url);
  expect(code, all).toBe(0);
  return all.trim();
}

afterAll(async () => {
  for (const name of ['store', 'head']) await run(`mesozoo down --data ${name}`, '');
  rmSync(directory, { recursive: true, force: true });
}, 120_000);

test('a host waits for its volume, stays at a cancellation, and leaves if the data is given up', async () => {
  const reserve = () => reservePortOffset(5, [4222, 5050, 5150, 5250]);
  const [headOffset, storeOffset] = [await reserve(), await reserve()];
  const up = `mesozoo up --detach --no-example --no-link --data head --port-offset ${headOffset} --coords 1 --masters 1 --agents 1`;
  await runOk(up, '');
  const toUrl = (login: string) => `nats://${login}@127.0.0.1:${4222 + headOffset}`;
  operatorUrl = toUrl(`client:${new DataDirectory(join(directory, 'head')).loadSecrets().client}`);
  const { token } = JSON.parse(
    await runOk('mesozoo host invite --json --address 127.0.0.1 2>/dev/null'),
  );
  await runOk(
    `mesozoo join ${token} --name store --no-link --data store --port-offset ${storeOffset}`,
    '',
  );

  await runOk(`mesozoo user add ci --account ${account} && mesozoo agent drain agent-1`);
  const { password } = JSON.parse(await runOk('mesozoo user password ci --json'));
  const db = {
    command: 'touch data/rows && echo "has $(cat data/rows)" && exec sleep 600',
    resources: { cpus: 0.1, mem: 64 },
    volumes: [{ name: 'data', sizeMiB: 8 }],
  };
  writeFileSync(join(directory, 'shop.json'), JSON.stringify({ name: 'shop', services: { db } }));
  await runOk('mesozoo service apply shop.json', toUrl(`ci:${password}`));
  await runOk('mesozoo agent undrain agent-1');

  // The host asks for itself, and waits although nothing runs on it.
  await runOk('mesozoo service stop shop-db');
  const waiting = run('mesozoo leave --now --data store', '');
  const readStatus = async () => (await run('mesozoo status')).all;
  await expect.poll(readStatus, WAIT).toContain('host store cannot leave');
  // The leave outlasts the masters and the supervisor, and the database can start meanwhile.
  await runOk(`mesozoo down --data head && ${up}`, '');
  await runOk('mesozoo service restart shop-db');
  expect(await runOk('mesozoo host ls')).toContain('waiting for the volume shop-db-data-0@ci');
  await runOk('mesozoo leave store --cancel');
  const { code, all } = await waiting;
  expect(all).toMatch(
    /volume move shop-db-data-0@ci --to .*volume rm shop-db-data-0@ci.*cancelled/s,
  );
  expect(code).not.toBe(0);

  expect((await run('mesozoo agent gone store')).all).toContain('--lose-volumes');
  await runOk('mesozoo leave store --lose-volumes');
  const advice = (await readStatus()).matchAll(/"(mesozoo volume [^"]+)"/g);
  const [create, fill, accept] = Array.from(advice, ([, command]) => command!);
  await runOk(create!);
  await runOk('echo damaged > BACKUP.tar');
  expect((await run(fill!)).code).not.toBe(0);
  expect((await run(accept!)).all).toContain('is empty');
  await runOk(
    'mkdir -m 755 old && echo orders > old/rows && chmod 600 old/rows && tar -C old -cf BACKUP.tar .',
  );
  await runOk(`${fill} && ${accept}`);
  await expect
    .poll(async () => (await run('mesozoo service logs shop-db')).all, WAIT)
    .toContain('has orders');
  expect(await runOk('stat -c %a head/agent-1/volumes/shop_db_*')).toBe('700');
}, 300_000);
