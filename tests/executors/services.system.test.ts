/** What a service's volumes, mounted files and `singleton` need from real agents, bubblewrap and Docker. */
import { globSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import type { NatsConnection } from 'nats';
import { afterAll, beforeAll, expect, it } from 'vitest';
import type { ServiceStatus } from '#protocol/services/service-views.ts';
import { requestJson, startCluster, type TestCluster } from '../cluster/harness.ts';
import { IMAGE, TestEngine } from './engine.ts';
import { eventually, findProcessesWith } from './fixture.ts';

let engine: TestEngine;
let cluster: TestCluster;
let client: NatsConnection;

beforeAll(async () => {
  engine = await TestEngine.open();
  const env = { MESOZOO_DOCKER_SOCKET: engine.socket };
  cluster = await startCluster({ coords: 1, masters: 1, agents: 2, env });
  client = await cluster.client();
});
afterAll(async () => {
  await cluster?.stop();
  await engine?.close();
});

const send = (name: string, request: object) => requestJson(client, `mz.${name}`, request);
const getStatus = async (name: string) =>
  (await send('service.status', { name })) as unknown as ServiceStatus;
const readOutput = async (name: string) => JSON.stringify(await send('service.logs', { name }));

async function deploy(name: string, fields: object): Promise<void> {
  const common = {
    resources: { cpus: 0.1, mem: 64 },
    update: { minReadySeconds: 0 },
    killGraceSeconds: 1,
  };
  expect(await send('service.apply', { name, ...common, ...fields })).toMatchObject({
    changed: true,
  });
  await eventually(() => getStatus(name)).toMatchObject({ deploymentState: 'succeeded' });
}

async function remove(name: string): Promise<void> {
  await send('service.remove', { name });
  await eventually(() => send('service.list', {})).toEqual({ services: [] });
}

it.each([{ sandbox: true }, { image: IMAGE }])(
  'a mounted file gets its new value: %j',
  async (kind) => {
    await send('config.set', { key: 'conf', value: 'an old value' });
    await deploy('web', {
      ...kind,
      command: `trap 'echo "[$(cat /conf/app.conf)]"' HUP; echo ready; while :; do sleep 0.1; done`,
      config: [{ key: 'conf', file: 'app.conf', onChange: 'signal' }],
      container: { mounts: [{ source: './app.conf', target: '/conf/app.conf', readOnly: true }] },
    });
    await eventually(() => readOutput('web')).toContain('ready');
    await send('config.set', { key: 'conf', value: 'new' });
    await eventually(() => readOutput('web')).toContain('[new]');
    await remove('web');
  },
);

it('a full volume is named, grows, and is not replaced by an empty one without consent', async () => {
  const command =
    'ls data; until [ -e data/big ]; do head -c 3M /dev/zero >data/big; done; exec sleep 600';
  await deploy('db', { command, volumes: [{ name: 'data', sizeMiB: 2 }] });
  await eventually(() => getStatus('db')).toMatchObject({
    lastEnds: [{ cause: 'disk', message: expect.stringContaining('db-data-0 is full') }],
    warnings: [expect.stringContaining('db-data-0 is full (3 MiB of 2 MiB)')],
  });
  await deploy('db', { command, volumes: [{ name: 'data', sizeMiB: 8 }] });
  const { warnings, instances } = await getStatus('db');
  expect(warnings).toEqual([]);
  rmSync(globSync(join(cluster.directory, 'agent-*/volumes/db_*'))[0]!, { recursive: true });
  await send('task.kill', { taskId: instances[0]!.taskId });
  await eventually(() => getStatus('db')).toMatchObject({
    instances: [{ state: 'pending', message: expect.stringContaining('volume accept') }],
  });
  expect(JSON.stringify(await send('volume.accept', { name: 'db-data-0' }))).toContain('is empty');
  await send('volume.accept', { name: 'db-data-0', empty: true });
  await eventually(() => getStatus('db')).toMatchObject({ ready: 1 });
  await remove('db');
});

it('a singleton on a paused agent is replaced only after its process has ended', async () => {
  const variable = `SINGLETON=${cluster.directory}`;
  const env = { SINGLETON: cluster.directory };
  // The process outlasts SIGTERM, and a second one fails to get the lock.
  const command = `trap '' TERM; exec flock -n -E 7 "$SINGLETON/lock" sleep 600`;
  await deploy('beat', { singleton: true, command, env });
  const { agentId, taskId } = (await getStatus('beat')).instances[0]!;
  const processes = findProcessesWith(variable);
  const agent = agentId!.slice(0, 'agent-1'.length);
  cluster.signal(agent, 'SIGSTOP');
  try {
    await expect
      .poll(() => getStatus('beat'), { timeout: 120_000, interval: 500 })
      .toMatchObject({
        instances: [{ state: 'pending', message: expect.stringContaining('may still run') }],
      });
    expect(findProcessesWith(variable)).toEqual(processes);
  } finally {
    cluster.signal(agent, 'SIGCONT');
  }
  await eventually(() => getStatus('beat')).toMatchObject({
    ready: 1,
    instances: [{ state: 'available', restarts: 1 }],
    lastEnds: [{ taskId }],
  });
  await remove('beat');
});
