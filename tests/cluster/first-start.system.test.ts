/** What `npm start` prints, and the README's commands, with and without anonymous access. */
import { execFile } from 'node:child_process';
import {
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { expect, onTestFinished, test } from 'vitest';
import { natsCommandPath } from '../hosts/latest-nats.ts';
import { reservePortOffset } from '../support/nats-server.ts';
import { readCommands } from '../support/readme.ts';

const root = resolve(import.meta.dirname, '../..');

async function createHost() {
  const directory = mkdtempSync(join(tmpdir(), 'mesozoo first start-'));
  const offset = await reservePortOffset(1, [4222, 5050, 5051]);
  const programs = {
    mesozoo: `exec '${process.execPath}' '${root}/cli/launcher/mesozoo.mjs' "$@"`,
    npx: 'exec "$@"',
    nats: `exec '${natsCommandPath}' "$@"`,
  };
  mkdirSync(join(directory, 'bin'));
  symlinkSync(join(root, 'examples'), join(directory, 'examples'));
  for (const [name, script] of Object.entries(programs))
    writeFileSync(join(directory, 'bin', name), `#!/bin/sh\n${script}\n`, { mode: 0o755 });
  const env = {
    ...process.env,
    PATH: `${directory}/bin:${process.env.PATH}`,
    CI: '1',
    MESOZOO_ANONYMOUS: undefined,
  };
  const run = async (script: string) =>
    (await promisify(execFile)('sh', ['-ec', script], { cwd: directory, env })).stdout;
  onTestFinished(async () => {
    await run('mesozoo down');
    rmSync(directory, { recursive: true });
  }, 60_000);
  const up = `mesozoo up --detach --coords 1 --masters 1 --port-offset ${offset}`;
  return { directory, offset, run, up };
}

/** Runs the lines as written and in order. `nats sub` runs until it is stopped. */
async function expectExamplesToWork({ run, offset }: Awaited<ReturnType<typeof createHost>>) {
  const [login, withClone, ...withNats] = readCommands('export NATS_USER');
  const prelude = `export NATS_URL=nats://127.0.0.1:${4222 + offset}\n${login}`;
  expect(await run(`${prelude}\n${withClone}`)).toMatch(/^hello-.*TASK_FINISHED\nhi\n$/s);
  // On a busy host the README's task may end before the subscription begins, so others follow.
  const output = await run(`${prelude}
${withNats.slice(0, -1).join('\n')}
: >events
${withNats.at(-1)} >events &
trap "kill $!" EXIT
until grep TASK_FINISHED events; do kill -0 $!; ${withClone} >/dev/null; done`);
  expect(output).toMatch(/"taskId":"later-.*TASK_FINISHED/s);
}

test("the README's commands work as written", async () => {
  const { run, up, offset } = await createHost();
  await run(`${up} --no-example`);
  const outputs: string[] = [];
  for (const command of readCommands('npx mesozoo submit')) outputs.push(await run(command));
  const expected = [/(hi\n.*){20}/s, /2 of 2 instances ready/, /clock/];
  expect(outputs).toEqual(expected.map((pattern) => expect.stringMatching(pattern)));

  // Port 4280 may be in use on this host.
  const page = await run(`${readCommands('npx mesozoo inspect')} --port 0 >address &
trap "kill $!" EXIT
until [ -s address ]; do kill -0 $!; sleep 0.1; done
curl --fail --silent "$(cat address)"`);
  expect(page).toContain('<html');

  const publish = `NATS_URL=127.0.0.1:${4222 + offset} node examples/publish-task.mjs`;
  await expect(run(`${publish} {}`)).rejects.toThrow(/Authorization Violation.*NATS_PASSWORD/);
  const [login] = readCommands('export NATS_USER');
  await expect(run(`${login}; ${publish} '{"name":"a","comand":""}'`)).rejects.toThrow(
    'UNKNOWN_FIELD',
  );
  await expect(run(`${login}; ${publish} '{"name":"a","command":"false"}'`)).rejects.toMatchObject({
    code: 1,
    stdout: expect.stringContaining('TASK_FAILED'),
  });
}, 180_000);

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
  const onTerminal = await run(`NO_COLOR=1 script -qec '${up} --anonymous off' /dev/null`);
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
