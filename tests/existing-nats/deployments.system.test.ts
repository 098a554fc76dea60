/** `mesozoo up` and real clients on the deployments of docs/operations/nats.md. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { connect } from '#cli/client.ts';
import { readAddress } from '#runtime/nats/login/address.ts';
import { buildServerCommand } from '#supervisor/children/server-command.ts';
import { DataDirectory } from '#supervisor/config/data-directory.ts';
import { inspectNats } from '#supervisor/nats/external-check.ts';
import { openShell } from '../operations/shell.ts';
import { createAuthority } from '../support/certificates.ts';
import { reservePort, startNatsServer, testSecrets } from '../support/nats-server.ts';
import {
  createDirectory,
  createOperatorMode,
  PATIENT,
  passwords,
  readGuideSetting,
  startNode,
} from './deployment.ts';

vi.setConfig({ testTimeout: 300_000 });
const UP = 'mesozoo up --detach --no-link --no-example';
const SMALL = `${UP} --coords 1 --masters 1`;
const WARNING = 'does not tell users apart';

/** Call it after starting NATS, so that the cluster stops first. */
async function openPlainShell() {
  const shell = await openShell();
  delete shell.env.MESOZOO_NATS;
  const runBanner = async (banner: string) => {
    const commands = banner.match(/(?<=^ {2}.*mesozoo )(submit|status)\b.*/gm)!;
    expect(commands).toHaveLength(2);
    for (const command of commands)
      await shell.run(`mkdir -p elsewhere && cd elsewhere && mesozoo ${command} </dev/null`);
  };
  return { ...shell, runBanner, data: new DataDirectory(join(shell.directory, '.mesozoo')) };
}

test('a server with default settings', async () => {
  const { host } = await startNode();
  const { run, runBanner, attempt } = await openPlainShell();
  expect((await attempt(`mesozoo doctor --nats ${host}`)).output).toMatch(/! cluster +no cluster/);
  const banner = await run(`${SMALL} --nats nats://${host}`);
  expect(banner).toContain(WARNING);
  await runBanner(banner);
  expect((await attempt('mesozoo doctor')).output).toMatch(new RegExp(`! nats .*${WARNING}`));
  expect(await run(`mesozoo down && ${UP} --unset nats`)).toMatch(/✓ NATS +nats-server/);
});

