/** The effects of ownership other than request authorization. */
import { expect, test } from 'vitest';
import { decode } from '#protocol/core/codec.ts';
import type { TaskId } from '#protocol/core/ids.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import { CLUSTER } from '#simulation/nodes/node.ts';
import type { Json } from '../mesos/http-response.ts';
import { failOver, launch, scalars, task } from '../mesos/scheduler/frameworks.ts';
import { VirtualCluster } from '../mesos/virtual-cluster.ts';
import { MultiUserCluster, request, SECRET } from './multi-user-cluster.ts';

/** Collects the subjects and payloads that are published on `pattern` from now on. */
function collectMessages({ cluster }: MultiUserCluster, pattern: string): [string, Json][] {
  const all: [string, Json][] = [];
  cluster.nats.subscribe(`${CLUSTER}.${pattern}`, ({ subject, payload }) =>
    all.push([subject.slice(CLUSTER.length + 1), decode(payload).value]),
  );
  return all;
}

test('ownership survives failover and archiving; keys, names and singletons are scoped by owner', () => {
  const users = new MultiUserCluster({ masters: 2 });
  const once = { idempotencyKey: 'k', singleton: true };
  const [ofAda, ofEve] = ['ada', 'eve'].map((user) => users.submit(user, once)) as [string, string];
  const second = users.submit('ada', { singleton: true });
  const array = users.submit('eve', { array: { indices: '1-2' }, command: 'true', name: 'a' });
  for (const user of ['ada', 'eve']) {
    users.do(user, 'cron.add', { schedule: '@yearly', task: request() });
    users.do(user, 'volume.create', { name: 'data', sizeMiB: user === 'ada' ? 1 : 2 });
  }
  users.framework('ada', 'web', { roles: [] });
  users.cluster.run(2_000);
  failOver(users.cluster);
  expect(users.framework('eve', 'web').received('ERROR')[0].message).toMatch(/belongs to ada/);
  expect([ofAda, ofEve, second].map((id) => users.getState(id))).toEqual([
    'TASK_RUNNING',
    'TASK_RUNNING',
    'TASK_QUEUED',
  ]);
  expect(users.submit('ada', once)).toBe(ofAda);
  const idsFor = (user: string) => users.do(user, 'cron.list').schedules.map(({ id }: Json) => id);
  expect([idsFor('ada'), idsFor('local')]).toEqual([
    ['job', 'job@eve'],
    ['job@ada', 'job@eve'],
  ]);
  expect(users.do('ada', 'volume.remove', { name: 'data' })).toMatchObject({
    name: 'data',
    owner: 'ada',
    sizeMiB: 1,
  });
  const withVolume = request({ volumes: [{ name: 'data' }], command: 'true' });
  expect(users.getErrorCode('ada', 'task.submit', withVolume)).toBe('NO_VOLUME');
  users.do('eve', 'task.plan', withVolume);
  expect(users.do('ada', 'task.get', { taskId: `${array}_2` })).toMatchObject({
    owner: 'eve',
    redacted: true,
  });
  const [own, others, all] = ['eve', 'ada', 'oli'].map((user) =>
    users.do(user, 'task.ends', { after: 'oldest' }),
  );
  expect(own.ends).toHaveLength(3);
  expect([others, all]).toEqual([{ ...own, ends: [] }, own]);
  expect(users.do('ada', 'task.usage').usage).toMatchObject([{ owner: 'eve', tasks: 2 }]);
});

test("a role's per-user limit counts by owner, even if a framework names another user", () => {
  const users = new MultiUserCluster();
  users.do('local', 'role.set', { role: 'lab', tasksPerUserMax: 1 });
  const ids = ['ada', 'ada', 'eve'].map((user) => users.submit(user));
  users.cluster.run(1_000);
  expect(ids.map((id) => users.getState(id))).toEqual([
    'TASK_RUNNING',
    'TASK_QUEUED',
    'TASK_RUNNING',
  ]);
  const framework_info = {
    user: '',
    name: 'f',
    roles: ['lab'],
    capabilities: [{ type: 'REQUESTED_OFFERS' }],
  };
  const events = '_MZ_INBOX.user.ada.f';
  const own = users.do('ada', 'framework.call', {
    type: 'SUBSCRIBE',
    subscribe: { framework_info },
    events,
  });
  const asking = (role: string) => ({
    type: 'REQUEST',
    ...own,
    request: { requests: [{ id: 'r', role, user: 'mia', resources: scalars({ cpus: 0.1 }) }] },
  });
  expect(users.getErrorCode('ada', 'framework.call', asking('top'))).toBe('NOT_ALLOWED');
  users.do('ada', 'framework.call', asking('lab'));
  const explain = { type: 'EXPLAIN', ...own, explain: { request_id: 'r' } };
  expect(users.do('ada', 'framework.call', explain).waitingFor).toBe('quota');
  // Otherwise eve would get the stream of the first subscription.
  const again = { type: 'SUBSCRIBE', subscribe: { framework_info }, events };
  expect(users.getErrorCode('eve', 'framework.call', again)).toBe('NOT_ALLOWED');
});

