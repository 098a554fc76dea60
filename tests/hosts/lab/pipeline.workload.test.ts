/** Follows "Deploy from a pipeline" from a machine outside the cluster. The tests build on each other. */
import { readFileSync } from 'node:fs';
import { afterAll, beforeAll, expect, test, vi } from 'vitest';
import { listGuideSteps } from '#tests/guide-steps.ts';
import type { LabHost } from './host.ts';
import { Lab } from './lab.ts';
import { quote } from './shell.ts';

vi.setConfig({ testTimeout: 600_000, hookTimeout: 600_000 });
const patiently = { timeout: 240_000, interval: 2_000 };
const APPLICATION = `name: shop
variables: { TAG: null }
services:
  web: { command: sleep 9999, env: { TAG: '\${{ var.TAG }}' }, update: { minReadySeconds: 0 } }`;

const readGuide = (path: string) =>
  readFileSync(new URL(`../../../${path}`, import.meta.url), 'utf8');
const [addUser, printLogin, deploy] = listGuideSteps(readGuide('docs/services/pipeline.md'));

let lab: Lab;
let head: LabHost;
let runner: LabHost;
let login: string;

const runInJob = (script: string) => runner.run(`MESOZOO_LOGIN=${quote(login)}; ${script}`);
const listServices = () => runInJob('eval "$MESOZOO_LOGIN" && mesozoo service ls');

beforeAll(async () => {
  lab = await Lab.open();
  head = await lab.startCluster();
  runner = await lab.addInstalledHost('runner');
});
afterAll(() => lab?.close());

test('a single host says that no other machine can log in', async () => {
  await head.runOk(addUser!.command);
  expect((await head.run(printLogin!.command)).all).toMatch(/only on loopback.*host invite/);
});

test('a job deploys with the printed login', async () => {
  for (const name of ['n1', 'n2']) await lab.join(await lab.addHost(name), '--coord --master');
  login = await head.runOk(printLogin!.command);
  expect(`${login}\n`).toMatch(printLogin!.pattern);
  const { code, all } = await runInJob(`echo ${quote(APPLICATION)} >app.yaml; ${deploy!.command}`);
  expect(all).toMatch(deploy!.pattern);
  expect(code).toBe(0);
});

test('the context of the command-line guide connects', async () => {
  const [line] = /^\(eval .*context add.*$/m.exec(readGuide('docs/tasks/commands.md'))!;
  await head.runOk('mesozoo user add ada');
  const own = await head.runOk('mesozoo user login ada', 'ada');
  // The lab has no sshd, so the function prints what the command has printed on the host.
  const script = `ssh() { echo ${quote(own)}; }; ${line} && mesozoo whoami`;
  expect(await runner.runOk(script, 'bob')).toBe('ada');
});

test('the login works while a server is off', async () => {
  const countVoters = async () => {
    const { hosts } = JSON.parse(await head.runOk('mesozoo host ls --json'));
    return hosts.map(({ coords }: { coords: unknown[] }) => coords.length);
  };
  await expect.poll(countVoters, patiently).toEqual([1, 1, 1]);
  await head.cutPower();
  await expect.poll(async () => (await listServices()).code, patiently).toBe(0);
  // A command tries the servers in random order.
  for (let run = 0; run < 6; run++) expect((await listServices()).all).toContain('shop-web');
});

test('after a server has left, the error names the remedy', async () => {
  const server = lab.hosts.find(({ name }) => name === 'n1')!;
  await server.runOk('mesozoo leave head --now');
  await expect.poll(async () => (await listServices()).code, patiently).not.toBe(0);
  for (let run = 0; run < 6; run++)
    expect((await listServices()).all).toMatch(/rotation.*mesozoo user login/);
  login = await server.runOk(printLogin!.command);
  expect((await listServices()).all).toContain('shop-web');
});
