/**
 * Requests that touch 100,000 tasks must not cost a real master its session
 * (docs/design/masters.md#bounded-turns).
 */
import { expect, onTestFinished, test } from 'vitest';
import { deriveTaskId } from '#actors/framework/tasks/model/identity.ts';
import { LOCAL_USER } from '#protocol/auth/owners.ts';
import { requestJson, startCluster } from './harness.ts';

const TASKS = 100_000;
const IN_FLIGHT = 200;
const TIMEOUT_MS = 900_000;
const QUERIES = `task.list task.usage task.stats task.search metrics.get role.shares cluster.state
  cluster.overview cluster.search`.split(/\s+/);

test('the leader stays while a long queue is unblocked, queried, reordered and killed', async () => {
  const cluster = await startCluster({ coords: 3, masters: 2, agents: 0 });
  onTestFinished(() => cluster.stop(), TIMEOUT_MS);
  const client = await cluster.client();
  const ask = (endpoint: string, request: object = {}) =>
    requestJson(client, `mz.${endpoint}`, request, TIMEOUT_MS);
  const { leader } = await ask('cluster.state');
  const { taskId } = await ask('task.submit', { name: 'root', command: 'true', held: true });

  let submitted = 0;
  const submitSome = async () => {
    while (submitted < TASKS) {
      const request = { name: 't', command: 'true', idempotencyKey: `${submitted++}` };
      const reply = await ask('task.submit', {
        ...request,
        dependsOn: [{ taskId, when: 'ended' }],
      });
      expect(reply.error).toBeUndefined();
    }
  };
  await Promise.all(Array.from({ length: IN_FLIGHT }, submitSome));
  const waitForTasks = (counts: object) =>
    expect
      .poll(async () => (await ask('cluster.state')).tasks, { timeout: TIMEOUT_MS, interval: 1000 })
      .toMatchObject(counts);

  await ask('task.kill', { taskId });
  await waitForTasks({ TASK_QUEUED: TASKS });
  const replies = await Promise.all([
    ...QUERIES.map((endpoint) => ask(endpoint)),
    ...Array.from({ length: 30 }, () => ask('task.list', { order: 'newest', limit: 500 })),
    ask('task.explain', { taskId: deriveTaskId(`${TASKS - 1}`, LOCAL_USER) }),
    ask('policy.set', { policy: 'lrf' }),
  ]);
  expect(replies.flatMap(({ error }) => error ?? [])).toEqual([]);
  expect(await ask('task.bulk', { do: 'kill' })).toMatchObject({ count: TASKS });
  await waitForTasks({ TASK_QUEUED: 0 });
  expect((await ask('cluster.state')).leader).toEqual(leader);
}, 3_600_000);
