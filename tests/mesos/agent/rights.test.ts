/** Every request of an agent's HTTP port, about a task of ada's: with a foreign user, with none, and with who may. */
import { beforeEach, describe, expect, test } from 'vitest';
import { containerCalls } from '../../../actors/agent/api/operator/containers.ts';
import { fileCalls } from '../../../actors/agent/api/operator/files.ts';
import { readingCalls } from '../../../actors/agent/api/operator/reads.ts';
import type { TaskFiles } from '../../../actors/ports/task-files.ts';
import { derivePassword } from '../../../actors/shared/auth/user-password.ts';
import { EndToEndCluster } from '../../../actors/testing/end-to-end-cluster.ts';
import { pack } from '../../../protocol/core/codec.ts';
import { completed, type Request } from '../answer.ts';
import { attachInput, call, typed } from './calls.ts';
import { askDoor, idOf } from './door-world.ts';

let way: EndToEndCluster;
let passwords: Record<string, string>;
let attemptId: string;
/** Of sandboxes. */
let reads: number;

const nothing = () => undefined;
const later = (done: () => void) => {
  reads += 1;
  way.cluster.world.clock.after(0, done);
};
const files = {
  open: nothing,
  dropInputs: nothing,
  reclaimDisk: () => 0,
  rotation: {
    started: nothing,
    ended: () => ({ stdoutBytes: 0, stderrBytes: 0 }),
    followed: nothing,
    read: nothing,
  },
  sandboxes: {
    getDirectory: (id) => `/sandboxes/${id}`,
    list: (_, done) => later(() => done([])),
    read: (_where, _offset, _length, done) =>
      later(() => done({ data: new Uint8Array(1), offset: 0, size: 1 })),
  },
} satisfies Partial<TaskFiles> as unknown as TaskFiles;

function start(more: object = {}): void {
  const http = { host: '0.0.0.0', port: 5051, anonymous: 'none' as const, ...more };
  way = new EndToEndCluster({ machine: 'far', account: { name: 'root', uid: 0 }, http }, files);
  const { cluster, framework } = way;
  framework.scheduler.suppress();
  way.accept([]);
  passwords = { local: derivePassword('system:secret', 'local', '') };
  for (const name of ['ada', 'bob', 'olga'])
    passwords[name] = cluster.ask('user.add', { name }).password as string;
  cluster.ask('user.grant', { to: 'bob', right: 'manage', role: 'lab' });
  cluster.ask('user.grant', { to: 'olga', right: 'operate' });
  const terminal = { columns: 80, rows: 24 };
  const task = { name: 'hers', command: 'sh', queue: 'lab/x', terminal };
  const { taskId } = cluster.ask('as.ada.task.submit', task);
  way.run(2000);
  attemptId = cluster.attempt(taskId as string);
  expect(ask('ada', call('LAUNCH_CONTAINER', launch('old'))).status).toBe(200);
  reads = 0;
}

function ask(who: string | undefined, request: Request) {
  const login = who && { Authorization: `Basic ${btoa(`${who}:${passwords[who]}`)}` };
  const headers = { ...completed(request).headers, ...login };
  return askDoor(way.httpHandler, { ...request, headers }, () => way.run(100));
}

const container = () => ({ container_id: idOf(attemptId) });
const nested = (value: string) => ({ container_id: { value, parent: idOf(attemptId) } });
const launch = (value: string) => ({ ...nested(value), command: { value: 'cat' } });
const path = () => `/sandboxes/${attemptId}/f`;

