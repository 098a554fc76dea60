/** A task request that a standby retains creates one task or gets its error when the leader fails. */
import { describe, expect, test } from 'vitest';
import { LOCAL_USER } from '#protocol/auth/owners.ts';
import { decode } from '#protocol/core/codec.ts';
import { limits } from '#protocol/core/limits.ts';
import type { TaskEvent } from '#protocol/tasks/task-views.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import { deriveTaskId } from '../../framework/tasks/model/identity.ts';
import { readDropped, start, task } from './testing/masters.ts';

describe('equal plain publishes are as many tasks', () => {
  test('if the leader has committed some, holds some, and never hears the rest', () => {
    const { cluster, masters, publish, count, replace, hideCommits } = start();
    publish('same', 5, 10);
    hideCommits(masters[0]);
    publish('same', 5, 10);
    expect(count('same')).toBe(6);
    masters[0].kill();
    publish('same', 5, 10);
    replace(masters[0], masters[1]);
    cluster.run(5_000);
    expect(count('same')).toBe(15);
  });

  test('if the successor dies too, after it has committed some of them', () => {
    const { cluster, masters, publish, count, replace } = start(3);
    masters[0].kill();
    publish('same', 1_200);
    cluster.expireSessions(masters[0]);
    // They need three multis.
    let multis = 0;
    cluster.coord.refuse = (name) => (name === 'multi' && ++multis > 1 ? 'NO_NODE' : undefined);
    cluster.world.runUntil(() => multis > 1);
    masters[1].kill();
    cluster.run(100);
    expect(count('same')).toBeGreaterThan(0);
    expect(count('same')).toBeLessThan(1_200);
    cluster.coord.refuse = () => undefined;
    replace(masters[1], masters[2]);
    expect(count('same')).toBe(1_200);
  });

  test('if a deposed leader is elected again', () => {
    const { cluster, masters, publish, count, replace, hideCommits } = start();
    hideCommits(masters[0]);
    publish('same', 5, 10);
    cluster.expireSessions(masters[0]);
    cluster.lead(masters[1]);
    publish('same', 5, 10);
    cluster.world.intercept = () => 'deliver';
    cluster.world.runUntil(() => masters[0].actor.state() === 'contending');
    publish('same', 5, 100);
    masters[1].kill();
    publish('same', 5, 10);
    replace(masters[1], masters[0]);
    expect(count('same')).toBe(20);
  });

  test('if the leader stops gracefully', () => {
    const { cluster, masters, publish, count } = start();
    publish('same', 10, 1);
    masters[0].stop(() => undefined);
    publish('same', 90, 1);
    cluster.run(500);
    expect(count('same')).toBe(100);
  });
});

test('a standby is ready only when the leader can stop at once without a loss', () => {
  const { cluster, masters, publish, count } = start();
  masters[1].kill();
  cluster.expireSessions(masters[1]);
  const late = cluster.master('late');
  while (late.actor.isStarting) publish('before', 1, 1);
  masters[0].stop(() => undefined);
  publish('same', 50, 1);
  cluster.run(500);
  expect(count('same')).toBe(50);
});

test('a failover between two multis does not leave a task without its dependency', () => {
  const { cluster, masters, sender, publish, count, replace } = start(3);
  masters[0].kill();
  const first = { idempotencyKey: 'first', array: { indices: '1-2' } };
  const dependsOn = [deriveTaskId('first', LOCAL_USER)];
  sender.publish('mz.task.submit', task('first', first));
  sender.publish('mz.task.submit', task('second', { idempotencyKey: 'second', dependsOn }));
  publish('same', 1_100);
  cluster.expireSessions(masters[0]);
  let multis = 0;
  cluster.coord.refuse = (name) => (name === 'multi' && ++multis > 1 ? 'NO_NODE' : undefined);
  cluster.world.runUntil(() => multis > 1);
  masters[1].kill();
  cluster.run(100);
  expect(count('same')).toBeGreaterThan(0);
  cluster.coord.refuse = () => undefined;
  replace(masters[1], masters[2]);
  expect(cluster.get(deriveTaskId('second', LOCAL_USER)).state).toBe('TASK_BLOCKED');
});

