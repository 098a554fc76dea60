/** Rotations with several hosts, crashes and backups. */
import { createPublicKey } from 'node:crypto';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { connect as connectTls } from 'node:tls';
import { connect } from 'nats';
import { expect, test } from 'vitest';
import type { Secrets } from '#supervisor/config/data-directory.ts';
import { getHttpPort } from '#supervisor/config/http-ports.ts';
import { isAlive, signalProcess } from '#supervisor/core/process-identity.ts';
import { buildTrustBundles, loadAuthority } from '#supervisor/hosts/join/authority.ts';
import { JoinApiClient } from '#supervisor/hosts/join/client.ts';
import { readEnrollment } from '#supervisor/hosts/model/enrollment.ts';
import { getHostPorts } from '#supervisor/hosts/model/ports.ts';
import { useLatestNats } from '../../hosts/latest-nats.ts';
import { ensurePythonModule } from '../../support/python.ts';
import { openShell } from '../shell.ts';
import {
  expectSecrets,
  getData,
  type Shell,
  startLoad,
  submitWithSecret,
  useStoredLogin,
} from './checks.ts';

await useLatestNats();

const UP = 'mesozoo up --detach --no-example';
const PATIENT = { timeout: 120_000, interval: 50 };
const readFile = (host: Shell, name: string) => readFileSync(getData(host).resolve(name), 'utf8');

async function crash(host: Shell): Promise<void> {
  const { supervisor, children } = getData(host).readProcesses();
  const all = [supervisor!, ...children];
  for (const each of all) signalProcess(each, 'SIGKILL');
  await expect.poll(() => all.filter(isAlive), PATIENT).toEqual([]);
}

/** The program's own password changes while it follows the progress. */
async function rotateFromPython(host: Shell): Promise<void> {
  const module = join(import.meta.dirname, '../../../integrations/python');
  const bin = await ensurePythonModule();
  const program = `import asyncio, mesozoo
async def main():
    async with mesozoo.connect() as cluster:
        await cluster.request("host.rotate", {}, idempotent=True)
        while (await cluster.request("host.list", {}, idempotent=True))["rotation"]["phase"] != "complete":
            await asyncio.sleep(0.1)
asyncio.run(main())`;
  await host.run(`PYTHONPATH=${module} ${bin}/python -Bc '${program}'`);
}

/** Whether a route port accepts a pinned key with a certificate from the CA of `secrets`. */
async function acceptsRoute(host: Shell, port: number, secrets: Secrets): Promise<boolean> {
  const key = readFile(host, 'tls/key.pem');
  const cert = await loadAuthority(secrets).issue({
    name: 'peer',
    publicKey: createPublicKey(key),
  });
  const socket = connectTls({ host: '127.0.0.1', port, key, cert, rejectUnauthorized: false });
  return once(socket, 'data')
    .then(
      () => true,
      () => false,
    )
    .finally(() => socket.destroy());
}

function verifiesHttps(port: number, ca: string): Promise<boolean> {
  const socket = connectTls({ host: '127.0.0.1', port, ca });
  return once(socket, 'secureConnect')
    .then(
      () => true,
      () => false,
    )
    .finally(() => socket.destroy());
}

