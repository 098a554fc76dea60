/**
 * A real agent and its host's resources: restarts, fake GPUs, GPUs and ports that other
 * programs use, and backfill.
 */
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import type { NatsConnection } from 'nats';
import { afterAll, beforeAll, expect, it, vi } from 'vitest';
import { commandsDirectory } from '#cli/slurm/command.ts';
import type { TaskView } from '#protocol/tasks/task-views.ts';
import { isGone, readStat } from '#runtime/agent/linux/proc.ts';
import { cleanUpTasks } from '#supervisor/children/task-cleanup.ts';
import { DataDirectory } from '#supervisor/config/data-directory.ts';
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

async function submit(name: string, command: string, resources = {}, requeue = true) {
  const request = { name, command, resources, requeue, cwd: directory, idempotencyKey: name };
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

/** Runs a script with `mesozoo` and Slurm's commands on the PATH, and returns its lines. */
async function runScript(script: string) {
  const PATH = `${commandsDirectory}:${join(import.meta.dirname, '../../cli')}:/usr/bin:/bin`;
  const env = { PATH, HOME: directory, TZ: 'UTC', MESOZOO_NATS: cluster.natsUrl };
  const options = { cwd: directory, env };
  const { stdout } = await promisify(execFile)('bash', ['-e', '-c', script], options);
  return stdout.trimEnd().split('\n');
}

it('a task that waits for a GPU does not stop other work on its agent', async () => {
  const lines = await runScript(`
    first=$(mesozoo submit -d --cpus 0.25 --gpus 2 -- sleep 600)
    second=$(mesozoo submit -d --cpus 0.25 --gpus 1 -- true)
    mesozoo submit --cpus 0.25 -- echo third
    mesozoo explain $second
    mesozoo kill $first >/dev/null
    mesozoo wait $second >/dev/null`);
  expect(lines[0]).toBe('third');
  expect(lines.join('\n')).toMatch(/gpus: 1 wanted, 0 available.*Expected start: unknown/s);
});

it('a short job fills the gap before a large one, whose start is forecast', async () => {
  const [running, large, long, plan, ...rest] = await runScript(`
    running=$(sbatch --parsable -c2 -t 10 --wrap 'sleep 500')
    large=$(sbatch --parsable -c4 -t 5 --wrap true)
    long=$(sbatch --parsable -t 20 --wrap true)
    sbatch -QW -t 1 --wrap true
    squeue -h -j $running -o %e
    squeue -h --start -o '%T %r %S'
    sbatch --test-only -c4 --wrap true 2>&1 >/dev/null
    mesozoo ps
    mesozoo explain $large
    scancel $long $large $running`);
  const [largeMs, longMs] = [large, long].map((line) => Date.parse(`${line!.split(' ')[2]}Z`));
  const getMinutes = (ms: number) => Math.round((ms - largeMs!) / 60_000);
  expect([large, long]).toEqual([
    expect.stringMatching(/^PENDING Resources /),
    expect.stringMatching(/^PENDING Priority /),
  ]);
  expect(Math.abs(getMinutes(Date.parse(`${running}Z`)))).toBeLessThanOrEqual(1);
  expect(getMinutes(longMs!)).toBe(5);
  const pattern =
    /^sbatch: Job \d+ to start at (\S+) using 4 processors on nodes \S+ in partition default$/;
  expect(plan).toMatch(pattern);
  expect(getMinutes(Date.parse(`${pattern.exec(plan!)![1]}Z`))).toBe(25);
  expect(rest.join('\n')).toMatch(/starts in \d+m.*Expected start: in \d+m/s);
});

it('two short trial runs do not let a long task overtake a reservation', async () => {
  const lines = await runScript(`
    for trial in 1 2; do mesozoo submit -n train --cpus 2 --timeout 24h -- true; done
    first=$(mesozoo submit -d -n first --cpus 2 --timeout 10m -- sleep 600)
    large=$(mesozoo submit -d -n large --cpus 4 --priority 100 --timeout 1m -- true)
    train=$(mesozoo submit -d -n train --cpus 2 --timeout 24h -- sleep 900)
    trap 'mesozoo kill $train >/dev/null' EXIT
    mesozoo explain $train
    mesozoo kill $first >/dev/null
    timeout 60 mesozoo wait $large >/dev/null`);
  expect(lines.join('\n')).toMatch(/Expected start: in \d+m.*backfill reservation/s);
});

it('a task outlives a stop of its agent, keeps its GPU, and ends with its own exit code', async () => {
  const command = 'echo $CUDA_VISIBLE_DEVICES > first; until [ -e go ]; do sleep 0.1; done; exit 7';
  const { view } = await submit('first', command, { gpus: 1 });
  await eventually(fileReader('first')).toBe('0\n');
  cluster.signal('agent-1', 'SIGTERM');
  await eventually(() => cluster.exits).toContainEqual(
    expect.objectContaining({ name: 'agent-1' }),
  );
  const second = await submit('second', 'echo $CUDA_VISIBLE_DEVICES > second', { gpus: 1 });
  await eventually(second.view).toMatchObject({ state: 'TASK_FINISHED' });
  expect(fileReader('second')()).toBe('1\n');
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
    const { view } = await submit(name, `echo $$ > ${name}; exec sleep 300`, {}, false);
    await eventually(fileReader(name)).toMatch(/\n/);
    await cluster.kill('agent-1');
    await cleanUpTasks(new DataDirectory(cluster.directory), ['agent-1'], env);
    await eventually(() => isGone(readStat(Number(fileReader(name)())))).toBe(true);
    cluster.start('agent-1');
    await eventually(view).toMatchObject({
      state: 'TASK_LOST',
      message: 'The agent was stopped',
    });
  },
);
