import { beforeEach, expect, test } from 'vitest';
import { launchMessage } from '../../../actors/agent/testing/world.ts';
import type { AttemptId } from '../../../protocol/core/ids.ts';
import { limits } from '../../../protocol/core/limits.ts';
import { attachInput, call, outputOf, resized, typed } from './calls.ts';
import { DoorWorld, idOf } from './door-world.ts';

const [plain, terminal] = [idOf('plain.1'), idOf('terminal.1')];
const nested = { value: 'n', parent: plain };
const MUCH = 1024 * 1024;

let world: DoorWorld;
beforeEach(() => {
  world = new DoorWorld();
});

const about = (type: string, container_id: object, more = {}) =>
  world.ask(call(type, { container_id, ...more }));
const sessionCall = (more = {}) =>
  call('LAUNCH_NESTED_CONTAINER_SESSION', {
    container_id: nested,
    command: { value: 'cat' },
    ...more,
  });
const session = (more = {}) => world.ask(sessionCall(more));
const command = () => world.processes.execs.at(-1)!;
const figures = () => world.ask({ path: '/metrics/snapshot' }).json;

test('a session runs as its task does, and its end is kept until it is removed', () => {
  const headers = {
    'Content-Type': 'application/json',
    Accept: 'application/json, application/recordio',
    'Message-Accept': 'application/json',
  };
  const output = world.ask({ ...sessionCall(), headers });
  expect(output.headers).toEqual({
    'content-type': 'application/recordio',
    'Message-Content-Type': 'application/json',
  });
  expect(command().spec).toMatchObject({
    sandbox: 'plain.1',
    user: 'anna',
    argv: ['/bin/sh', '-c', 'cat'],
  });
  expect([session().status, about('REMOVE_CONTAINER', nested).status]).toEqual([202, 500]);
  const early = about('WAIT_NESTED_CONTAINER', nested);
  command().handlers.output('stderr', Buffer.from('oh'));
  command().exit({ exitCode: 3 });
  world.run(0);
  expect([outputOf(output, 'STDERR'), output.isEnded]).toEqual(['oh', true]);
  expect(early.json.wait_nested_container).toEqual({ exit_status: 768 });
  expect(about('WAIT_CONTAINER', nested).json.wait_container).toEqual({ exit_status: 768 });
  expect(about('KILL_CONTAINER', nested).status).toBe(404);
  expect(about('REMOVE_CONTAINER', nested).status).toBe(200);
  expect(about('WAIT_CONTAINER', nested).text).toBe(`Container ${plain.value}.n cannot be found`);
});

test('a session dies with its connection, and what is nested in it too', () => {
  const output = session();
  const below = { value: 'below', parent: nested };
  session({ container_id: below });
  world.run(30_000);
  expect(output.events('CONTROL')).toHaveLength(1);
  output.leave();
  expect(about('WAIT_CONTAINER', below).json.wait_container).toEqual({ exit_status: 9 });
});

test('one that is killed while it starts has been killed, and has not failed', () => {
  const output = session();
  command().destroy = () => command().exit({ failure: 'its cgroup is gone' });
  output.leave();
  expect(about('WAIT_CONTAINER', nested).json.wait_container).toEqual({ exit_status: 9 });
});

test('one client writes at a time, and only empty data end the input', () => {
  session();
  const first = world.ask(attachInput(nested, typed('a')));
  expect(world.ask(attachInput(nested, typed('x'))).status).toBe(409);
  first.leave();
  const second = world.ask(attachInput(nested, typed('b'), typed('')));
  expect(command().input).toBe('ab<end>');
  command().exit({ exitCode: 0 });
  world.run(1001);
  expect(second.status).toBe(200);
});

test('who does not read holds up who writes, in both directions', () => {
  const output = session();
  output.waitingBytes = command().waitingBytes = MUCH;
  command().handlers.output('stdout', Buffer.from('a'));
  const input = world.ask(attachInput(nested, typed('b')));
  expect([command().isPaused, input.isPaused]).toEqual([true, true]);
  output.waitingBytes = command().waitingBytes = 0;
  output.stream!.drained!();
  command().handlers.drained();
  world.run(0);
  expect([command().isPaused, input.isPaused]).toEqual([false, false]);
});