test('three nodes with accounts, a leaf node, and a rolling restart', async () => {
  const routePorts = [await reservePort(), await reservePort(), await reservePort()];
  const leafPort = await reservePort();
  const accounts = readGuideSetting('accounts').replace(
    '$JOBS_PASSWORD',
    (password) => `${password}, ${readGuideSetting('permissions')}`,
  );
  const routes = JSON.stringify(routePorts.map((port) => `nats://127.0.0.1:${port}`));
  // The grace period outlasts the test, so a node is empty only if its clients have left.
  const nodes = await Promise.all(
    routePorts.map((port, index) =>
      startNode(`${accounts}
lame_duck_grace_period: "5m", lame_duck_duration: "6m"
cluster { name: three, listen: "127.0.0.1:${port}", routes: ${routes} }
${index === 0 ? `leafnodes { listen: "127.0.0.1:${leafPort}" }` : ''}`),
    ),
  );
  const [jobs, app] = [`jobs:${passwords.JOBS_PASSWORD}`, `app:${passwords.APP_PASSWORD}`];
  const leaf = await startNode(
    `leafnodes { remotes: [{ url: "nats://${app}@127.0.0.1:${leafPort}" }] }`,
  );
  const hosts = nodes.map(({ host }) => host).join();
  const { run, fail, attempt, runBanner, data, directory } = await openPlainShell();

  const refusal = await fail(`${UP} --nats nats://jobs:hidden-wrong@${hosts}`);
  expect(refusal).toContain('rejected the user jobs');
  const banner = await run(`${UP} --nats nats://${jobs}@${hosts}`);
  await runBanner(banner);
  const { supervisor, children } = data.readProcesses();
  const commandLines = [supervisor!, ...children].map(({ pid }) =>
    readFileSync(`/proc/${pid}/cmdline`, 'utf8'),
  );
  const outputs = await run('mesozoo submit -- env </dev/null && mesozoo ui');
  expect([refusal, banner, outputs, ...commandLines].join()).not.toMatch(/hidden-|#login=/);

  const asApp = `export MESOZOO_NATS=nats://${app}@${hosts}; exec </dev/null;`;
  expect(await run(`${asApp} echo imported | mesozoo submit -- cat`)).toContain('imported');
  await run(
    `${asApp} task=$(mesozoo submit --detach -- sleep 600) && mesozoo ps && mesozoo kill $task`,
  );
  expect(await run(`${asApp} mesozoo wait 1 && mesozoo logs 1`)).toContain('hello from');
  expect((await attempt(`${asApp} mesozoo status --servers`)).output).toContain('master-2');
  const report = await inspectNats(readAddress(`${app}@${hosts}`, 'test'), 'mz');
  expect(report.warning).toBeUndefined();
  expect(await run(`mesozoo submit --nats ${leaf.host} -- echo behind </dev/null`)).toContain(
    'behind',
  );

  const client = await connect({ nats: `nats://${app}@${hosts}` });
  onTestFinished(() => client.close());
  const file = join(directory, 'runs');
  const taskIds: string[] = [];
  const submit = async () => {
    const { taskId } = await client.submit({
      name: 'order',
      command: `echo ${taskIds.length} >> ${file}`,
    });
    taskIds.push(taskId);
  };
  for (const node of nodes) {
    node.enterLameDuckMode();
    // An empty node exits by itself.
    const countClients = () =>
      node.readCounts().then(
        ({ connections }) => connections,
        () => 0,
      );
    await expect.poll(() => submit().then(countClients), { timeout: 120_000 }).toBe(0);
    await node.kill();
    await node.start();
    await expect.poll(node.readCounts, PATIENT).toMatchObject({ remotes: 2 });
  }
  const ends = await client.waitAll(taskIds);
  expect(ends.filter(({ state }) => state !== 'TASK_FINISHED')).toEqual([]);
  expect(readFileSync(file, 'utf8').trim().split('\n').sort()).toEqual(Object.keys(taskIds).sort());
  const { output } = await attempt(`grep -rls ${passwords.JOBS_PASSWORD} .mesozoo`);
  expect(output).toBe('.mesozoo/external-nats.json\n');
});

function createCertificates() {
  const authority = createAuthority(createDirectory(), 'authority');
  const server = authority.sign('server', '/CN=nats', { alternativeNames: 'IP:127.0.0.1' });
  const [ca, file] = [authority.certificate, server.keyAndCertificate];
  return { authority, ca, files: `cert_file: "${file}", key_file: "${file}", ca_file: "${ca}"` };
}

test('operator mode with a private CA and TLS first, a restart, and a further agent', async () => {
  const { settings, writeCreds } = createOperatorMode();
  const { ca, files } = createCertificates();
  const { host } = await startNode(`${settings}\ntls { ${files}, handshake_first: true }`);
  const { run, runBanner, directory, data } = await openPlainShell();
  const creds = join(directory, 'jobs.creds');
  writeCreds(creds);
  await run(`mesozoo context add jobs --nats ${host} --creds ${creds} --tls-ca ${ca} --tls-first`);
  await run(`${SMALL} --agents 0 --context jobs && mesozoo down`);
  // A failed start with another server leaves the address and the login.
  await run(`! ${UP} --coords 2 --nats ${(await startNode()).host}`);
  const banner = await run(UP);

  const [program, ...args] = buildServerCommand('agent');
  const agent = spawn(program, [...args, '--data', join(directory, 'further'), '--http', 'off'], {
    stdio: 'ignore',
    env: {
      PATH: process.env.PATH,
      MESOZOO_NATS: host,
      MESOZOO_CREDS: creds,
      MESOZOO_CA: ca,
      MESOZOO_TLS_FIRST: '1',
      MESOZOO_SYSTEM_SECRET: data.loadSecrets().system,
      MESOZOO_TASKS_AT_STOP: 'requeue',
    },
  });
  const exited = once(agent, 'exit');
  onTestFinished(async () => {
    agent.kill();
    await exited;
  }, PATIENT.timeout);
  await runBanner(banner);
  await run('mesozoo upgrade status');
});

test('a server that maps certificates to users', async () => {
  const { authority, ca, files } = createCertificates();
  const { host } = await startNode(`tls { ${files}, verify_and_map: true }
authorization { users: [{ user: "CN=jobs" }, { user: "CN=app", permissions: { publish: "mz.task.*" } }] }`);
  const { run, fail, runBanner } = await openPlainShell();
  const upAs = (name: string) => {
    const file = authority.sign(name, `/CN=${name}`).keyAndCertificate;
    return `export MESOZOO_CA=${ca} MESOZOO_CERT=${file} MESOZOO_KEY=${file}; ${SMALL} --nats ${host}`;
  };
  expect(await fail(upAs('app'))).toContain('to publish to mz.quorum.member.*');
  await runBanner(await run(upAs('jobs')));
});

test('a password for each role, which tells users apart', async () => {
  const nats = await startNatsServer({ anonymous: false });
  onTestFinished(() => nats.stop());
  const { run, runBanner, env } = await openPlainShell();
  for (const [role, secret] of Object.entries(testSecrets))
    env[`MESOZOO_${role.toUpperCase()}_SECRET`] = secret;
  const banner = await run(`${SMALL} --nats ${nats.url}`);
  expect(banner).not.toContain(WARNING);
  await runBanner(banner);
});
