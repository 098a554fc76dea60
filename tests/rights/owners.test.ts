/** What follows from having an owner, beside who may ask what. */
import { expect, test } from 'vitest';
import { decode } from '../../protocol/core/codec.ts';
import type { TaskId } from '../../protocol/core/ids.ts';
import { treePaths } from '../../protocol/znodes/paths.ts';
import { CLUSTER } from '../../simulation/nodes/node.ts';
import type { Json } from '../mesos/answer.ts';
import { failOver, launch, scalars, task } from '../mesos/scheduler/frameworks.ts';
import { VirtualCluster } from '../mesos/virtual-cluster.ts';
import { People, request, SECRET } from './multi-user-cluster.ts';

/** Subjects and payloads of what is published there from now on. */
function heard({ cluster }: People, pattern: string): [string, Json][] {
  const all: [string, Json][] = [];
  cluster.nats.subscribe(`${CLUSTER}.${pattern}`, ({ subject, payload }) =>
    all.push([subject.slice(CLUSTER.length + 1), decode(payload).value]),
  );
  return all;
}

test('owners outlast the leader and the tree; keys, names and singletons are each his own', () => {
  const people = new People({ masters: 2 });
  const once = { idempotencyKey: 'k', singleton: true };
  const [ofAda, ofEve] = ['ada', 'eve'].map((who) => people.submit(who, once)) as [string, string];
  const second = people.submit('ada', { singleton: true });
  const array = people.submit('eve', { array: { indices: '1-2' }, command: 'true', name: 'a' });
  for (const who of ['ada', 'eve']) {
    people.do(who, 'cron.add', { schedule: '@yearly', task: request() });
    people.do(who, 'volume.create', { name: 'data', sizeMiB: who === 'ada' ? 1 : 2 });
  }
  people.framework('ada', 'web', { roles: [] });
  people.cluster.run(2_000);
  failOver(people.cluster);
  expect(people.framework('eve', 'web').heard('ERROR')[0].message).toMatch(/belongs to ada/);
  expect([ofAda, ofEve, second].map((id) => people.stateOf(id))).toEqual([
    'TASK_RUNNING',
    'TASK_RUNNING',
    'TASK_QUEUED',
  ]);
  expect(people.submit('ada', once)).toBe(ofAda);
  const idsFor = (who: string) => people.do(who, 'cron.list').schedules.map(({ id }: Json) => id);
  expect([idsFor('ada'), idsFor('local')]).toEqual([
    ['job', 'job@eve'],
    ['job@ada', 'job@eve'],
  ]);
  expect(people.do('ada', 'volume.remove', { name: 'data' })).toMatchObject({
    name: 'data',
    owner: 'ada',
    sizeMiB: 1,
  });
  const withVolume = request({ volumes: [{ name: 'data' }], command: 'true' });
  expect(people.codeOf('ada', 'task.submit', withVolume)).toBe('NO_VOLUME');
  people.do('eve', 'task.plan', withVolume);
  expect(people.do('ada', 'task.get', { taskId: `${array}_2` })).toMatchObject({
    owner: 'eve',
    withheld: true,
  });
  expect(people.do('ada', 'task.usage').usage).toMatchObject([{ owner: 'eve', tasks: 2 }]);
});

