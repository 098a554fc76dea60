/**
 * Authorization in the agent's HTTP API. Each request targets a task of ada's, and is sent
 * anonymously, as an unrelated user and as a permitted user.
 */

import { beforeEach, describe, expect, test } from 'vitest';
import { containerCalls } from '#actors/agent/api/operator/containers.ts';
import { fileCalls } from '#actors/agent/api/operator/files.ts';
import { readingCalls } from '#actors/agent/api/operator/reads.ts';
import type { TaskFiles } from '#actors/ports/task-files.ts';
import { derivePassword } from '#actors/shared/auth/user-password.ts';
import { EndToEndCluster } from '#actors/testing/end-to-end-cluster.ts';
import { pack } from '#protocol/core/codec.ts';
import { limits } from '#protocol/core/limits.ts';
import { normalizeRequest, type Request } from '../http-response.ts';
import { callHandler, toContainerId } from './api-world.ts';
import { attachInput, call, stdinCall } from './calls.ts';

let fixture: EndToEndCluster;
let passwords: Record<string, string>;
let attemptId: string;
/** Number of reads from sandboxes. */
let reads: number;

const noop = () => undefined;
const deferRead = (done: () => void) => {
  reads += 1;
  fixture.cluster.world.clock.after(0, done);
};
const files = {
  open: noop,
  dropInputs: noop,
  reclaimDisk: () => 0,
  measureDisk: () => undefined,
  rotation: {
    start: noop,
    ended: () => ({ stdoutBytes: 0, stderrBytes: 0 }),
  },
  sandboxes: {
    getDirectory: (id) => `/sandboxes/${id}`,
    list: (_, done) => deferRead(() => done([])),
    read: (_where, _offset, _length, done) =>
      deferRead(() => done({ data: new Uint8Array(1), offset: 0, size: 1 })),
  },
} satisfies Partial<TaskFiles> as unknown as TaskFiles;

function start(more: object = {}): void {
  const http = { host: '0.0.0.0', port: 5051, anonymous: 'none' as const, ...more };
  fixture = new EndToEndCluster(
    { joinedHost: 'far', account: { name: 'root', uid: 0 }, http },
    files,
  );
  const { cluster, framework } = fixture;
  framework.scheduler.suppress();
  fixture.accept([]);
  passwords = { local: derivePassword('system:secret', 'local', '') };
  for (const name of ['ada', 'bob', 'olga'])
    passwords[name] = cluster.ask('user.add', { name }).password as string;
  cluster.ask('user.grant', { to: 'bob', right: 'manage', role: 'lab' });
  cluster.ask('user.grant', { to: 'olga', right: 'operate' });
  const terminal = { columns: 80, rows: 24 };
  const task = { name: 'hers', command: 'sh', queue: 'lab/x', terminal };
  const { taskId } = cluster.ask('as.ada.task.submit', task);
  fixture.run(2000);
  attemptId = cluster.attempt(taskId as string);
  expect(requestAs('ada', call('LAUNCH_CONTAINER', launch('old'))).status).toBe(200);
  reads = 0;
}

function requestAs(user: string | undefined, request: Request) {
  const login = user && { Authorization: `Basic ${btoa(`${user}:${passwords[user]}`)}` };
  const headers = { ...normalizeRequest(request).headers, ...login };
  return callHandler(fixture.httpHandler, { ...request, headers }, () => fixture.run(100));
}

const container = () => ({ container_id: toContainerId(attemptId) });
const nested = (value: string) => ({ container_id: { value, parent: toContainerId(attemptId) } });
const launch = (value: string) => ({ ...nested(value), command: { value: 'cat' } });
const path = () => `/sandboxes/${attemptId}/f`;

/** Requests that list ada's task, if the caller may see it. */
const listRequests: Record<string, () => Request> = {
  ...Object.fromEntries(
    ['/state', '/containers', '/monitor/statistics', '/files/debug'].map((each) => [
      each,
      () => ({ path: `${each}?show_nested=true` }),
    ]),
  ),
  ...Object.fromEntries(
    ['GET_TASKS', 'GET_EXECUTORS', 'GET_STATE'].map((type) => [type, () => call(type)]),
  ),
  GET_CONTAINERS: () => call('GET_CONTAINERS', { show_nested: true }),
};
/**
 * Requests that access the task, with the status for a permitted caller (undefined: the request
 * stays open) and for any other.
 */
