import { beforeEach, expect, test } from 'vitest';
import { launchMessage } from '#actors/agent/testing/world.ts';
import type { AttemptId } from '#protocol/core/ids.ts';
import { limits } from '#protocol/core/limits.ts';
import { AgentApiWorld, toContainerId } from './api-world.ts';
import { attachInput, call, readOutput, resizeCall, stdinCall } from './calls.ts';

const [plain, terminal] = [toContainerId('plain.1'), toContainerId('terminal.1')];
const nested = { value: 'n', parent: plain };
const BACKLOG_BYTES = 1024 * 1024;

let world: AgentApiWorld;
beforeEach(() => {
  world = new AgentApiWorld();
});

const callContainer = (type: string, container_id: object, more = {}) =>
  world.request(call(type, { container_id, ...more }));
const sessionCall = (more = {}) =>
  call('LAUNCH_NESTED_CONTAINER_SESSION', {
    container_id: nested,
    command: { value: 'cat' },
    ...more,
  });
const session = (more = {}) => world.request(sessionCall(more));
const command = () => world.processes.execs.at(-1)!;
const readMetrics = () => world.request({ path: '/metrics/snapshot' }).json;

test("a session runs as its task's user, and its exit status is kept until it is removed", () => {
  const headers = {
    'Content-Type': 'application/json',
    Accept: 'application/json, application/recordio',
    'Message-Accept': 'application/json',
  };
  const output = world.request({ ...sessionCall(), headers });
  expect(output.headers).toEqual({
    'content-type': 'application/recordio',
    'Message-Content-Type': 'application/json',
  });
  expect(command().spec).toMatchObject({
    sandbox: 'plain.1',
    user: 'anna',
    argv: ['/bin/sh', '-c', 'cat'],
  });
  expect([session().status, callContainer('REMOVE_CONTAINER', nested).status]).toEqual([202, 500]);
  const early = callContainer('WAIT_NESTED_CONTAINER', nested);
  command().handlers.output('stderr', Buffer.from('oh'));
  command().exit({ exitCode: 3 });
  world.run(0);
  expect([readOutput(output, 'STDERR'), output.isEnded]).toEqual(['oh', true]);
  expect(early.json.wait_nested_container).toEqual({ exit_status: 768 });
  expect(callContainer('WAIT_CONTAINER', nested).json.wait_container).toEqual({ exit_status: 768 });
  expect(callContainer('KILL_CONTAINER', nested).status).toBe(404);
  expect(callContainer('REMOVE_CONTAINER', nested).status).toBe(200);
  expect(callContainer('WAIT_CONTAINER', nested).text).toBe(
    `Container ${plain.value}.n cannot be found`,
  );
});

test('closing the connection kills a session and the containers nested in it', () => {
  const output = session();
  const below = { value: 'below', parent: nested };
  session({ container_id: below });
  world.run(30_000);
  expect(output.events('CONTROL')).toHaveLength(1);
  output.disconnect();
  expect(callContainer('WAIT_CONTAINER', below).json.wait_container).toEqual({ exit_status: 9 });
});

test('a session killed during startup is reported as killed, not failed', () => {
  const output = session();
  command().destroy = () => command().exit({ failure: 'its cgroup is gone' });
  output.disconnect();
  expect(callContainer('WAIT_CONTAINER', nested).json.wait_container).toEqual({ exit_status: 9 });
});

test('only one client writes at a time, and only an empty record closes the input', () => {
  session();
  const first = world.request(attachInput(nested, stdinCall('a')));
  expect(world.request(attachInput(nested, stdinCall('x'))).status).toBe(409);
  first.disconnect();
  const second = world.request(attachInput(nested, stdinCall('b'), stdinCall('')));
  expect(command().input).toBe('ab<end>');
  command().exit({ exitCode: 0 });
  world.run(1001);
  expect(second.status).toBe(200);
});

test('backpressure applies to both input and output', () => {
  const output = session();
  output.waitingBytes = command().waitingBytes = BACKLOG_BYTES;
  command().handlers.output('stdout', Buffer.from('a'));
  const input = world.request(attachInput(nested, stdinCall('b')));
  expect([command().isPaused, input.isPaused]).toEqual([true, true]);
  output.waitingBytes = command().waitingBytes = 0;
  output.stream!.drained!();
  command().handlers.drained();
  world.run(0);
  expect([command().isPaused, input.isPaused]).toEqual([false, false]);
});

test("a task's terminal accepts input, stays open, and is read by each client at its own rate", () => {
  world.restart();
  world.processes.write('terminal.1', 'stdout', '$ ');
  const [first, slow] = [
    callContainer('ATTACH_CONTAINER_OUTPUT', terminal),
    callContainer('ATTACH_CONTAINER_OUTPUT', terminal),
  ];
  slow.waitingBytes = BACKLOG_BYTES;
  world
    .request(
      attachInput(terminal, resizeCall(0, 0), resizeCall(100, 30), stdinCall('ls'), stdinCall('')),
    )
    .disconnect();
  expect(world.processes.pipes.get('terminal.1')).toMatchObject({ written: 'ls', state: 'open' });
  expect(world.processes.sizes).toEqual(['100x30']);
  world.processes.write('terminal.1', 'stdout', 'bye');
  callContainer('KILL_CONTAINER', terminal, { signal: 15 });
  expect([readOutput(first), first.isEnded, slow.isEnded]).toEqual(['$ bye', true, false]);
  slow.waitingBytes = 0;
  slow.stream!.drained!();
  expect(callContainer('WAIT_CONTAINER', terminal).json.wait_container).toEqual({
    exit_status: 15,
  });
  expect([readOutput(slow), slow.isEnded]).toEqual(['bye', true]);
});

