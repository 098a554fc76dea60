import { describe, expect, test } from 'vitest';
import { type PolicyName, roleRequests } from '#protocol/cluster/role-api.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import {
  createAgent,
  createRequest,
  SmallMaster,
} from '../scheduling/allocator/testing/small-master.ts';
import { MaintenanceStore } from '../state/maintenance.ts';
import { Operators } from './operators.ts';
import { FakeTree } from './testing/fake-tree.ts';

/** The operator settings of one leadership, on a znode tree that outlives it. */
class Leader {
  readonly master: SmallMaster;
  readonly operators: Operators;
  readonly tree: FakeTree;

  constructor(policy: PolicyName = 'drf', tree = new FakeTree(), cpus = 8) {
    this.tree = tree;
    this.master = new SmallMaster(policy);
    const { roles, allocator } = this.master;
    const first = { policy, strict: false };
    this.operators = new Operators({
      roles,
      maintenance: new MaintenanceStore(),
      allocator,
      policy: first,
    });
    this.operators.recover(tree.reader);
    if (cpus > 0) this.master.ledger.open(createAgent('a', { cpus, mem: 16_384 }));
    this.write();
  }

  set(role: string, settings: object = {}) {
    const reply = this.operators.roles.set(roleRequests.set.parse({ role, ...settings }));
    this.write();
    return reply;
  }

  /** Returns the message of a rejection, and checks that nothing changed. */
  refusal(act: () => unknown): string {
    const before = this.state();
    try {
      act();
    } catch (error) {
      expect(error).toBeInstanceOf(MesozooError);
      this.write();
      expect(this.state()).toEqual(before);
      return (error as Error).message;
    }
    throw new Error('it was not refused');
  }

  state() {
    return { tree: this.tree.content, roles: this.list() };
  }

  list() {
    return this.operators.roles.list({ limit: 500 }).roles;
  }

  write(): void {
    this.tree.write(this.operators.takeChanges([]));
  }
}