const accessRequests: Record<string, [() => Request, number | undefined, number]> = {
  ...Object.fromEntries(
    ['browse', 'read', 'download'].map((name) => [
      `/files/${name}`,
      [() => ({ path: `/files/${name}?path=${path()}` }), 200, 404],
    ]),
  ),
  LIST_FILES: [() => call('LIST_FILES', { path: path() }), 200, 404],
  READ_FILE: [() => call('READ_FILE', { path: path(), offset: 0 }), 200, 404],
  ATTACH_CONTAINER_INPUT: [
    () => attachInput(toContainerId(attemptId), stdinCall('x')),
    undefined,
    404,
  ],
  ATTACH_CONTAINER_OUTPUT: [() => call('ATTACH_CONTAINER_OUTPUT', container()), 200, 404],
  LAUNCH_NESTED_CONTAINER_SESSION: [
    () => call('LAUNCH_NESTED_CONTAINER_SESSION', launch('new')),
    200,
    400,
  ],
  ...Object.fromEntries(
    ['CONTAINER', 'NESTED_CONTAINER'].flatMap((kind) => [
      [`LAUNCH_${kind}`, [() => call(`LAUNCH_${kind}`, launch('new')), 200, 400]],
      [`WAIT_${kind}`, [() => call(`WAIT_${kind}`, nested('old')), undefined, 404]],
      [`KILL_${kind}`, [() => call(`KILL_${kind}`, nested('old')), 200, 404]],
      // Other callers get the status for a missing container. The owner gets 500, as it is still
      // running.
      [`REMOVE_${kind}`, [() => call(`REMOVE_${kind}`, nested('old')), 500, 200]],
    ]),
  ),
};
const operatorRequests: Record<string, () => Request> = {
  '/logging/toggle': () => ({ method: 'POST', path: '/logging/toggle?level=1&duration=1secs' }),
  SET_LOGGING_LEVEL: () => call('SET_LOGGING_LEVEL', { level: 1, duration: { nanoseconds: 1 } }),
};
/** Requests that reveal nothing about individual tasks. */
const generalRequests: Record<string, () => Request> = Object.fromEntries([
  ...['/flags', '/metrics/snapshot', '/system/stats.json'].map((each) => [
    each,
    () => ({ path: each }),
  ]),
  ...[
    'HEALTH',
    'VERSION',
    'FLAGS',
    'LOGGING_LEVEL',
    'AGENT',
    'FRAMEWORKS',
    'OPERATIONS',
    'RESOURCE_PROVIDERS',
  ].map((name) => [`GET_${name}`, () => call(`GET_${name}`)]),
  ['GET_METRICS', () => call('GET_METRICS', {})],
]);
const all = {
  ...listRequests,
  ...operatorRequests,
  ...generalRequests,
  ...Object.fromEntries(Object.entries(accessRequests).map(([name, [request]]) => [name, request])),
};
const showsTask = (text: string) =>
  text.includes('hers') || text.includes(toContainerId(attemptId).value);

