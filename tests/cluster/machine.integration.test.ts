/** A real agent on its machine: stopped and started, with pretended GPUs, beside programs that are no tasks. */
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { NatsConnection } from 'nats';
import { afterAll, beforeAll, expect, it, vi } from 'vitest';
import type { TaskView } from '../../protocol/tasks/task-api.ts';
import { isGone, readStat } from '../../runtime/agent/processes/linux/proc.ts';
import { cleanUpTasks } from '../../supervisor/children/task-cleanup.ts';
import { DataDirectory } from '../../supervisor/config/data-directory.ts';
import { ask, startCluster, type TestCluster } from './harness.ts';

vi.setConfig({ testTimeout: 120_000 });

const directory = mkdtempSync(join(tmpdir(), 'mesozoo-machine-'));
const file = (name: string) => join(directory, name);
const eventually = <Value>(look: () => Value) => expect.poll(look, { timeout: 100_000 });
const written = (name: string) => () => readFileSync(file(name), 'utf8');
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
  const submitted = () => ask(client, 'mz.task.submit', request, 10_000);
  const taskId = await vi.waitFor(async () => {
    const answer = await submitted();
    expect(answer.error).toBeUndefined();
    return answer.taskId;
  }, 60_000);
  const view = async () =>
    (await ask(client, 'mz.task.get', { taskId }, 10_000)) as unknown as TaskView;
  return { taskId, view };
}

it('a task outlives a stop of its agent, keeps its GPU, and ends with its own exit code', async () => {
  const waits = 'echo $CUDA_VISIBLE_DEVICES > first; until [ -e go ]; do sleep 0.1; done; exit 7';
  const { view } = await submit('first', waits, { gpus: 1 });
  await eventually(written('first')).toBe('GPU-a\n');
  cluster.signal('agent-1', 'SIGTERM');
  await eventually(() => cluster.deaths).toContainEqual(
    expect.objectContaining({ part: 'agent-1' }),
  );
  const second = await submit('second', 'echo $CUDA_VISIBLE_DEVICES > second', { gpus: 1 });
  await eventually(second.view).toMatchObject({ state: 'TASK_FINISHED' });
  expect(written('second')()).toBe('GPU-b\n');
  writeFileSync(file('go'), '');
  await eventually(view).toMatchObject({ state: 'TASK_FAILED', exitCode: 7, attempts: 1 });
});

it('a task waits for a GPU that another program has', async () => {
  writeFileSync(file('busy'), 'GPU-b, 4711\n');
  const { taskId, view } = await submit('both', 'true', { gpus: 2 });
  const why = async () => JSON.stringify(await ask(client, 'mz.task.explain', { taskId }));
  await eventually(why).toContain('1 taken by programs outside the cluster');
  rmSync(file('busy'));
  await eventually(view).toMatchObject({ state: 'TASK_FINISHED' });
});

it('a port that another program has is not given', async () => {
  const portOf = async (name: string) => {
    const { view } = await submit(name, `echo $PORT0 > ${name}`, { ports: 1 });
    await eventually(view).toMatchObject({ state: 'TASK_FINISHED' });
    return Number(written(name)());
  };
  const port = await portOf('before');
  // At an address of its own: some connection of another test may have this port on 127.0.0.1.
  const server = createServer().listen(port, '127.38.0.1');
  await once(server, 'listening');
  expect(await portOf('after').finally(() => server.close())).not.toBe(port);
});

it.each([
  ['NATS', {}],
  ['cgroups', { MESOZOO_ISOLATION: 'required', MESOZOO_CGROUP_ROOT: '/no/such' }],
])(
  'a cleanup without %s ends what a dead agent has left, and the next start tells it',
  async (name, env) => {
    const { view } = await submit(name, `echo $$ > ${name}; exec sleep 300`);
    await eventually(written(name)).toMatch(/\n/);
    await cluster.kill('agent-1');
    await cleanUpTasks(new DataDirectory(cluster.directory), ['agent-1'], env);
    await eventually(() => isGone(readStat(Number(written(name)())))).toBe(true);
    cluster.start('agent-1');
    await eventually(view).toMatchObject({
      state: 'TASK_KILLED',
      message: 'The agent was stopped',
    });
  },
);
