/** The schedules of an application, against a real master. */
import { beforeEach, describe, expect, test } from 'vitest';
import type { Problem } from '#protocol/cluster/problems.ts';
import type { ServiceInput } from '#protocol/services/service-spec.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import { ServiceCluster, web } from '../testing/service-cluster.ts';

const shop = { ...web, name: 'shop-web', application: 'shop', count: 1, env: { RELEASE: '1' } };
const backup = { cron: '* * * * *', service: 'shop-web', command: 'backup' };
const name = 'shop-backup';
let world: ServiceCluster;
beforeEach(() => {
  world = new ServiceCluster([{}]);
});

const apply = (schedules: object, services: ServiceInput[] = [shop], verb = 'apply') =>
  world.cluster.ask(`service.${verb}All`, { services, schedules });
const show = () => world.call('cron.get', { name });
const listNames = () => world.call('cron.list').schedules.map((one) => one.name);
const listRuns = () => world.started.filter(({ command }) => command === 'backup');
const listProblems = () =>
  (world.cluster.ask('cluster.overview', {}).problems as Problem[])
    .map(({ code }) => code)
    .filter((code) => code.startsWith('SCHEDULE'));

function deploy(fields: object = {}, service: Partial<ServiceInput> = {}): void {
  expect(
    apply({ [name]: { ...backup, ...fields } }, [{ ...shop, ...service }]).error,
  ).toBeUndefined();
  world.run(5_000);
}

/** Runs until the schedule has been due once more. */
function awaitDueTime(): void {
  world.run(Math.max(0, show().nextAtMs! - world.cluster.world.clock.wallMs()) + 1_000);
}

function endRun(state: 'TASK_FINISHED' | 'TASK_FAILED' = 'TASK_FINISHED'): void {
  const { agent, launch } = listRuns().at(-1)!;
  agent.status(launch.attemptId, state, { exitCode: state === 'TASK_FINISHED' ? 0 : 1 });
  world.run(500);
}

const getLastTask = () => world.call('task.get', { taskId: show().lastRun!.taskId });

test('a schedule can call a function, and is unchanged when it is applied again', () => {
  const fields = { command: undefined, function: 'cleanup', input: { days: 7 } };
  deploy(fields);
  expect(show().task).toMatchObject({ name, function: 'cleanup', input: { days: 7 } });
  expect(apply({ [name]: { ...backup, ...fields } }, [shop], 'plan').schedules).toMatchObject([
    { action: 'none' },
  ]);
  awaitDueTime();
  expect(show().lastSkipped?.reason).toContain('"cleanup"');
});

describe('a run', () => {
  test('has the last good version, and its own command, time limit and resources', () => {
    world.call('secret.set', { name: 'shop/db', value: 'hush' });
    const namedSecrets = [{ name: 'shop/db', env: 'PGPASSWORD' }];
    deploy(
      { timeoutSeconds: 90, resources: { mem: 128 } },
      { secrets: { TOKEN: 'hush' }, namedSecrets },
    );
    awaitDueTime();
    expect(getLastTask()).toMatchObject({
      payload: { secrets: ['TOKEN'] },
      request: {
        name,
        namedSecrets,
        timeoutSeconds: 90,
        resources: { cpus: 0.1, mem: 128 },
        env: { RELEASE: '1', MESOZOO_SCHEDULE: name, MESOZOO_SERVICE: 'shop-web' },
      },
    });
    endRun();
    deploy({}, { command: 'v2', env: { RELEASE: '2' } });
    deploy({}, { command: 'never-ready', env: { RELEASE: '3' } });
    awaitDueTime();
    expect(getLastTask().request.env.RELEASE).toBe('2');
  });

  test('waits for the first deployment, and is refused if that fails', () => {
    deploy({}, { command: 'never-ready', update: { minReadySeconds: 1, deadlineSeconds: 100 } });
    awaitDueTime();
    expect([show().lastSkipped, listProblems()]).toEqual([undefined, []]);
    world.run(100_000);
    expect(show().lastSkipped?.reason).toContain('no good version');
    expect([listRuns(), listProblems()]).toEqual([[], ['SCHEDULE_FAILING']]);
  });

  test('does not overlap the previous one, and is ended by a bulk kill that spares the instance', () => {
    deploy();
    for (let due = 0; due < 4; due++) awaitDueTime();
    expect([listRuns().length, listProblems()]).toEqual([1, ['SCHEDULE_OVERDUE']]);
    world.call('service.run', { name: 'shop-web', argv: ['sleep'] });
    expect(world.call('task.bulk', { do: 'kill' })).toMatchObject({
      count: 2,
      sparedServices: ['shop-web'],
    });
  });

  test('is neither lost nor repeated if its leader has not recorded it', () => {
    deploy();
    const path = treePaths.scheduleState(name);
    const { data } = world.cluster.coord.nodes.get(path)!;
    awaitDueTime();
    world.cluster.coord.write('set', { path, data });
    world.failOver();
    world.run(10_000);
    expect(show()).toMatchObject({ runs: 1, lastRun: { state: 'TASK_RUNNING' } });
    expect(listRuns()).toHaveLength(1);
  });

  test('is skipped while the service is stopped, which is no problem', () => {
    deploy();
    awaitDueTime();
    endRun('TASK_FAILED');
    expect(listProblems()).toEqual(['SCHEDULE_FAILING']);
    world.call('cron.run', { name });
    world.call('service.stop', { name: 'shop-web' });
    expect(listProblems()).toEqual([]);
    endRun();
    for (let due = 0; due < 4; due++) awaitDueTime();
    expect(show()).toMatchObject({
      runs: 2,
      lastSkipped: { reason: expect.stringMatching(/stopped/) },
    });
    deploy();
    expect(listProblems()).toEqual([]);
    awaitDueTime();
    expect(listRuns()).toHaveLength(3);
  });
});

