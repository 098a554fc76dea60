/** A consumer of ends, on real processes (docs/design/tasks.md#positions-of-ends). */
import { expect, onTestFinished, test } from 'vitest';
import { connect, type TaskEvent } from '#cli/client.ts';
import type { TaskId } from '#protocol/core/ids.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import { longMasterSessionEnv, requestJson, startCluster } from './harness.ts';

const PATIENT = { timeout: 60_000 };

test('an end that is committed as the leader dies reaches a consumer', async () => {
  const env = { MESOZOO_ENDED_TASKS_IN_TREE: '0', ...longMasterSessionEnv };
  const cluster = await startCluster({
    coords: 1,
    agents: 1,
    env,
    relays: 'masters',
    closesSessions: true,
  });
  onTestFinished(() => cluster.stop());
  const client = await connect({ nats: cluster.natsUrl });
  onTestFinished(() => client.close());
  const after = await client.position();
  const received: TaskEvent[] = [];
  const consuming = (async () => {
    for await (const end of client.events({ after })) received.push(end);
  })();
  const observer = await cluster.client();
  const { taskId } = await client.submit({ name: 'order', command: 'true', held: true });
  const published = observer.subscribe(`mz.task.events.${taskId}`);
  await observer.flush();

  // The quorum commits the end, but the leader never hears that.
  const leader = await cluster.leadingMaster();
  cluster.relays[Number(leader.at(-1)) - 1]!.pauseInboundAfter('REASON_TASK_KILLED');
  const killing = client.kill(taskId);
  const path = treePaths.taskState(taskId as TaskId);
  const readState = async () => (await requestJson(observer, 'mz.znode.get', { path })).data;
  await expect.poll(readState, PATIENT).toContain('TASK_KILLED');
  await cluster.kill(leader);
  await killing;

  const next = await client.submit({ name: 'next', command: 'true' });
  await expect.poll(() => received, PATIENT).toMatchObject([{ taskId }, { taskId: next.taskId }]);
  expect(published.getReceived()).toBe(0);

  await expect.poll(() => client.request('history', {}), PATIENT).toMatchObject({ tasksInTree: 0 });
  const resumed = client.events({ after: received[0]!.position! })[Symbol.asyncIterator]();
  expect((await resumed.next()).value).toEqual(received[1]);
  await client.close();
  await consuming;
}, 180_000);
