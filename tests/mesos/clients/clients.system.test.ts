/** Runs unmodified Mesos clients against one cluster of real processes. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { userInfo } from 'node:os';
import { join, resolve } from 'node:path';
import { build } from 'rolldown';
import {
  afterAll,
  beforeAll,
  beforeEach,
  describe,
  expect,
  onTestFailed,
  onTestFinished,
  test,
  vi,
} from 'vitest';
import { longMasterSessionEnv, startCluster, type TestCluster } from '../../cluster/harness.ts';
import { launchBrowser } from '../../support/browser.ts';
import { ensureNode24 } from '../../support/node-24.ts';
import { ensureMesosGo, ensureNpmClients, ensurePymesos } from './install.ts';

// A hook may have to compile its client.
vi.setConfig({ hookTimeout: 600_000, testTimeout: 180_000 });
const waitOptions = { timeout: 120_000 };
const user = userInfo().username;

let cluster: TestCluster;
beforeAll(async () => {
  cluster = await startCluster({
    coords: 1,
    masters: 2,
    agents: 2,
    http: true,
    env: longMasterSessionEnv,
  });
});
afterAll(() => cluster?.stop());

// msh miscounts after an offer that is too small for it, so each client starts with idle agents.
beforeEach(() =>
  vi.waitFor(async () => {
    const response = await fetch(`http://127.0.0.1:${(await waitForMasters()).leader}/slaves`);
    const none = { cpus: 0, mem: 0 };
    const idle = { active: true, used_resources: none, offered_resources: none };
    expect(await response.json()).toMatchObject({ slaves: [idle, idle] });
  }, waitOptions),
);

/** Waits until one master serves and the other redirects to it, and returns their ports. */
function waitForMasters(): Promise<{ leader: number; standby: number }> {
  return vi.waitFor(async () => {
    const ports = cluster.httpPorts.masters;
    const statuses = await Promise.all(
      ports.map(
        async (port) =>
          (await fetch(`http://127.0.0.1:${port}/slaves`, { redirect: 'manual' })).status,
      ),
    );
    expect(statuses.toSorted()).toEqual([200, 307]);
    return { leader: ports[statuses.indexOf(200)]!, standby: ports[statuses.indexOf(307)]! };
  }, waitOptions);
}

/** Starts a program, and kills it when the test ends. */
function start(program: string, args: readonly string[], env = {}) {
  const child = spawn(program, args, { cwd: cluster.directory, env: { ...process.env, ...env } });
  let output = '';
  for (const stream of [child.stdout, child.stderr])
    stream.on('data', (chunk) => {
      output += chunk;
    });
  onTestFailed(() => console.log(output));
  onTestFinished(() => void child.kill('SIGKILL'));
  return { output: () => output, ended: once(child, 'close').then(([code]) => ({ code, output })) };
}

describe('from npm', () => {
  let modules: string;
  beforeAll(async () => {
    modules = join(await ensureNpmClients(), 'node_modules');
  });

  test('mesos-framework follows the redirect, launches tasks with ports, kills them and tears down', async () => {
    const args = [
      join(import.meta.dirname, 'npm/framework.cjs'),
      `${(await waitForMasters()).standby}`,
    ];
    // This client does not work on Node 26 (docs/findings/node-http-merges-chunks.sh).
    const node = await ensureNode24();
    const { code, output } = await start(node, args, { NODE_PATH: modules }).ended;
    for (const name of ['sleeper-1', 'sleeper-2'])
      expect(output).toMatch(
        new RegExp(`${name} TASK_STARTING.*${name} TASK_RUNNING.*${name} TASK_KILLED`, 's'),
      );
    expect(code).toBe(0);
  });

  test('@dcos/mesos-client queries the master, and follows a task submitted over NATS', async () => {
    const input = join(modules, '@dcos/mesos-client/dist/index.js');
    const { output } = await build({
      input,
      write: false,
      logLevel: 'silent',
      output: { format: 'iife', name: 'mesos' },
    });
    const browser = await launchBrowser();
    onTestFinished(() => browser.close());
    const page = await browser.newPage();
    await page.goto(`http://127.0.0.1:${(await waitForMasters()).leader}/version`, waitOptions);
    await page.evaluate(`${output[0].code};
      var events = [];
      void mesos.stream({ type: 'SUBSCRIBE' }, '/api/v1').subscribe((text) => events.push(JSON.parse(text)));`);
    const agents = await page.evaluate(
      `mesos.request({ type: 'GET_AGENTS' }, '/api/v1').toPromise().then(JSON.parse)`,
    );
    expect(agents).toMatchObject({
      get_agents: { agents: [{ active: true }, { active: true }] },
    });
    await expect.poll(() => page.evaluate('events[0]?.type'), waitOptions).toBe('SUBSCRIBED');
    const client = await cluster.client();
    await client.request(
      'mz.task.submit',
      JSON.stringify({ name: 'seen', command: 'true' }),
      waitOptions,
    );
    const states = 'events.map(({ task_updated }) => task_updated?.state)';
    await expect.poll(() => page.evaluate(states), waitOptions).toContain('TASK_FINISHED');
  });
});

