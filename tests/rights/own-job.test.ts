/** What a task without a login may do through its agent, and what an agent may claim for it. */

import { afterAll, describe, expect, test, vi } from 'vitest';
import type { LaunchSpec } from '#actors/ports/processes.ts';
import { Seal } from '#actors/shared/auth/seal.ts';
import { selectExported } from '#cli/tasks/options/submit-environment.ts';
import { type RelayedRequestName, relayedRequests } from '#protocol/agents/task-relay.ts';
import { taskRequests } from '#protocol/tasks/task-api.ts';
import { SYSTEM_DIGEST } from '#simulation/core/secret.ts';
import { HostProcesses } from '#simulation/processes/processes.ts';
import type { Json } from '../mesos/http-response.ts';
import { MultiUserCluster, SECRET } from './multi-user-cluster.ts';

type Environment = LaunchSpec['env'];

const environments: Environment[] = [];
const { attach } = HostProcesses.prototype;
const spy = vi.spyOn(HostProcesses.prototype, 'attach');
spy.mockImplementation(function (this: HostProcesses, lifetime) {
  const port = attach.call(this, lifetime);
  const launch = port.launch.bind(port);
  port.launch = (spec, started) => {
    environments.push(spec.env);
    launch(spec, started);
  };
  return port;
});
afterAll(() => spy.mockRestore());

const users = new MultiUserCluster({ agents: 2, masters: 2 });
const { cluster } = users;
const getTask = (taskId: string) => users.do('local', 'task.get', { taskId });
const findAgent = (env: Environment) =>
  cluster.agents.find(({ port }) => env.MESOZOO_AGENT_URL!.endsWith(`:${port}`))!;

/** Starts a task of the operator oli, whose rights it must not get. `env` is its last process's. */
function start(more: object = {}) {
  const taskId = users.submit('oli', { labels: { note: SECRET }, ...more });
  cluster.run(1_000);
  return { taskId, number: getTask(taskId).number as number, env: environments.at(-1)! };
}

function call(env: Environment, name: string, request: unknown, agent = findAgent(env)): Json {
  const headers = { Authorization: `Bearer ${env.MESOZOO_TASK_TOKEN}` };
  const body = typeof request === 'string' ? request : JSON.stringify(request);
  return cluster.request({ method: 'POST', path: `/task/${name}`, headers, body }, agent).json;
}

/** Sends what an agent with this seal would. */
function requeueAsAgent(agentId: string, attemptId: string, seal = new Seal(SYSTEM_DIGEST)) {
  const body = JSON.stringify({ taskId: attemptId.split('.')[0], evenIfEnded: true });
  const signature = seal.signAttempt(attemptId);
  const relayed = { agentId, attemptId, signature, name: 'requeue', body };
  return users.getErrorCode('local', 'agent.request.task', relayed);
}

const other = start();

/** A newly relayed request needs a row here. */
const requests: Record<RelayedRequestName, (task: typeof other) => object> = {
  get: ({ number }) => ({ taskId: String(number) }),
  list: ({ number }) => ({ numbers: [number] }),
  explain: ({ taskId }) => ({ taskId }),
  output: ({ taskId }) => ({ taskId }),
  signal: ({ taskId }) => ({ taskId, signal: 'SIGCONT' }),
  kill: ({ taskId }) => ({ taskId }),
  requeue: ({ taskId }) => ({ taskId }),
};

describe('a task without a login', () => {
  test.each(relayedRequests)("may %s its own job, and none of its owner's others", (name) => {
    const own = start();
    expect(call(own.env, name, requests[name](other)).error.code).toBe('NOT_ALLOWED');
    expect(call(own.env, name, requests[name](own)).error).toBeUndefined();
    cluster.run(5_000);
    expect(getTask(other.taskId)).toMatchObject({ state: 'TASK_RUNNING', attempts: 1 });
    expect(getTask(own.taskId)).toMatchObject({
      state: name === 'kill' ? 'TASK_KILLED' : 'TASK_RUNNING',
      attempts: name === 'requeue' ? 2 : 1,
    });
  });

  test('may use no other endpoint, and no wider filter', () => {
    const { env, taskId, number } = start();
    for (const name of Object.keys(taskRequests).filter((one) => !(one in requests)))
      expect(call(env, name, { taskId }).error.code, name).toBe('NOT_ALLOWED');
    const newest = { order: 'newest', fromNumber: number };
    for (const filter of [{}, newest, { numbers: [number, 1] }, { array: other.taskId }])
      expect(call(env, 'list', filter).error.code).toBe('NOT_ALLOWED');
    const older = call(env, 'list', { ...newest, limit: 1, idPrefix: other.taskId });
    expect(older).toEqual({ tasks: [], more: false });
  });

  test.each(['', '{', 'null', '{"taskId":{}}', '{"__proto__":1}', '\xff', '['.repeat(3000)])(
    'gets a definite error for an invalid body (%#)',
    (body) => expect(call(other.env, 'kill', body).error.definite).toBe(true),
  );

  test('requeues its whole gang from any rank, which is audited under its owner', () => {
    cluster.run(60_000);
    const { taskId, number } = start({ gang: { ranks: 2 } });
    const env = environments.findLast((one) => one.MESOZOO_RANK === '1')!;
    call(env, 'kill', { taskId: other.taskId });
    call(env, 'requeue', { taskId });
    cluster.run(5_000);
    expect(getTask(taskId)).toMatchObject({ state: 'TASK_RUNNING', attempts: 2 });
    const from = expect.stringContaining(`task ${number} on agent-`);
    expect(users.do('local', 'user.audit', { user: 'oli', limit: 2 }).entries).toMatchObject([
      { action: 'task.requeue', from, targets: [taskId] },
      { action: 'task.kill', from, denied: expect.any(String) },
    ]);
  });

  test('controls only its own element of an array, and sees the others redacted', () => {
    const { taskId } = start({ array: { indices: '1-2' } });
    const env = environments.findLast((one) => one.MESOZOO_INDEX === '2')!;
    const [sibling, own] = call(env, 'list', { array: taskId }).tasks;
    expect(JSON.stringify([sibling, call(env, 'get', { taskId })])).not.toContain(SECRET);
    expect(JSON.stringify(own)).toContain(SECRET);
    for (const request of [{ taskId }, { taskId, elements: '1-2' }, { taskId: sibling.taskId }])
      expect(call(env, 'kill', request).error.code).toBe('NOT_ALLOWED');
    call(env, 'kill', { taskId, elements: '2' });
    cluster.run(5_000);
    expect(users.getState(sibling.taskId)).toBe('TASK_RUNNING');
    expect(users.getState(own.taskId)).toBe('TASK_KILLED');
  });
});

