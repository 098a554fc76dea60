import { connect } from 'mesozoo/client';
import { expect, onTestFinished, test } from 'vitest';
import { getCurrentAccount } from '../../../runtime/auth/current-account.ts';
import { startCluster } from '../../../tests/cluster/harness.ts';
import { NodeTaskClient } from './node-tasks.ts';

const poll = <Value>(read: () => Value) => expect.poll(read, { timeout: 30_000, interval: 200 });

test("a NodeManager's obstacle is temporary only while batch work holds resources", async () => {
  const env = { MESOZOO_CPUS: '2', MESOZOO_MEM: '4096' };
  const cluster = await startCluster({ coords: 1, masters: 1, agents: 1, auth: true, env });
  onTestFinished(() => cluster.stop());
  const logIn = async (user: string) => {
    const connection = await cluster.connectAs(user, getCurrentAccount());
    const { password } = connection.login!;
    const client = await connect({ nats: cluster.natsUrl.replace('//', `//${user}:${password}@`) });
    onTestFinished(() => client.close());
    const applyService = (name: string, cpus: number, env = {}) =>
      connection.call('service.apply', {
        name,
        argv: ['sleep', '1000'],
        env,
        resources: { cpus, mem: 32 },
      });
    return { client, applyService };
  };
  const [ada, bo] = [await logIn('ada'), await logIn('bo')];
  await bo.applyService('web', 1.5);
  await ada.applyService('nodemanagers', 0.1, { NODE_CPUS: '1', NODE_MEM: '512' });
  const listRunning = () => Array.fromAsync(ada.client.list({ states: ['TASK_RUNNING'] }));
  await poll(listRunning).toHaveLength(2);
  const batch = await bo.client.submit({
    name: 'batch',
    command: 'trap "" TERM; echo started; sleep 1000',
    resources: { cpus: 0.1, mem: 32 },
    killGraceSeconds: 600,
  });
  await poll(() => bo.client.output(batch).catch(() => '')).toBe('started\n');

  const nodes = new NodeTaskClient(ada.client, 'ada', '127.0.0.1');
  await nodes.start(await nodes.read(), 1);
  const readKind = async () => (await nodes.explain(await nodes.read()))?.kind;
  expect(await readKind()).toBe('temporary');
  await bo.client.kill(batch);
  await poll(() => bo.client.get(batch)).toMatchObject({ state: 'TASK_KILLING' });
  expect(await readKind()).toBe('temporary');
  await bo.client.request('signal', { taskId: batch.taskId, signal: 'SIGKILL' });
  await bo.client.wait(batch);
  // Only the services remain, and one of them is another user's.
  expect(await readKind()).toBe('unknown');
});