describe('mesos-go', () => {
  let directory: string;
  beforeAll(async () => {
    directory = await ensureMesosGo();
  });

  test.each([
    { args: ['true'], code: 0, says: 'TASK_FINISHED' },
    { args: ['-pod', 'true'], code: 0, says: 'TASK_FINISHED' },
    { args: ['sh', '-c', 'exit 7'], code: 3, says: 'Command exited with status 7' },
  ])('msh $args', async ({ args, code, says }) => {
    // mesos-go follows redirects only for SUBSCRIBE.
    const master = `127.0.0.1:${(await waitForMasters()).leader}`;
    const msh = start(join(directory, 'msh'), [
      '-master',
      master,
      '-user',
      user,
      '-cpus',
      '0.5',
      ...args,
    ]);
    expect(await msh.ended).toEqual({ code, output: expect.stringContaining(says) });
  });

  test.each(['protobuf', 'json'])(
    'the example scheduler, in %s, has its executor fetched and run',
    async (codec) => {
      const { output } = await start(join(directory, 'example-scheduler'), [
        `-url=http://127.0.0.1:${(await waitForMasters()).leader}/api/v1/scheduler`,
        ...[`-codec=${codec}`, `-user=${user}`, `-executor=${join(directory, 'example-executor')}`],
        ...['-tasks=3', '-cpu=0.1', '-metrics.port=0', '-failoverTimeout=0s', '-verbose'],
      ]).ended;
      // The scheduler always exits with 1, so check its output instead.
      expect(output).toContain('mission accomplished');
    },
  );
});

describe('pymesos', () => {
  const script = resolve(import.meta.dirname, '../../../examples/mesos/pymesos_framework.py');
  let python: string;
  beforeAll(async () => {
    python = join(await ensurePymesos(), 'python');
  });

  test('data and messages make a round trip through a custom executor', async () => {
    const { output } = await start(python, [
      script,
      `127.0.0.1:${(await waitForMasters()).standby}`,
    ]).ended;
    expect(output).toMatch(/sum 14.*the executor says BYE/s);
  });

  // Must be the last test, because it kills a master.
  test('discovers the leader through ZooKeeper, and survives a failover while its task runs', async () => {
    const { standby } = await waitForMasters();
    const gate = join(cluster.directory, 'gate');
    const framework = start(python, [
      '-u',
      script,
      `zk://127.0.0.1:${cluster.zookeeperAddresses[0]!.port}/mesos`,
      '1',
      gate,
    ]);
    await expect.poll(framework.output, waitOptions).toContain('square-1 TASK_RUNNING');
    // pymesos aborts when a call fails. No call is in flight here: it has suppressed offers, and it
    // acknowledges an update before printing it.
    await cluster.kill(await cluster.leadingMaster());
    await expect
      .poll(framework.output, waitOptions)
      .toContain(`registered again at port ${standby}`);
    writeFileSync(gate, '');
    await expect.poll(framework.output, waitOptions).toContain('sum 1');
  });
});