/** They show her task to who may see it. */
const lists: Record<string, () => Request> = {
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
/** With the status for who may (none: it waits), and for others. */
const reaches: Record<string, [() => Request, number | undefined, number]> = {
  ...Object.fromEntries(
    ['browse', 'read', 'download'].map((name) => [
      `/files/${name}`,
      [() => ({ path: `/files/${name}?path=${path()}` }), 200, 404],
    ]),
  ),
  LIST_FILES: [() => call('LIST_FILES', { path: path() }), 200, 404],
  READ_FILE: [() => call('READ_FILE', { path: path(), offset: 0 }), 200, 404],
  ATTACH_CONTAINER_INPUT: [() => attachInput(idOf(attemptId), typed('x')), undefined, 404],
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
      // As for one that is not there; for who may, it still runs.
      [`REMOVE_${kind}`, [() => call(`REMOVE_${kind}`, nested('old')), 500, 200]],
    ]),
  ),
};
const ofOperators: Record<string, () => Request> = {
  '/logging/toggle': () => ({ method: 'POST', path: '/logging/toggle?level=1&duration=1secs' }),
  SET_LOGGING_LEVEL: () => call('SET_LOGGING_LEVEL', { level: 1, duration: { nanoseconds: 1 } }),
};
/** They tell nothing of one task. */
const ofAllUsers: Record<string, () => Request> = Object.fromEntries([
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
  ...lists,
  ...ofOperators,
  ...ofAllUsers,
  ...Object.fromEntries(Object.entries(reaches).map(([name, [request]]) => [name, request])),
};
const showsHers = (text: string) => text.includes('hers') || text.includes(idOf(attemptId).value);

describe('with users', () => {
  beforeEach(() => start());

  test('every route and call has a row here, or asks for a proof of its own', () => {
    const routes = [...ask(undefined, { path: '/help' }).text.matchAll(/href="([^"]+)"/g)];
    const calls = Object.keys({ ...readingCalls, ...fileCalls, ...containerCalls });
    expect(
      [...routes.map(([, route]) => route!), ...calls].filter((name) => !(name in all)),
    ).toEqual([
      ...['/', '/api/v1', '/api/v1/executor', '/files', '/health', '/help', '/metrics', '/version'],
    ]);
  });

  test('nobody gets in without a password, with a wrong one, or after he was removed', () => {
    way.cluster.ask('user.remove', { name: 'olga' });
    Object.assign(passwords, { ada: passwords.bob, local: passwords.bob, eve: passwords.bob });
    for (const who of [undefined, 'ada', 'local', 'eve', 'olga'])
      for (const [name, request] of Object.entries(all))
        expect(ask(who, request()).status, `${who} ${name}`).toBe(401);
    expect([reads, way.processes.execs.length]).toEqual([0, 1]);
  });

  test('a foreign user sees nothing of it, and reaches nothing, though he manages its role', () => {
    for (const [name, request] of Object.entries({ ...lists, ...ofAllUsers })) {
      const { status, text } = ask('bob', request());
      expect([status, showsHers(text)], name).toEqual([200, false]);
    }
    for (const [name, [request, , status]] of Object.entries(reaches))
      expect(ask('bob', request()).status, name).toBe(status);
    expect(ask('bob', call('KILL_CONTAINER', container())).status).toBe(404);
    expect([reads, way.processes.execs.length]).toEqual([0, 1]);
    expect(ask('ada', call('LAUNCH_CONTAINER', launch('old'))).status, 'it runs on').toBe(202);
  });

  test.each(['ada', 'olga', 'local'])('%s sees it', (who) => {
    for (const [name, request] of Object.entries(lists))
      expect(showsHers(ask(who, request()).text), name).toBe(true);
    const isOperator = who === 'olga' || who === 'local';
    for (const [name, request] of Object.entries(ofOperators))
      expect(ask(who, request()).status, name).toBe(isOperator ? 200 : 403);
  });

  test.each(Object.entries(reaches))('its owner may %s', (_, [request, status]) => {
    expect(ask('ada', request()).status).toBe(status);
  });

  test('a right that is revoked is gone with the next request', () => {
    expect(ask('olga', reaches.READ_FILE![0]()).status).toBe(200);
    way.cluster.ask('user.revoke', { to: 'olga', right: 'operate' });
    expect(ask('olga', reaches.READ_FILE![0]()).status).toBe(404);
  });

  test.each([
    ['olga', 'user.revoke', { to: 'olga', right: 'operate' }],
    ['ada', 'user.remove', { name: 'ada' }],
    ['ada', 'user.password', { name: 'ada', renew: true }],
  ])('the open streams of %s end after %s, and no others', (who, change, request) => {
    const open = (name: string) => [
      ask(name, call('ATTACH_CONTAINER_OUTPUT', container())),
      ask(name, call('LAUNCH_NESTED_CONTAINER_SESSION', launch(name))),
    ];
    const streams = ['ada', 'olga', 'local'].map((name) => [name, open(name)] as const);
    const input = ask(who, attachInput(idOf(attemptId), typed('x')));
    way.run(3000);
    expect(input.status).toBeUndefined();
    way.cluster.ask(change, request);
    way.run(1200);
    expect(input.status).toBe(403);
    for (const [name, open] of streams)
      for (const { isClosed } of open) expect(isClosed, name).toBe(name === who);
  });

  test('a command that she has begun over NATS ends with her password too', () => {
    const request = { taskId: attemptId.split('.')[0], command: 'cat', timeoutSeconds: 60 };
    const exec = way.cluster.send('as.ada.task.exec', pack(request));
    way.run(3000);
    expect(exec.answer).toBeUndefined();
    way.cluster.ask('user.password', { name: 'ada', renew: true });
    way.run(1200);
    expect(exec.answer).toMatchObject({
      error: { message: expect.stringMatching(/password of ada has changed/) },
    });
  });

  test('in her own task one stays who is no longer an operator', () => {
    const grant = { to: 'ada', right: 'operate' };
    way.cluster.ask('user.grant', grant);
    const session = ask('ada', call('LAUNCH_NESTED_CONTAINER_SESSION', launch('new')));
    way.cluster.ask('user.revoke', grant);
    way.run(3000);
    expect([session.status, session.isClosed]).toEqual([200, false]);
  });

  test('open streams stay while no leader answers', () => {
    const stream = ask('olga', call('ATTACH_CONTAINER_OUTPUT', container()));
    way.cluster.world.intercept = ({ subject }) => (subject.includes('.ask.') ? 'lose' : 'deliver');
    way.run(10_000);
    expect(stream.isClosed).toBe(false);
  });

  test('what is done to a container stands in the audit', () => {
    ask('olga', call('KILL_CONTAINER', nested('old')));
    const from = `HTTP 127.0.0.1 at ${way.agent.agentId}`;
    expect(way.cluster.ask('user.audit', { action: 'agent' }).entries).toMatchObject([
      { user: 'olga', from, action: 'agent.KILL_CONTAINER', targets: [attemptId] },
      { user: 'ada', from, action: 'agent.LAUNCH_CONTAINER' },
    ]);
  });

  test('without a leader its last word holds for a minute', () => {
    way.cluster.world.intercept = ({ subject }) => (subject.includes('.ask.') ? 'lose' : 'deliver');
    const statuses = () => {
      const answers = ['ada', 'olga'].map((who) => ask(who, { path: '/state' }));
      way.run(3000);
      return answers.map(({ status }) => status);
    };
    expect(statuses()).toEqual([200, 401]);
    way.run(60_000);
    expect(statuses()).toEqual([401, 401]);
  });
});

test('of a credentials file, who has the name of a user is that user, and others are operators', () => {
  const credentials = ['bob', 'monitor'].map((principal) => ({ principal, secret: 'word' }));
  start({ credentials });
  Object.assign(passwords, { bob: 'word', monitor: 'word' });
  expect(
    credentials.map(({ principal }) => showsHers(ask(principal, { path: '/state' }).text)),
  ).toEqual([false, true]);
});

test('an agent that is gone for good does not call itself registered', () => {
  start();
  const metrics = () => ask('olga', { path: '/metrics' }).text;
  expect(metrics()).toContain('mesozoo_agent_registered 1');
  way.cluster.ask('cluster.gone', { agentId: way.agent.agentId });
  way.run(25_000);
  expect(metrics()).toContain('mesozoo_agent_registered 0');
});
