/** No user can fill a table that all share. Each table here holds 20 entries: a share is 10. */

import { describe, expect, test } from 'vitest';
import { listServerProblems } from '#actors/testing/server-problems.ts';
import { decode, encode } from '#protocol/core/codec.ts';
import { limits } from '#protocol/core/limits.ts';
import type { Json } from '../mesos/http-response.ts';
import type { MultiUserCluster as Users } from './multi-user-cluster.ts';

const leaderTables = ['schedules', 'services', 'configKeys', 'secretSets', 'waits', 'endPolls'];
const otherTables = ['streamedExecsPerAgent', 'volumesPerAgent', 'operatorStreams'];
Object.assign(limits, {
  ...Object.fromEntries([...leaderTables, ...otherTables].map((name) => [name, 20])),
  // Larger, because the other tables need tasks too, and the cluster has a framework of its own.
  tasksLive: 100,
  frameworks: 100,
  dependenciesLive: 20,
  dependenciesShared: 4,
  serviceInstances: 60,
  configBytesTotal: 2_000,
});
// The actors read these limits when they are imported.
const { CLUSTER } = await import('#simulation/nodes/node.ts');
const { MultiUserCluster, request } = await import('./multi-user-cluster.ts');

/** Returns the message of a refusal. */
type Add = (users: Users, user: string, name: string) => string | undefined;

interface Table {
  readonly what: string;
  readonly limit?: number;
  readonly add: Add;
  readonly remove: (users: Users, name: string) => void;
  /** Changes one of ada's entries. */
  readonly change: (users: Users, name: string) => void;
}

const ask =
  (endpoint: string, toRequest: (name: string) => object): Add =>
  (users, user, name) =>
    users.ask(user, endpoint, toRequest(name)).error?.message;
const held = (name: string, more: object = {}) =>
  request({ name, held: true, idempotencyKey: name, ...more });
const withSecret = (name: string) => held(name, { secrets: { TOKEN: name } });
const schedule = (name: string) => ({ schedule: '@yearly', task: request({ name }) });
const service = (name: string, count = 0) =>
  request({ name, count, resources: { cpus: 0.01, mem: 8 } });
/** A repeated submission returns its task. */
const kill = (toRequest: (name: string) => object) => (users: Users, name: string) =>
  users.do('ada', 'task.kill', { taskId: users.do('ada', 'task.submit', toRequest(name)).taskId });

/** Returns the id of a task that is always the same and never starts. */
const getGate = (users: Users): string => users.do('oli', 'task.submit', held('gate')).taskId;
const gated = (users: Users, name: string) => held(name, { dependsOn: [getGate(users)] });
const addGated: Add = (users, user, name) =>
  users.ask(user, 'task.submit', gated(users, name)).error?.message;

const tables: Table[] = [
  {
    what: 'dependencies of waiting or running tasks',
    add: addGated,
    remove: (users, name) => kill(() => gated(users, name))(users, name),
    change: (users, name) => {
      const { taskId } = users.do('ada', 'task.submit', gated(users, name));
      const dependsOn = [{ taskId: getGate(users), when: 'ended' }];
      users.do('ada', 'task.change', { taskId, changes: { dependsOn } });
    },
  },
  {
    what: 'schedules',
    add: ask('cron.add', schedule),
    remove: (users, name) => users.do('ada', 'cron.remove', { name }),
    change: (users, name) =>
      users.do('ada', 'cron.add', { ...schedule(name), schedule: '@monthly', replace: true }),
  },
  {
    what: 'configuration keys and secrets',
    add: ask('config.set', (key) => ({ key, value: 'a' })),
    remove: (users, key) => users.do('ada', 'config.remove', { key }),
    change: (users, key) => users.do('ada', 'config.set', { key, value: 'b' }),
  },
  {
    what: 'services',
    add: ask('service.apply', service),
    remove: (users, name) => users.do('ada', 'service.remove', { name }),
    change: (users, name) => users.do('ada', 'service.apply', { ...service(name), env: { A: '' } }),
  },
  {
    what: 'waiting or running tasks',
    limit: 100,
    add: ask('task.submit', held),
    remove: kill(held),
    change: (users, name) => {
      const { taskId } = users.do('ada', 'task.submit', held(name));
      users.do('ada', 'task.release', { taskId });
      users.cluster.until(() => users.getState(taskId) === 'TASK_RUNNING');
      users.do('ada', 'task.requeue', { taskId });
    },
  },
  {
    what: 'different sets of secrets',
    add: ask('task.submit', withSecret),
    remove: kill(withSecret),
    change: (users, name) => users.submit('ada', { held: true, secrets: { TOKEN: name } }),
  },
  {
    what: 'volumes on this agent',
    add: ask('volume.create', (name) => ({ name, sizeMiB: 1 })),
    remove: (users, name) => users.do('ada', 'volume.remove', { name }),
    change: (users, name) => users.do('ada', 'volume.grow', { name, sizeMiB: 2 }),
  },
];

