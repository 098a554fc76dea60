/** Every entrance against every check, and that nothing goes around the admission. */
import { readdirSync, readFileSync } from 'node:fs';
import { describe, expect, test } from 'vitest';
import type { BundledDeps } from '#actors/client/system/bundled-framework.ts';
import type { TaskStore } from '#actors/framework/tasks/store/task-store.ts';
import { Admission } from '#actors/framework/tasks/submit/admission.ts';
import { type Check, type Entrance, entrances } from '#actors/framework/tasks/submit/entrances.ts';
import type { Caller } from '#actors/shared/auth/caller.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { SENDER_HEADER, SENDER_ROLE } from '#protocol/tasks/notification-senders.ts';
import { submitRequest } from '#protocol/tasks/task-request.ts';
import { blankComments, isTestOrTool } from '../architecture/source.ts';
import { MultiUserCluster, request } from './multi-user-cluster.ts';

describe('the table of entrances', () => {
  /** ada may submit everywhere but in `closed`, oli may do everything, and others nothing. */
  const getCaller = (name: string): Caller => ({
    name,
    from: '',
    may: (right, role) =>
      name === 'oli' || (name === 'ada' && right === 'submit' && role !== 'closed'),
  });
  const refuse = (code: 'NOT_ALLOWED' | 'NO_VOLUME' | 'NO_SECRET' | 'NO_SOURCE') => {
    throw new MesozooError(code, 'refused');
  };
  const deps = {
    getCaller,
    getAccount: (owner: string) => owner,
    requireUsableRole: (_: Caller, role: string) => role === 'unknown' && refuse('NOT_ALLOWED'),
    getTimeLimits: (role: string) =>
      role === 'timed' ? { defaultSeconds: 10, longest: { role, seconds: 20 } } : {},
    getDefaultMemory: (role: string) => (role === 'sized' ? 100 : undefined),
    checkVolumes: () => refuse('NO_VOLUME'),
    isEnabled: () => true,
    sources: { require: () => refuse('NO_SOURCE') },
    launches: { dryRun: () => ({ never: true, summary: 'too large' }) },
    serviceHost: { maySubmit: (user: string) => user === 'ada', isImageAllowed: () => false },
  } as unknown as BundledDeps;
  const producer = { owner: 'eve', request: { queue: 'lab', artifacts: ['out'] } };
  const taskStore = { changeListeners: [], find: () => producer } as unknown as TaskStore;
  const admission = new Admission(deps, taskStore, () => refuse('NO_SECRET'));

  /** Each case violates one check, or needs one default. */
  const cases: Record<Check, { fields?: object; owner?: string; caller?: string }> = {
    ownerPermission: { fields: { queue: 'closed' }, caller: 'oli' },
    activeOwner: { owner: 'nil', caller: 'oli' },
    callerPermission: { caller: 'nil' },
    usableRole: { fields: { queue: 'unknown' } },
    image: { fields: { image: 'alpine' } },
    priority: { fields: { priority: 1 } },
    account: { fields: { user: 'eve' } },
    artifacts: { fields: { dependsOn: ['producer'] } },
    noSender: { fields: { queue: SENDER_ROLE, command: `${SENDER_HEADER}true` } },
    longestTime: { fields: { queue: 'timed', timeoutSeconds: 21 } },
    defaultTime: { fields: { queue: 'timed' } },
    defaultMemory: { fields: { queue: 'sized' } },
    volumes: { fields: { volumes: [{ name: 'data' }] } },
    secrets: { fields: { namedSecrets: [{ name: 'token', env: 'TOKEN' }] } },
    source: { fields: { source: '0'.repeat(64) } },
    gangSize: { fields: { gang: { ranks: 2 } } },
  };

  function hasEffect(
    entrance: Entrance,
    { fields, owner = 'ada', caller = owner }: typeof cases.image,
  ) {
    const parsed = submitRequest.parse({ name: 'n', command: 'true', ...fields });
    try {
      return admission.admit(entrance, { owner, request: parsed }, getCaller(caller)) !== undefined;
    } catch (error) {
      if (error instanceof MesozooError) return true;
      throw error;
    }
  }

  // Written out, so that a new exemption has to be made twice.
  const live = 'ownerPermission activeOwner image priority account artifacts';
  const limits = 'longestTime defaultTime defaultMemory';
  const skipped: Record<Entrance, string> = {
    submit: '',
    plan: 'source gangSize',
    repeat: `usableRole ${limits} volumes secrets source gangSize`,
    retry: '',
    reopen: '',
    requeue: `${live} usableRole longestTime defaultMemory volumes gangSize`,
    change: `${live} ${limits} volumes gangSize`,
    schedule: 'volumes gangSize',
    scheduledRun: 'callerPermission usableRole volumes gangSize',
    step: 'callerPermission usableRole volumes gangSize',
    service: `${limits} volumes source gangSize`,
    serviceTask: `callerPermission usableRole ${limits} volumes gangSize`,
    notification:
      'ownerPermission activeOwner callerPermission usableRole priority noSender longestTime',
    notificationRetry: 'ownerPermission callerPermission usableRole priority noSender longestTime',
  };

  test.each(Object.keys(entrances) as Entrance[])('%s skips only its exemptions', (entrance) => {
    expect(hasEffect(entrance, {})).toBe(false);
    const found = Object.entries(cases).filter(([, one]) => !hasEffect(entrance, one));
    expect(found.map(([check]) => check).join(' ')).toBe(
      skipped[entrance].split(' ').sort(byCase).join(' '),
    );
  });

  function byCase(a: string, b: string): number {
    return Object.keys(cases).indexOf(a) - Object.keys(cases).indexOf(b);
  }
});

