/**
 * A real agent and its host's resources: restarts, fake GPUs, and GPUs and ports that other
 * programs use.
 */
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { NatsConnection } from 'nats';
import { afterAll, beforeAll, expect, it, vi } from 'vitest';
import type { TaskView } from '../../protocol/tasks/task-views.ts';
import { isGone, readStat } from '../../runtime/agent/linux/proc.ts';
import { cleanUpTasks } from '../../supervisor/children/task-cleanup.ts';
import { DataDirectory } from '../../supervisor/config/data-directory.ts';
import { requestJson, startCluster, type TestCluster } from './harness.ts';

vi.setConfig({ testTimeout: 120_000 });

const directory = mkdtempSync(join(tmpdir(), 'mesozoo-machine-'));
const file = (name: string) => join(directory, name);
const eventually = <Value>(read: () => Value) => expect.poll(read, { timeout: 100_000 });
const fileReader = (name: string) => () => readFileSync(file(name), 'utf8');
let cluster: TestCluster;
let client: NatsConnection;

beforeAll(async () => {
  const script = `#!/bin/sh
case $1 in
  --query-gpu=*) echo '0, GPU-a, T4, 1'; echo '1, GPU-b, T4, 1' ;;
  *) cat ${file('busy')} ;;
esac`;
  writeFileSync(file('smi'), script, { mode: 0o755 });
  const env = {
    MESOZOO_NVIDIA_SMI: file('smi'),
    MESOZOO_CPUS: '4',
    CUDA_VISIBLE_DEVICES: '0,1',
    MESOZOO_AGENT_REMOVE_SECONDS: '600',
  };
  cluster = await startCluster({ coords: 1, masters: 1, agents: 1, env });
  client = await cluster.client();
});
afterAll(async () => {
  await cluster?.stop();
  rmSync(directory, { recursive: true });
});

async function submit(name: string, command: string, resources = {}) {
  const request = { name, command, resources, cwd: directory, idempotencyKey: name };
  const submitted = () => requestJson(client, 'mz.task.submit', request, 10_000);
  const taskId = await vi.waitFor(async () => {
    const reply = await submitted();
    expect(reply.error).toBeUndefined();
    return reply.taskId;
  }, 60_000);
  const view = async () =>
    (await requestJson(client, 'mz.task.get', { taskId }, 10_000)) as unknown as TaskView;
  return { taskId, view };
}

it('a task outlives a stop of its agent, keeps its GPU, and ends with its own exit code', async () => {
  const command = 'echo $CUDA_VISIBLE_DEVICES > first; until [ -e go ]; do sleep 0.1; done; exit 7';
  const { view } = await submit('first', command, { gpus: 1 });
  await eventually(fileReader('first')).toBe('GPU-a\n');
  cluster.signal('agent-1', 'SIGTERM');
  await eventually(() => cluster.exits).toContainEqual(
    expect.objectContaining({ name: 'agent-1' }),
  );
  const second = await submit('second', 'echo $CUDA_VISIBLE_DEVICES > second', { gpus: 1 });
  await eventually(second.view).toMatchObject({ state: 'TASK_FINISHED' });
  expect(fileReader('second')()).toBe('GPU-b\n');
  writeFileSync(file('go'), '');
  await eventually(view).toMatchObject({ state: 'TASK_FAILED', exitCode: 7, attempts: 1 });
});

it('a task waits for a GPU that another program uses', async () => {
  writeFileSync(file('busy'), 'GPU-b, 4711\n');
  const { taskId, view } = await submit('both', 'true', { gpus: 2 });
  const explain = async () =>
    JSON.stringify(await requestJson(client, 'mz.task.explain', { taskId }));
  await eventually(explain).toContain('1 taken by programs outside the cluster');
  rmSync(file('busy'));
  await eventually(view).toMatchObject({ state: 'TASK_FINISHED' });
});

it('a port that another program uses is not allocated', async () => {
  const getAllocatedPort = async (name: string) => {
    const { view } = await submit(name, `echo $PORT0 > ${name}`, { ports: 1 });
    await eventually(view).toMatchObject({ state: 'TASK_FINISHED' });
    return Number(fileReader(name)());
  };
  const port = await getAllocatedPort('before');
  // Use a separate address, because another test's connection may have this port on 127.0.0.1.
  const server = createServer().listen(port, '127.38.0.1');
  await once(server, 'listening');
  expect(await getAllocatedPort('after').finally(() => server.close())).not.toBe(port);
});

it.each([
  ['NATS', {}],
  ['cgroups', { MESOZOO_ISOLATION: 'required', MESOZOO_CGROUP_ROOT: '/no/such' }],
])(
  "a cleanup without %s kills a dead agent's tasks, and the restarted agent reports them",
  async (name, env) => {
    const { view } = await submit(name, `echo $$ > ${name}; exec sleep 300`);
    await eventually(fileReader(name)).toMatch(/\n/);
    await cluster.kill('agent-1');
    await cleanUpTasks(new DataDirectory(cluster.directory), ['agent-1'], env);
    await eventually(() => isGone(readStat(Number(fileReader(name)())))).toBe(true);
    cluster.start('agent-1');
    await eventually(view).toMatchObject({
      state: 'TASK_KILLED',
      message: 'The agent was stopped',
    });
  },
);
