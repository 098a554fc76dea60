/** Who may use a named secret, what its endpoints reveal, and `mesozoo secret`. */
import { createHash } from 'node:crypto';
import { beforeAll, describe, expect, test } from 'vitest';
import { SUPER } from '#actors/coord/testing/reconfiguring.ts';
import { FakeCluster, FakeTerminal } from '#cli/testing/fake-cluster.ts';
import type { AuditEntry } from '#protocol/auth/user-api.ts';
import { MultiUserCluster, request } from '../rights/multi-user-cluster.ts';

const VALUE = 'correct-horse';
const name = 'shop/password';
const use = (secret: string) => request({ namedSecrets: [{ name: secret, env: 'PASSWORD' }] });
let users: MultiUserCluster;

beforeAll(() => {
  users = new MultiUserCluster();
  users.do('oli', 'secret.set', { name, value: VALUE, owner: 'ada' });
});

test.each([
  ['task.submit', use],
  ['task.plan', use],
  ['cron.add', (secret: string) => ({ schedule: '@yearly', task: use(secret) })],
  ['service.plan', use],
  ['service.apply', use],
  ['service.planAll', (secret: string) => ({ services: [use(secret)] })],
  ['service.applyAll', (secret: string) => ({ services: [use(secret)] })],
])('%s refuses a missing or foreign secret by name, also to an operator', (endpoint, build) => {
  expect(users.ask('ada', endpoint, build('shop/typo')).error).toMatchObject({
    code: 'NO_SECRET',
    message: expect.stringContaining('mesozoo secret set shop/typo'),
  });
  for (const user of ['eve', 'oli'])
    expect(users.ask(user, endpoint, build(name)).error).toMatchObject({
      code: 'NOT_ALLOWED',
      message: expect.stringContaining(`the secret ${name} belongs to ada`),
    });
});

test('only an operator chooses the owner, who must exist and cannot be changed', () => {
  const getCode = (user: string, more: object) =>
    users.getErrorCode(user, 'secret.set', { name: 'other', value: 'x', ...more });
  expect(getCode('eve', { owner: 'ada' })).toBe('NOT_ALLOWED');
  expect(getCode('oli', { owner: 'nobody' })).toBe('BAD_REQUEST');
  expect(getCode('oli', { name, owner: 'eve' })).toBe('BAD_REQUEST');
  const list = (user: string) => users.do(user, 'secret.list').secrets;
  expect(list('eve')).toEqual([]);
  expect(list('oli')).toMatchObject([{ name, owner: 'ada', author: 'oli', version: 1 }]);
});

test('a variable cannot have two sources, and a configuration key cannot name a secret', () => {
  const getCode = (endpoint: string, more: object) =>
    users.getErrorCode('ada', endpoint, { ...use(name), ...more });
  expect(getCode('task.submit', { env: { PASSWORD: 'x' } })).toBe('BAD_REQUEST');
  expect(getCode('service.plan', { secrets: { PASSWORD: 'x' } })).toBe('BAD_REQUEST');
  const key = `secret:${name}`;
  expect(getCode('service.plan', { config: [{ key, env: 'ID' }] })).toBe('BAD_REQUEST');
  expect(users.getErrorCode('ada', 'config.get', { key })).toBe('BAD_REQUEST');
});

test('no reply and no znode has a value or its plain digest, and changes are audited', () => {
  const service = { ...use(name), name: 'web', update: { minReadySeconds: 1 } };
  const replies = ['plan', 'apply'].map((verb) => users.do('ada', `service.${verb}`, service));
  users.cluster.run(5_000);
  replies.push(users.do('ada', 'secret.set', { name, value: `${VALUE}-2` }));
  replies.push(users.ask('eve', 'secret.set', { name, value: VALUE }));
  replies.push(users.ask('ada', 'secret.set', { name, value: `${VALUE}\0` }));
  users.do('ada', 'secret.set', { name: 'unused', value: VALUE });
  replies.push(users.do('ada', 'secret.remove', { name: 'unused' }));
  const taskId = users.submit('ada', use(name));
  users.cluster.run(8_000);
  for (const verb of ['status', 'history', 'definition'])
    replies.push(users.do('ada', `service.${verb}`, { name: 'web' }));
  replies.push(users.do('ada', 'task.get', { taskId }));
  for (const endpoint of ['secret.list', 'task.list', 'user.audit', 'cluster.overview'])
    replies.push(users.do('local', endpoint));
  expect(users.do('ada', 'config.list').keys).toEqual([]);

  const tree = users.cluster.coord.process.actor!.tree();
  const dump = (path: string): string => {
    const { data } = tree.get(path || '/', SUPER);
    const children = tree.children(path || '/', SUPER).names;
    return [Buffer.from(data ?? []), ...children.map((child) => dump(`${path}/${child}`))].join();
  };
  const records = dump('');
  const ids = Array.from(records.matchAll(/"value":"([0-9a-f]{32})"/g), ([, id]) => id!);
  expect(ids).toHaveLength(2);
  const shown = JSON.stringify([replies, [...users.readableTree()]]);
  expect(ids.filter((id) => shown.includes(id))).toEqual([]);
  const digests = [VALUE, `${VALUE}-2`].flatMap((value) =>
    (['hex', 'base64url'] as const).map((form) =>
      createHash('sha256').update(value).digest(form).slice(0, 16),
    ),
  );
  expect([VALUE, ...digests].filter((text) => (shown + records).includes(text))).toEqual([]);

  const entries: AuditEntry[] = users.do('local', 'user.audit').entries;
  expect(
    entries.flatMap(({ user, action, targets, denied }) =>
      targets.map((target) => `${user} ${action} ${target} ${!denied}`),
    ),
  ).toEqual(
    expect.arrayContaining([
      `oli secret.set ${name} owner=ada true`,
      `eve secret.set ${name} false`,
      'ada secret.remove unused owner=ada true',
    ]),
  );
});

describe('mesozoo secret set', () => {
  function createClient() {
    const client = new FakeCluster();
    client.replies['secret.set'] = () => ({ name, version: 1, services: [], outdated: [] });
    return client;
  }

  test.each([
    ['word\n', 'word'],
    [' word \r\n', ' word '],
    ['BEGIN\nEND\n', 'BEGIN\nEND\n'],
    ['\n', undefined],
    ['', undefined],
  ])('sends the input %j as %j', async (stdin, value) => {
    const client = Object.assign(createClient(), { stdin });
    expect((await client.run('secret', 'set', name)).exitCode === 0).toBe(value !== undefined);
    expect(client.requests[0]?.request.value).toBe(value);
  });

  test.each([
    ['worx\u007fd\r', 'word'],
    ['word\u0003', undefined],
    ['BEGIN\rEND\r', undefined],
  ])('does not show the keys %j, and sends %j', async (keys, value) => {
    const screen = new FakeTerminal();
    const client = Object.assign(createClient(), { screen });
    const running = client.run('secret', 'set', name);
    await expect.poll(() => screen.isInUse, { timeout: 60_000 }).toBe(true);
    screen.press(...keys);
    const { stdout, stderr } = await running;
    expect(stdout + stderr).not.toMatch(/\bwor|BEGIN/);
    expect(client.requests[0]?.request.value).toBe(value);
    expect(screen.isInUse).toBe(false);
  });
});
