/**
 * The public NATS API, tested with a plain client of the `nats` package that shares no code with
 * ours.
 */
import { connect, type EndpointInfo, type NatsConnection, RequestStrategy } from 'nats';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { pause, requestJson, startCluster, type TestCluster } from './harness.ts';

let cluster: TestCluster;
let client: NatsConnection;

beforeAll(async () => {
  cluster = await startCluster({ masters: 1, agents: 1 });
  client = await connect({ servers: cluster.natsUrl });
}, 120_000);
afterAll(async () => {
  await client.close();
  await cluster.stop();
});

async function waitForEnd(taskId: unknown): Promise<Record<string, unknown>> {
  for (;;) {
    const task = await requestJson(client, 'mz.task.get', { taskId });
    if (/FINISHED|FAILED|KILLED|ERROR|LOST/.test(String(task.state))) return task;
    await pause(20);
  }
}

/**
 * The number of responders is unknown, so discovery ends one second after the last reply. On a busy
 * host it can miss one, so the tests repeat it.
 */
const discovery = () =>
  client.services.client({ strategy: RequestStrategy.JitterTimer, jitter: 1000, maxWait: 30_000 });

describe('a plain NATS client', () => {
  it("submits the README's task and reads its output", async () => {
    const request = `{"name":"hello","command":"echo hi from $HOSTNAME","resources":{"cpus":0.1,"mem":32}}`;
    const events: string[] = [];
    const subscription = client.subscribe('mz.task.events.*', {
      callback: (_error, message) => events.push(message.json<{ state: string }>().state),
    });
    const reply = await client.request('mz.task.submit', request, { timeout: 10_000 });
    const { taskId } = reply.json<{ taskId: string }>();
    expect(await waitForEnd(taskId)).toMatchObject({ state: 'TASK_FINISHED', exitCode: 0 });
    const { data } = await requestJson(client, 'mz.task.output', { taskId });
    expect(data).toMatch(/^hi from \S+\n$/);
    while (!events.includes('TASK_FINISHED')) await pause(20);
    expect(events).toContain('TASK_RUNNING');
    subscription.unsubscribe();
  });

  it('discovers the services', async () => {
    const found = new Set<string>();
    const discover = async () => {
      for await (const { name } of await discovery().ping()) found.add(name);
      return [...found];
    };
    const names = [expect.stringMatching(/task/), expect.stringMatching(/znode|coord/)];
    await expect.poll(discover).toEqual(expect.arrayContaining(names));
  });

  it('gets a description and a request schema for each endpoint', async () => {
    const endpoints: EndpointInfo[] = [];
    const discover = async () => {
      for await (const info of await discovery().info()) endpoints.push(...(info.endpoints ?? []));
      return endpoints.map(({ subject }) => subject);
    };
    const subjects = ['mz.task.submit', 'mz.znode.multi', 'mz.session.open'];
    await expect.poll(discover).toEqual(expect.arrayContaining(subjects));
    for (const { subject, metadata = {} } of endpoints) {
      expect(metadata.description, subject).toMatch(/\w/);
      const schema = JSON.parse(metadata.request_schema ?? '{}') as Record<string, unknown>;
      expect(schema.$schema, subject).toMatch(/json-schema\.org/);
    }
  });

  it('gets the same task for the same idempotency key, and a conflict for another request', async () => {
    const request = { name: 'once', command: 'true', idempotencyKey: 'public-once' };
    const first = await requestJson(client, 'mz.task.submit', request);
    expect((await requestJson(client, 'mz.task.submit', request)).taskId).toBe(first.taskId);
    const other = await requestJson(client, 'mz.task.submit', { ...request, command: 'false' });
    expect(other.error).toMatchObject({ code: 'IDEMPOTENCY_CONFLICT', definite: true });
  });

  it('gets an explanation for a task that fits on no agent', async () => {
    const { taskId, state } = await requestJson(client, 'mz.task.submit', {
      name: 'huge',
      command: 'true',
      resources: { cpus: 500, mem: 32 },
    });
    expect(state).toBe('TASK_QUEUED');
    const explained = await requestJson(client, 'mz.task.explain', { taskId });
    expect(JSON.stringify(explained)).toMatch(/cpus/);
    expect(explained.waitingFor).toBe('resources');
    await requestJson(client, 'mz.task.kill', { taskId });
    expect(await waitForEnd(taskId)).toMatchObject({ state: 'TASK_KILLED' });
  });
});

