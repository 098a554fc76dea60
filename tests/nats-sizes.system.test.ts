/** Runs a cluster on a current nats-server whose limits are not those of infra/nats.conf. */
import { spawn } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { connect } from 'nats';
import { expect, onTestFinished, test } from 'vitest';
import { decode, pack } from '#protocol/core/codec.ts';
import { longMasterSessionEnv } from './cluster/harness.ts';
import { latestNats } from './hosts/latest-nats.ts';
import { openShell } from './operations/shell.ts';
import { isListening, reservePort } from './support/nats-server.ts';

const PATIENT = { timeout: 120_000, interval: 200 };
const UP = 'mesozoo up --detach --no-example --no-link --nats $MESOZOO_NATS';
const MASTER = `"${process.execPath}" "${join(import.meta.dirname, '../actors/master/main.ts')}"`;

async function openShellWithNats(settings: string) {
  const port = await reservePort();
  // Registered first, so that it runs after the shell has stopped its cluster.
  onTestFinished(() => void server.kill('SIGKILL'));
  const shell = await openShell();
  const config = join(shell.directory, 'nats.conf');
  writeFileSync(config, `listen: "127.0.0.1:${port}"\n${settings}\n`);
  const server = spawn(latestNats.path, ['-c', config], { stdio: 'ignore' });
  await expect.poll(() => isListening(port), PATIENT).toBe(true);
  Object.assign(shell.env, longMasterSessionEnv, {
    MESOZOO_NATS: `nats://127.0.0.1:${port}`,
    MESOZOO_MASTER_SECRET: 's_master',
  });
  return shell;
}

test('with the default max_payload, every request is answered and the leader stays', async () => {
  const { run, env } = await openShellWithNats('');
  await run(`${UP} --coords 3 --masters 2`);
  const nats = await connect({ servers: env.MESOZOO_NATS! });
  onTestFinished(() => nats.close());
  const ask = async (name: string, request: object) =>
    decode((await nats.request(`mz.${name}`, pack(request), PATIENT)).data).value;
  const { leader } = await ask('cluster.state', {});

  const task = { name: 'large', command: 'true', env: { A: '€'.repeat(10_000) }, held: true };
  const burst = await Promise.all(Array.from({ length: 100 }, () => ask('task.submit', task)));
  expect(burst.filter(({ error }) => error)).toEqual([]);
  expect(new Set(burst.map(({ taskId }) => taskId)).size).toBe(100);
  expect(await ask('task.list', {})).toMatchObject({ more: true });

  const values = Array(800).fill('x'.repeat(1000));
  const { taskId } = await ask('task.submit', { ...task, env: {}, array: { values } });
  expect(await ask('task.get', { taskId })).toMatchObject({ name: 'large' });
  const data = 'x'.repeat(1_040_000);
  expect(await ask('znode.create', { path: '/large', data })).toMatchObject({ path: '/large' });
  expect((await ask('znode.get', { path: '/large' })).data).toHaveLength(data.length);

  // JSON stores each of these characters in six bytes.
  const growing = { name: 'growing', argv: Array(5).fill('\u0001'.repeat(30_000)) };
  for (const [name, request] of [
    ['task.submit', { name: 'long', command: data }],
    ['task.submit', { ...growing, dependsOn: [] }],
    ['cron.add', { schedule: '@daily', task: growing }],
    ['service.apply', growing],
  ] as const)
    expect((await ask(name, request)).error, name).toMatchObject({ code: 'PAYLOAD_TOO_LARGE' });

  // These replies contain the schemas of all endpoints.
  for (const service of ['tasks', 'cron', 'services', 'frameworks', 'cluster'])
    await nats.request(`$SRV.INFO.mesozoo-${service}`, '', PATIENT);
  expect(await run('mesozoo submit -- echo served')).toContain('served');
  expect((await ask('cluster.state', {})).leader).toEqual(leader);
}, 300_000);

test.each([
  ['a server', 'max_payload: 64KB'],
  [
    'an account',
    'accounts { JOBS { users: [{ user: master, password: s_master }], limits { max_payload: 64KB } } }',
  ],
])('%s with a max_payload of 64 KB is refused', { timeout: 300_000 }, async (_, settings) => {
  const { fail } = await openShellWithNats(settings);
  const master = `MESOZOO_SYSTEM_SECRET=s_system ${MASTER} --id m1`;
  for (const command of [UP, master])
    expect(await fail(command)).toContain(
      'max_payload is 65536 bytes, but mesozoo needs at least 1000000',
    );
});