let lastNumber = 0;

/** Adds entries until one is refused. Returns their names, and the refusal. */
function fill(users: Users, user: string, add: Add) {
  const names: string[] = [];
  while (names.length <= 100) {
    const name = `n${++lastNumber}`;
    const refusal = add(users, user, name);
    if (refusal !== undefined) return { names, refusal };
    names.push(name);
  }
  throw new Error(`${user} was never refused`);
}

/** Needs two masters. */
function failOver({ cluster }: Users): void {
  cluster.leader.process.crash('process');
  void cluster.leader;
  cluster.run(5_000);
}

const grantAda = (users: Users) =>
  users.do('oli', 'user.grant', { to: 'ada', right: 'exceed-share' });

/** `add` must keep its entries for the whole test. `taken` are those of the cluster itself. */
function expectReserve(users: Users, add: Add, limit: number, taken = 0): void {
  expect(add(users, 'eve', 'first')).toBeUndefined();
  grantAda(users);
  users.cluster.run(2_000);
  expect(fill(users, 'ada', add).names).toHaveLength(limit * 0.4 - 1 - taken);
  expect(add(users, 'eve', 'second')).toMatch(/reserved for operators .*largest holder is ada/);
  expect(fill(users, 'oli', add).names).toHaveLength(limit * 0.1);
}

describe.each(tables)('$what', ({ what, limit = 20, add, remove, change }) => {
  test('a user gets half, a grant raises that, and the reserve is left to operators', () => {
    const users = new MultiUserCluster();
    const { names, refusal } = fill(users, 'ada', add);
    expect(names).toHaveLength(limit / 2);
    expect(refusal).toContain(`${what}, but one user's share is ${limit / 2} of ${limit}`);
    expect(refusal).toContain(`the largest holder is ada, with ${limit / 2}`);
    const message = expect.stringMatching(`ada has used .* ${what}`);
    const problem = expect.objectContaining({ code: 'TABLE_FILLING', owner: 'ada', message });
    const expected = { problems: expect.arrayContaining([problem]) };
    const state = users.do('eve', 'cluster.state');
    expect(state).toMatchObject(expected);
    expect(listServerProblems(state)).toEqual([]);
    expect(users.do('eve', 'cluster.overview')).toMatchObject(expected);
    expectReserve(users, add, limit);
  });

  test('what exists can be changed, and the count survives a removal and a failover', () => {
    const users = new MultiUserCluster({ masters: 2 });
    const { names } = fill(users, 'ada', add);
    change(users, names[0]!);
    remove(users, names[1]!);
    users.cluster.run(3_000);
    expect(fill(users, 'ada', add).names).toHaveLength(1);
    remove(users, names[2]!);
    failOver(users);
    expect(fill(users, 'ada', add).names).toHaveLength(1);
  });
});

test('a table that only a person can empty refuses with a code that is not retried', () => {
  const users = new MultiUserCluster();
  const expectRefusal = (endpoint: string, body: object) =>
    expect(users.getErrorCode('ada', endpoint, body)).toBe('QUOTA_EXCEEDED');
  expectRefusal('config.set', { key: 'large', value: 'x'.repeat(1_001) });
  expectRefusal('service.apply', service('many', 31));
  fill(
    users,
    'ada',
    ask('config.set', (key) => ({ key, value: 'a' })),
  );
  expectRefusal('config.set', { key: 'more', value: 'a' });
  expectRefusal('secret.set', { name: 'more', value: 'a' });
  fill(users, 'ada', ask('service.apply', service));
  expectRefusal('service.apply', service('more'));
});

test('frameworks have shares, and one that exists subscribes again after a failover', () => {
  const users = new MultiUserCluster({ masters: 2 });
  const subscribe: Add = (_, user, name) => {
    const id = { value: name };
    const framework_info = { id, user, name, roles: ['lab'], failover_timeout: 600 };
    const capabilities = [{ type: 'MULTI_ROLE' }];
    const subscribe = { framework_info: { ...framework_info, capabilities } };
    const body = { type: 'SUBSCRIBE', framework_id: id, subscribe };
    const response = users.http(user, { path: '/api/v1/scheduler', body });
    return response.status === 200 ? undefined : response.text;
  };
  const { names, refusal } = fill(users, 'ada', subscribe);
  expect([names.length, refusal]).toEqual([50, expect.stringContaining('largest holder is ada')]);
  expect(JSON.stringify(users.do('eve', 'cluster.state').problems)).toMatch(
    /ada has used 50 of a share of 50 frameworks/,
  );
  expectReserve(users, subscribe, 100, 1);
  failOver(users);
  expect(subscribe(users, 'ada', names.at(-1)!)).toBeUndefined();
});

