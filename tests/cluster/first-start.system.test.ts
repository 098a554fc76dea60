/** What `npm start` prints, and the README's NATS examples, with and without anonymous access. */
import { execFile } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { expect, onTestFinished, test } from 'vitest';
import { reservePortOffset } from '../support/nats-server.ts';

const root = resolve(import.meta.dirname, '../..');
const readme = readFileSync(join(root, 'README.md'), 'utf8');
const examples = /^```\n(export NATS_USER.*?)^```$/ms.exec(readme)![1]!;

/** Its `getent` fails, so that `auto` turns anonymous access off whatever accounts this host has. */
async function createHost() {
  const directory = mkdtempSync(join(tmpdir(), 'mesozoo first start-'));
  const offset = await reservePortOffset(1, [4222, 5050, 5051]);
  const programs = {
    getent: 'exit 1',
    mesozoo: `exec '${process.execPath}' '${root}/cli/launcher/mesozoo.mjs' "$@"`,
    nats: `exec '${process.execPath}' '${root}/tests/support/nats-command.mjs' "$@"`,
  };
  mkdirSync(join(directory, 'bin'));
  for (const [name, script] of Object.entries(programs))
    writeFileSync(join(directory, 'bin', name), `#!/bin/sh\n${script}\n`, { mode: 0o755 });
  const env = { ...process.env, PATH: `${directory}/bin:${process.env.PATH}`, CI: '1' };
  const run = async (script: string) =>
    (await promisify(execFile)('sh', ['-ec', script], { cwd: directory, env })).stdout;
  onTestFinished(async () => {
    await run('mesozoo down');
    rmSync(directory, { recursive: true });
  }, 60_000);
  const up = `mesozoo up --detach --coords 1 --masters 1 --port-offset ${offset}`;
  return { directory, offset, run, up };
}

/** Runs the examples as written. `nats sub` runs until it is stopped, so it goes first. */
async function expectExamplesToWork({ run, offset }: Awaited<ReturnType<typeof createHost>>) {
  const [login, ...commands] = examples.trim().split('\n');
  const output = await run(`export NATS_URL=nats://127.0.0.1:${4222 + offset}
${login}
touch starting
LISTENS_WHEN_GONE=starting ${commands.find((line) => line.startsWith('nats sub'))} >events &
trap "kill $!" EXIT
while [ -e starting ]; do kill -0 $!; sleep 0.1; done
${commands.filter((line) => line.startsWith('nats req')).join('\n')}
until grep TASK_FINISHED events; do sleep 0.1; done`);
  expect(output).toMatch(/"taskId":"hello-.*"path":"\/greeting".*TASK_FINISHED/s);
}

test('with anonymous access, a client needs no login, and may use one', async () => {
  const host = await createHost();
  const output = await host.run(`${host.up} --no-example --anonymous on`);
  expect(output).toContain(`Web UI: http://localhost:${5050 + host.offset}\n`);
  await host.run(`NATS_URL=nats://127.0.0.1:${4222 + host.offset} nats req mz.task.list {}`);
  await expectExamplesToWork(host);
}, 120_000);

test('without it, the start prints logins, and only a terminal sees the password', async () => {
  const host = await createHost();
  const { directory, offset, run, up } = host;
  const onTerminal = await run(`NO_COLOR=1 script -qec '${up} --anonymous auto' /dev/null`);
  expect(onTerminal).toContain('credentials are required');
  expect(onTerminal).toContain('the harvest is in');
  expect(onTerminal).not.toContain('✗');
  const [link, encoded] = /http:\S+#login=([\w-]+)/.exec(onTerminal)!;
  const whoami = (headers = {}) => fetch(`http://127.0.0.1:${5050 + offset}/whoami`, { headers });
  const authorization = `Basic ${Buffer.from(encoded!, 'base64url').toString('base64')}`;
  expect(await (await whoami({ authorization })).json()).toEqual({ owner: 'local' });
  expect((await whoami()).status).toBe(401);

  const log = await run('cat .mesozoo/logs/*');
  const page = new URL(/Web UI: (file:\S+)/.exec(log)![1]!);
  expect(readFileSync(page, 'utf8')).toContain(link);
  const passwordFile = join(directory, '.mesozoo/password');
  for (const file of [page, passwordFile]) expect(statSync(file).mode & 0o777).toBe(0o600);
  for (const secret of [readFileSync(passwordFile, 'utf8').trim(), encoded!])
    expect(log).not.toContain(secret);

  const request = 'nats req mz.task.list {}';
  await expect(run(`NATS_URL=nats://127.0.0.1:${4222 + offset} ${request}`)).rejects.toThrow(
    'Authorization Violation',
  );
  const printedLogin = /export NATS_URL=.*/.exec(log)![0];
  expect(await run(`cd /; ${printedLogin}; ${request}`)).toContain('"tasks"');
  await expectExamplesToWork(host);
}, 120_000);