describe('nothing goes around the admission', () => {
  const root = new URL('../../actors/framework/', import.meta.url);
  const sources = readdirSync(root, { recursive: true, encoding: 'utf8' })
    .filter((path) => path.endsWith('.ts') && !isTestOrTool(path))
    .map((path) => ({ path, code: blankComments(readFileSync(new URL(path, root), 'utf8')) }));
  const listUsers = (pattern: RegExp) =>
    sources
      .filter(({ code }) => pattern.test(code))
      .map(({ path }) => path.replace('tasks/', ''))
      .sort();

  // lifecycle/ acts only on tasks that were admitted, and on the elements of admitted arrays.
  test.each([
    [/\.addNew\(|\.reopened\(/, ['lifecycle/task-lifecycle.ts']],
    [/lifecycle\.admit\(/, ['lifecycle/arrays.ts', 'submit/calls.ts', 'submit/submit.ts']],
    [/\.reopen(Element)?\(/, ['actions/reopen.ts', 'lifecycle/arrays.ts']],
    [/lifecycle\.change\(/, ['actions/change.ts', 'lifecycle/arrays.ts']],
    [/send\([^)]*'REQUEUE_REQUESTED'/, ['actions/kill.ts']],
  ])('only known files call %s, and those outside the lifecycle admit', (pattern, files) => {
    expect(listUsers(pattern)).toEqual(files);
    const outside = files.filter((path) => !path.startsWith('lifecycle/'));
    expect(listUsers(/admission\.admit\(/)).toEqual(expect.arrayContaining(outside));
  });

  test('no handler repeats a check', () => {
    expect(listUsers(/requireUsableRole|formatImageRefusal/)).toEqual(['submit/admission.ts']);
  });
});

describe('in a cluster', () => {
  const service = request({ name: 'web', update: { minReadySeconds: 1 } });

  test('a user who has lost `submit` in a role adds no work to it, by any request', () => {
    const users = new MultiUserCluster();
    const [running, held] = [users.submit('ada'), users.submit('ada', { held: true })];
    const failed = users.submit('ada', { command: 'false' });
    const schedule = { schedule: '* * * * *', task: request({ name: 'often', command: 'true' }) };
    users.do('ada', 'cron.add', schedule);
    users.do('ada', 'service.apply', service);
    users.cluster.run(4_000);
    users.do('oli', 'user.grant', { to: 'ada', right: 'submit', role: 'other' });
    users.do('oli', 'user.revoke', { to: 'ada', right: 'submit', role: 'lab' });
    const outside = users.submit('ada', { queue: 'other', held: true });
    const array = users.submit('ada', { queue: 'other', held: true, array: { indices: '1-2' } });
    users.do('mia', 'task.hold', { taskId: held });
    users.do('oli', 'task.change', { taskId: `${array}_1`, changes: { queue: 'lab' } });
    const countTasks = () => users.do('ada', 'task.list').tasks.length;
    const before = countTasks();

    const resources = { cpus: 1 };
    const requests: [string, object][] = [
      ['task.submit', request()],
      ['task.plan', request()],
      ['task.retry', { taskId: failed }],
      ['task.requeue', { taskId: failed, evenIfEnded: true }],
      ['task.requeue', { taskId: running }],
      ['task.change', { taskId: held, changes: { resources } }],
      ['task.change', { taskId: array, changes: { resources } }],
      ['task.change', { taskId: outside, changes: { queue: 'lab' } }],
      ['task.bulk', { do: 'change', name: 'job', changes: { queue: 'lab' } }],
      ['cron.add', { ...schedule, replace: true }],
      ['cron.run', { name: 'often' }],
      ['service.plan', service],
      ['service.apply', service],
      ['service.restart', { name: 'web' }],
      ['service.scale', { name: 'web', count: 2 }],
      ['service.run', { name: 'web', argv: ['true'] }],
    ];
    for (const [name, body] of requests)
      expect(users.ask('ada', name, body).error?.message, name).toContain(
        'may not submit in "lab"',
      );
    users.cluster.run(61_000);
    expect(countTasks()).toBe(before);

    users.do('ada', 'task.change', { taskId: held, changes: { name: 'renamed' } });
    users.do('mia', 'task.requeue', { taskId: running });
  });

  test("an ended task that is requeued gets its role's defaults, as its retry does", () => {
    const users = new MultiUserCluster({ masters: 1 });
    const taskId = users.submit('ada', { command: 'false', resources: { cpus: 0.5 } });
    users.cluster.run(2_000);
    users.do('oli', 'role.set', { role: 'lab', timeoutSecondsMax: 20, memMiBPerCpuDefault: 64 });
    users.do('ada', 'task.requeue', { taskId, evenIfEnded: true });
    expect(users.do('ada', 'task.get', { taskId }).request).toMatchObject({
      timeoutSeconds: 20,
      resources: { mem: 32 },
    });
  });
});
