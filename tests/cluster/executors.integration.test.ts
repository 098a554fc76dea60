/** Volumes, groups and a custom executor on a real cluster, whose agent is killed under them. */

import { existsSync, globSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterAll, beforeAll, expect, test, vi } from 'vitest';
import type { TaskInfoInput } from '../../actors/framework/sdk/scheduler.ts';
import { NOTHING } from '../../protocol/resources/resources.ts';
import { taskInfo } from '../../runtime/framework.ts';
import { ask, startCluster, type TestCluster } from './harness.ts';
import { subscribed } from './launching.ts';

vi.setConfig({ testTimeout: 180_000 });
const resources = { ...NOTHING, cpus: 0.1, mem: 200 };
const until = <Value>(holds: () => Value | Promise<Value>) =>
  vi.waitFor(holds, { timeout: 60_000, interval: 50 });
const program = fileURLToPath(new URL('../../examples/executor.ts', import.meta.url));
let cluster: TestCluster;

beforeAll(async () => {
  cluster = await startCluster({ coords: 1, masters: 1, agents: 1, pages: true });
}, 120_000);
afterAll(() => cluster.stop());

const directories = (name: string) => globSync(`${cluster.directory}/{*,*/*}/volumes/${name}`);

test('a volume outlives its tasks, and is removed from an agent that was away', async () => {
  const client = await cluster.client();
  const call = (name: string, request: object) => ask(client, `mz.${name}`, request, 30_000);
  await until(async () =>
    expect(await call('volume.create', { name: 'notes', sizeMiB: 8 })).toHaveProperty('id'),
  );
  for (const command of ['echo one >> in/here/file', 'echo two >> "$MESOZOO_VOLUME_NOTES/file"']) {
    const volumes = [{ name: 'notes', path: 'in/here' }];
    const { taskId } = await call('task.submit', { name: 'writer', command, volumes });
    await until(async () =>
      expect(await call('task.get', { taskId })).toMatchObject({ state: 'TASK_FINISHED' }),
    );
  }
  const directory = directories('notes-*')[0]!;
  await cluster.kill('agent-1');
  expect(await call('volume.remove', { name: 'notes' })).toHaveProperty('id');
  expect(readFileSync(join(directory, 'file'), 'utf8')).toBe('one\ntwo\n');
  cluster.start('agent-1');
  await until(() => expect(existsSync(directory)).toBe(false));
});

test('a group shares a directory, and dies with the task that failed while the agent was away', async () => {
  const { framework, onOffer, reaches } = await subscribed(cluster);
  const source = { type: 'SANDBOX_PATH', sandbox_path: { type: 'PARENT', path: 'both' } } as const;
  const commands = {
    a: 'until [ -e a/go ] && [ -e a/from-b ]; do sleep 0.05; done; exit 4',
    b: 'touch b/from-b; sleep 600',
  };
  onOffer('a', (on) => {
    const tasks = Object.entries(commands).map(
      ([id, command]): TaskInfoInput => ({
        ...taskInfo({ id, on, resources, command }),
        container: { type: 'MESOS', volumes: [{ container_path: id, source }] },
      }),
    );
    const executor = { type: 'DEFAULT', executor_id: { value: 'pod' } } as const;
    return framework.launchGroup([on], { executor, tasks });
  });
  for (const id of ['a', 'b']) await reaches(id, { state: 'TASK_RUNNING' });
  await cluster.kill('agent-1');
  writeFileSync(join(directories('shared.*')[0]!, 'go'), '');
  cluster.start('agent-1');
  await reaches('a', { state: 'TASK_FAILED', exit_code: 4 });
  await reaches('b', { state: 'TASK_KILLED', executor_id: { value: 'pod' } });
  await until(() => expect(directories('shared.*')).toEqual([]));
});

test('examples/executor.ts keeps its tasks over a restart of the agent, until it is shut down', async () => {
  const { framework, onOffer, reaches, statuses, messages } = await subscribed(cluster);
  const executor_id = { value: 'words' };
  const value = `test "$MESOS_DIRECTORY" = "$PWD" && exec '${process.execPath}' '${program}'`;
  const executor = { executor_id, command: { value } };
  const ids = ['a', 'b', 'c'];
  onOffer('a', (on) =>
    framework.launch(
      [on],
      ids.map((id) => taskInfo({ id, on, resources, executor, data: btoa('quiet') })),
    ),
  );
  for (const id of ids) await reaches(id, { state: 'TASK_RUNNING' });
  await cluster.kill('agent-1');
  await framework.kill('b');
  cluster.start('agent-1');
  await reaches('b', { state: 'TASK_KILLED' });
  const named = { executor_id, agent_id: statuses.get('a')!.agent_id! };
  // Messages may be lost.
  await until(async () => {
    await framework.message({ ...named, data: btoa('a') });
    expect(messages).toContain('no task a');
  });
  await reaches('a', { state: 'TASK_FINISHED', data: btoa('QUIET') });
  await framework.shutdown(named);
  await reaches('c', { state: 'TASK_LOST', reason: 'REASON_EXECUTOR_TERMINATED' });
});
