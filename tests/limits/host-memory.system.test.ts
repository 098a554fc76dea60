/** A real agent, whose cgroup limits all its tasks together. */
import { expect, it, onTestFinished } from 'vitest';
import { requestJson, startCluster } from '../cluster/harness.ts';
import { PrivateCgroup } from './private-cgroup.ts';

const PATIENT = { timeout: 60_000, interval: 250 };
/** `dd` fills its buffer, and then waits at a pipe that nothing reads. */
const hold = (mib: number) =>
  `pipe=$(mktemp -u -p .); mkfifo $pipe; exec dd if=/dev/zero bs=${mib}M count=1 1<>$pipe`;

it('a runaway is killed before a task within its allocation, and a default memory stops it', async () => {
  const env = { MESOZOO_CPUS: '4', MESOZOO_MEM: '200' };
  const cluster = await startCluster({ coords: 1, masters: 1, agents: 1, env });
  onTestFinished(() => cluster.stop());
  const client = await cluster.client();
  const call = async (name: string, request: object) => {
    const reply = await requestJson(client, `mz.${name}`, request);
    expect(reply.error).toBeUndefined();
    return reply;
  };
  const submit = async (cpus: number, command: string) =>
    (await call('task.submit', { name: 'task', resources: { cpus }, command })).taskId;
  const poll = (taskId: unknown) => expect.poll(() => call('task.get', { taskId }), PATIENT);

  // It is allocated 75 MiB, and has the largest process. It goes on once the agent has measured it.
  const protect = 'until [ $(cat /proc/$!/oom_score_adj) -lt 1000 ]; do sleep 0.2; done';
  const modest = await submit(3, `(${hold(60)}) & ${protect}; touch protected; wait $!`);
  const exec = (command: string) =>
    requestJson(client, 'mz.task.exec', { taskId: modest, command });
  await expect.poll(() => exec('test -e protected'), PATIENT).toMatchObject({ exitCode: 0 });
  const workers = `for i in $(seq 20); do (${hold(10)}) & done; until [ $(jobs -r | wc -l) -lt 20 ]; do sleep 0.2; done; exit 1`;
  const runaway = await submit(1, `bash -c '${workers}'`);
  await poll(runaway).toMatchObject({ message: expect.stringContaining('ran out of memory') });
  expect(await call('task.get', { taskId: modest })).toMatchObject({
    state: 'TASK_RUNNING',
    attempts: 1,
  });
  await call('task.kill', { taskId: modest, graceSeconds: 0 });
  await poll(modest).toMatchObject({ endedAtMs: expect.any(Number) });

  const failed = (text: string) => ({
    state: 'TASK_FAILED',
    attempts: 1,
    message: expect.stringContaining(text),
  });
  await poll(await submit(1, hold(250))).toMatchObject(failed('The host ran out of memory'));
  await call('role.set', { role: 'default', memMiBPerCpuDefault: 16 });
  await poll(await submit(2, hold(250))).toMatchObject(failed('limit 32 MiB'));
}, 180_000);

it('an agent states its memory at each registration, and a smaller one ends no task', async () => {
  const cgroup = new PrivateCgroup();
  cgroup.setMemory(100);
  const env = { MESOZOO_CPUS: '4', MESOZOO_CGROUP_ROOT: cgroup.root };
  const cluster = await startCluster({ coords: 1, masters: 1, agents: 1, env });
  onTestFinished(() => cluster.stop().then(() => cgroup.remove()));
  const client = await cluster.client();
  const call = (name: string, request = {}) => requestJson(client, `mz.${name}`, request);
  const resize = async (mib: number) => {
    cgroup.setMemory(mib);
    await cluster.kill('master-1');
    await cluster.start('master-1');
    await expect
      .poll(() => call('cluster.agents'), PATIENT)
      .toMatchObject({ agents: [{ state: 'active', total: { cpus: 4, mem: mib / 2 } }] });
  };

  await resize(400);
  const command =
    'until [ -e go ]; do sleep 0.2; done; dd if=/dev/zero of=/dev/null bs=120M count=1';
  const { taskId } = await call('task.submit', { name: 'task', resources: { mem: 150 }, command });
  const poll = () => expect.poll(() => call('task.get', { taskId }), PATIENT);
  await poll().toMatchObject({ state: 'TASK_RUNNING' });
  await resize(200);
  await call('task.exec', { taskId, command: 'touch go' });
  await poll().toMatchObject({ state: 'TASK_FINISHED', attempts: 1 });
}, 180_000);