test("bulk actions default to the caller's tasks and skip those of others; a retry keeps its owner", () => {
  const users = new MultiUserCluster();
  const [ofAda, ofEve] = ['ada', 'eve'].map((user) => users.submit(user)) as [string, string];
  for (const filter of [{ owner: 'ada' }, { search: 'owner:ada' }, { numbers: [1] }])
    for (const dryRun of [true, false])
      expect(users.do('eve', 'task.bulk', { do: 'kill', ...filter, dryRun })).toMatchObject({
        count: 0,
        skipped: { count: 1 },
      });
  expect(users.do('eve', 'task.bulk', { do: 'kill' })).toEqual({ count: 1, taskIds: [ofEve] });
  expect(JSON.stringify(users.do('local', 'user.audit', { user: 'eve' }).entries)).toMatch(
    /skipped\W+1/,
  );
  expect(users.do('mia', 'task.bulk', { do: 'kill' }).count).toBe(0);
  users.cluster.run(5_000);
  expect(users.do('mia', 'task.bulk', { do: 'kill', queue: 'lab' }).taskIds).toEqual([ofAda]);
  users.cluster.run(5_000);
  expect(users.do('eve', 'task.bulk', { do: 'retry', owner: 'ada' }).count).toBe(0);
  const again = users.do('mia', 'task.retry', { taskId: ofAda });
  expect(users.do('mia', 'task.get', { taskId: again.taskId }).owner).toBe('ada');
  users.do('local', 'user.remove', { name: 'eve' });
  expect(users.getErrorCode('mia', 'task.retry', { taskId: ofEve })).toBe('NOT_ALLOWED');
});

test("a task may depend on another user's task, but not on its artifacts", () => {
  const users = new MultiUserCluster();
  const producer = users.submit('ada', { artifacts: ['out'] });
  const dependent = request({ dependsOn: [producer] });
  expect(users.getErrorCode('eve', 'task.submit', dependent)).toBe('NOT_ALLOWED');
  for (const user of ['ada', 'oli']) users.do(user, 'task.submit', dependent);
});

test("events and output are published under the owner's token, and output also under a follower's", () => {
  const users = new MultiUserCluster();
  const [plain, owned] = [
    collectMessages(users, 'task.*.*.>'),
    collectMessages(users, 'as.*.task.*.>'),
  ];
  const plainEvents = collectMessages(users, 'task.events.*');
  const taskId = users.submit('ada', { command: `sleep 1; echo ${SECRET}` });
  users.do('mia', 'task.follow', { taskId });
  users.cluster.run(3_000);
  expect([...plain, ...plainEvents]).toEqual([]);
  const subjectsWith = (has: (payload: Json) => unknown) =>
    new Set(owned.filter(([, payload]) => has(payload)).map(([subject]) => subject));
  expect(subjectsWith(({ state }) => state)).toEqual(new Set([`as.ada.task.events.${taskId}`]));
  expect(subjectsWith(({ data }) => data)).toEqual(
    new Set(['ada', 'mia'].map((user) => `as.${user}.task.logs.${taskId}.stdout`)),
  );
});

test("tasks, their notifications and their file grants use the owner's account", () => {
  const users = new MultiUserCluster();
  users.do('local', 'user.add', { name: 'ada', account: 'a123' });
  expect(users.getErrorCode('ada', 'task.submit', request({ user: 'root' }))).toBe('NOT_ALLOWED');
  const taskId = users.submit('ada', { command: 'true', notify: 'http://localhost/' });
  users.cluster.run(2_000);
  const { grant } = users.do('oli', 'task.files', { taskId });
  expect(Buffer.from(grant, 'base64url').toString()).toContain('"user":"a123"');
  const { tasks } = users.do('local', 'task.list', { queue: 'notifications' });
  expect(tasks).toMatchObject([{ owner: 'ada', attempts: 1 }]);
  const web = users.framework('ada', 'web', { user: 'root' });
  web.accept(web.offers, launch(task('a', web.offers[0])));
  expect(web.lastStatus('a').message).toMatch(/its owner is "a123", and only tasks of root/);
});