/** Sends a request whose reply takes long, unless it is refused. */
const begin =
  (endpoint: string, toRequest: (user: string) => object): Add =>
  ({ cluster }, user, name) => {
    let answer: Json;
    const reply = `${cluster.nats.inbox}.${name}`;
    cluster.nats.subscribe(reply, ({ payload }) => {
      answer = decode(payload).value;
    });
    const payload = encode(toRequest(user), 'json');
    cluster.nats.publish(`${CLUSTER}.as.${user}.${endpoint}`, payload, { reply });
    cluster.run(100);
    return answer?.error?.message;
  };

test.each<[string, string, (taskId: string) => object]>([
  ['waits', 'task.wait', (taskId) => ({ taskIds: [taskId], timeoutSeconds: 30 })],
  ['polls for ends', 'task.ends', () => ({ after: 'now', timeoutSeconds: 30 })],
  ['streamed execs', 'task.exec', (taskId) => ({ taskId, command: 'sleep 25', stream: true })],
])('%s have shares, which are free again when they end', (_, endpoint, toRequest) => {
  const users = new MultiUserCluster();
  const [ofAda, ofEve] = [users.submit('ada'), users.submit('eve')];
  users.cluster.run(1_000);
  // The operator acts on ada's task.
  const add = begin(endpoint, (user) => toRequest(user === 'eve' ? ofEve : ofAda));
  const { names, refusal } = fill(users, 'ada', add);
  expect([names.length, refusal]).toEqual([10, expect.stringContaining('largest holder is ada')]);
  expectReserve(users, add, 20);
  users.cluster.run(40_000);
  expect(fill(users, 'eve', add).names).toHaveLength(10);
});

test("a user's event streams displace only that user's own", () => {
  const users = new MultiUserCluster();
  const subscribe = (user: string) =>
    users.http(user, { path: '/api/v1', body: { type: 'SUBSCRIBE' } });
  const ofOli = subscribe('oli');
  const ofAda = Array.from({ length: 25 }, () => subscribe('ada'));
  const ofEve = subscribe('eve');
  users.cluster.run(1_000);
  expect([ofOli.isEnded, ofEve.isEnded]).toEqual([false, false]);
  expect(ofAda.filter(({ isEnded }) => !isEnded)).toEqual(ofAda.slice(-10));
});

test('at the share of bytes, a key keeps a shorter history, but cannot grow', () => {
  const users = new MultiUserCluster({ masters: 2 });
  const set = (user: string, key: string, value: string) =>
    users.ask(user, 'config.set', { key, value }).error?.message;
  for (const letter of 'abcde') expect(set('ada', 'key', letter.repeat(300))).toBeUndefined();
  expect(users.do('ada', 'config.history', { key: 'key' }).versions).toHaveLength(3);
  expect(set('ada', 'key', 'x'.repeat(1_000))).toMatch(/bytes of configuration.*holder is ada/);
  failOver(users);
  expect(set('ada', 'other', 'x'.repeat(300))).toMatch(/share is 1000 of 2000/);
  expect(set('eve', 'other', 'x'.repeat(300))).toBeUndefined();
});

test('instances have a share, also in a file and when scaling', () => {
  const users = new MultiUserCluster();
  const refusal = /instances of services, but one user's share is 30/;
  const services = { a: service('a', 20), b: service('b', 20) };
  const file = { services: Object.values(services) };
  expect(users.ask('ada', 'service.applyAll', file).error.message).toMatch(refusal);
  users.do('ada', 'service.apply', services.a);
  expect(users.ask('ada', 'service.apply', services.b).error.message).toMatch(refusal);
  expect(users.ask('ada', 'service.scale', { name: 'a', count: 31 }).error.message).toMatch(
    refusal,
  );
  users.do('oli', 'service.apply', service('b', 70));
  users.do('ada', 'service.scale', { name: 'a', count: 5 });
});