test('the successor sends the answers that the leader owed, and no others', () => {
  const { cluster, masters, sender, count, listErrors, replace, hideCommits } = start();
  const replies: unknown[] = [];
  sender.subscribe('_INBOX.sender.*', ({ payload }) => replies.push(decode(payload).value));
  const ask = (name: string, payload: Uint8Array) =>
    sender.publish('mz.task.submit', payload, { reply: `_INBOX.sender.${name}` });
  ask('before', task('before'));
  sender.publish('mz.task.submit', task('old', { comand: 1 }));
  cluster.run(50);
  hideCommits(masters[0]);
  ask('committed', task('committed'));
  sender.publish('mz.task.submit', Buffer.from('hunter2'));
  cluster.run(50);
  expect([count('committed'), replies.length, listErrors().length]).toEqual([1, 1, 1]);
  masters[0].kill();
  ask('during', task('during'));
  ask('invalid', task('invalid', { comand: 1 }));
  replace(masters[0], masters[1]);
  expect(replies).toMatchObject([
    { number: 1 },
    { taskId: expect.stringMatching(/^committed-/), number: 2, state: 'TASK_QUEUED' },
    { taskId: expect.stringMatching(/^during-/), number: 3 },
    { error: { code: 'UNKNOWN_FIELD' } },
  ]);
  expect(listErrors()).toMatchObject([
    { name: 'old' },
    { message: expect.stringContaining('hunter2') },
  ]);
  expect(count('committed')).toBe(1);
  const stored = [...cluster.coord.nodes.values()].map(({ data }) => Buffer.from(data).toString());
  expect(stored.join()).not.toContain('hunter2');
});

test('a leader repeats an error event that a broken connection may have lost, with the same id', () => {
  const { cluster, masters, sender, listErrors } = start();
  cluster.world.intercept = ({ subject }) => (subject.includes('submissions') ? 'lose' : 'deliver');
  sender.publish('mz.task.submit', task('bad', { comand: 1 }));
  cluster.run(50);
  cluster.world.intercept = () => 'deliver';
  masters[0].transport.setConnected(false);
  masters[0].transport.setConnected(true);
  cluster.run(3_000);
  const [first] = listErrors();
  expect(listErrors()).toMatchObject([{ name: 'bad' }, { taskId: first!.taskId }]);
});

test('a retained request keeps its sender, and is authorized when it is served', () => {
  const { cluster, masters, sender, replace } = start();
  const events: (TaskEvent & { subject: string })[] = [];
  sender.subscribe('mz.as.*.task.events.*', ({ subject, payload }) =>
    events.push({ subject, ...(decode(payload).value as unknown as TaskEvent) }),
  );
  for (const name of ['ada', 'bob']) cluster.ask('user.add', { name });
  cluster.ask('user.remove', { name: 'bob' });
  masters[0].kill();
  for (const name of ['ada', 'bob']) sender.publish(`mz.as.${name}.task.submit`, task('same'));
  replace(masters[0], masters[1]);
  expect(events).toMatchObject([
    { subject: expect.stringContaining('.ada.'), state: 'TASK_QUEUED' },
    { subject: expect.stringContaining('.bob.'), message: expect.stringMatching(/^AUTH_FAILED/) },
  ]);
  expect(cluster.get(events[0]!.taskId).owner).toBe('ada');
});

test('Nats-Msg-Id is the idempotency key of its sender, unless the body has one', () => {
  const { cluster, sender, count, listErrors } = start(1);
  cluster.ask('user.add', { name: 'ada' });
  const send = (subject: string, payload: Uint8Array) =>
    sender.publish(subject, payload, { messageId: 'one' });
  send('mz.task.submit', task('a'));
  send('mz.task.submit', task('a'));
  send('mz.task.submit', task('b'));
  cluster.run(50);
  const taskId = cluster.submit({ name: 'a', idempotencyKey: 'one' });
  expect(count('key')).toBe(1);
  expect(listErrors()).toEqual([]);
  expect(cluster.events.at(-1)).toMatchObject({
    taskId,
    message: expect.stringMatching(/^IDEMPOTENCY_CONFLICT/),
  });
  send('mz.as.ada.task.submit', task('a'));
  send('mz.task.submit', task('c', { idempotencyKey: 'two' }));
  cluster.run(50);
  expect(count('key')).toBe(3);
});