test.each([
  [403, 'runs as its task', sessionCall({ command: { value: 'id', user: 'root' } })],
  [
    400,
    "leave 'docker' out",
    sessionCall({ container: { type: 'DOCKER', docker: { image: 'debian' } } }),
  ],
  [400, 'null bytes', sessionCall({ command: { value: 'a\0b' } })],
  [400, "'command.value'", sessionCall({ command: {} })],
  [400, "container_id.parent'", sessionCall({ container_id: plain })],
  [400, 'invalid characters', sessionCall({ container_id: { ...nested, value: 'a/b' } })],
  [400, 'does not exist', sessionCall({ container_id: { ...nested, parent: { value: 'none' } } })],
  [
    501,
    'Standalone',
    call('LAUNCH_CONTAINER', { container_id: { value: 'a' }, command: { value: 'id' } }),
  ],
  [500, 'I/O switchboard', call('ATTACH_CONTAINER_OUTPUT', { container_id: plain })],
  [400, 'Signal -1', call('KILL_CONTAINER', { container_id: plain, signal: -1 })],
  [415, 'application/recordio', { path: '/api/v1', body: stdinCall('a') }],
  [400, 'decode length', { ...attachInput(terminal), body: 'x\n' }],
  [400, 'Negative offset', { path: '/files/read?path=/a&offset=-2' }],
])('rejects with %i and runs nothing: %s', (status, message, request) => {
  const response = world.request(request);
  expect([response.status, response.text]).toEqual([status, expect.stringContaining(message)]);
  expect(world.processes.execs).toEqual([]);
});

test('commands, streams and completed containers are limited', () => {
  const nestedId = (index: number) => ({ ...nested, value: `n${index}` });
  for (let index = 0; index <= limits.completedPerAgent; index++)
    session({ container_id: nestedId(index) }).disconnect();
  expect([0, 1].map((index) => callContainer('WAIT_CONTAINER', nestedId(index)).status)).toEqual([
    404, 200,
  ]);
  const open = Array.from({ length: limits.execsPerAgent }, (_, index) =>
    session({ container_id: nestedId(index) }),
  );
  expect(session().status).toBe(503);
  while (open.length <= limits.streamsPerAgent)
    open.push(callContainer('ATTACH_CONTAINER_OUTPUT', terminal));
  expect(open.slice(-2).map(({ status }) => status)).toEqual([200, 503]);
  open[0]!.disconnect();
  expect(session().status).toBe(200);
  for (let index = 0; index <= limits.completedPerAgent; index++)
    world.launch(`t${index}.1`, { executor: 'noop' });
  expect(world.request({ path: '/state' }).json.frameworks[0].completed_executors).toHaveLength(
    limits.completedPerAgent,
  );
  expect(readMetrics()['slave/tasks_finished']).toBe(limits.completedPerAgent + 1);
}, 120_000);

test('the tasks of a group are nested in the container of their executor, also after a restart', () => {
  const group = ['a.1', 'b.1'] as AttemptId[];
  const membership = { executor: 'pod.1' as AttemptId, executorId: 'pod', isCustom: false, group };
  const framework = { id: { value: 'fw' }, name: 'pods', user: '', failover_timeout: 0 };
  for (const id of group)
    world.sendFromMaster({ ...launchMessage(id), membership, origin: { role: 'web', framework } });
  world.run(50);
  world.restart();
  expect(world.request({ path: '/state' }).json.frameworks[1]).toMatchObject({
    name: 'pods',
    executors: [
      { id: 'pod', role: 'web', resources: { cpus: 2 }, tasks: [{ id: 'a.1' }, { id: 'b.1' }] },
    ],
  });
  expect(readMetrics()).toMatchObject({
    'slave/tasks_running': 4,
    'slave/executors_running': 3,
    'slave/cpus_percent': 1,
  });
  const parent = world.request({ path: '/containers?show_nested=true' }).json.at(-1)
    .status.container_id;
  expect(parent).toEqual({ ...toContainerId('b.1'), parent: toContainerId('pod.1') });
  session({ container_id: { value: 'n', parent } });
  expect(command().spec.sandbox).toBe('b.1');
});

const reads = [
  ...['/state', '/containers', '/monitor/statistics', '/flags', '/files/debug'].map((path) => ({
    path,
  })),
  call('GET_STATE'),
];

test("no response contains a submitted task's command or environment, or the cluster secret", () => {
  for (const request of reads) expect(world.request(request).text).not.toContain('secret');
});

test.each([
  ['without the password', { credentials: [{ principal: 'a', secret: 'b' }] }, '127.0.0.1'],
  ['from another host when no passwords are configured', {}, '192.0.2.1'],
])('rejects reads, input and commands %s', (_, http, peerAddress) => {
  world = Object.assign(new AgentApiWorld(http), { peerAddress });
  for (const request of [
    ...reads,
    sessionCall(),
    attachInput(terminal, stdinCall('a')),
    { path: '/files/download?path=/a' },
  ])
    expect([401, 403]).toContain(world.request(request).status);
  expect([world.processes.execs.length, world.processes.pipes.size]).toEqual([0, 0]);
});