test('a trusted host that leaves keeps nothing of use, and an absent host catches up', async () => {
  const first = await openShell();
  // The servers do not recognize this short form of loopback, and so turn on HTTPS.
  const exposed = 'export MESOZOO_HTTP_HOST=127.1';
  await first.run(`${exposed}; ${UP} --coords 1 --masters 1 --anonymous off`);
  const invite = async (by: Shell, options: string) =>
    JSON.parse(await by.run(`mesozoo host invite --json ${options} 2>/dev/null`)).token;
  const add = async (by: Shell, name: string, options = '') => {
    const host = await openShell();
    await host.run(
      `${exposed}; mesozoo join ${await invite(by, options)} --name ${name} --no-link`,
    );
    return host;
  };
  const b = await add(first, 'b', '--coord --master --address 127.0.0.1');
  const c = await add(first, 'c', '--coord --master');
  const [worker, away] = [await add(b, 'worker'), await add(b, 'away')];
  const listen = 5254 + b.portOffset;
  const service = {
    name: 'web',
    command: `'${process.execPath}' -e 'http.createServer((_, r) => r.end(String(process.pid))).listen(process.env.PORT0)'`,
    resources: { cpus: 0.1, mem: 128, ports: 1 },
    readinessCheck: { http: { path: '/' } },
    listen,
  };
  await b.run(submitWithSecret('-d --name queued --hold --on away'));
  await b.run(
    submitWithSecret('-d --name running --on worker', 'until [ -e end ]; do sleep 0.5; done; '),
  );
  await away.run('mesozoo down');
  const old = getData(first).loadSecrets();
  const enrollment = readEnrollment(getData(first))!;
  const departed = new JoinApiClient(getData(first), () => enrollment);
  const [workerAgent] = getData(worker).readProcesses().children;
  const token = await invite(b, '--coord');
  await expectSecrets(b, old, 'accepted');

  const listProcesses = () => [b, c].map((host) => getData(host).readProcesses());
  const processes = listProcesses();
  const stopLoad = await startLoad(b, () => c.run(submitWithSecret('--on worker')));
  expect(await b.run(`mesozoo leave ${enrollment.name}`)).toContain('rotate --wait');
  expect(await b.run('mesozoo rotate --wait')).toMatch(/will catch up.*: away\n.*are rotated/);
  await stopLoad();
  expect(isAlive(workerAgent!), 'a connection that the old CA has verified').toBe(false);
  const current = getData(b).loadSecrets();
  for (const [secrets, isValid] of [
    [old, false],
    [current, true],
  ] as const) {
    const bundles = await buildTrustBundles(loadAuthority(secrets));
    for (const host of [b, c]) {
      await expectSecrets(host, secrets, isValid ? 'accepted' : 'refused');
      const ports = getHostPorts(host);
      for (const port of [ports.innerRoutes, ports.outerRoutes])
        expect(await acceptsRoute(host, port, secrets)).toBe(isValid);
      const tls = { ca: readFile(worker, 'tls/authority.pem') };
      const login = connect({ port: ports.nats, tls, user: 'client', pass: secrets.client });
      await (isValid ? (await login).close() : expect(login).rejects.toThrow(/Authorization/));
      expect(await verifiesHttps(getHttpPort('master', 1, host.portOffset), bundles.https)).toBe(
        isValid,
      );
    }
    for (const host of [b, c, worker]) {
      expect(readFile(host, 'tls/authority.pem').includes(bundles.hosts)).toBe(isValid);
      const port = getHttpPort('agent', 1, host.portOffset);
      await expect.poll(() => verifiesHttps(port, bundles.agents), PATIENT).toBe(isValid);
    }
  }
  await expect(
    departed.call('keyring', { step: `complete ${current.rotationId}` }),
  ).rejects.toMatchObject({ code: 'NO_HOST' });
  await (await openShell()).fail(`mesozoo join ${token} --no-link`);
  expect(readFile(worker, 'host.json')).not.toContain(current.system);

  writeFileSync(join(b.directory, 'web.json'), JSON.stringify(service));
  await b.run('mesozoo service apply web.json');
  const getPid = async () => (await fetch(`http://127.0.0.1:${listen}`)).text();
  await expect.poll(getPid, PATIENT).toMatch(/^\d+$/);
  const pid = await getPid();
  await b.run('mesozoo user add ada && mesozoo rotate --prepare');
  const stored = await b.run('mesozoo user password ada --next');
  const storedLogins = await Promise.all([b, c].map((host) => useStoredLogin(host, 'ada', stored)));
  const stopSecondLoad = await startLoad(c, ...storedLogins, async () =>
    expect(await getPid()).toBe(pid),
  );
  await rotateFromPython(c);
  await b.run('mesozoo service apply web.json');
  await stopSecondLoad();
  expect(listProcesses()).toEqual(processes);

  await away.run('mesozoo up --detach --no-link');
  await add(c, 'late');
  await b.run(submitWithSecret('--on late'));
  await b.run('touch end && mesozoo release queued && mesozoo wait running queued');
});

test('a rotation survives kill -9 in every phase, and backups from before and after restore', async () => {
  const host = await openShell();
  const { run, fail } = host;
  const data = getData(host);
  const up = `${UP} --anonymous off`;
  await run(`${up} && ${submitWithSecret('-d --name before --hold')}`);
  await run(
    'mesozoo backup save old.backup --secrets-kept-elsewhere && cp .mesozoo/secrets.json old.json',
  );
  const old = data.loadSecrets();
  const command = run('mesozoo rotate || true');
  for (const hasApplied of [
    ({ keyring }: Secrets) => keyring !== undefined,
    ({ system }: Secrets) => system !== old.system,
    ({ keyring }: Secrets) => keyring?.accepted.length === 1,
  ]) {
    await expect.poll(() => hasApplied(data.loadSecrets()), PATIENT).toBe(true);
    await crash(host);
    await run(up);
  }
  await command;
  await run('mesozoo rotate --wait');
  await expectSecrets(host, old, 'refused');
  const stopLoad = await startLoad(host, () => run(submitWithSecret('')));
  await rotateFromPython(host);
  await stopLoad();
  await run(
    `${submitWithSecret('-d --name after --hold')} && mesozoo backup save new.backup --secrets-kept-elsewhere`,
  );
  await run('cp .mesozoo/secrets.json new.json');
  expect(
    await fail('mesozoo backup restore new.backup --secrets-file old.json --data other'),
  ).toContain('before a rotation');
  for (const [backup, tasks] of [
    ['old', 'before'],
    ['new', 'before after'],
  ]) {
    await run('mesozoo down && rm -r .mesozoo');
    await run(`mesozoo backup restore ${backup}.backup --secrets-file new.json --coords 1`);
    await run(`${up} && mesozoo release ${tasks} && mesozoo wait ${tasks}`);
    await expectSecrets(host, old, 'refused');
  }
  await run(`mesozoo down && export MESOZOO_CLIENT_SECRET=s_mine && ${up}`);
  expect(await fail('mesozoo rotate')).toContain('(MESOZOO_CLIENT_SECRET) cannot be rotated');
});
