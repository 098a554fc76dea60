/** A real agent, whose cgroup limits all its tasks together. */
import { expect, it, onTestFinished } from 'vitest';
import { requestJson, startCluster } from '../cluster/harness.ts';
import { PrivateCgroup } from './private-cgroup.ts';

const PATIENT = { timeout: 60_000, interval: 250 };
/** `dd` fills its buffer, and then waits at a pipe that nothing reads. */
const hold = (mib: number) =>
  `pipe=$(mktemp -u -p .); mkfifo $pipe; exec dd if=/dev/zero bs=${mib}M count=1 1<>$pipe`;

it("a task that another's runaway kills runs again, and a default memory stops the runaway", async () => {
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

  // It is allocated 75 MiB, and has the largest process.
  const modest = await submit(3, `[ "$MESOZOO_RESTARTS" = 1 ] || { ${hold(60)}; }`);
  await poll(modest).toMatchObject({ state: 'TASK_RUNNING' });
  const workers = `for i in $(seq 15); do (${hold(10)}) & done; wait`;
  const runaway = await submit(1, workers);
  await poll(modest).toMatchObject({
    state: 'TASK_FINISHED',
    attempts: 2,
    history: expect.arrayContaining([
      expect.objectContaining({ message: expect.stringContaining('The host ran out of memory') }),
    ]),
  });
  await call('task.kill', { taskId: runaway, graceSeconds: 0 });
  await poll(runaway).toMatchObject({ state: 'TASK_KILLED' });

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
