/**
 * Checks every path and call of the master's HTTP API against unauthorized and unauthenticated
 * callers.
 */
import { describe, expect, test } from 'vitest';
import { getDescriptor } from '#protocol/mesos/codec/descriptors.ts';
import type { Json, Request } from '../mesos/http-response.ts';
import { machines, reserved, schedule, volume } from '../mesos/operator/calls.ts';
import { group, launch, task } from '../mesos/scheduler/frameworks.ts';
import { createObjectsOfAda, MESSAGE, MultiUserCluster, SECRET } from './multi-user-cluster.ts';

type Rule = 'open' | 'everybody' | 'owner' | 'operators';
type Row = readonly [name: string, rule: Rule, request: Request];

const users = new MultiUserCluster({ master: { http: { host: '127.0.0.1', anonymous: 'none' } } });
createObjectsOfAda(users);
const web = users.framework('ada', 'web');
const { agent_id } = web.offers[0];
const labels = { labels: [{ key: 'note', value: SECRET }] };
const personal = (id: string, value: string) =>
  task(id, { agent_id }, { labels, command: { value } });
const small = { resources: [{ name: 'cpus', type: 'SCALAR', scalar: { value: 0.1 } }] };
web.accept(
  web.offers,
  launch(personal('runs', 'sleep 1000'), { ...personal('fails', SECRET), ...small }),
  group([personal('member', 'sleep 1000')], { labels }),
);

const get = (path: string, rule: Rule = 'everybody'): Row => [path, rule, { path }];
const change = (method: string, path: string, body: unknown = '[]'): Row => [
  path.replace(/^\/quota.*|\?.*/, (match) => (match.startsWith('?') ? '' : '/quota')),
  'operators',
  { method, path, body },
];
const call = (type: string, rule: Rule, payload?: object): Row => [
  type,
  rule,
  { path: '/api/v1', body: { type, [type.toLowerCase()]: payload } },
];
const listCallTypes = (name: 'master.Call' | 'scheduler.Call') =>
  Object.keys(getDescriptor(name).byName.get('type')!.values!);
const none = { agent_id: { value: 'none' } };

/** A new path or call needs a row here. */
const paths: readonly Row[] = [
  ...['/', '/help', '/health', '/ready', '/version', '/redirect'].map((path) => get(path, 'open')),
  // Aggregates for Prometheus, open as in a single-user cluster.
  get('/metrics', 'open'),
  ...[
    ...['/state', '/state-summary', '/slaves', '/frameworks', '/tasks', '/roles', '/flags'],
    ...['/metrics/snapshot', '/system/stats.json', '/logging/toggle', '/whoami'],
    '/services/prometheus',
    ...['/files/debug', '/files/browse', '/files/read', '/files/download'],
    ...['/weights', '/quota', '/maintenance/status', '/maintenance/schedule'],
  ].map((path) => get(path)),
  change('POST', '/logging/toggle?level=1&duration=1secs'),
  change('PUT', '/weights'),
  change('POST', '/quota'),
  change('DELETE', '/quota/lab'),
  ...[
    ...['/reserve', '/unreserve', '/create-volumes', '/destroy-volumes'],
    ...['/maintenance/schedule', '/machine/down', '/machine/up'],
  ].map((path) => change('POST', path)),
];
const calls: readonly Row[] = [
  ...listCallTypes('master.Call')
    .filter((type) => type.startsWith('GET_'))
    .map((type) => call(type, 'everybody', type === 'GET_METRICS' ? {} : undefined)),
  call('SUBSCRIBE', 'everybody'),
  call('UNKNOWN', 'everybody'),
  call('LIST_FILES', 'everybody', { path: '/' }),
  call('READ_FILE', 'everybody', { path: '/', offset: 0 }),
  ...Object.entries({
    SET_LOGGING_LEVEL: { level: 1, duration: { nanoseconds: 1 } },
    UPDATE_WEIGHTS: { weight_infos: [{ role: 'lab', weight: 2 }] },
    UPDATE_QUOTA: { quota_configs: [] },
    SET_QUOTA: { quota_request: { role: 'a' } },
    REMOVE_QUOTA: { role: 'a' },
    RESERVE_RESOURCES: { ...none, resources: reserved({ cpus: 1 }) },
    UNRESERVE_RESOURCES: { ...none, resources: reserved({ cpus: 1 }) },
    CREATE_VOLUMES: { ...none, volumes: [volume(1)] },
    DESTROY_VOLUMES: { ...none, volumes: [volume(1)] },
    GROW_VOLUME: { ...none, volume: volume(1), addition: reserved({ disk: 1 })[0] },
    SHRINK_VOLUME: { ...none, volume: volume(2), subtract: { value: 1 } },
    START_MAINTENANCE: { machines },
    STOP_MAINTENANCE: { machines },
    UPDATE_MAINTENANCE_SCHEDULE: { schedule },
    DRAIN_AGENT: none,
    DEACTIVATE_AGENT: none,
    REACTIVATE_AGENT: none,
    MARK_AGENT_GONE: none,
  }).map(([type, payload]) => call(type, 'operators', payload)),
];
const teardowns: readonly Row[] = [
  ['/teardown', 'owner', { path: '/teardown', body: 'frameworkId=web' }],
  call('TEARDOWN', 'owner', { framework_id: { value: 'web' } }),
];

