/** A real agent, whose revocable task shares one cpu with a busy owner. */
import { expect, it, onTestFinished } from 'vitest';
import type { TaskView } from '#protocol/tasks/task-views.ts';
import { listAllowedCpus } from '#runtime/agent/host/host-load.ts';
import { requestJson, startCluster } from '../cluster/harness.ts';
import { PrivateCgroup } from './private-cgroup.ts';

const PATIENT = { timeout: 60_000, interval: 250 };
const SPIN = ['taskset', '-c', `${listAllowedCpus()[0]}`, 'perl', '-e', '1 until time > $^T + 200'];

it('a revocable task that starves is requeued without a retry, and one that sleeps survives an agent restart', async () => {
  const cgroup = new PrivateCgroup();
  const env = {
    MESOZOO_CGROUP_ROOT: cgroup.root,
    MESOZOO_CPUS: '2',
    // Other tests may leave this host no idle cpu.
    MESOZOO_LENDABLE_CPUS: '2',
    MESOZOO_STARVATION_SECONDS: '2',
  };
  const cluster = await startCluster({ coords: 1, masters: 1, agents: 1, env });
  onTestFinished(() => cluster.stop().then(() => cgroup.remove()));
  const client = await cluster.client();
  const submit = async (request: object) => {
    const reply = await requestJson(client, 'mz.task.submit', { name: 'task', ...request });
    expect(reply.error).toBeUndefined();
    return reply.taskId as string;
  };
  const getTask = async (taskId: string) =>
    (await requestJson(client, 'mz.task.get', { taskId })) as unknown as TaskView;
  const explain = async (taskId: string) =>
    JSON.stringify(await requestJson(client, 'mz.task.explain', { taskId }));

  const owner = await submit({ argv: SPIN, resources: { cpus: 2 } });
  const sleeper = await submit({ argv: ['sleep', '200'], revocable: true });
  await expect.poll(() => getTask(sleeper), PATIENT).toMatchObject({ state: 'TASK_RUNNING' });
  const { attemptId } = (await getTask(sleeper)).attempt!;
  await cluster.kill('agent-1');
  cluster.start('agent-1');

  const starved = await submit({ argv: SPIN, revocable: true });
  await expect.poll(() => explain(starved), PATIENT).toContain('has used no retry (Starved');
  expect((await getTask(sleeper)).attempt).toMatchObject({ attemptId, revocable: true });
  for (const taskId of [starved, sleeper, owner])
    await requestJson(client, 'mz.task.kill', { taskId, graceSeconds: 0 });
}, 180_000);