describe("a task's token", () => {
  const token = other.env.MESOZOO_TASK_TOKEN!;
  const secret = token.split('.').at(-1)!;

  test('is valid only for its attempt, on its agent', () => {
    const { env, taskId } = start();
    for (const forged of ['', env.MESOZOO_ATTEMPT_ID!, `${env.MESOZOO_ATTEMPT_ID}.${secret}`]) {
      const { error } = call({ ...env, MESOZOO_TASK_TOKEN: forged }, 'get', { taskId });
      expect(error.code).toBe('AUTH_FAILED');
    }
    const elsewhere = cluster.agents.find((agent) => agent !== findAgent(env));
    expect(call(env, 'get', { taskId }, elsewhere).error.code).toBe('AUTH_FAILED');
  });

  test('is neither shown nor passed on', () => {
    const request = { path: '/state', headers: users.authorization('oli') };
    for (const server of [cluster.leader, findAgent(other.env)]) {
      const { text } = cluster.request(request, server);
      expect(text).toContain(other.taskId);
      expect(text).not.toContain(secret);
    }
    expect(JSON.stringify([getTask(other.taskId), selectExported(other.env)])).not.toContain(
      secret,
    );
  });

  test('outlasts a restart of the agent and a failover', () => {
    const { env, taskId } = start();
    for (const { process } of [cluster.leader, findAgent(env)]) {
      process.crash('process');
      process.start();
    }
    cluster.run(100);
    expect(call(env, 'requeue', { taskId }).error.code).toBe('UNAVAILABLE');
    cluster.run(30_000);
    expect(call(env, 'requeue', { taskId }).error).toBeUndefined();
  });
});

describe('the master', () => {
  test('lets no agent or host speak for the attempt of another', () => {
    const { agentId, attemptId } = getTask(other.taskId).attempt;
    const evil = 'evil-M00000002-S0';
    const seal = new Seal(SYSTEM_DIGEST).forAgent(evil);
    expect(requeueAsAgent(evil, attemptId, seal)).toBe('AUTH_FAILED');
    expect(requeueAsAgent(agentId, attemptId, seal)).toBe('AUTH_FAILED');
    expect(requeueAsAgent('another', attemptId)).toBe('AUTH_FAILED');
  });

  test('applies a repeated requeue neither to the next attempt nor to the ended task', () => {
    const { taskId } = start();
    const first = getTask(taskId).attempt;
    expect(requeueAsAgent(first.agentId, first.attemptId)).toBeUndefined();
    cluster.run(5_000);
    expect(requeueAsAgent(first.agentId, first.attemptId)).toBe('AUTH_FAILED');
    const second = getTask(taskId).attempt;
    users.do('oli', 'task.kill', { taskId });
    cluster.run(5_000);
    expect(requeueAsAgent(second.agentId, second.attemptId)).toBe('AUTH_FAILED');
    expect(getTask(taskId)).toMatchObject({ state: 'TASK_KILLED', attempts: 2 });
  });
});

test("a job's own requeue waits for its unreachable rank, until a user ends the wait", () => {
  const { taskId } = start({ gang: { ranks: 2 } });
  const [silent, caller] = environments.slice(-2);
  findAgent(silent!).process.crash('process');
  cluster.run(15_000);
  expect(call(caller!, 'requeue', { taskId, waitsForAgents: false }).error).toBeUndefined();
  cluster.run(60_000);
  expect(users.getState(taskId)).toBe('TASK_KILLING');
  users.do('oli', 'task.requeue', { taskId });
  cluster.run(2_000);
  expect(users.getState(taskId)).toBe('TASK_QUEUED');
});
