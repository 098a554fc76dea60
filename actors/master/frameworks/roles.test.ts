/** A framework's roles and offer suppression: SUBSCRIBE, UPDATE_FRAMEWORK, SUPPRESS and REVIVE. */
import { beforeEach, describe, expect, test } from 'vitest';
import type { FrameworkInfo } from '#protocol/frameworks/framework-api.ts';
import type { Offer } from '#protocol/frameworks/framework-events.ts';
import { TestFramework } from '../../framework/testing/test-framework.ts';
import { type RunningMaster, SmallCluster } from '../testing/small-cluster.ts';

let cluster: SmallCluster;
let master: RunningMaster;

beforeEach(() => {
  cluster = new SmallCluster();
  master = cluster.master('m1');
  cluster.lead(master);
  for (const id of ['a1', 'a2']) cluster.agent(id, master, { cpus: 4, mem: 1024 });
  cluster.run(100);
});

const inRoles = (roles: string[], suppressed: readonly string[] = []) =>
  new TestFramework(cluster.world, 'f1', { id: { value: 'fw' }, roles }, 'json', suppressed);
const rolesOffered = (offers: readonly Offer[]) =>
  [...new Set(offers.map(({ allocation_info }) => allocation_info.role))].sort();
/** Returns the roles of the offers of the next two seconds, declining each offer at once. */
function offeredTo(framework: TestFramework): readonly string[] {
  const seen: Offer[] = [];
  // Long enough for the other roles to be served.
  const filters = { refuse_seconds: 0.5 };
  if (framework.offers.length > 0) framework.scheduler.decline(framework.take(), filters);
  cluster.run(10);
  for (let round = 0; round < 8; round++) {
    seen.push(...framework.offers);
    if (framework.offers.length > 0) framework.scheduler.decline(framework.take(), filters);
    cluster.run(250);
  }
  return rolesOffered(seen);
}

/** Sends a raw call that the SDK would not produce, and returns the reply. */
function subscribe(info: Partial<FrameworkInfo>, more: object = {}) {
  const framework_info = { user: '', name: 'x', ...info };
  return cluster.ask('framework.call', {
    type: 'SUBSCRIBE',
    subscribe: { framework_info, ...more },
    events: `_INBOX.x.${Math.floor(cluster.world.clock.monotonicMs())}`,
  });
}

describe('suppressed_roles', () => {
  test('of SUBSCRIBE get no offers before they are revived', () => {
    const framework = inRoles(['a', 'b'], ['a']);
    expect(offeredTo(framework)).toEqual(['b']);
    framework.scheduler.revive(undefined, ['a']);
    expect(offeredTo(framework)).toEqual(['a', 'b']);
  });

  test('that are all of its roles: no offer at all, and none to its requests', () => {
    const framework = inRoles(['a', 'b'], ['b', 'a']);
    cluster.run(500);
    const resources = [{ name: 'cpus', type: 'SCALAR' as const, scalar: { value: 1 } }];
    framework.scheduler.request([{ id: 'r1', resources }]);
    expect(offeredTo(framework)).toEqual([]);
    const state = cluster.ask('cluster.state', {}) as { frameworks: { state: string }[] };
    expect(state.frameworks.at(-1)).toMatchObject({ state: 'subscribed.suppressed' });
    framework.scheduler.revive(undefined, ['b']);
    expect(offeredTo(framework)).toContain('b');
  });
});

describe('a filter in one role', () => {
  test('does not apply to another role, and reviving that role does not clear it', () => {
    const framework = inRoles(['a', 'b']);
    cluster.world.runUntil(() => framework.offers.length > 0);
    for (let round = 0; round < 10; round++) {
      const inA = framework.offers.filter(({ allocation_info }) => allocation_info.role === 'a');
      const inB = framework.offers.filter(({ allocation_info }) => allocation_info.role === 'b');
      framework.take();
      if (inA.length > 0) framework.scheduler.decline(inA, { refuse_seconds: 1000 });
      if (inB.length > 0) framework.scheduler.decline(inB, { refuse_seconds: 0 });
      cluster.run(250);
    }
    expect(offeredTo(framework)).toEqual(['b']);
    framework.scheduler.revive(undefined, ['b']);
    expect(offeredTo(framework)).toEqual(['b']);
    framework.scheduler.revive(undefined, ['a']);
    expect(offeredTo(framework)).toEqual(['a', 'b']);
  });
});