test('a non-root agent runs only the tasks of its own user, whatever account they name', () => {
  const users = new MultiUserCluster({ agent: { account: { name: 'ada', uid: 1000 } } });
  const [ofAda, ofEve] = ['ada', 'eve'].map((user) => users.submit(user)) as [string, string];
  const web = users.framework('eve', 'web', { user: 'ada' });
  web.accept(web.offers, launch(task('a', web.offers[0])));
  expect([users.getState(ofAda), users.getState(ofEve), web.lastStatus('a').state]).toEqual([
    'TASK_RUNNING',
    'TASK_QUEUED',
    'TASK_FAILED',
  ]);
  expect(users.do('eve', 'task.explain', { taskId: ofEve }).summary).toBe(
    'no agent can run tasks as the account eve',
  );
});

test("removing a user or revoking a grant stops the user's schedules and frameworks", () => {
  const users = new MultiUserCluster();
  for (const user of ['ada', 'eve'])
    users.do(user, 'cron.add', { schedule: '* * * * * *', task: request({ command: 'true' }) });
  const frameworks = ['ada', 'eve'].map((user) => users.framework(user, user));
  users.cluster.run(2_000);
  users.do('local', 'user.remove', { name: 'ada' });
  users.do('local', 'user.revoke', { to: 'eve', right: 'submit', role: 'lab' });
  const schedules = () => users.do('local', 'cron.list').schedules;
  const runs = schedules().map((one: Json) => one.runs);
  expect(Math.min(...runs)).toBeGreaterThan(0);
  for (const framework of frameworks) {
    framework.run(2_000);
    expect(framework.received('ERROR')[0].message).toMatch(
      /may not submit in the role "lab" any more/,
    );
  }
  expect(schedules().map((one: Json) => one.runs)).toEqual(runs);
  expect(schedules()[0].lastSkipped.reason).toMatch(/ada may not submit/);
});

test("a framework can neither use nor undo another user's reservations and volumes in the same role", () => {
  const users = new MultiUserCluster();
  const disk = scalars(
    { disk: 10 },
    { reservations: [{ type: 'DYNAMIC', role: 'lab', principal: 'ada' }] },
  );
  const persistence = { id: 'data', principal: 'ada' };
  const volumes = [
    { ...disk[0], disk: { persistence, volume: { container_path: 'd', mode: 'RW' } } },
  ];
  const ofAda = users.framework('ada', 'a');
  const reserve = { type: 'RESERVE', reserve: { resources: disk } };
  ofAda.accept(ofAda.offers, reserve, reserve, { type: 'CREATE', create: { volumes } });
  ofAda.call('TEARDOWN');
  const ofEve = users.framework('eve', 'e');
  const offered = () =>
    ofEve.offers.flatMap(({ resources }) => resources).filter((one) => one.reservations);
  const before = offered();
  expect(before).toHaveLength(2);
  const resources = [...scalars({ cpus: 0.1 }), ...volumes];
  ofEve.accept(
    ofEve.offers,
    launch(task('t', ofEve.offers[0], { resources })),
    { type: 'DESTROY', destroy: { volumes } },
    { type: 'UNRESERVE', unreserve: { resources: disk } },
  );
  expect(ofEve.lastStatus('t').message).toMatch(/the volume "data" belongs to ada/);
  expect(offered()).toEqual(before);
});

test('adding the first user restricts the existing task znodes, even across a failover', () => {
  const users = new MultiUserCluster({ masters: 2 }, (alone) => {
    // Variables are stored encrypted, so only other fields show whether a znode is open.
    const personal = { labels: { note: SECRET } };
    alone.submit('local', personal);
    alone.submit('local', { ...personal, command: 'true' });
    alone.do('local', 'cron.add', { schedule: '@yearly', task: request(personal) });
    alone.cluster.run(1_000);
    const open = [...alone.readableTree().values()].filter((data) => data.includes(SECRET));
    expect(open).toHaveLength(3);
    alone.do('local', 'user.add', { name: 'first' });
    failOver(alone.cluster);
  });
  const tree = users.readableTree();
  expect(JSON.stringify([...tree])).not.toContain(SECRET);
  expect(tree.has('/mesozoo/closed')).toBe(true);
});

test('requiring credentials restricts them too, permanently and without any user', () => {
  let isLocked = false;
  const cluster = new VirtualCluster({
    agents: 1,
    master: { requiresCredentials: () => isLocked },
  });
  const submit = () => cluster.requestNats(`${CLUSTER}.task.submit`, request()).taskId;
  const getRejection = (taskId: TaskId) =>
    cluster.requestNats(`${CLUSTER}.znode.get`, { path: treePaths.task(taskId) }).error?.code;
  const before = submit();
  expect(getRejection(before)).toBeUndefined();
  isLocked = true;
  cluster.run(2_000);
  isLocked = false;
  expect([before, submit()].map(getRejection)).toEqual(['NO_AUTH', 'NO_AUTH']);
});