describe('a role', () => {
  test('is stored in nested znodes, and recovered by the next leader', () => {
    const leader = new Leader();
    leader.set('team/a', { guarantee: 'cpus=2,mem=1G', weight: 2 });
    leader.set('team/a', { maximum: '50%', weight: null });
    leader.set('other', { tasksMax: 3, tasksPerUserMax: 1, priority: -2, maximum: { gpus: 0 } });
    expect(leader.tree.content).toEqual({
      policy: { policy: 'drf', strict: false },
      roles: '',
      'roles/team': '',
      'roles/team/a': { weight: 1, priority: 0, guarantee: 'cpus=2,mem=1G', maximum: '50%' },
      'roles/other': {
        weight: 1,
        priority: -2,
        tasksMax: 3,
        tasksPerUserMax: 1,
        maximum: 'gpus=0',
      },
    });
    const next = new Leader('drf', leader.tree);
    expect(next.state()).toEqual(leader.state());
    expect(next.master.roles.find('other')!.settings).toEqual(
      leader.master.roles.find('other')!.settings,
    );
  });

  test('is deleted on removal, with ancestors that existed only for it', () => {
    const leader = new Leader();
    for (const role of ['a', 'a/b/c', 'x/y']) leader.set(role);
    const remove = (role: string) => {
      leader.operators.roles.remove(role);
      leader.write();
      return Object.keys(leader.tree.content).filter((path) => path.startsWith('roles/'));
    };
    expect(remove('x/y')).toEqual(['roles/a', 'roles/a/b', 'roles/a/b/c']);
    expect(remove('a')).toEqual(['roles/a', 'roles/a/b', 'roles/a/b/c']);
    expect(leader.tree.content['roles/a']).toBe('');
    expect(remove('a/b/c')).toEqual([]);
    expect(leader.refusal(() => leader.operators.roles.remove('a'))).toMatch(
      /role "a" does not exist/,
    );
  });

  test('falls back to the defaults if it is removed while in use', () => {
    const leader = new Leader();
    leader.set('busy', { tasksMax: 0 });
    leader.master.enqueue(createRequest('r1', {}, { role: 'busy' }));
    expect(leader.master.placed()).toEqual([]);
    expect(leader.list()).toMatchObject([{ role: 'busy', waiting: 1, tasks: 0, isSet: true }]);
    leader.operators.roles.remove('busy');
    expect(leader.master.placed()).toEqual(['r1']);
    expect(leader.list()).toMatchObject([
      { role: 'busy', waiting: 0, tasks: 1, isSet: false, allocated: { cpus: 1, mem: 32 } },
    ]);
  });

  test('is subject to its quota immediately', () => {
    const leader = new Leader('fcfs');
    leader.set('q', { maximum: 'cpus=1' });
    leader.master.enqueue(
      createRequest('r1', {}, { role: 'q' }),
      createRequest('r2', {}, { role: 'q' }),
    );
    expect(leader.master.placed()).toEqual(['r1']);
    leader.set('q', { maximum: 'cpus=2' });
    expect(leader.master.placed()).toEqual(['r2']);
  });

  test('is listed in pages before its descendants, and its sums include them', () => {
    const leader = new Leader();
    for (const role of ['b', 'a-b', 'a/c', 'a']) leader.set(role);
    leader.master.enqueue(createRequest('r1', { cpus: 99 }, { role: 'a/c' }));
    expect(leader.list().map(({ role, waiting }) => [role, waiting])).toEqual([
      ['a', 1],
      ['a/c', 1],
      ['a-b', 0],
      ['b', 0],
    ]);
    const page = leader.operators.roles.list({ after: 'a', limit: 2 });
    expect(page).toMatchObject({ roles: [{ role: 'a/c' }, { role: 'a-b' }], more: true });
    expect(leader.operators.roles.list({ after: 'a-b', limit: 2 }).more).toBe(false);
  });

  test('reports the settings that the current policy ignores', () => {
    const all = { weight: 2, guarantee: '10%', maximum: '50%', priority: 1, tasksMax: 5 };
    const ignored = (policy: PolicyName) =>
      new Leader(policy).set('a', all).notes.map((note) => /"(.*)"/.exec(note)![1]);
    expect(ignored('fcfs')).toEqual(['weight', 'guarantee', 'priority']);
    expect(ignored('drf')).toEqual(['priority']);
    expect(ignored('capacity')).toEqual([]);
    expect(new Leader('lrf').set('a', { weight: 2 }).notes).toEqual([
      'the current policy, lrf, ignores "weight": it applies under drf and capacity',
    ]);
  });
});