test('with one master, no receipt is written', () => {
  const { cluster, masters, publish, count } = start(1);
  publish('same', 2, 50);
  expect([count('same'), cluster.coord.nodes.has(treePaths.receipts)]).toEqual([2, false]);
  masters[0].kill();
  expect(cluster.refusal('task.submit', task('none')).code).toBe('no responders');
});

test('a single master that loses its session holds the requests that it had not committed', () => {
  const { cluster, masters, publish, count, countHeld } = start(1);
  cluster.world.intercept = ({ to }) => (to.startsWith('coord') ? 'lose' : 'deliver');
  publish('same', 3, 10);
  cluster.expireSessions(masters[0]);
  cluster.world.intercept = () => 'deliver';
  cluster.world.runUntil(() => masters[0].actor.state() !== 'elected.leading.serving');
  cluster.lead(masters[0]);
  cluster.run(500);
  expect([count('same'), countHeld('same')]).toEqual([0, 3]);
});

describe('bounds', () => {
  test('a request beyond the size limit gets an error', () => {
    const { cluster, masters, sender, count, listErrors, replace } = start();
    masters[0].kill();
    const garbage = Buffer.alloc(1024 * 1024, 'x');
    const fitting = limits.retainedBytes / garbage.length;
    for (let sent = 0; sent < fitting; sent++) sender.publish('mz.task.submit', garbage);
    const asked = cluster.send('task.submit', task('surplus'));
    replace(masters[0], masters[1]);
    expect(asked.answer).toMatchObject({ error: { code: 'TOO_MANY_REQUESTS', definite: true } });
    expect([listErrors().length, count('surplus'), readDropped(masters[1])]).toEqual([
      fitting,
      0,
      1,
    ]);
  });

  test('requests that wait too long are dropped, and reported by a metric and an event', () => {
    const { cluster, masters, publish, count, listErrors, replace } = start();
    masters[0].kill();
    publish('old', 3);
    cluster.run(limits.retainedMs + 2_000);
    publish('new');
    replace(masters[0], masters[1]);
    expect([count('old'), count('new'), readDropped(masters[1])]).toEqual([0, 1, 3]);
    expect(cluster.ask('cluster.overview', {}).problems).toContainEqual(
      expect.objectContaining({ code: 'REQUESTS_DROPPED' }),
    );
    expect(listErrors()).toMatchObject([
      { name: 'dropped', message: expect.stringMatching(/^TOO_MANY_REQUESTS: up to 3 /) },
    ]);
  });

  test('old receipts are deleted, and a standby that lacks them repeats nothing', () => {
    const { cluster, masters, publish, count, listPages, replace } = start();
    const lose = ({ subject }: { subject: string }) => subject.includes('submissions');
    cluster.world.intercept = (message) => (lose(message) ? 'lose' : 'deliver');
    publish('old', 40, 10);
    expect(listPages().length).toBeGreaterThan(2);
    cluster.run(limits.retainedMs + 15_000);
    expect(listPages()).toHaveLength(1);
    publish('handled', 3, 10);
    replace(masters[0], masters[1]);
    expect([count('old'), count('handled')]).toEqual([40, 3]);
  });

  test('a damaged page stops no leader', () => {
    const { cluster, masters, publish, count, listPages, replace } = start();
    publish('same', 2, 10);
    cluster.coord.write('set', { path: listPages().at(-1)!, data: '{' });
    replace(masters[0], masters[1]);
    publish('same', 2, 10);
    expect([count('same'), masters[1].actor.state()]).toEqual([4, 'elected.leading.serving']);
  });
});
