/** An ordinary user tries to get around the limits of roles. */
import { beforeEach, describe, expect, test } from 'vitest';
import type { Json } from '../mesos/http-response.ts';
import { failOver, scalars } from '../mesos/scheduler/frameworks.ts';
import { MultiUserCluster, request } from './multi-user-cluster.ts';

let users: MultiUserCluster;
beforeEach(() => {
  users = new MultiUserCluster({ masters: 2 });
  users.do('oli', 'user.grant', { to: 'ada', right: 'submit' });
});

const setRole = (role: string, settings = {}) => users.do('oli', 'role.set', { role, ...settings });
const setLimit = () => setRole('default', { timeoutSecondsMax: 3600 });
const getTask = (taskId: string) => users.do('oli', 'task.get', { taskId });
const getRole = (name: string) =>
  users.do('oli', 'role.list').roles.find(({ role }: Json) => role === name);
const service = request({ name: 'web', count: 2, update: { minReadySeconds: 1 } });

function expectRefused(name: string, body: object, user = 'ada'): void {
  expect(users.ask(user, name, body).error, name).toMatchObject({
    code: 'NOT_ALLOWED',
    message: expect.stringContaining('is not configured'),
  });
}

function changeLeader(): void {
  failOver(users.cluster);
  users.cluster.run(5_000);
}

function reserve(cpus: number) {
  const reservations = [{ type: 'DYNAMIC', role: 'lab', principal: 'ada' }];
  return { type: 'RESERVE', reserve: { resources: scalars({ cpus }, { reservations }) } };
}

describe('a role that is not configured', () => {
  test('is refused exactly while some role has a limit', () => {
    setRole('other', { weight: 2, guarantee: '10%', priority: 1, timeoutSecondsDefault: 60 });
    const limits = {
      maximum: '50%',
      maximumPerUser: 'gpus=0',
      tasksMax: 0,
      tasksPerUserMax: 1,
      timeoutSecondsMax: 60,
    };
    for (const [setting, value] of Object.entries(limits)) {
      users.submit('ada');
      setRole('other', { [setting]: value });
      expectRefused('task.submit', request());
      setRole('other', { [setting]: null });
    }
    setLimit();
    users.do('oli', 'role.remove', { role: 'default' });
    users.submit('ada');
  });

  test("is not opened by a child, a parent or an operator's task, but by `role set`", () => {
    setRole('lab/a', { tasksMax: 1 });
    setRole('plain');
    users.submit('oli', { queue: 'used' });
    changeLeader();
    for (const queue of ['lab', 'lab/b', 'lab/a/x', 'default/x', 'used'])
      expect(users.ask('ada', 'task.submit', request({ queue })).error).toMatchObject({
        field: 'queue',
        message: expect.stringContaining('(default, lab/a, plain)'),
      });
    for (const queue of ['default', 'lab/a', 'plain']) users.submit('ada', { queue });
  });

  test('keeps its tasks, and gets no new or larger ones', () => {
    const keyed = {
      idempotencyKey: 'key',
      held: true,
      timeoutSeconds: 600,
      array: { indices: '1-2' },
    };
    const [array, running] = [users.submit('ada', keyed), users.submit('ada')];
    const failed = users.submit('ada', { command: 'false' });
    const outside = users.submit('ada', { queue: 'default', held: true, array: { indices: '1' } });
    setLimit();
    changeLeader();
    const changes = { queue: 'lab' };
    expectRefused('task.plan', request());
    for (const taskId of [outside, `${outside}_1`])
      expectRefused('task.change', { taskId, changes });
    expectRefused('task.bulk', { do: 'change', name: 'job', changes });
    for (const more of [{ resources: { cpus: 1 } }, { timeoutSeconds: null }, { atOnce: 2 }])
      expectRefused('task.change', { taskId: array, changes: more });
    for (const user of ['ada', 'mia']) expectRefused('task.retry', { taskId: failed }, user);
    expectRefused('task.requeue', { taskId: failed, evenIfEnded: true });

    expect(users.submit('ada', keyed)).toBe(array);
    users.do('ada', 'task.retry', { taskId: failed, changes: { queue: 'default' } });
    users.do('ada', 'task.release', { taskId: array });
    users.do('ada', 'task.requeue', { taskId: running });
    users.cluster.run(5_000);
    expect(getTask(running)).toMatchObject({ state: 'TASK_RUNNING', attempts: 2 });
    expect(users.getState(`${array}_2`)).toBe('TASK_RUNNING');
  });

  test('keeps its schedules', () => {
    const schedule = { schedule: '* * * * *', task: request({ command: 'true' }) };
    users.do('ada', 'cron.add', schedule);
    setLimit();
    changeLeader();
    expectRefused('cron.add', { ...schedule, replace: true });
    expectRefused('cron.run', { name: 'job' });
    const countTasks = () => users.do('ada', 'task.list').tasks.length;
    const before = countTasks();
    users.cluster.run(60_000);
    expect(countTasks()).toBe(before + 1);
  });

  test('keeps its services, which may restart, shrink and leave', () => {
    const name = 'web';
    const deploy = (verb: string, body: object) => {
      users.do('ada', `service.${verb}`, body);
      users.cluster.run(15_000);
      expect(users.do('ada', 'service.status', { name }).deployment.state).toBe('succeeded');
    };
    deploy('apply', { ...service, beforeDeploy: { command: 'true' } });
    setLimit();
    changeLeader();
    expectRefused('service.apply', { ...service, name: 'new' });
    expectRefused('service.apply', { ...service, resources: { cpus: 1 } });
    expectRefused('service.scale', { name, count: 3 });
    expectRefused('service.run', { name, argv: ['true'] });
    deploy('restart', { name });
    deploy('scale', { name, count: 1 });
    deploy('apply', { ...service, queue: 'default' });
    expectRefused('service.rollback', { name });
  });

  test('keeps its frameworks', () => {
    const info = { user: '', name: 'f', roles: ['lab'], failover_timeout: 600, id: { value: 'f' } };
    const subscription = (more = {}) => ({
      type: 'SUBSCRIBE',
      subscribe: { framework_info: { ...info, ...more } },
      events: '_MZ_INBOX.user.ada.f',
    });
    users.do('ada', 'framework.call', subscription());
    setLimit();
    changeLeader();
    expectRefused('framework.call', subscription({ id: undefined }));
    expectRefused('framework.call', subscription({ roles: ['new'] }));
    expect(users.framework('ada', 'other', { roles: ['*'] }).received('SUBSCRIBED')).toHaveLength(
      1,
    );
    const { framework_id, stream_id } = users.do('ada', 'framework.call', subscription());
    const listCalls = (role: string) =>
      [
        { type: 'REQUEST', request: { requests: [{ id: 'r', role }] } },
        {
          type: 'UPDATE_FRAMEWORK',
          update_framework: { framework_info: { ...info, roles: [role] } },
        },
      ].map((call) => ({ ...call, framework_id, stream_id }));
    for (const call of listCalls('new')) expectRefused('framework.call', call);
    for (const call of listCalls('lab')) users.do('ada', 'framework.call', call);
  });

  test('gets no further reservation', () => {
    const framework = users.framework('ada', 'f');
    framework.accept(framework.offers, reserve(0.5));
    setLimit();
    framework.accept(framework.offers, reserve(0.5));
    expect(listReservedCpus()).toEqual([0.5]);
  });
});