test("a role's bound for each user counts by owner, also for a framework that names another", () => {
  const people = new People();
  people.do('local', 'role.set', { role: 'lab', tasksPerUserMax: 1 });
  const ids = ['ada', 'ada', 'eve'].map((who) => people.submit(who));
  people.cluster.run(1_000);
  expect(ids.map((id) => people.stateOf(id))).toEqual([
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
  const own = people.do('ada', 'framework.call', {
    type: 'SUBSCRIBE',
    subscribe: { framework_info },
    events,
  });
  const asking = (role: string) => ({
    type: 'REQUEST',
    ...own,
    request: { requests: [{ id: 'r', role, user: 'mia', resources: scalars({ cpus: 0.1 }) }] },
  });
  expect(people.codeOf('ada', 'framework.call', asking('top'))).toBe('NOT_ALLOWED');
  people.do('ada', 'framework.call', asking('lab'));
  const explain = { type: 'EXPLAIN', ...own, explain: { request_id: 'r' } };
  expect(people.do('ada', 'framework.call', explain).waitingFor).toBe('bound');
  // It would be answered with the stream of the first.
  const again = { type: 'SUBSCRIBE', subscribe: { framework_info }, events };
  expect(people.codeOf('eve', 'framework.call', again)).toBe('NOT_ALLOWED');
});

test('"all" are one\'s own; those of others are left out, and a retry stays its owner\'s', () => {
  const people = new People();
  const [ofAda, ofEve] = ['ada', 'eve'].map((who) => people.submit(who)) as [string, string];
  for (const filter of [{ owner: 'ada' }, { search: 'owner:ada' }, { numbers: [1] }])
    for (const dryRun of [true, false])
      expect(people.do('eve', 'task.bulk', { do: 'kill', ...filter, dryRun })).toMatchObject({
        count: 0,
        leftOut: { count: 1 },
      });
  expect(people.do('eve', 'task.bulk', { do: 'kill' })).toEqual({ count: 1, taskIds: [ofEve] });
  expect(JSON.stringify(people.do('local', 'user.audit', { who: 'eve' }).entries)).toMatch(
    /leftOut\W+1/,
  );
  expect(people.do('mia', 'task.bulk', { do: 'kill' }).count).toBe(0);
  people.cluster.run(5_000);
  expect(people.do('mia', 'task.bulk', { do: 'kill', queue: 'lab' }).taskIds).toEqual([ofAda]);
  people.cluster.run(5_000);
  expect(people.do('eve', 'task.bulk', { do: 'retry', owner: 'ada' }).count).toBe(0);
  const again = people.do('mia', 'task.retry', { taskId: ofAda });
  expect(people.do('mia', 'task.get', { taskId: again.taskId }).owner).toBe('ada');
  people.do('local', 'user.remove', { name: 'eve' });
  expect(people.codeOf('mia', 'task.retry', { taskId: ofEve })).toBe('NOT_ALLOWED');
});

test("one may wait for another's task, but not for its files", () => {
  const people = new People();
  const maker = people.submit('ada', { makes: ['out'] });
  const dependent = request({ dependsOn: [maker] });
  expect(people.codeOf('eve', 'task.submit', dependent)).toBe('NOT_ALLOWED');
  for (const who of ['ada', 'oli']) people.do(who, 'task.submit', dependent);
});

test("events and output go out under the owner's token, output also under that of who follows", () => {
  const people = new People();
  const [plain, owned] = [heard(people, 'task.*.*.>'), heard(people, 'as.*.task.*.>')];
  const plainEvents = heard(people, 'task.events.*');
  const taskId = people.submit('ada', { command: `sleep 1; echo ${SECRET}` });
  people.do('mia', 'task.follow', { taskId });
  people.cluster.run(3_000);
  expect([...plain, ...plainEvents]).toEqual([]);
  const subjectsOf = (has: (payload: Json) => unknown) =>
    new Set(owned.filter(([, payload]) => has(payload)).map(([subject]) => subject));
  expect(subjectsOf(({ state }) => state)).toEqual(new Set([`as.ada.task.events.${taskId}`]));
  expect(subjectsOf(({ data }) => data)).toEqual(
    new Set(['ada', 'mia'].map((who) => `as.${who}.task.logs.${taskId}.stdout`)),
  );
});

test("tasks, their notifications and grants for their files have their owner's account", () => {
  const people = new People();
  people.do('local', 'user.add', { name: 'ada', account: 'a123' });
  expect(people.codeOf('ada', 'task.submit', request({ user: 'root' }))).toBe('NOT_ALLOWED');
  const taskId = people.submit('ada', { command: 'true', notify: 'http://localhost/' });
  people.cluster.run(2_000);
  const { grant } = people.do('oli', 'task.files', { taskId });
  expect(Buffer.from(grant, 'base64url').toString()).toContain('"user":"a123"');
  const { tasks } = people.do('local', 'task.list', { queue: 'notifications' });
  expect(tasks).toMatchObject([{ owner: 'ada', attempts: 1 }]);
  const web = people.framework('ada', 'web', { user: 'root' });
  web.accept(web.offers, launch(task('a', web.offers[0])));
  expect(web.last('a').message).toMatch(/its owner is "a123", and only tasks of root/);
});

test('an agent without root takes only tasks of its own user, whatever account they name', () => {
  const people = new People({ agent: { account: { name: 'ada', uid: 1000 } } });
  const [ofAda, ofEve] = ['ada', 'eve'].map((who) => people.submit(who)) as [string, string];
  const web = people.framework('eve', 'web', { user: 'ada' });
  web.accept(web.offers, launch(task('a', web.offers[0])));
  expect([people.stateOf(ofAda), people.stateOf(ofEve), web.last('a').state]).toEqual([
    'TASK_RUNNING',
    'TASK_QUEUED',
    'TASK_FAILED',
  ]);
  expect(people.do('eve', 'task.explain', { taskId: ofEve }).why).toBe(
    'no agent can run tasks as the account eve',
  );
});

test('who is removed, or loses a right, has no further runs and no framework there', () => {
  const people = new People();
  for (const who of ['ada', 'eve'])
    people.do(who, 'cron.add', { schedule: '* * * * * *', task: request({ command: 'true' }) });
  const frameworks = ['ada', 'eve'].map((who) => people.framework(who, who));
  people.cluster.run(2_000);
  people.do('local', 'user.remove', { name: 'ada' });
  people.do('local', 'user.revoke', { to: 'eve', right: 'submit', role: 'lab' });
  const schedules = () => people.do('local', 'cron.list').schedules;
  const runs = schedules().map((one: Json) => one.runs);
  expect(Math.min(...runs)).toBeGreaterThan(0);
  for (const framework of frameworks) {
    framework.run(2_000);
    expect(framework.heard('ERROR')[0].message).toMatch(
      /may not submit in the role "lab" any more/,
    );
  }
  expect(schedules().map((one: Json) => one.runs)).toEqual(runs);
  expect(schedules()[0].lastSkipped.why).toMatch(/ada may not submit/);
});

test("a framework neither uses nor undoes what another's has made in the same role", () => {
  const people = new People();
  const disk = scalars(
    { disk: 10 },
    { reservations: [{ type: 'DYNAMIC', role: 'lab', principal: 'ada' }] },
  );
  const persistence = { id: 'data', principal: 'ada' };
  const volumes = [
    { ...disk[0], disk: { persistence, volume: { container_path: 'd', mode: 'RW' } } },
  ];
  const ofAda = people.framework('ada', 'a');
  const reserve = { type: 'RESERVE', reserve: { resources: disk } };
  ofAda.accept(ofAda.offers, reserve, reserve, { type: 'CREATE', create: { volumes } });
  ofAda.call('TEARDOWN');
  const ofEve = people.framework('eve', 'e');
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
  expect(ofEve.last('t').message).toMatch(/the volume "data" belongs to ada/);
  expect(offered()).toEqual(before);
});

test('the first user closes what one person has left open in the tree, under whichever leader', () => {
  const people = new People({ masters: 2 }, (alone) => {
    const personal = { env: { KEY: SECRET } };
    alone.submit('local', personal);
    alone.submit('local', { ...personal, command: 'true' });
    alone.do('local', 'cron.add', { schedule: '@yearly', task: request(personal) });
    alone.cluster.run(1_000);
    const open = [...alone.readableTree().values()].filter((data) => data.includes(SECRET));
    expect(open).toHaveLength(5);
    alone.do('local', 'user.add', { name: 'first' });
    failOver(alone.cluster);
  });
  const tree = people.readableTree();
  expect(JSON.stringify([...tree])).not.toContain(SECRET);
  expect(tree.has('/mesozoo/closed')).toBe(true);
});

test('so does the end of connections without credentials, while there is no user, and for good', () => {
  let isLocked = false;
  const cluster = new VirtualCluster({ agents: 1, master: { isLocked: () => isLocked } });
  const submit = () => cluster.askNats(`${CLUSTER}.task.submit`, request()).taskId;
  const refusalOf = (taskId: TaskId) =>
    cluster.askNats(`${CLUSTER}.znode.get`, { path: treePaths.task(taskId) }).error?.code;
  const before = submit();
  expect(refusalOf(before)).toBeUndefined();
  isLocked = true;
  cluster.run(2_000);
  isLocked = false;
  expect([before, submit()].map(refusalOf)).toEqual(['NO_AUTH', 'NO_AUTH']);
});
