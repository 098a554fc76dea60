/** The permission `docker` for tasks, schedules and frameworks. */

import { expect, test } from 'vitest';
import { listServerProblems } from '#actors/testing/server-problems.ts';
import type { Problem } from '#protocol/cluster/problems.ts';
import { group, launch, task } from '../mesos/scheduler/frameworks.ts';
import { MultiUserCluster, request } from './multi-user-cluster.ts';

const image = { image: 'app' };
const grant = { to: 'ada', right: 'docker' };
const REFUSAL = /"mesozoo grant ada docker".*tasks\/apptainer\.md.*your own account/;

function start(account = { name: 'root', uid: 0 }): MultiUserCluster {
  const users = new MultiUserCluster({ agent: { account, attributes: { docker: 'yes' } } });
  users.cluster.run(4_000);
  return users;
}

function listDenials(users: MultiUserCluster): string[] {
  const problems = users.do('local', 'cluster.state').problems as Problem[];
  return problems.filter(({ code }) => code === 'IMAGE_DENIED').map(({ message }) => message);
}

test('every kind of submission of an image needs the grant', () => {
  const users = start();
  users.do('local', 'user.grant', grant);
  const taskId = users.submit('ada', { ...image, command: 'false' });
  users.cluster.run(2_000);
  users.do('local', 'user.revoke', grant);
  for (const [name, body] of Object.entries({
    'task.submit': request(image),
    'task.plan': request(image),
    'task.retry': { taskId },
    'task.requeue': { taskId, evenIfEnded: true },
    'cron.add': { schedule: '@yearly', task: request(image) },
    'service.apply': request(image),
    'service.applyAll': { services: [request(image)] },
  }))
    expect(users.ask('ada', name, body).error?.message, name).toMatch(REFUSAL);
  expect(users.ask('oli', 'task.retry', { taskId }).error.message).toMatch(REFUSAL);
});

test.each([
  ['oli', undefined],
  ['ada', { name: 'ada', uid: 1000 }],
])('%s needs no grant on an agent of %j', (user, account) => {
  const users = start(account);
  const taskId = users.submit(user, image);
  users.cluster.run(1_000);
  expect(users.getState(taskId)).toBe('TASK_RUNNING');
  expect(users.getErrorCode('eve', 'task.submit', request(image))).toBe('NOT_ALLOWED');
});

test('after a revocation, what runs goes on, and the rest waits for the grant', () => {
  const users = start();
  users.do('local', 'user.grant', grant);
  const ids = [
    {},
    {},
    { held: true },
    { name: 'one', singleton: true },
    { name: 'one', singleton: true },
  ].map((more) => users.submit('ada', { ...image, ...more }));
  const [running, requeued, held, first, queued] = ids;
  users.do('ada', 'cron.add', { schedule: '@yearly', task: request(image) });
  users.cluster.run(1_000);
  users.do('local', 'user.revoke', grant);
  users.do('ada', 'task.requeue', { taskId: requeued });
  users.do('ada', 'task.release', { taskId: held });
  users.do('ada', 'task.kill', { taskId: first });
  users.cluster.run(10_000);
  expect(users.getState(running!)).toBe('TASK_RUNNING');
  for (const taskId of [requeued, held, queued])
    expect(users.do('ada', 'task.explain', { taskId })).toMatchObject({
      state: 'TASK_QUEUED',
      summary: expect.stringContaining('grant ada docker'),
    });
  expect(JSON.stringify(users.ask('ada', 'cron.run', { name: 'job' }))).toContain('ada docker');
  expect(listServerProblems(users.do('local', 'cluster.state'))).toEqual([]);
  expect(listDenials(users)).toEqual([
    expect.stringMatching(/^schedule job, task 1, task 2, task 3, task 5 will not/),
  ]);
  users.do('local', 'user.grant', grant);
  users.cluster.run(2_000);
  for (const taskId of [requeued, held, queued])
    expect(users.getState(taskId!)).toBe('TASK_RUNNING');
  expect(listDenials(users)).toEqual([]);
});

test.each([
  { type: 'DOCKER', docker: image },
  { type: 'MESOS', mesos: { image: { type: 'DOCKER', docker: { name: 'app' } } } },
])("a framework's tasks and executors need the grant for %j", (container) => {
  const users = start();
  const web = users.framework('ada', 'web');
  const create = (id: string, more: object = {}) => task(id, web.offers[0], more);
  const executor = { executor_id: { value: 'own' }, command: { value: 'true' }, container };
  const operations = {
    plain: launch(create('plain', { container })),
    custom: launch(create('custom', { command: undefined, executor })),
    // As in Mesos, a group cannot have the type DOCKER.
    ...(container.mesos && {
      member: group([create('member', { container })], { framework_id: web.info.id }),
    }),
  };
  for (const [id, operation] of Object.entries(operations)) {
    web.accept(web.offers, operation);
    web.run(2_000);
    expect(web.lastStatus(id), id).toMatchObject({
      state: 'TASK_ERROR',
      message: expect.stringMatching(REFUSAL),
    });
  }
  users.do('local', 'user.grant', grant);
  web.accept(web.offers, operations.plain);
  users.do('local', 'user.revoke', grant);
  web.run();
  expect(web.lastStatus('plain').state).toBe('TASK_RUNNING');
  expect(`${listDenials(users)}`).toContain('the framework web');
});