function listReservedCpus() {
  const { slaves } = users.http('oli', { method: 'GET', path: '/slaves' }).json;
  return slaves.flatMap((agent: Json) => agent.reserved_resources.lab?.cpus ?? []);
}

describe('the limits of a configured role', () => {
  test.each(['maximum', 'maximumPerUser'])(
    '%s counts every kind of task, also in sub-roles',
    (setting) => {
      setRole('lab', { [setting]: 'cpus=0.3' });
      setRole('lab/a', { maximumPerUser: 'cpus=8' });
      const queue = 'lab/a';
      users.submit('ada', { queue, exclusive: true });
      users.do('ada', 'service.apply', { ...service, queue });
      users.submit('ada', { queue, array: { indices: '1-4' }, revocable: true });
      users.do('ada', 'service.scale', { name: 'web', count: 5 });
      users.do('ada', 'service.run', { name: 'web', argv: ['sleep', '1000'] });
      users.do('ada', 'cron.add', { schedule: '@yearly', task: request() });
      users.do('ada', 'cron.run', { name: 'job' });
      users.cluster.run(5_000);
      expect(getRole('lab')).toMatchObject({ tasks: 3, allocated: { cpus: 0.3 } });
    },
  );

  test.each(['ada', 'oli'])('stay with a running element when %s moves its array', (user) => {
    setRole('lab', { timeoutSecondsMax: 600, maximumPerUser: 'cpus=0.1' });
    const taskId = users.submit('ada', { array: { indices: '1-2' } });
    users.cluster.run(1_000);
    const changes = { queue: 'default', timeoutSeconds: 9000, resources: { cpus: 0.01 } };
    users.do(user, 'task.change', { taskId, changes });
    changeLeader();
    expect(getRole('lab').allocated.cpus).toBe(0.1);
    expect(getTask(`${taskId}_1`).request).toMatchObject({ queue: 'lab', timeoutSeconds: 600 });
  });

  test('hold for an element that is requeued after its array has moved into the role', () => {
    setRole('lab', { timeoutSecondsMax: 600 });
    const taskId = users.submit('ada', { queue: 'default', array: { indices: '1-2' } });
    users.cluster.run(1_000);
    users.do('ada', 'task.change', { taskId, changes: { queue: 'lab', timeoutSeconds: 600 } });
    users.do('ada', 'task.requeue', { taskId: `${taskId}_1`, held: true });
    users.cluster.run(5_000);
    users.do('ada', 'task.change', { taskId: `${taskId}_1`, changes: { timeoutSeconds: 9000 } });
    changeLeader();
    expect(getTask(`${taskId}_1`).request).toMatchObject({
      queue: 'default',
      timeoutSeconds: 9000,
    });
  });

  test("bound the time of a service's commands", () => {
    setRole('lab', { timeoutSecondsDefault: 60, timeoutSecondsMax: 3600 });
    const beforeDeploy = { command: 'true', timeoutSeconds: 3601 };
    const { error } = users.ask('ada', 'service.apply', { ...service, beforeDeploy });
    expect(error.field).toBe('beforeDeploy.timeoutSeconds');
    users.do('ada', 'service.apply', service);
    const { taskId } = users.do('ada', 'service.run', { name: 'web', argv: ['sleep', '9000'] });
    expect(getTask(taskId).request.timeoutSeconds).toBe(3600);
  });

  test('bound what a framework reserves', () => {
    users = new MultiUserCluster({ agents: 2 });
    setRole('lab', { maximum: 'cpus=0.5' });
    const framework = users.framework('ada', 'f');
    // Once the reserved cpus are declined, the role's maximum is offered again.
    for (let round = 0; round < 6; round++) {
      for (const offer of framework.offers.splice(0)) {
        const cpus = offer.resources.find(({ name }: Json) => name === 'cpus');
        if (cpus && !cpus.reservations) framework.accept([offer], reserve(0.5));
        else framework.call('DECLINE', { offer_ids: [offer.id], filters: { refuse_seconds: 600 } });
      }
      framework.run();
    }
    expect(listReservedCpus()).toEqual([0.5]);
  });
});