describe('applying', () => {
  test('is planned first, and keeps the history and the pause', () => {
    const plan = (schedules: object) => apply(schedules, [shop], 'plan').schedules;
    expect(plan({ [name]: backup })).toMatchObject([{ name, action: 'create' }]);
    expect(listNames()).toEqual([]);
    deploy();
    awaitDueTime();
    const paused = world.call('cron.pause', { name });
    world.failOver();
    expect(plan({ [name]: backup })).toMatchObject([{ action: 'none' }]);
    deploy();
    expect(show()).toEqual(paused);
    expect(plan({ [name]: { ...backup, resources: { mem: 9 } } })).toMatchObject([
      { action: 'update' },
    ]);
    deploy({ cron: '@daily' });
    expect(show()).toMatchObject({ schedule: '@daily', paused: true, runs: 1 });
    expect(plan({})).toMatchObject([{ name, action: 'remove' }]);
  });

  test.each<[object, RegExp]>([
    [{ [name]: { ...backup, cron: '61 * * * *' } }, /^schedules.shop-backup: .* is not valid/],
    [{ [name]: { ...backup, cron: '0 0 30 2 *' } }, /never due/],
    [{ [name]: { ...backup, timeZone: 'Mars/Olympus' } }, /Mars/],
    [{ [name]: { ...backup, service: 'other' } }, /other is not among the services/],
    [{ own: backup }, /^schedules.own: .*"cron add"/],
    [{ taken: backup }, /^schedules.taken: .*belongs to the service other/],
  ])('is refused whole with %j', (schedules, message) => {
    world.call('cron.add', { schedule: '@daily', task: { name: 'own', command: 'true' } });
    apply({ taken: { ...backup, service: 'other' } }, [{ name: 'other', command: 'other' }]);
    for (const verb of ['plan', 'apply'])
      expect(apply(schedules, [shop], verb).error).toMatchObject({
        message: expect.stringMatching(message),
      });
    expect(world.call('service.list').services).toHaveLength(1);
    expect(listNames()).toEqual(['own', 'taken']);
  });

  test('is the only way to change the schedule', () => {
    deploy();
    const request = { schedule: '@daily', replace: true, task: { name, command: 'true' } };
    expect(() => world.call('cron.add', request)).toThrow(/application's file/);
  });
});

describe('a schedule is removed', () => {
  test('when it leaves the file, also together with its service', () => {
    const worker = { name: 'shop-worker', application: 'shop', command: 'work' };
    const report = { ...backup, service: worker.name };
    apply({ [name]: backup, 'shop-old': backup, 'shop-report': report }, [shop, worker]);
    deploy();
    expect(listNames()).toEqual([name]);
  });

  test('with its service, also if a failover loses its own removal', () => {
    deploy();
    const { coord } = world.cluster;
    const paths = [treePaths.schedule(name), treePaths.scheduleState(name)];
    const stored = paths.map((path) => ({ path, data: coord.nodes.get(path)!.data }));
    world.call('service.remove', { name: 'shop-web' });
    expect(listNames()).toEqual([]);
    for (const node of stored) coord.write('create', node);
    expect(coord.nodes.has(paths[1]!)).toBe(true);
    world.failOver();
    world.run(1_000);
    expect([listNames(), coord.nodes.has(paths[0]!)]).toEqual([[], false]);
  });
});
