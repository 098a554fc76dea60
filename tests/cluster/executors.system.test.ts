/** Volumes, task groups and a custom executor on a real cluster, across a kill of their agent. */

import { existsSync, globSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterAll, beforeAll, expect, test, vi } from 'vitest';
import type { TaskInfoInput } from '#actors/framework/sdk/scheduler.ts';
import { NOTHING } from '#protocol/resources/resources.ts';
import { taskInfo } from '#runtime/framework.ts';
import { requestJson, startCluster, type TestCluster } from './harness.ts';
import { subscribeTestFramework } from './test-framework.ts';

vi.setConfig({ testTimeout: 180_000 });
const resources = { ...NOTHING, cpus: 0.1, mem: 200 };
const waitFor = <Value>(check: () => Value | Promise<Value>) =>
  vi.waitFor(check, { timeout: 60_000, interval: 50 });
const program = fileURLToPath(new URL('../../examples/executor.ts', import.meta.url));
let cluster: TestCluster;

beforeAll(async () => {
  cluster = await startCluster({ coords: 1, masters: 1, agents: 1, http: true });
}, 120_000);
afterAll(() => cluster.stop());

const findVolumeDirectories = (name: string) =>
  globSync(`${cluster.directory}/{*,*/*}/volumes/${name}`);

test('a volume outlives its tasks, and is removed from an agent that was down', async () => {
  const client = await cluster.client();
  const call = (name: string, request: object) =>
    requestJson(client, `mz.${name}`, request, 30_000);
  await waitFor(async () =>
    expect(await call('volume.create', { name: 'notes', sizeMiB: 8 })).toHaveProperty('id'),
  );
  for (const command of ['echo one >> in/here/file', 'echo two >> "$MESOZOO_VOLUME_NOTES/file"']) {
    const volumes = [{ name: 'notes', path: 'in/here' }];
    const { taskId } = await call('task.submit', { name: 'writer', command, volumes });
    await waitFor(async () =>
      expect(await call('task.get', { taskId })).toMatchObject({ state: 'TASK_FINISHED' }),
    );
  }
  const directory = findVolumeDirectories('notes-*')[0]!;
  await cluster.kill('agent-1');
  expect(await call('volume.remove', { name: 'notes' })).toHaveProperty('id');
  expect(readFileSync(join(directory, 'file'), 'utf8')).toBe('one\ntwo\n');
  cluster.start('agent-1');
  await waitFor(() => expect(existsSync(directory)).toBe(false));
});

test('a task group shares a directory, and is killed when one task fails while the agent is down', async () => {
  const { framework, onOffer, expectStatus } = await subscribeTestFramework(cluster);
  const source = { type: 'SANDBOX_PATH', sandbox_path: { type: 'PARENT', path: 'both' } } as const;
  const commands = {
    a: 'until [ -e a/go ] && [ -e a/from-b ]; do sleep 0.05; done; exit 4',
    b: 'touch b/from-b; sleep 600',
  };
  onOffer('a', (offer) => {
    const tasks = Object.entries(commands).map(
      ([id, command]): TaskInfoInput => ({
        ...taskInfo({ id, on: offer, resources, command }),
        container: { type: 'MESOS', volumes: [{ container_path: id, source }] },
      }),
    );
    const executor = { type: 'DEFAULT', executor_id: { value: 'pod' } } as const;
    return framework.launchGroup([offer], { executor, tasks });
  });
  for (const id of ['a', 'b']) await expectStatus(id, { state: 'TASK_RUNNING' });
  await cluster.kill('agent-1');
  writeFileSync(join(findVolumeDirectories('shared.*')[0]!, 'go'), '');
  cluster.start('agent-1');
  await expectStatus('a', { state: 'TASK_FAILED', exit_code: 4 });
  await expectStatus('b', { state: 'TASK_KILLED', executor_id: { value: 'pod' } });
  await waitFor(() => expect(findVolumeDirectories('shared.*')).toEqual([]));
});

test('examples/executor.ts keeps its tasks across an agent restart, until it is shut down', async () => {
  const { framework, onOffer, expectStatus, statuses, messages } =
    await subscribeTestFramework(cluster);
  const executor_id = { value: 'words' };
  const value = `test "$MESOS_DIRECTORY" = "$PWD" && exec '${process.execPath}' '${program}'`;
  const executor = { executor_id, command: { value } };
  const ids = ['a', 'b', 'c'];
  onOffer('a', (offer) =>
    framework.launch(
      [offer],
      ids.map((id) => taskInfo({ id, on: offer, resources, executor, data: btoa('quiet') })),
    ),
  );
  for (const id of ids) await expectStatus(id, { state: 'TASK_RUNNING' });
  await cluster.kill('agent-1');
  await framework.kill('b');
  cluster.start('agent-1');
  await expectStatus('b', { state: 'TASK_KILLED' });
  const executorIds = { executor_id, agent_id: statuses.get('a')!.agent_id! };
  // Framework messages are best-effort, so resend.
  await waitFor(async () => {
    await framework.message({ ...executorIds, data: btoa('a') });
    expect(messages).toContain('no task a');
  });
  await expectStatus('a', { state: 'TASK_FINISHED', data: btoa('QUIET') });
  await framework.shutdown(executorIds);
  await expectStatus('c', { state: 'TASK_LOST', reason: 'REASON_EXECUTOR_TERMINATED' });
});