describe('the share of dependencies', () => {
  test('follows a change, and binds a change and a requeue, but no task without any', () => {
    const users = new MultiUserCluster();
    const gate = getGate(users);
    const ended = users.submit('ada', { dependsOn: [gate] });
    users.do('ada', 'task.kill', { taskId: ended });
    const taskId = users.submit('ada', { held: true });
    const change = (count: number) => ({ taskId, changes: { dependsOn: Array(count).fill(gate) } });
    users.do('ada', 'task.change', change(6));
    expect(fill(users, 'ada', addGated).names).toHaveLength(4);
    expect(users.getErrorCode('ada', 'task.change', change(7))).toBe('TOO_MANY_REQUESTS');
    const reopen = { taskId: ended, evenIfEnded: true };
    expect(users.getErrorCode('ada', 'task.requeue', reopen)).toBe('TOO_MANY_REQUESTS');
    users.submit('ada', { held: true });
    users.do('ada', 'task.change', change(3));
    users.do('ada', 'task.requeue', reopen);
    expect(fill(users, 'ada', addGated).names).toHaveLength(2);
  });

  test("counts a quarter for each repetition of a user's list, also under a new leader", () => {
    const users = new MultiUserCluster({ masters: 2 });
    const dependsOn = Array(4).fill(getGate(users));
    const add: Add = (_, user, name) =>
      users.ask(user, 'task.submit', held(name, { dependsOn })).error?.message;
    const { names } = fill(users, 'ada', add);
    expect(names).toHaveLength(7);
    failOver(users);
    expect(add(users, 'ada', 'more')).toMatch(/^ada would have 11 dependencies/);
    expect(fill(users, 'eve', add).names).toHaveLength(5);
    users.do('ada', 'task.bulk', { do: 'kill', owner: 'ada' });
    expect(fill(users, 'ada', addGated).names).toHaveLength(10);
  });

  test('what is stored above it is recovered, and runs', () => {
    const users = new MultiUserCluster({ masters: 2 });
    const gate = getGate(users);
    // An array's first element is always created, so these arrays end up above the whole limit.
    const array = { indices: '1-3' };
    const first = users.submit('oli', { command: 'true', array, dependsOn: [gate] });
    const dependsOn = [{ taskId: first, elements: 'same' }];
    const submit = () => users.submit('oli', { command: 'true', array, dependsOn, held: true });
    const ids = Array.from({ length: 19 }, submit);
    for (const taskId of ids) users.do('oli', 'task.release', { taskId });
    const refusal = /^39 of at most 20 dependencies/;
    expect(addGated(users, 'eve', 'more')).toMatch(refusal);
    failOver(users);
    expect(addGated(users, 'eve', 'more')).toMatch(refusal);
    users.do('oli', 'task.change', { taskId: first, changes: { dependsOn: [] } });
    users.cluster.until(() => ids.every((id) => users.getState(id) === 'TASK_FINISHED'));
    expect(fill(users, 'ada', addGated).names).toHaveLength(10);
  });
});

describe('when the share of live tasks is used up', () => {
  const addHeld = ask('task.submit', held);

  test('instances and the helper of a notification still start', () => {
    const users = new MultiUserCluster();
    const taskId = users.submit('ada', { held: true, notify: 'http://localhost/hook' });
    fill(users, 'ada', addHeld);
    users.do('ada', 'service.apply', service('web', 2));
    users.cluster.run(2_000);
    expect(users.do('ada', 'cluster.state').tasks.TASK_RUNNING).toBe(2);
    const run = { name: 'web', argv: ['true'] };
    expect(users.getErrorCode('ada', 'service.run', run)).toBe('TOO_MANY_REQUESTS');
    users.do('ada', 'task.kill', { taskId });
    users.cluster.run(2_000);
    const helperId = users.do('ada', 'task.get', { taskId }).notification.taskId;
    expect(users.do('ada', 'task.get', { taskId: helperId }).attempts).toBeGreaterThan(0);
  });

  test('arrays do not fill the table, and still finish', () => {
    const users = new MultiUserCluster();
    const array = { command: 'true', array: { values: [...'abcdef'] }, held: true };
    const blocker = users.submit('oli', { resources: { cpus: 2, mem: 16 } });
    const ids = Array.from({ length: 25 }, () => users.submit('ada', array));
    expect(users.getErrorCode('ada', 'task.hold', { taskId: `${ids[0]}_3` })).toBe(
      'TOO_MANY_REQUESTS',
    );
    for (const taskId of ids) users.do('ada', 'task.release', { taskId });
    expect(addHeld(users, 'ada', 'more')).toMatch(/largest holder is ada, with 75/);
    expect(addHeld(users, 'eve', 'more')).toBeUndefined();
    users.do('oli', 'task.kill', { taskId: blocker });
    users.cluster.run(20_000);
    expect(new Set(ids.map((id) => users.getState(id)))).toEqual(new Set(['TASK_FINISHED']));
    expect(fill(users, 'ada', addHeld).names).toHaveLength(50);
  });

  test('an ended task is reopened only if there is room, and then counts', () => {
    const users = new MultiUserCluster();
    const taskId = users.submit('ada', { held: true });
    users.do('ada', 'task.kill', { taskId });
    const { names } = fill(users, 'ada', addHeld);
    const reopen = { taskId, evenIfEnded: true };
    expect(users.getErrorCode('ada', 'task.requeue', reopen)).toBe('TOO_MANY_REQUESTS');
    kill(held)(users, names[0]!);
    users.do('ada', 'task.requeue', reopen);
    expect(fill(users, 'ada', addHeld).names).toEqual([]);
  });
});
