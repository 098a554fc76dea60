/** What services reveal, and to whom. nats.test.ts has the rule of each endpoint. */
import { expect, test } from 'vitest';
import { SUPER } from '#actors/coord/testing/reconfiguring.ts';
import type { AuditEntry } from '#protocol/auth/user-api.ts';
import { createServiceOfAda, MultiUserCluster, SECRET } from './multi-user-cluster.ts';

const PASSWORD = 'correct-horse';
const createPrivateFields = (value: string) => ({
  secrets: { TOKEN: `${value}-secret` },
  sealedEnv: { SEALED: value },
  files: [{ path: 'key', data: value }],
});
const users = new MultiUserCluster();
const spec = createServiceOfAda(users, createPrivateFields(PASSWORD));
const name = 'web';

test('only those who manage a service see its failures, messages and changed values', () => {
  users.do('ada', 'service.apply', { ...spec, name: 'bad', command: 'false' });
  users.cluster.run(2_500);
  const read = (user: string) => ({
    ...users.do(user, 'service.status', { name }).deployment,
    reason: users.do(user, 'service.status', { name: 'bad' }).instances[0].message,
  });
  for (const user of ['ada', 'mia', 'oli']) {
    const { failure, changes, reason } = read(user);
    expect(failure.message).toContain('exit code 1');
    expect(reason).toContain('exit code 1');
    expect(changes).toContainEqual({ field: `env.${SECRET}`, from: `"${SECRET}"` });
  }
  const { failure, changes, reason } = read('eve');
  expect([failure, reason]).toEqual([undefined, undefined]);
  expect(changes).toEqual([{ field: 'command' }, { field: 'env' }]);
  const readEnd = (user: string) => users.do(user, 'service.status', { name: 'bad' }).lastEnds[0];
  expect(readEnd('ada').message).toContain('exit code 1');
  expect([readEnd('eve').cause, readEnd('eve').message]).toEqual(['exit', undefined]);
  users.do('ada', 'service.remove', { name: 'bad' });
});

test('secrets, sealed variables and files appear in no reply and no znode', () => {
  const changed = { ...spec, ...createPrivateFields(`${PASSWORD}-2`) };
  const replies = ['plan', 'apply'].map((verb) => users.do('ada', `service.${verb}`, changed));
  expect(replies[0].changes).toEqual(
    expect.arrayContaining([{ field: 'secrets' }, { field: 'files' }]),
  );
  users.cluster.run(5_000);
  for (const verb of ['status', 'history', 'definition', 'logs'])
    replies.push(users.do('ada', `service.${verb}`, { name }));
  for (const endpoint of ['service.list', 'task.list', 'user.audit'])
    replies.push(users.do('local', endpoint));
  expect(JSON.stringify(replies)).not.toContain(PASSWORD);

  const tree = users.cluster.coord.process.actor!.tree();
  const dump = (path: string): string => {
    const { data } = tree.get(path || '/', SUPER);
    const children = tree.children(path || '/', SUPER).names;
    return [Buffer.from(data ?? []), ...children.map((child) => dump(`${path}/${child}`))].join();
  };
  // The command shows that the dump includes the znodes that only the system can read.
  expect(dump('')).toContain(spec.command);
  expect(dump('')).not.toContain(PASSWORD);
  expect(users.readableTree().get('/config/colour')).toBe('blue');
});

test("an operator's changes keep the owner, and the owner's limits", () => {
  users.do('oli', 'service.apply', spec);
  users.cluster.run(5_000);
  const [{ taskId }] = users.do('oli', 'service.status', { name }).instances;
  expect(users.do('oli', 'task.get', { taskId }).owner).toBe('ada');
  expect(users.do('oli', 'config.set', { key: 'colour', value: 'crimson' }).owner).toBe('ada');
  for (const user of ['ada', 'oli'])
    for (const more of [{ queue: 'elsewhere' }, { priority: 1 }, { user: 'root' }])
      expect(users.getErrorCode(user, 'service.apply', { ...spec, ...more })).toBe('NOT_ALLOWED');
});

test('the audit log has changes and denials, without settings or values', () => {
  users.do('mia', 'service.scale', { name, count: 2 });
  users.ask('eve', 'service.stop', { name });
  users.ask('eve', 'config.set', { key: 'colour', value: SECRET });
  users.cluster.run(2_000);
  const entries: AuditEntry[] = users.do('local', 'user.audit').entries;
  const lines = entries.map(
    ({ user, action, targets, denied }) => `${user} ${action} ${targets}${denied ? ' denied' : ''}`,
  );
  expect(lines).toEqual(
    expect.arrayContaining([
      'ada config.set colour',
      'ada service.apply web version=1',
      'mia service.scale web count=2',
      'eve service.stop web denied',
      'eve config.set colour denied',
    ]),
  );
  expect(JSON.stringify(entries)).not.toMatch(new RegExp(`${SECRET}|blue`));
});

test("another user's mapping cannot keep a key, and no stranger can take the removed key", () => {
  const key = 'shared';
  users.do('eve', 'config.set', { key, value: 'a' });
  users.do('ada', 'service.apply', { ...spec, config: [{ key, env: 'SHARED' }] });
  expect(users.getErrorCode('eve', 'config.remove', { key })).toBe('BAD_REQUEST');
  expect(users.getErrorCode('ada', 'config.remove', { key, force: true })).toBe('NOT_ALLOWED');
  users.do('eve', 'config.remove', { key, force: true });
  users.cluster.run(2_000);
  expect(users.getErrorCode('eve', 'config.set', { key, value: 'b' })).toBe('NOT_ALLOWED');
  expect(users.do('ada', 'config.set', { key, value: 'c' }).owner).toBe('ada');
});

test("another user cannot join an application, and an operator's addition belongs to its owner", () => {
  const member = (short: string) => ({
    name: `shop-${short}`,
    application: 'shop',
    command: 'true',
    count: 0,
    queue: spec.queue,
  });
  users.do('ada', 'service.apply', member('db'));
  expect(users.ask('eve', 'service.apply', member('web')).error.message).toContain(
    'belongs to ada',
  );
  users.do('oli', 'service.apply', member('web'));
  expect(users.do('ada', 'service.status', { name: 'shop-web' }).owner).toBe('ada');
});
