/** Fills a cluster with tasks of many names and roles. The first `ended` finish and move to the history; the rest stay queued. */
import { setTimeout as pause } from 'node:timers/promises';
import type { NatsConnection } from 'nats';
import { createSubjects } from '#protocol/nats/subjects.ts';
import type { TaskReplies } from '#protocol/tasks/task-api.ts';
import { sendRequest } from '../load/znode-load.ts';

const OUTSTANDING = 500;
const TIMEOUT_MS = 120_000;
/** The number of ended tasks that the master keeps in the znode tree. */
const IN_TREE = 10_000;
const kinds = ['unit-tests', 'train', 'align', 'render', 'report'];

export function requestTasks<Name extends keyof TaskReplies>(
  connection: NatsConnection,
  name: Name,
  request: object,
): Promise<TaskReplies[Name]> {
  return sendRequest(
    connection,
    createSubjects('mz').endpoint(`task.${name}`),
    { ...request },
    TIMEOUT_MS,
  ) as never;
}

export async function fill(
  connection: NatsConnection,
  tasks: number,
  ended: number,
): Promise<void> {
  let next = 0;
  const submit = async () => {
    for (let index = next++; index < tasks; index = next++)
      await requestTasks(connection, 'submit', {
        name: `${kinds[index % kinds.length]}-${((index * 7919) % tasks).toString(16)}`,
        queue: `team-${index % 7}/project-${index % 3}`,
        command: 'true',
        resources: index < ended ? { cpus: 0.001, mem: 0.001 } : { cpus: 4, gpus: 1 + (index % 4) },
        limits: index < ended ? { mem: 32 } : undefined,
      });
  };
  await Promise.all(Array.from({ length: OUTSTANDING }, submit));
  // Do not poll with a search: the first page load must find the master's search index cold.
  for (;;) {
    const { tasksInTree, copies } = await requestTasks(connection, 'history', {});
    if (tasksInTree <= IN_TREE && tasksInTree + (copies[0]?.tasks ?? 0) >= ended) return;
    await pause(250);
  }
}