test('every path and every operator call has a rule', () => {
  const listed = [...users.cluster.request({ path: '/help' }).text.matchAll(/href="(.*?)"/g)];
  const names = [...paths, ...calls, ...teardowns].map(([name]) => name);
  expect(new Set([...names, '/api/v1', '/api/v1/scheduler'])).toEqual(
    new Set([...listed.map(([, path]) => path), ...listCallTypes('master.Call')]),
  );
});

test('redacted fields are visible to the owner and the role manager, even in concurrent responses', () => {
  for (const payload of [
    { path: '/state' },
    { path: '/tasks' },
    call('GET_STATE', 'everybody')[2],
  ]) {
    const answers = ['ada', 'eve', 'mia'].map((user) =>
      users.cluster.send({
        ...payload,
        headers: { 'Content-Type': 'application/json', ...users.authorization(user) },
      }),
    );
    users.cluster.until(() => answers.every(({ isEnded }) => isEnded));
    expect(answers.map(({ text }) => text.includes(SECRET))).toEqual([true, false, true]);
  }
  const { tasks } = users.http('eve', { path: '/tasks' }).json;
  expect(new Set(tasks.map(({ user }: Json) => user))).toEqual(new Set(['ada']));
});

test('task events are redacted per subscriber, and end when the user is removed', () => {
  const streams = ['ada', 'eve'].map((user) => users.http(user, call('SUBSCRIBE', 'everybody')[2]));
  web.run(1_000);
  web.accept(web.offers, launch({ ...personal('later', SECRET), ...small }));
  expect(streams.map((stream) => stream.events('TASK_ADDED').length)).toEqual([1, 1]);
  const later = streams.map((stream) => JSON.stringify(stream.events().slice(1)));
  expect(later.map((text) => text.includes(SECRET))).toEqual([true, false]);
  const { password } = users.do('local', 'user.add', { name: 'tom' });
  users.cluster.run(500);
  const toms = users.cluster.request({
    ...call('SUBSCRIBE', 'everybody')[2],
    headers: {
      'Content-Type': 'application/json',
      Authorization: `Basic ${btoa(`tom:${password}`)}`,
    },
  });
  users.do('local', 'user.remove', { name: 'tom' });
  web.accept(web.offers, launch({ ...personal('last', 'true'), ...small }));
  expect(toms).toMatchObject({ status: 200, isEnded: true });
});

test.each([...paths, ...calls].filter(([, rule]) => rule !== 'operators'))(
  '%s reveals no secret to another user',
  (_, rule, payload) => {
    const answer = users.http('nil', payload);
    users.cluster.run(100);
    expect([401, 403]).not.toContain(answer.status);
    expect(answer.text).not.toMatch(new RegExp(`${SECRET}|${MESSAGE}`));
    expect(users.cluster.request(payload).status === 401).toBe(rule !== 'open');
  },
);