describe('with users', () => {
  beforeEach(() => start());

  test('every route and call is covered here, is public, or has its own authentication', () => {
    const routes = [...requestAs(undefined, { path: '/help' }).text.matchAll(/href="([^"]+)"/g)];
    const calls = Object.keys({ ...readingCalls, ...fileCalls, ...containerCalls });
    expect(
      [...routes.map(([, route]) => route!), ...calls].filter((name) => !(name in all)),
    ).toEqual([
      ...[
        '/',
        '/api/v1',
        '/api/v1/executor',
        '/files',
        '/health',
        '/help',
        '/metrics',
        '/ready',
        '/task',
        '/version',
      ],
    ]);
  });

  test('rejects a missing password, a wrong password and a removed user', () => {
    fixture.cluster.ask('user.remove', { name: 'olga' });
    Object.assign(passwords, { ada: passwords.bob, local: passwords.bob, eve: passwords.bob });
    for (const user of [undefined, 'ada', 'local', 'eve', 'olga'])
      for (const [name, request] of Object.entries(all))
        expect(requestAs(user, request()).status, `${user} ${name}`).toBe(401);
    expect([reads, fixture.processes.execs.length]).toEqual([0, 1]);
  });

  test("a user gets half of the agent's commands and streams, and an operator more", () => {
    const start = (user: string, index: number) =>
      requestAs(user, call('LAUNCH_CONTAINER', launch(`n${index}`))).status;
    const attach = (user: string) =>
      requestAs(user, call('ATTACH_CONTAINER_OUTPUT', container())).status;
    // The container `old` is running already.
    const share = limits.execsPerAgent / 2;
    for (let index = 1; index < share; index++) expect(start('ada', index)).toBe(200);
    expect([start('ada', share), start('olga', share)]).toEqual([503, 200]);
    for (let index = 0; index < limits.streamsPerAgent / 2; index++)
      expect(attach('ada')).toBe(200);
    expect([attach('ada'), attach('olga')]).toEqual([503, 200]);
  });

  test('another user can neither see nor access the task, even as a manager of its role', () => {
    for (const [name, request] of Object.entries({ ...listRequests, ...generalRequests })) {
      const { status, text } = requestAs('bob', request());
      expect([status, showsTask(text)], name).toEqual([200, false]);
    }
    for (const [name, [request, , status]] of Object.entries(accessRequests))
      expect(requestAs('bob', request()).status, name).toBe(status);
    expect(requestAs('bob', call('KILL_CONTAINER', container())).status).toBe(404);
    expect([reads, fixture.processes.execs.length]).toEqual([0, 1]);
    expect(
      requestAs('ada', call('LAUNCH_CONTAINER', launch('old'))).status,
      'the container is still running',
    ).toBe(202);
  });

  test.each(['ada', 'olga', 'local'])('%s sees the task', (user) => {
    for (const [name, request] of Object.entries(listRequests))
      expect(showsTask(requestAs(user, request()).text), name).toBe(true);
    const isOperator = user === 'olga' || user === 'local';
    for (const [name, request] of Object.entries(operatorRequests))
      expect(requestAs(user, request()).status, name).toBe(isOperator ? 200 : 403);
  });

  test.each(Object.entries(accessRequests))(
    "the task's owner may call %s",
    (_, [request, status]) => {
      expect(requestAs('ada', request()).status).toBe(status);
    },
  );

  test('a revoked permission takes effect on the next request', () => {
    expect(requestAs('olga', accessRequests.READ_FILE![0]()).status).toBe(200);
    fixture.cluster.ask('user.revoke', { to: 'olga', right: 'operate' });
    expect(requestAs('olga', accessRequests.READ_FILE![0]()).status).toBe(404);
  });

  test.each([
    ['olga', 'user.revoke', { to: 'olga', right: 'operate' }],
    ['ada', 'user.remove', { name: 'ada' }],
    ['ada', 'user.password', { name: 'ada', renew: true }],
  ])('the open streams of %s end after %s, and no others', (user, change, request) => {
    const open = (name: string) => [
      requestAs(name, call('ATTACH_CONTAINER_OUTPUT', container())),
      requestAs(name, call('LAUNCH_NESTED_CONTAINER_SESSION', launch(name))),
    ];
    const streams = ['ada', 'olga', 'local'].map((name) => [name, open(name)] as const);
    const input = requestAs(user, attachInput(toContainerId(attemptId), stdinCall('x')));
    fixture.run(3000);
    expect(input.status).toBeUndefined();
    fixture.cluster.ask(change, request);
    fixture.run(1200);
    expect(input.status).toBe(403);
    for (const [name, open] of streams)
      for (const { isClosed } of open) expect(isClosed, name).toBe(name === user);
  });

  test("an exec started over NATS also ends when the user's password changes", () => {
    const request = { taskId: attemptId.split('.')[0], command: 'cat', timeoutSeconds: 60 };
    const exec = fixture.cluster.send('as.ada.task.exec', pack(request));
    fixture.run(3000);
    expect(exec.answer).toBeUndefined();
    fixture.cluster.ask('user.password', { name: 'ada', renew: true });
    fixture.run(1200);
    expect(exec.answer).toMatchObject({
      error: { message: expect.stringMatching(/password of ada has changed/) },
    });
  });

  test('a user who loses the operator permission keeps sessions in their own tasks', () => {
    const grant = { to: 'ada', right: 'operate' };
    fixture.cluster.ask('user.grant', grant);
    const session = requestAs('ada', call('LAUNCH_NESTED_CONTAINER_SESSION', launch('new')));
    fixture.cluster.ask('user.revoke', grant);
    fixture.run(3000);
    expect([session.status, session.isClosed]).toEqual([200, false]);
  });

  test('streams stay open while no leader responds', () => {
    const stream = requestAs('olga', call('ATTACH_CONTAINER_OUTPUT', container()));
    fixture.cluster.world.intercept = ({ subject }) =>
      subject.includes('.agent.request.') ? 'lose' : 'deliver';
    fixture.run(10_000);
    expect(stream.isClosed).toBe(false);
  });

  test('actions on containers are recorded in the audit log', () => {
    requestAs('olga', call('KILL_CONTAINER', nested('old')));
    const from = `HTTP 127.0.0.1 at ${fixture.agent.agentId}`;
    expect(fixture.cluster.ask('user.audit', { action: 'agent' }).entries).toMatchObject([
      { user: 'olga', from, action: 'agent.KILL_CONTAINER', targets: [attemptId] },
      { user: 'ada', from, action: 'agent.LAUNCH_CONTAINER' },
    ]);
  });

  test('refusals are audited, up to a limit for each user and minute', () => {
    const list = () => fixture.cluster.ask('user.audit', { action: 'agent.http' }).entries;
    passwords.ada = passwords.bob!;
    for (let count = 0; count < 30; count += 1) requestAs('ada', { path: '/state?token=x' });
    requestAs('bob', { path: '/state' });
    requestAs('bob', { path: '/logging/toggle?level=1&duration=1secs' });
    const from = `HTTP 127.0.0.1 at ${fixture.agent.agentId}`;
    expect(list()).toMatchObject([
      { user: 'bob', from, targets: ['/logging/toggle'], count: 1, denied: 'HTTP status 403' },
      { user: '(unknown)', from, targets: ['/state'], count: 20, denied: 'HTTP status 401' },
    ]);
    fixture.run(60_000);
    requestAs(undefined, { path: '/state' });
    expect(list()).toHaveLength(3);
  });

  test('without a leader, a cached authentication stays valid for a minute', () => {
    fixture.cluster.world.intercept = ({ subject }) =>
      subject.includes('.agent.request.') ? 'lose' : 'deliver';
    const statuses = () => {
      const responses = ['ada', 'olga'].map((user) => requestAs(user, { path: '/state' }));
      fixture.run(3000);
      return responses.map(({ status }) => status);
    };
    expect(statuses()).toEqual([200, 401]);
    fixture.run(60_000);
    expect(statuses()).toEqual([401, 401]);
  });
});

test('a principal in the credentials file maps to the user of that name, or else is an operator', () => {
  const credentials = ['bob', 'monitor'].map((principal) => ({ principal, secret: 'word' }));
  start({ credentials });
  Object.assign(passwords, { bob: 'word', monitor: 'word' });
  expect(
    credentials.map(({ principal }) => showsTask(requestAs(principal, { path: '/state' }).text)),
  ).toEqual([false, true]);
});

test('an agent marked gone does not report itself as registered', () => {
  start();
  const metrics = () => requestAs('olga', { path: '/metrics' }).text;
  expect(metrics()).toContain('mesozoo_agent_registered 1');
  fixture.cluster.ask('cluster.gone', { agentId: fixture.agent.agentId });
  fixture.run(25_000);
  expect(metrics()).toContain('mesozoo_agent_registered 0');
});