test("a task's terminal is read by each at his pace, typed into, and left open", () => {
  world.restart();
  world.processes.write('terminal.1', 'stdout', '$ ');
  const [first, slow] = [
    about('ATTACH_CONTAINER_OUTPUT', terminal),
    about('ATTACH_CONTAINER_OUTPUT', terminal),
  ];
  slow.waitingBytes = MUCH;
  world.ask(attachInput(terminal, resized(0, 0), resized(100, 30), typed('ls'), typed(''))).leave();
  expect(world.processes.pipes.get('terminal.1')).toMatchObject({ written: 'ls', state: 'open' });
  expect(world.processes.sizes).toEqual(['100x30']);
  world.processes.write('terminal.1', 'stdout', 'bye');
  about('KILL_CONTAINER', terminal, { signal: 15 });
  expect([outputOf(first), first.isEnded, slow.isEnded]).toEqual(['$ bye', true, false]);
  slow.waitingBytes = 0;
  slow.stream!.drained!();
  expect(about('WAIT_CONTAINER', terminal).json.wait_container).toEqual({ exit_status: 15 });
  expect([outputOf(slow), slow.isEnded]).toEqual(['bye', true]);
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
  [415, 'application/recordio', { path: '/api/v1', body: typed('a') }],
  [400, 'decode length', { ...attachInput(terminal), body: 'x\n' }],
  [400, 'Negative offset', { path: '/files/read?path=/a&offset=-2' }],
])('refused with %i, and nothing runs: %s', (status, words, request) => {
  const answer = world.ask(request);
  expect([answer.status, answer.text]).toEqual([status, expect.stringContaining(words)]);
  expect(world.processes.execs).toEqual([]);
});

test('commands, streams and what is remembered have bounds', () => {
  const named = (index: number) => ({ ...nested, value: `n${index}` });
  for (let index = 0; index <= limits.completedPerAgent; index++)
    session({ container_id: named(index) }).leave();
  expect([0, 1].map((index) => about('WAIT_CONTAINER', named(index)).status)).toEqual([404, 200]);
  const open = Array.from({ length: limits.execsPerAgent }, (_, index) =>
    session({ container_id: named(index) }),
  );
  expect(session().status).toBe(503);
  while (open.length <= limits.streamsPerAgent)
    open.push(about('ATTACH_CONTAINER_OUTPUT', terminal));
  expect(open.slice(-2).map(({ status }) => status)).toEqual([200, 503]);
  open[0]!.leave();
  expect(session().status).toBe(200);
  for (let index = 0; index <= limits.completedPerAgent; index++)
    world.launch(`t${index}.1`, { executor: 'noop' });
  expect(world.ask({ path: '/state' }).json.frameworks[0].completed_executors).toHaveLength(
    limits.completedPerAgent,
  );
  expect(figures()['slave/tasks_finished']).toBe(limits.completedPerAgent + 1);
}, 120_000);

test('the tasks of a group are nested in the container of their executor, also after a restart', () => {
  const group = ['a.1', 'b.1'] as AttemptId[];
  const membership = { executor: 'pod.1' as AttemptId, executorId: 'pod', isCustom: false, group };
  const framework = { id: { value: 'fw' }, name: 'pods', user: '', failover_timeout: 0 };
  for (const id of group)
    world.sendFromMaster({ ...launchMessage(id), membership, origin: { role: 'web', framework } });
  world.run(50);
  world.restart();
  expect(world.ask({ path: '/state' }).json.frameworks[1]).toMatchObject({
    name: 'pods',
    executors: [
      { id: 'pod', role: 'web', resources: { cpus: 2 }, tasks: [{ id: 'a.1' }, { id: 'b.1' }] },
    ],
  });
  expect(figures()).toMatchObject({
    'slave/tasks_running': 4,
    'slave/executors_running': 3,
    'slave/cpus_percent': 1,
  });
  const parent = world.ask({ path: '/containers?show_nested=true' }).json.at(-1)
    .status.container_id;
  expect(parent).toEqual({ ...idOf('b.1'), parent: idOf('pod.1') });
  session({ container_id: { value: 'n', parent } });
  expect(command().spec.sandbox).toBe('b.1');
});

const reads = [
  ...['/state', '/containers', '/monitor/statistics', '/flags', '/files/debug'].map((path) => ({
    path,
  })),
  call('GET_STATE'),
];

test('no answer has command or environment of a submitted task, or the secret of the cluster', () => {
  for (const request of reads) expect(world.ask(request).text).not.toContain('secret');
});

test.each([
  ['without the password', { credentials: [{ principal: 'a', secret: 'b' }] }, '127.0.0.1'],
  ['from another machine, where there are no passwords', {}, '192.0.2.1'],
])('nobody reads, types or runs anything %s', (_, http, peerAddress) => {
  world = Object.assign(new DoorWorld(http), { peerAddress });
  for (const request of [
    ...reads,
    sessionCall(),
    attachInput(terminal, typed('a')),
    { path: '/files/download?path=/a' },
  ])
    expect([401, 403]).toContain(world.ask(request).status);
  expect([world.processes.execs.length, world.processes.pipes.size]).toEqual([0, 0]);
});
