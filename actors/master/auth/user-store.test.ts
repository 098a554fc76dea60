/** Users, grants and the audit log, tested through the NATS API and across failovers. */
import { beforeEach, describe, expect, test } from 'vitest';
import { escapeToken, originToken, parseOrigin, unescapeToken } from '#protocol/auth/owners.ts';
import type { AuditEntry, Grant, Permission } from '#protocol/auth/user-api.ts';
import { encode } from '#protocol/core/codec.ts';
import { limits } from '#protocol/core/limits.ts';
import { hasGrant } from '../../shared/auth/caller.ts';
import { VirtualWorld } from '../../testing/virtual-world.ts';
import { type RunningMaster, SmallCluster } from '../testing/small-cluster.ts';
import { AuditLog } from './audit-log.ts';

let cluster: SmallCluster;
let master: RunningMaster;
beforeEach(() => {
  cluster = new SmallCluster();
  master = cluster.master('m1');
  cluster.lead(master);
});

const inTree = (path: string) => new TextDecoder().decode(cluster.coord.nodes.get(path)!.data);
const getErrorCode = (name: string, request: object) => cluster.refusal(name, request)?.code;
const audited = (request: object = {}, as = '') =>
  cluster.ask(`${as}user.audit`, request).entries as AuditEntry[];

describe('users', () => {
  test('a user is authenticated only after being added and until being removed', () => {
    expect(getErrorCode('as.ada.role.list', {})).toBe('AUTH_FAILED');
    cluster.ask('user.add', { name: 'ada' });
    expect(getErrorCode('as.ada.role.list', {})).toBeUndefined();
    expect(getErrorCode('as.ada.role.nothing', {})).toBe('BAD_REQUEST');
    cluster.ask('user.remove', { name: 'ada' });
    expect(getErrorCode('as.ada.role.list', {})).toBe('AUTH_FAILED');
    cluster.failOver(master);
    expect(getErrorCode('as.ada.role.list', {})).toBe('AUTH_FAILED');
  });

  test('a name with dots is one token', () => {
    cluster.ask('user.add', { name: 'ada.l@lab' });
    expect(cluster.ask(`as.${escapeToken('ada.l@lab')}.user.get`, {}).name).toBe('ada.l@lab');
    expect(unescapeToken(escapeToken('a~2e.b'))).toBe('a~2e.b');
    expect(parseOrigin(`_INBOX.x.${originToken('10.0.0.7\n')}.1`)).toBe('10.0.0.7?');
  });

  test.each(['local', '', '..', 'a/b', 'a b', '-a', '@a', '*', 'a'.repeat(65)])(
    '%j is not a valid user name',
    (name) => expect(cluster.refusal('user.add', { name }).message).toContain('"name"'),
  );

  test('the password is not stored, is returned to its user and to operators, and can be renewed', () => {
    const { password } = cluster.ask('user.add', { name: 'ada' }) as { password: string };
    cluster.ask('user.add', { name: 'bob' });
    expect(cluster.ask('user.add', { name: 'ada', groups: ['lab'] }).password).toBeUndefined();
    expect(cluster.ask('as.ada.user.password', {}).password).toBe(password);
    expect(getErrorCode('as.bob.user.password', { name: 'ada' })).toBe('NOT_ALLOWED');
    for (const path of cluster.coord.nodes.keys()) expect(inTree(path)).not.toContain(password);
    expect(cluster.ask('as.ada.user.password', { renew: true }).password).not.toBe(password);
  });

  test('a user who is added again has neither the old password nor the old grants', () => {
    const { password } = cluster.ask('user.add', { name: 'ada', groups: ['lab'] });
    cluster.ask('user.grant', { to: 'ada', right: 'operate' });
    cluster.ask('user.remove', { name: 'ada' });
    const again = cluster.ask('user.add', { name: 'ada' });
    expect(again).toMatchObject({ groups: [], isOperator: false });
    expect(again.password).not.toBe(password);
  });

  test('are listed in pages', () => {
    for (const name of ['zoe', 'ada', 'bob']) cluster.ask('user.add', { name });
    cluster.ask('user.remove', { name: 'bob' });
    const first = { users: [{ name: 'ada' }, { name: 'local' }], more: true };
    expect(cluster.ask('user.list', { limit: 2 })).toMatchObject(first);
    const rest = { users: [{ name: 'zoe' }], more: false };
    expect(cluster.ask('user.list', { after: 'local' })).toMatchObject(rest);
  });
});

