/** Tests the limit on live tasks, and the equality of requests. */
import { expect, test } from 'vitest';
import { limits } from '#protocol/core/limits.ts';
import { type SubmitInput, submitRequest } from '#protocol/tasks/task-request.ts';
import { deriveTaskId, hashRequest } from '../model/identity.ts';
import type { Task } from '../model/task.ts';
import { LiveTaskLimit } from '../store/live-task-limit.ts';
import type { TaskStore } from '../store/task-store.ts';
import { type SubmitDeps, submitTask } from './submit.ts';

const request = (more: Partial<SubmitInput> = {}) =>
  submitRequest.parse({ name: 'n', command: 'true', ...more });

test('at the limit, a new task is rejected but a repeated submission succeeds', () => {
  const old = { id: deriveTaskId('old', 'local'), request: request({ idempotencyKey: 'old' }) };
  const liveLimit = new LiveTaskLimit((name) => ({ name, allowance: 'all' }));
  for (let count = 0; count < limits.tasksLive; count++)
    liveLimit.count({ owner: 'local', request: old.request } as Task, 1);
  const taskStore = {
    liveLimit,
    get: (id: string) => (id === old.id ? old : undefined),
  } as unknown as TaskStore;
  const random = { next: () => 0.5, bytes: () => new Uint8Array() };
  const lifecycle = { leases: { requireLive: () => undefined } };
  const getRecordBytesMax = () => limits.storedTaskBytes;
  const admission = { admit: () => undefined };
  const deps = {
    admission,
    taskStore,
    random,
    lifecycle,
    getRecordBytesMax,
  } as unknown as SubmitDeps;
  expect(() => submitTask(deps, 'submit', { owner: 'local', request: request() })).toThrow(
    /200000 of at most 200000 waiting or running tasks/,
  );
  expect(submitTask(deps, 'submit', { owner: 'local', request: old.request })).toBe(old);
});

test.each([
  ['the order of fields', { env: { A: '1', B: '2' } }, { env: { B: '2', A: '1' } }, true],
  ['a default that was written out', {}, { priority: 0, retry: { attempts: 1 } }, true],
  [
    'a default that release 1.1 has stored',
    { timeoutWarning: { signal: 'SIGUSR1', beforeSeconds: 1 } },
    { timeoutWarning: { signal: 'SIGUSR1', beforeSeconds: 1, to: 'all' } },
    true,
  ],
  ['another value', {}, { priority: 1 }, false],
  ['another order of a list', { argv: ['a', 'b'] }, { argv: ['b', 'a'] }, false],
] as const)('%s', (_, a, b, same) => {
  const parsed = (more: object) => {
    const command = 'argv' in more ? undefined : 'true';
    return submitRequest.parse({ name: 'n', command, ...more });
  };
  expect(hashRequest({ request: parsed(a) }) === hashRequest({ request: parsed(b) })).toBe(same);
});

test('a key gives a short, stable id that differs from that of other keys and owners', () => {
  expect(deriveTaskId('nightly', 'local')).toMatch(/^key-[0-9a-f]{16}$/);
  expect(deriveTaskId('nightly', 'local')).toBe(deriveTaskId('nightly', 'local'));
  expect(deriveTaskId('nightly', 'local')).not.toBe(deriveTaskId('daily', 'local'));
  expect(deriveTaskId('nightly', 'local')).not.toBe(deriveTaskId('nightly', 'ada'));
});