describe('UPDATE_FRAMEWORK', () => {
  const info = { user: 'nobody', name: 'test', failover_timeout: 60 };

  test('changes the roles, and rescinds offers in the removed ones', () => {
    const framework = inRoles(['a']);
    cluster.world.runUntil(() => framework.offers.length > 0);
    framework.scheduler.updateFramework({ ...info, roles: ['b', 'c'] }, ['c']);
    cluster.run(100);
    expect(framework.received).toContain('rescinded');
    expect(offeredTo(framework)).toEqual(['b']);
    expect(framework.failures).toEqual([]);
  });

  test('persists across a failover and a new subscription', () => {
    const framework = inRoles(['a']);
    cluster.world.runUntil(() => framework.offers.length > 0);
    framework.scheduler.updateFramework({ ...info, roles: ['b'], failover_timeout: 77 });
    cluster.run(100);
    const { data } = cluster.coord.nodes.get('/mesozoo/frameworks/fw')!;
    expect(JSON.parse(Buffer.from(data).toString()).info).toMatchObject({
      roles: ['b'],
      failover_timeout: 77,
    });
    cluster.failOver(master);
    cluster.run(10_000);
    expect(framework.masters).toHaveLength(2);
    expect(offeredTo(framework)).toEqual(['b']);
  });

  test.each([
    ['user', { user: 'root' }, '"update_framework.framework_info.user" cannot change'],
    ['checkpoint', { checkpoint: true }, 'info.checkpoint" cannot change: it is false'],
    ['principal', { principal: 'me' }, 'info.principal" cannot change'],
    ['id', { id: { value: 'other' } }, 'info.id.value" cannot change: it is "fw"'],
  ])('cannot change the %s, and then changes nothing', (_, change, message) => {
    const framework = inRoles(['a']);
    cluster.world.runUntil(() => framework.offers.length > 0);
    framework.scheduler.updateFramework({ ...info, roles: ['b'], ...change });
    cluster.run(100);
    expect(framework.failures.map((error) => error.message).join()).toContain(message);
    expect(offeredTo(framework)).toEqual(['a']);
  });
});

describe('an invalid role is reported with its field:', () => {
  test.each([
    [
      'role and roles',
      { role: 'a', roles: ['b'] },
      {},
      /"subscribe.framework_info.role" .*give either "role" or "roles", not both/,
    ],
    [
      'no role name',
      { roles: ['a', 'b c'] },
      {},
      /framework_info.roles.1" .*must not contain spaces.*"b c"/,
    ],
    ['the same twice', { roles: ['*', 'default'] }, {}, /roles.1" .*the role is named twice/],
    [
      'a suppressed one that is not among them',
      { roles: ['a', 'b'] },
      { suppressed_roles: ['b', 'c'] },
      /"subscribe.suppressed_roles.1" .*not in this role: it is in a, b \(given: "c"\)/,
    ],
  ])('SUBSCRIBE with %s', (_, info, more, message) => {
    const nodes = cluster.coord.nodes.size;
    const { error } = subscribe(info, more) as { error: { code: string; message: string } };
    expect(error.code).toBe('BAD_REQUEST');
    expect(error.message).toMatch(message);
    expect(cluster.coord.nodes.size).toBe(nodes);
  });

  test.each(['REVIVE', 'SUPPRESS'] as const)('%s', (type) => {
    const framework = inRoles(['a', 'b'], type === 'REVIVE' ? ['a'] : []);
    cluster.run(500);
    const before = offeredTo(framework);
    const call = (body: object) => {
      const name = type.toLowerCase();
      framework.link.call({ type, [name]: body } as never, (result) => {
        messages.push(result.ok ? 'taken' : result.error.message);
      });
      cluster.run(100);
    };
    const messages: string[] = [];
    call({ roles: ['a', 'c'] });
    call({ roles: ['a', '-'] });
    call({ role: 'a', roles: ['b'] });
    const name = type.toLowerCase();
    expect(messages).toEqual([
      expect.stringMatching(`"${name}.roles" .*not in the role "c", but in a, b`),
      expect.stringMatching(
        `"${name}.roles.1" is not valid: a role component must not begin with "-"`,
      ),
      expect.stringMatching(`"${name}.role" is not valid: give either "role" or "roles"`),
    ]);
    expect(offeredTo(framework)).toEqual(before);
    // The form in Mesos' documentation, which means this role and not all.
    call({ role: 'a' });
    expect(messages.at(-1)).toBe('taken');
    expect(offeredTo(framework)).toEqual(type === 'REVIVE' ? ['a', 'b'] : ['b']);
  });
});

test('a framework with MULTI_ROLE that names no role is in none, as in Mesos', () => {
  const capabilities = [{ type: 'MULTI_ROLE' }];
  const framework = new TestFramework(cluster.world, 'f1', { id: { value: 'fw' }, capabilities });
  expect(offeredTo(framework)).toEqual([]);
  expect(framework.link.state()).toBe('subscribed');
});
