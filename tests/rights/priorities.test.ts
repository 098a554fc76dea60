/** Only operators and a role's managers raise a priority, or release their holds. */
import { describe, expect, test } from 'vitest';
import { MultiUserCluster, request } from './multi-user-cluster.ts';

const users = new MultiUserCluster({ masters: 2 });
for (const right of ['submit', 'manage'])
  users.do('local', 'user.grant', { to: 'ada', right, role: 'own' });
let submitted = 0;
const submitWaiting = (more = {}) =>
  users.submit('ada', { name: `job${++submitted}`, resources: { cpus: 100 }, ...more });
const get = (taskId: string) => users.do('eve', 'task.get', { taskId });
const change = (user: string, taskId: string, changes: object) =>
  users.getErrorCode(user, 'task.change', { taskId, changes });
const ARRAY = { array: { indices: '1-3' } };

describe('priorities', () => {
  test.each([
    ['task.submit', (task: object) => task],
    ['task.plan', (task: object) => task],
    ['cron.add', (task: object) => ({ schedule: '@yearly', task })],
  ])('%s refuses a raised priority outside the roles that the user manages', (name, wrap) => {
    const task = (queue: string) => wrap(request({ queue, priority: 1 }));
    expect(users.ask('ada', name, task('lab')).error).toMatchObject({
      code: 'NOT_ALLOWED',
      message: expect.stringMatching(
        /^priority: ada may not use 1 in the role "lab".*use 0 or less/,
      ),
    });
    users.do('ada', name, task('own'));
  });

  test("a framework's request cannot raise it either", () => {
    const framework_info = { user: '', name: 'f', roles: ['lab'] };
    const { framework_id, stream_id } = users.do('ada', 'framework.call', {
      type: 'SUBSCRIBE',
      subscribe: { framework_info },
      events: '_MZ_INBOX.user.ada.f',
    });
    const ask = (priority: number) =>
      users.getErrorCode('ada', 'framework.call', {
        type: 'REQUEST',
        framework_id,
        stream_id,
        request: { requests: [{ id: 'r', role: 'lab', priority }] },
      });
    expect([ask(1), ask(0)]).toEqual(['NOT_ALLOWED', undefined]);
    users.do('ada', 'framework.call', { type: 'TEARDOWN', framework_id, stream_id });
  });

  test.each([{}, ARRAY])("the owner undoes her own lowering, but not a manager's: %j", (more) => {
    const taskId = submitWaiting(more);
    const set = (user: string, priority: number) => change(user, taskId, { priority });
    expect([set('ada', -5), set('ada', 0), set('ada', 1)]).toEqual([
      undefined,
      undefined,
      'NOT_ALLOWED',
    ]);
    expect([set('mia', -3), set('ada', -9), set('ada', -3)]).toEqual([
      undefined,
      undefined,
      undefined,
    ]);
    expect(set('ada', -2)).toBe('NOT_ALLOWED');
    expect(change('ada', taskId, { priority: 0, queue: 'own' })).toBe('NOT_ALLOWED');
    const bulk = { do: 'change', name: get(taskId).name, changes: { priority: 0 } };
    expect(users.do('ada', 'task.bulk', bulk)).toMatchObject({ count: 0, skipped: { count: 1 } });
    expect(get(taskId).request.priority).toBe(-3);
    expect([set('oli', 7), set('ada', 8)]).toEqual([undefined, 'NOT_ALLOWED']);
  });

  test("a manager's lowering holds between an array and its elements", () => {
    const [whole, part] = [submitWaiting(ARRAY), submitWaiting(ARRAY)];
    change('mia', whole, { priority: -1 });
    expect(change('ada', `${whole}_2`, { priority: 0 })).toBe('NOT_ALLOWED');
    change('mia', `${part}_2`, { priority: -1 });
    expect(change('ada', part, { priority: 0 })).toBe('NOT_ALLOWED');
  });

  test('a raised priority cannot be moved to another role', () => {
    const taskId = submitWaiting({ queue: 'own', priority: 5 });
    expect(change('ada', taskId, { queue: 'lab' })).toBe('NOT_ALLOWED');
    expect(change('ada', taskId, { queue: 'lab', priority: 0 })).toBeUndefined();
  });

  test.each([
    [5, 'ada', 0],
    [5, 'mia', 5],
    [-5, 'ada', -5],
  ])('a task that a manager set to %i, retried by %s, has %i', (priority, user, expected) => {
    const taskId = submitWaiting();
    change('mia', taskId, { priority });
    users.do('ada', 'task.kill', { taskId });
    const raised = { taskId, changes: { priority: expected + 1 } };
    expect(users.getErrorCode('ada', 'task.retry', raised)).toBe('NOT_ALLOWED');
    const retry = users.do(user, 'task.retry', { taskId }).taskId;
    expect(get(retry).request.priority).toBe(expected);
    expect(change('ada', retry, { priority: expected + 1 })).toBe('NOT_ALLOWED');
  });
});

describe('holds', () => {
  const release = (user: string, taskId: string) =>
    users.getErrorCode(user, 'task.release', { taskId });

  test.each([{}, ARRAY])("the owner cannot release or replace a manager's hold: %j", (more) => {
    const taskId = submitWaiting(more);
    const search = `id:${taskId}`;
    users.do('ada', 'task.hold', { taskId });
    expect(get(taskId).heldBy).toBeUndefined();
    users.do('oli', 'task.bulk', { do: 'hold', search });
    users.do('ada', 'task.hold', { taskId, ownerMayRelease: true });
    expect(release('ada', taskId)).toBe('NOT_ALLOWED');
    expect(users.do('ada', 'task.bulk', { do: 'release', search }).count).toBe(0);
    expect(change('ada', taskId, { queue: 'own' })).toBe('NOT_ALLOWED');
    expect(users.do('ada', 'task.explain', { taskId }).summary).toContain('held by oli');
    expect(get(taskId).heldBy).toBe('oli');
    expect(release('mia', taskId)).toBeUndefined();
    expect(get(taskId)).toMatchObject({ state: 'TASK_QUEUED' });
    users.do('oli', 'task.hold', { taskId, ownerMayRelease: true });
    expect(release('ada', taskId)).toBeUndefined();
  });

  test("a manager's hold stays between an array and its elements", () => {
    const [whole, part] = [submitWaiting(ARRAY), submitWaiting(ARRAY)];
    users.do('mia', 'task.hold', { taskId: whole });
    expect(release('ada', `${whole}_2`)).toBe('NOT_ALLOWED');
    const uncreated = submitWaiting({ ...ARRAY, held: true });
    users.do('mia', 'task.hold', { taskId: uncreated });
    expect(release('ada', `${uncreated}_2`)).toBe('NOT_ALLOWED');
    users.do('mia', 'task.hold', { taskId: `${part}_2` });
    users.do('ada', 'task.hold', { taskId: part });
    expect([release('ada', part), release('ada', part)]).toEqual([undefined, 'NOT_ALLOWED']);
    expect([1, 2].map((index) => get(`${part}_${index}`).held)).toEqual([undefined, true]);
  });
});

test('the next leader enforces both', () => {
  const taskId = submitWaiting();
  change('mia', taskId, { priority: -1 });
  users.do('mia', 'task.hold', { taskId });
  users.cluster.leader.process.crash('process');
  users.cluster.run(20_000);
  expect(change('ada', taskId, { priority: 0 })).toBe('NOT_ALLOWED');
  expect(users.getErrorCode('ada', 'task.release', { taskId })).toBe('NOT_ALLOWED');
});