test('GET changes nothing', () => {
  const entries = () => users.do('local', 'user.audit').entries;
  const before = entries();
  for (const [, rule, payload] of [...paths, ...calls, ...teardowns])
    if (rule === 'operators' || rule === 'owner') users.http('oli', { ...payload, method: 'GET' });
  expect(entries()).toEqual(before);
  expect(users.http('oli', { path: '/logging/toggle?level=1&duration=1secs' }).status).toBe(405);
});

describe('the scheduler API', () => {
  const path = '/api/v1/scheduler';
  const [id, uuid] = [{ value: 'runs' }, 'AAAAAAAAQACAAAAAAAAAAA=='];
  const framework_info = { ...web.info, principal: undefined };
  const payloads: Record<string, object | undefined> = {
    UNKNOWN: undefined,
    TEARDOWN: undefined,
    REVIVE: {},
    SUPPRESS: {},
    REQUEST: {},
    ACCEPT: {},
    DECLINE: {},
    ACCEPT_INVERSE_OFFERS: {},
    DECLINE_INVERSE_OFFERS: {},
    RECONCILE: {},
    RECONCILE_OPERATIONS: {},
    KILL: { task_id: id },
    SHUTDOWN: { agent_id, executor_id: id },
    MESSAGE: { agent_id, executor_id: id, data: '' },
    ACKNOWLEDGE: { agent_id, task_id: id, uuid },
    ACKNOWLEDGE_OPERATION_STATUS: { agent_id, operation_id: id, uuid },
    UPDATE_FRAMEWORK: { framework_info },
  };

  test.each(listCallTypes('scheduler.Call').filter((type) => type !== 'SUBSCRIBE'))(
    "%s is allowed only for the framework's owner, even with the stream id",
    (type) => {
      expect(payloads).toHaveProperty(type);
      const headers = { 'Mesos-Stream-Id': web.stream.headers['mesos-stream-id']! };
      const payload = { path, body: web.buildCall(type, payloads[type]) };
      for (const user of ['eve', 'mia', 'oli'])
        expect(users.http(user, { ...payload, headers }).text).toBe('Framework web belongs to ada');
      expect(users.cluster.request(payload).status).toBe(401);
    },
  );

  test("a user cannot subscribe as another user's framework, or in a role without a grant", () => {
    const getRejection = (...own: Parameters<MultiUserCluster['framework']>) =>
      users.framework(...own).received('ERROR')[0]?.message;
    const countAudited = () =>
      users
        .do('local', 'user.audit', { user: 'eve', action: 'framework' })
        .entries.reduce((sum: number, { count }: Json) => sum + count, 0);
    const before = countAudited();
    for (const user of ['eve', 'oli']) expect(getRejection(user, 'web')).toMatch(/belongs to ada/);
    expect(getRejection('eve', 'other', { roles: ['lab', 'top'] })).toMatch(
      /may not submit in "top"/,
    );
    expect(web.stream.isEnded).toBe(false);
    expect(countAudited() - before).toBe(2);
  });
});

test.each([...teardowns, ...[...paths, ...calls].filter(([, rule]) => rule === 'operators')])(
  '%s is denied to unauthorized and unauthenticated callers',
  (_, rule, payload) => {
    const refused = rule === 'owner' ? ['nil', 'eve'] : ['nil', 'eve', 'ada', 'mia'];
    for (const user of refused) expect(users.http(user, payload).status, user).toBe(403);
    expect(users.cluster.request(payload).status).toBe(401);
    expect(web.stream.isEnded).toBe(false);
    if (rule === 'operators') expect([401, 403]).not.toContain(users.http('oli', payload).status);
  },
);

test('a manager of its roles can tear down a framework, and the audit log records it and the denials', () => {
  expect(users.http('mia', teardowns[1]![2]).status).toBe(200);
  const { entries } = users.do('local', 'user.audit', { action: 'mesos.TEARDOWN' });
  expect(entries.map(({ user, denied }: Json) => [user, denied !== undefined])).toEqual([
    ['mia', false],
    ['eve', true],
    ['nil', true],
  ]);
});