describe('is rejected with the field name, and changes nothing:', () => {
  const cases: readonly [string, (leader: Leader) => void, string, object, RegExp][] = [
    [
      'more than all agents have',
      () => undefined,
      'a',
      { guarantee: 'cpus=9' },
      /^the field "guarantee" is not valid: roles would be guaranteed cpus=9, and all agents have cpus=8/,
    ],
    [
      'more than siblings leave',
      (leader) => leader.set('b', { guarantee: '50%' }),
      'a',
      { guarantee: 'cpus=5' },
      /"guarantee".* roles would be guaranteed cpus=9, and all agents have cpus=8/,
    ],
    [
      'children that exceed their parent',
      (leader) => {
        leader.set('a', { guarantee: 'cpus=4' });
        leader.set('a/x', { guarantee: 'cpus=3' });
      },
      'a/y',
      { guarantee: 'cpus=2' },
      /"guarantee".* the roles under "a" would be guaranteed cpus=5, and "a" itself has cpus=4/,
    ],
    [
      'a parent with less than its children',
      (leader) => {
        leader.set('a', { guarantee: 'cpus=4' });
        leader.set('a/x', { guarantee: 'cpus=3' });
      },
      'a',
      { guarantee: 'cpus=2' },
      /"guarantee".* the roles under "a" would be guaranteed cpus=3, and "a" itself has cpus=2/,
    ],
    [
      'parts of more than a whole',
      (leader) => leader.set('b', { guarantee: '60%' }),
      'a',
      { guarantee: '60%' },
      /"guarantee".* roles would be guaranteed/,
    ],
    [
      'a guarantee over the maximum',
      (leader) => leader.set('a', { maximum: 'cpus=2' }),
      'a',
      { guarantee: 'cpus=3' },
      /"guarantee" is not valid: "a" is guaranteed cpus=3, and the maximum of "a" is cpus=2/,
    ],
    [
      'a maximum under the guarantee',
      (leader) => leader.set('a', { guarantee: '50%' }),
      'a',
      { maximum: '40%' },
      /"maximum" is not valid: "a" is guaranteed 50%, and the maximum of "a" is 40%/,
    ],
    [
      'a maximum under what a child is guaranteed',
      (leader) => leader.set('a/x', { guarantee: 'cpus=3' }),
      'a',
      { maximum: '25%' },
      /"maximum" is not valid: "a\/x" is guaranteed cpus=3, and the maximum of "a" is 25%/,
    ],
  ];
  test.each(cases)('%s', (_, prepare, role, settings, message) => {
    const leader = new Leader();
    prepare(leader);
    expect(leader.refusal(() => leader.set(role, settings))).toMatch(message);
  });

  test('force overrides the current cluster capacity, and does not block later changes', () => {
    const leader = new Leader('drf', new FakeTree(), 0);
    expect(leader.refusal(() => leader.set('a', { guarantee: 'cpus=4' }))).toMatch(/have cpus=0/);
    leader.set('a', { guarantee: 'cpus=4', force: true });
    leader.set('a', { guarantee: 'cpus=3' });
    leader.set('b', { guarantee: '10%' });
    expect(leader.refusal(() => leader.set('a', { maximum: 'cpus=2', force: true }))).toMatch(
      /"maximum"/,
    );
  });

  test('more roles than the limit', () => {
    const leader = new Leader();
    for (let index = 0; index < 1000; index++)
      leader.master.roles.set(`r${index}`, { weight: 1, priority: 0 });
    expect(leader.refusal(() => leader.set('one-more'))).toMatch(
      /limit of 1000 roles with settings/,
    );
    leader.set('r7', { weight: 2 });
  });
});

describe('the policy', () => {
  test('is initialized from the configuration, and then read from its znode', () => {
    const leader = new Leader('fcfs');
    expect(leader.tree.content).toEqual({ policy: { policy: 'fcfs', strict: false } });
    leader.operators.policy.set({ policy: 'lrf', strict: false });
    leader.write();
    const next = new Leader('fcfs', leader.tree);
    expect(next.operators.policy.current).toEqual({ policy: 'lrf', strict: false });
    next.master.enqueue(createRequest('large', { cpus: 4 }), createRequest('small', { cpus: 1 }));
    expect(next.master.placed()).toEqual(['small', 'large']);
  });

  test('applies to pending requests immediately', () => {
    const leader = new Leader('fcfs', new FakeTree(), 1);
    leader.master.enqueue(
      createRequest('first', { cpus: 1 }),
      createRequest('small', { cpus: 0.5 }),
    );
    leader.operators.policy.set({ policy: 'lrf', strict: false });
    expect(leader.master.placed()).toEqual(['small']);
  });
});

test('unparsable znode data is left in place and does not block recovery', () => {
  const tree = new FakeTree();
  for (const [path, data] of [
    ['policy', 'fair'],
    ['roles', ''],
    ['roles/a', '{"weight":0}'],
    ['roles/a/b', '{"weight":3,"priority":0}'],
    ['roles/-c', '{}'],
  ] as const)
    tree.nodes.set(`/mesozoo/${path}`, data);
  const leader = new Leader('drf', tree);
  expect(leader.operators.policy.current.policy).toBe('drf');
  expect(leader.list()).toMatchObject([
    { role: 'a', isSet: false },
    { role: 'a/b', settings: { weight: 3 } },
  ]);
  leader.set('a', { weight: 2 });
  leader.operators.policy.set({ policy: 'lrf', strict: false });
  leader.write();
  expect(tree.nodes.get('/mesozoo/policy')).toBe('{"policy":"lrf","strict":false}');
});
