import { expect, test } from 'vitest';
import type { LaunchHost } from '#actors/client/system/launch-host.ts';
import type { Clock } from '#actors/ports/actor.ts';
import type { AgentId, TaskId } from '#protocol/core/ids.ts';
import { submitRequest, type TaskRequest } from '#protocol/tasks/task-request.ts';
import { restoreTask } from '../model/task-codec.ts';
import { ResourceRequests } from './resource-requests.ts';

const TASKS = 6000;
const request = submitRequest.parse({ name: 'queued', command: 'true' }) as TaskRequest;
const createTask = (order: number) =>
  restoreTask(`t${order}` as TaskId, { order, submittedAtMs: 0, request }, undefined, undefined);

test('tasks that change while a long queue is being sent end up with their current request', () => {
  const priorities = new Map<TaskId, number | undefined>();
  let sentCount = 0;
  const host: Pick<LaunchHost, 'request'> = {
    request(added, withdrawn) {
      for (const id of withdrawn) priorities.delete(id);
      for (const { id, requested } of added) priorities.set(id, requested.priority);
      sentCount += added.length;
    },
  };
  const requests = new ResourceRequests(
    {
      ...host,
      obstacles: { isEmpty: true },
      suspects: { findConstraint: () => undefined },
    } as unknown as LaunchHost,
    { monotonicMs: () => 0 } as Clock,
  );
  const tasks = Array.from({ length: TASKS }, (_, order) => createTask(order));
  for (const task of tasks) requests.enqueue(task);
  requests.flush();
  expect(requests.hasUnsent).toBe(true);

  const sentAndUnsent = [tasks.slice(0, 3), tasks.slice(-3)];
  for (const [held, released, changed] of sentAndUnsent) {
    requests.enqueue(held!);
    requests.dequeue(held!);
    requests.dequeue(released!);
    requests.enqueue(released!);
    changed!.request = { ...request, priority: 7 };
    requests.enqueue(changed!);
  }
  requests.flush();
  expect(requests.hasUnsent).toBe(false);
  expect(priorities.size).toBe(TASKS - 2);
  // Two were sent again, and one never.
  expect(sentCount).toBe(TASKS + 1);
  for (const three of sentAndUnsent) {
    expect(three.map(({ id }) => priorities.get(id))).toEqual([undefined, 0, 7]);
    expect(three.map((task) => requests.fulfill(task))).toEqual([false, true, true]);
  }
});

test('the probe of directories gets only the waiting tasks that depend on one', () => {
  const requests = new ResourceRequests({} as LaunchHost, {} as Clock);
  const [anywhere, waiting, withdrawn, placed] = [0, 1, 2, 3].map(createTask);
  for (const task of [waiting, withdrawn, placed]) task!.directoryAgents = ['a1' as AgentId];
  for (const task of [anywhere, waiting, withdrawn, placed]) requests.enqueue(task!);
  requests.dequeue(withdrawn!);
  requests.fulfill(placed!);
  expect([...requests.tasksWithDirectory]).toEqual([waiting]);
});
