/** A user tries to use the helper of a notification to get around the limits of roles. */
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { Admission } from '#actors/framework/tasks/submit/admission.ts';
import type { LaunchSpec } from '#actors/ports/processes.ts';
import { limits } from '#protocol/core/limits.ts';
import { SENDER_HEADER, SENDER_ROLE } from '#protocol/tasks/notification-senders.ts';
import { HostProcesses } from '#simulation/processes/processes.ts';
import type { Json } from '../mesos/http-response.ts';
import { failOver } from '../mesos/scheduler/frameworks.ts';
import { MultiUserCluster, request } from './multi-user-cluster.ts';

const URL = 'http://localhost/hook';
const FIXED = { timeoutSeconds: 4320, limits: { cpus: 0.25, mem: 128, processes: 64 } };

let users: MultiUserCluster;
let launched: LaunchSpec[];

beforeEach(() => {
  launched = [];
  // No receiver answers, so a helper runs until it is ended.
  const { attach } = HostProcesses.prototype;
  vi.spyOn(HostProcesses.prototype, 'attach').mockImplementation(function (
    this: HostProcesses,
    lifetime,
  ) {
    const port = attach.call(this, lifetime);
    const launch = port.launch.bind(port);
    port.launch = (spec, started) => {
      launched.push(spec);
      launch({ ...spec, argv: ['/bin/sh', '-c', 'sleep 100000'] }, started);
    };
    return port;
  });
  users = new MultiUserCluster({ masters: 2 });
  users.do('oli', 'role.set', { role: 'lab', timeoutSecondsMax: 20 });
});
afterEach(() => void vi.restoreAllMocks());

const getTask = (taskId: string) => users.do('oli', 'task.get', { taskId });
const listRunning = (owner: string): Json[] =>
  users.do('oli', 'task.list', { queue: SENDER_ROLE, owner, states: ['TASK_RUNNING'] }).tasks;

function kill(taskId: string): void {
  users.do('oli', 'task.kill', { taskId });
  users.cluster.run(1_000);
}

/** Returns the id of the helper. */
function notify(user = 'ada'): string {
  const taskId = users.submit(user, { notify: URL, held: true });
  kill(taskId);
  return getTask(taskId).notification.taskId;
}

test('a helper runs with fixed limits, and is not replaced when its time is up', () => {
  expect(getTask(notify()).request).toMatchObject(FIXED);
  expect(launched[0]!.cgroupLimits).toMatchObject({
    cpusMax: 0.25,
    memMiBMax: 128,
    processesMax: 64,
  });
  users.do('oli', 'role.set', { role: SENDER_ROLE, timeoutSecondsMax: 5 });
  const taskId = notify('eve');
  users.cluster.run(10_000);
  expect(getTask(taskId).reason).toBe('REASON_MAX_COMPLETION_TIME_REACHED');
  expect(launched).toHaveLength(2);
});

test.each(['ada', 'oli'])('%s can neither enter a helper nor change it', (user) => {
  const taskId = notify();
  for (const [name, more] of [['exec', { argv: ['true'] }], ['attach'], ['files']] as const)
    expect(users.ask(user, `task.${name}`, { taskId, ...more }).error, name).toMatchObject({
      code: 'NOT_ALLOWED',
      message: expect.stringContaining('sends a notification'),
    });

  const callAgent = (call: object) =>
    users.cluster.request(
      {
        method: 'POST',
        path: '/api/v1',
        headers: { 'Content-Type': 'application/json', ...users.authorization(user) },
        body: JSON.stringify(call),
      },
      users.cluster.agents[0]!,
    );
  const [{ container_id: parent }] = callAgent({ type: 'GET_CONTAINERS' }).json.get_containers
    .containers;
  const nested = { container_id: { parent, value: 'inner' }, command: { value: 'true' } };
  for (const type of [
    'LAUNCH_CONTAINER',
    'LAUNCH_NESTED_CONTAINER',
    'LAUNCH_NESTED_CONTAINER_SESSION',
  ])
    expect(callAgent({ type, [type.toLowerCase()]: nested }).status, type).toBe(403);

  const expectFixed = (name: string, body: object) =>
    expect(users.ask(user, name, { taskId, ...body }).error?.message, name).toContain(
      'settings are fixed',
    );
  expectFixed('task.change', { changes: { timeoutSeconds: null } });
  expectFixed('task.requeue', {});
  kill(taskId);
  expectFixed('task.requeue', { evenIfEnded: true });
  expectFixed('task.retry', { changes: { timeoutSeconds: 9000 } });
});

test('no other task can pose as a helper', () => {
  const command = `${SENDER_HEADER}sleep 1000`;
  expect(users.getErrorCode('oli', 'task.submit', request({ command, queue: SENDER_ROLE }))).toBe(
    'BAD_REQUEST',
  );
  const taskId = users.submit('oli', { command, held: true });
  const changes = { queue: SENDER_ROLE };
  expect(users.getErrorCode('oli', 'task.change', { taskId, changes })).toBe('BAD_REQUEST');
});

test('a retry has the fixed limits, also if release 1.3 stored the helper without any', () => {
  vi.spyOn(Admission.prototype, 'admit').mockImplementation((entrance, { request: stored }) => {
    if (entrance === 'notification')
      Object.assign(stored, {
        limits: undefined,
        timeoutSeconds: undefined,
        command: `${SENDER_HEADER}old`,
      });
    return undefined;
  });
  let taskId = notify();
  vi.mocked(Admission.prototype.admit).mockRestore();
  const { limits: none, name, env } = getTask(taskId).request;
  expect(none).toBeUndefined();
  expect(users.getErrorCode('ada', 'task.exec', { taskId, argv: ['true'] })).toBe('NOT_ALLOWED');
  failOver(users.cluster);
  users.cluster.run(5_000);

  for (const user of ['ada', 'oli']) {
    kill(taskId);
    ({ taskId } = users.do(user, 'task.retry', { taskId }));
    users.cluster.run(1_000);
    expect(getTask(taskId)).toMatchObject({
      owner: 'ada',
      state: 'TASK_RUNNING',
      request: { ...FIXED, name, env },
    });
    expect(launched.at(-1)!.env.NOTIFY_URL).toBe(URL);
  }
  kill(taskId);
  expect(users.getErrorCode('eve', 'task.retry', { taskId })).toBe('NOT_ALLOWED');
  users.do('oli', 'user.revoke', { to: 'ada', right: 'submit', role: 'lab' });
  expect(users.getErrorCode('ada', 'task.retry', { taskId })).toBe('NOT_ALLOWED');
});

test("a user has only so many helpers at once, and delays nobody else's", () => {
  const ended = notify();
  kill(ended);
  for (let count = 0; count <= limits.sendersPerUser; count++)
    users.submit('ada', { notify: URL, held: true });
  users.do('ada', 'task.bulk', { do: 'kill', name: 'job' });
  failOver(users.cluster);
  users.cluster.run(5_000);
  expect(listRunning('ada')).toHaveLength(limits.sendersPerUser);
  expect(users.getErrorCode('ada', 'task.retry', { taskId: ended })).toBe('TOO_MANY_REQUESTS');
  expect(getTask(notify('eve')).state).toBe('TASK_RUNNING');
  kill(listRunning('ada')[0].taskId);
  users.cluster.run(1_000);
  expect(listRunning('ada')).toHaveLength(limits.sendersPerUser);
});