describe('grants', () => {
  test.each<[Omit<Grant, 'to'>, Permission, string | undefined, boolean]>([
    [{ right: 'submit' }, 'submit', 'a', true],
    [{ right: 'submit' }, 'manage', 'a', false],
    [{ right: 'submit', role: 'a' }, 'submit', 'a/b', true],
    [{ right: 'submit', role: 'a' }, 'submit', 'ab', false],
    [{ right: 'submit', role: 'a/b' }, 'submit', 'a', false],
    [{ right: 'submit', role: 'default' }, 'submit', '*', true],
    [{ right: 'manage', role: 'a' }, 'manage', undefined, false],
    [{ right: 'manage' }, 'operate', undefined, false],
    [{ right: 'operate' }, 'manage', 'a', true],
  ])('%j: %s in %s is %s', (grant, right, role, isAllowed) => {
    expect(hasGrant([{ to: 'ada', ...grant }], right, role)).toBe(isAllowed);
  });

  test("a group's grant applies immediately, survives a failover, and ends immediately when revoked", () => {
    const setsRole = () => getErrorCode('as.ada.role.set', { role: 'a', weight: 2 });
    cluster.ask('user.add', { name: 'ada', groups: ['admins'] });
    expect(setsRole()).toBe('NOT_ALLOWED');
    cluster.ask('user.grant', { to: '@admins', right: 'operate' });
    expect(setsRole()).toBeUndefined();
    expect(JSON.parse(inTree('/mesozoo/users/ada')).isOperator).toBe(true);
    cluster.failOver(master);
    expect(setsRole()).toBeUndefined();
    cluster.ask('user.add', { name: 'ada', groups: [] });
    expect(setsRole()).toBe('NOT_ALLOWED');
    expect(JSON.parse(inTree('/mesozoo/users/ada')).isOperator).toBe(false);
  });

  test('the default grant stays revoked after a failover', () => {
    cluster.ask('user.revoke', { to: '@everybody', right: 'submit' });
    cluster.failOver(master);
    expect(cluster.ask('user.grants', {})).toEqual({ grants: [] });
  });

  test('surprising grants produce warnings, and invalid ones change nothing', () => {
    cluster.ask('user.add', { name: 'ada' });
    const grant = { to: 'ada', right: 'submit', role: 'a' };
    cluster.ask('user.grant', grant);
    expect(cluster.ask('user.revoke', grant).notes).toEqual([
      'ada may still submit: "submit" is granted to @everybody',
    ]);
    expect(getErrorCode('user.revoke', grant)).toBe('NO_GRANT');
    expect(getErrorCode('user.grant', { ...grant, to: 'bob' })).toBe('NO_USER');
    expect(getErrorCode('user.grant', { ...grant, right: 'operate' })).toBe('BAD_REQUEST');
    expect(getErrorCode('as.ada.user.grant', { to: 'ada', right: 'operate' })).toBe('NOT_ALLOWED');
    expect(cluster.ask('user.grants', {}).grants).toHaveLength(1);
    expect(cluster.ask('user.grant', { ...grant, to: '@lba' }).notes).toHaveLength(1);
  });
});

describe('the audit', () => {
  test('records changes and denials but not reads, and survives a failover', () => {
    cluster.ask('user.add', { name: 'ada' });
    cluster.ask('role.list', {});
    cluster.ask('as.ada.policy.set', { policy: 'drf' });
    const taskId = cluster.submit({ name: 'a', command: 'echo private' });
    cluster.failOver(master);
    cluster.ask('task.kill', { taskId });
    expect(audited()).toMatchObject([
      { id: 3, user: 'local', action: 'task.kill', targets: [taskId], from: 'NATS' },
      { user: 'local', action: 'task.submit', targets: [taskId], count: 1 },
      { user: 'ada', action: 'policy.set', denied: expect.stringContaining('not an operator') },
      { user: 'local', action: 'user.add', targets: ['name=ada'] },
    ]);
    expect(JSON.stringify(audited())).not.toContain('private');
    expect(audited({ action: 'task', before: 3 }).map(({ id }) => id)).toEqual([2]);
    expect(audited({}, 'as.ada.').map(({ user }) => user)).toEqual(['ada']);
    expect(getErrorCode('as.ada.user.audit', { user: 'local' })).toBe('NOT_ALLOWED');
  });

  test('a hundred submissions become one entry, whose count survives a failover', () => {
    for (let count = 0; count < 100; count++)
      cluster.send('task.submit', encode({ name: 'a', command: 'true' }, 'json'));
    cluster.run(2_000);
    cluster.failOver(master);
    expect(audited()).toMatchObject([{ count: 100, targets: { length: 5 } }]);
  });

  test('is bounded, and a flood from many origins adds only a few entries', () => {
    const { clock, log } = new VirtualWorld().ports('m');
    const audit = new AuditLog(clock, log);
    for (let place = 0; place < 100; place++)
      audit.record(
        { name: 'eve', from: `${place}` },
        { action: 'a', target: '', isFrequent: true },
      );
    expect(audit.list({ limit: 100 }).entries.map(({ count }) => count)).toEqual([96, 1, 1, 1, 1]);
    for (let count = 0; count < limits.auditEntries + 100; count++)
      audit.record({ name: 'local', from: 'NATS' }, { action: 'b', target: '' });
    const { length } = audit.list({ limit: 2 * limits.auditEntries }).entries;
    expect(length).toBe(limits.auditEntries + 9);
    const anyone = { scheme: 'world', id: 'anyone', permissions: 1 };
    const writes = audit.takeChanges([anyone]).flat();
    expect(writes).toHaveLength(1 + Math.ceil(length / 16));
    expect(JSON.stringify(writes)).not.toContain('anyone');
  });
});