/** Invalid requests, each with the expected error code. */
const invalidRequests: readonly [what: string, subject: string, payload: string, code: string][] = [
  ['no JSON', 'mz.task.submit', '{"name":', 'BAD_REQUEST'],
  ['an array', 'mz.task.submit', '[]', 'BAD_REQUEST'],
  ['nothing to run', 'mz.task.submit', '{"name":"a"}', 'BAD_REQUEST'],
  ['an unknown field', 'mz.task.submit', '{"name":"a","command":"x","colour":1}', 'UNKNOWN_FIELD'],
  ['a wrong type', 'mz.task.submit', '{"name":"a","command":7}', 'BAD_REQUEST'],
  ...['-1', '"NaN"', '1e300', 'null'].map((cpus): [string, string, string, string] => [
    `${cpus} cpus`,
    'mz.task.submit',
    `{"name":"a","command":"x","resources":{"cpus":${cpus}}}`,
    'BAD_REQUEST',
  ]),
  [
    'a dependency that does not exist',
    'mz.task.submit',
    '{"name":"a","command":"x","dependsOn":["nothing"]}',
    'NO_DEPENDENCY',
  ],
  [
    'a request above the limit',
    'mz.task.submit',
    JSON.stringify({ name: 'a', command: 'x', env: { BIG: 'x'.repeat(70_000) } }),
    'PAYLOAD_TOO_LARGE',
  ],
  ['a task that does not exist', 'mz.task.get', '{"taskId":"nothing"}', 'NO_TASK'],
  ['an illegal path', 'mz.znode.create', '{"path":"no/slash"}', 'BAD_PATH'],
  ['a path with dots', 'mz.znode.create', '{"path":"/a/../b"}', 'BAD_PATH'],
  ['a znode that does not exist', 'mz.znode.get', '{"path":"/nowhere"}', 'NO_NODE'],
  ['a version mismatch', 'mz.znode.set', '{"path":"/mine","data":"x","version":7}', 'BAD_VERSION'],
  ['a znode of the system', 'mz.znode.create', '{"path":"/mesozoo/mine"}', 'NO_AUTH'],
  ['a znode of the system', 'mz.znode.delete', '{"path":"/mesozoo/tasks/00"}', 'NO_AUTH'],
  [
    'an unknown session',
    'mz.session.ping',
    '{"sessionId":"0123456789abcdef","password":"0123456789abcdef0123456789abcdef"}',
    'SESSION_EXPIRED',
  ],
];

describe('bad input', () => {
  beforeAll(async () => {
    await requestJson(client, 'mz.znode.create', { path: '/mine', data: 'old' });
    // Earlier tests' tasks must have ended, or the task list could change during the comparison.
    const { tasks } = await requestJson(client, 'mz.task.list', { limit: 500 });
    for (const { taskId } of tasks as { taskId: string }[]) await waitForEnd(taskId);
  });

  it.each(invalidRequests)(
    '%s on %s is rejected, and changes nothing',
    async (_description, subject, payload, code) => {
      const before = await requestJson(client, 'mz.task.list', { limit: 500 });
      const message = await client.request(subject, payload, { timeout: 10_000 });
      const { error } = message.json<{
        error: { code: string; message: string; definite: boolean };
      }>();
      expect(error).toMatchObject({ code, definite: true });
      expect(error.message.length).toBeGreaterThan(10);
      expect(message.headers?.get('Nats-Service-Error')).toContain(code);
      expect(await requestJson(client, 'mz.task.list', { limit: 500 })).toEqual(before);
      expect(await requestJson(client, 'mz.znode.get', { path: '/mine' })).toMatchObject({
        data: 'old',
        stat: { version: 0 },
      });
    },
  );
});
