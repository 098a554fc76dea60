/** Named secrets and rollbacks, as the agents see them. tests/services/secrets.slow.test.ts has the users. */
import { beforeEach, describe, expect, test } from 'vitest';
import { Seal } from '#actors/shared/auth/seal.ts';
import { limits } from '#protocol/core/limits.ts';
import type { ServiceInput } from '#protocol/services/service-spec.ts';
import { type FakeProcess, ServiceCluster, web } from '../testing/service-cluster.ts';

const seal = new Seal('system:secret');
const name = 'shop/password';
const named = { count: 1, namedSecrets: [{ name, env: 'PASSWORD' }] };
const task = { name: 'job', command: 'job', resources: { cpus: 0.1, mem: 16 } };
let world: ServiceCluster;

function readSecrets({ launch }: FakeProcess) {
  const { secrets, sealed } = launch.info.command!;
  const payloads = [sealed, secrets].flatMap((text) => (text && seal.unseal(text)) || []);
  const files = payloads
    .flatMap((payload) => payload.files)
    .map(({ path, dataBase64 }) => [path, atob(dataBase64)]);
  return { ...(secrets && seal.unseal(secrets)!.variables), ...Object.fromEntries(files) };
}

/** Returns each running process as `command NAME=value …`. */
function listRunning(processes = world.running): string[] {
  const describeProcess = (one: FakeProcess) =>
    [
      one.command,
      ...Object.entries(readSecrets(one))
        .map((entry) => entry.join('='))
        .sort(),
    ].join(' ');
  return processes.map(describeProcess).sort();
}

const set = (value: string, more = {}) => world.call('secret.set', { name, value, ...more });
const listProblems = () =>
  world.call('cluster.overview').problems.filter(({ code }) => code === 'SECRET_OUTDATED');

/** The fixture's masters have no disk, so the successor must be there to receive the secrets. */
function failOver(): void {
  world.master = world.cluster.failOver(world.master);
}

function rollBack(more = {}): void {
  world.call('service.rollback', more);
  expect(world.finish().state).toBe('succeeded');
}

/** Runs beyond the probation of a new version. */
function change(value: string): void {
  set(value);
  expect(world.finish().state).toBe('succeeded');
  world.run(70_000);
}

beforeEach(() => {
  world = new ServiceCluster();
  for (const agent of world.agents) {
    const start = agent.onLaunch!;
    agent.onLaunch = (launch) => {
      start(launch);
      const process = world.started.at(-1)!;
      const end = () => agent.status(launch.attemptId, 'TASK_FINISHED', { exitCode: 0 });
      if (process.command.startsWith('migrate')) world.cluster.world.clock.after(50, end);
      else if (Object.values(readSecrets(process)).includes('wrong'))
        world.cluster.world.clock.after(50, () => world.crash(process));
    };
  }
  set('one');
});

describe('a change', () => {
  test('is deployed once, to variables and files, beside the secrets that are passed by value', () => {
    const namedSecrets = [...named.namedSecrets, { name, file: 'password' }];
    world.deploy({ count: 1, namedSecrets, secrets: { KEY: 'k' } });
    expect(listRunning()).toEqual(['v1 KEY=k PASSWORD=one password=one']);
    expect(set('two')).toMatchObject({ version: 2, services: [{ name: 'web', deployment: 2 }] });
    expect(world.finish().changes).toEqual([
      { field: `secret:${name}`, from: 'version 1', to: 'version 2' },
    ]);
    expect(listRunning()).toEqual(['v1 KEY=k PASSWORD=two password=two']);
    expect(set('two')).toMatchObject({ version: 2, changed: false });
    expect(world.apply({ count: 1, namedSecrets, secrets: { KEY: 'k' } }).changed).toBe(false);
    world.run(5_000);
    expect(world.started).toHaveLength(2);
  });

  test('is not undone by a delayed copy of an earlier request', () => {
    set('two', { idempotencyKey: 'a' });
    set('three', { idempotencyKey: 'b' });
    expect(set('two', { idempotencyKey: 'a' }).version).toBe(2);
    world.deploy(named);
    expect(listRunning()).toEqual(['v1 PASSWORD=three']);
  });

  test.each([false, true])('reaches dependencies first (failover: %s)', (failsOver) => {
    // The dependent is created first, and so is the first to learn of the change.
    world.deploy(named);
    world.apply({
      ...named,
      name: 'db',
      command: 'db',
      listen: 8082,
      update: { minReadySeconds: 20 },
    });
    world.apply({ count: 1, name: 'pool', command: 'pool', listen: 8081, dependsOn: ['db'] });
    world.apply({ ...named, dependsOn: ['pool'] });
    world.run(40_000);
    set('two');
    if (failsOver) failOver();
    world.run(10_000);
    expect(listRunning()).toEqual([
      'db PASSWORD=one',
      'db PASSWORD=two',
      'pool',
      'v1 PASSWORD=one',
    ]);
    expect(world.finish().state).toBe('succeeded');
    expect(listRunning()).toEqual(['db PASSWORD=two', 'pool', 'v1 PASSWORD=two']);
  });

  test('reaches a stopped service at its next start', () => {
    world.deploy(named);
    world.call('service.stop');
    world.run(10_000);
    expect(set('two').services).toEqual([{ name: 'web' }]);
    world.call('service.scale', { count: 1 });
    world.finish();
    expect(listRunning()).toEqual(['v1 PASSWORD=two']);
  });

  test('reaches a task that waits, its retry, and the next run of a schedule', () => {
    const job = { ...task, namedSecrets: named.namedSecrets };
    const { taskId } = world.call('task.submit', { ...job, held: true, retry: { attempts: 2 } });
    world.call('cron.add', { schedule: '@yearly', task: { ...job, command: 'nightly' } });
    set('two');
    world.call('task.release', { taskId });
    world.run(1_000);
    set('three');
    world.crash(world.running[0]!);
    failOver();
    world.call('cron.run', { name: 'job' });
    world.run(10_000);
    expect(listRunning(world.started)).toEqual([
      'job PASSWORD=three',
      'job PASSWORD=two',
      'nightly PASSWORD=three',
    ]);
  });

  test('is refused if a user of the secret could not be launched with it', () => {
    const namedSecrets = ['A', 'B', 'C', 'D'].map((env) => ({ name, env }));
    const large = 'x'.repeat(limits.secretValueBytes);
    world.deploy({ count: 1, namedSecrets });
    expect(() => set(large)).toThrow('PAYLOAD_TOO_LARGE: the service web would receive');
    world.call('secret.set', { name: 'large', value: large });
    const request = {
      ...task,
      namedSecrets: namedSecrets.map(({ env }) => ({ name: 'large', env })),
    };
    expect(() => world.call('task.submit', request)).toThrow('PAYLOAD_TOO_LARGE');
  });
});

describe('a value that fails', () => {
  beforeEach(() => {
    world.deploy(named);
    set('wrong');
    expect(world.finish().state).toBe('rolledBack');
  });

  test('leaves the service with what ran, also at a crash, a scaling and a failover, and says so', () => {
    failOver();
    world.run(5_000);
    world.crash(world.running[0]!);
    world.call('service.scale', { count: 2 });
    world.finish();
    expect(listRunning()).toEqual(['v1 PASSWORD=one', 'v1 PASSWORD=one']);
    expect(listProblems()).toMatchObject([{ object: 'service/web' }]);
    expect(world.status.warnings.join()).toContain(`an earlier value of the secret ${name}`);
    expect(set('wrong')).toMatchObject({ changed: false, outdated: ['web'] });
    change('two');
    expect(listProblems()).toEqual([]);
  });

  test('needs no restart when the earlier value is set again', () => {
    const [running] = world.running;
    change('one');
    expect(world.running).toEqual([running]);
    expect(listProblems()).toEqual([]);
  });

  test('is tried again by a restart, and is what "service run" gets', () => {
    const before = world.started.length;
    world.call('service.run', { argv: ['migrate'] });
    world.run(1_000);
    world.call('service.restart');
    expect(world.finish().state).toBe('rolledBack');
    expect(listRunning(world.started.slice(before, before + 2))).toEqual([
      'migrate PASSWORD=wrong',
      'v1 PASSWORD=wrong',
    ]);
  });
});

test("an application's schedule gets the current value, even if its service could not deploy it", () => {
  const services = [{ ...web, ...named }];
  const schedules = { nightly: { cron: '@yearly', service: 'web', command: 'migrate' } };
  expect(world.cluster.ask('service.applyAll', { services, schedules }).error).toBeUndefined();
  world.finish();
  set('wrong');
  expect(world.finish().state).toBe('rolledBack');
  world.call('cron.run', { name: 'nightly' });
  world.run(1_000);
  expect(listRunning(world.started.slice(-1))).toEqual(['migrate PASSWORD=wrong']);
});

describe('a rollback', () => {
  test('returns to the earlier code however often a secret has changed, and runs no old migration', () => {
    world.deploy({ ...named, beforeDeploy: { command: 'migrate-1' } });
    world.deploy({ ...named, command: 'v2', beforeDeploy: { command: 'migrate-2' } });
    change('two');
    change('three');
    const before = world.started.length;
    rollBack();
    expect(listRunning(world.started.slice(before))).toEqual(['v1 PASSWORD=three']);
    expect(listProblems()).toEqual([]);
  });

  test('keeps the values that were applied last, and those that only the earlier code has', () => {
    world.deploy({ count: 1, secrets: { KEY: 'old', LEGACY: 'l' } });
    world.deploy({ count: 1, command: 'v2', secrets: { KEY: 'new', ADDED: 'a' } });
    world.deploy({ count: 1, command: 'v2', secrets: { KEY: 'newest', ADDED: 'a' } });
    rollBack();
    expect(listRunning()).toEqual(['v1 KEY=newest LEGACY=l']);
    expect(world.apply({ count: 1, secrets: { LEGACY: 'l', KEY: 'newest' } }).changed).toBe(false);
  });

  const byValue = { count: 1, secrets: { PASSWORD: 'value' } };
  const withFiles = (secret: string, code: string): Partial<ServiceInput> => ({
    count: 1,
    files: [
      { path: 'secrets/key', data: secret },
      { path: 'code', data: code },
    ],
  });
  test.each([
    ['a name that has replaced a value', byValue, named, 'v1 PASSWORD=one'],
    ['a value that has replaced a name', named, byValue, 'v1 PASSWORD=value'],
    [
      'the files in secrets/',
      withFiles('old', '1'),
      withFiles('new', '2'),
      'v1 code=1 secrets/key=new',
    ],
  ])('keeps %s', (_, earlier, today, expected) => {
    world.deploy(earlier);
    world.deploy({ ...today, command: 'v2' });
    rollBack();
    expect(listRunning()).toEqual([expected]);
  });

  const fileByValue = { count: 1, files: [{ path: 'secrets/pw', data: 'value' }] };
  const fileByName = { count: 1, namedSecrets: [{ name, file: 'secrets/pw' }] };
  const fileByOtherName = { count: 1, namedSecrets: [{ name: 'other', file: 'secrets/pw' }] };
  describe.each<[string, Partial<ServiceInput>, Partial<ServiceInput>, string]>([
    ['a value to a name', fileByValue, fileByName, 'one'],
    ['a name to a value', fileByName, fileByValue, 'value'],
    ['one name to another', fileByName, fileByOtherName, 'two'],
  ])('after a secret file has changed from %s', (_, earlier, today, value) => {
    beforeEach(() => {
      world.call('secret.set', { name: 'other', value: 'two' });
      world.deploy(earlier);
    });

    test('keeps the new one', () => {
      world.deploy({ ...today, command: 'v2' });
      rollBack();
      expect(listRunning()).toEqual([`v1 secrets/pw=${value}`]);
      expect(world.apply(today).changed).toBe(false);
    });

    test('skips the version that differs only in that', () => {
      world.deploy({ ...earlier, command: 'v2' });
      world.deploy({ ...today, command: 'v2' });
      rollBack();
      expect(listRunning()).toEqual([`v1 secrets/pw=${value}`]);
    });
  });

  test('is refused if it would only promote the canary of a secret', () => {
    world.deploy({ ...named, update: { canary: 1 } });
    set('two');
    world.run(10_000);
    expect(world.status.deployment.state).toBe('awaitingPromotion');
    expect(() => world.call('service.rollback')).toThrow('only in its secrets');
  });

  test('is refused by name if the earlier code needs a secret that was removed', () => {
    world.deploy(named);
    world.deploy({ count: 1, command: 'v2' });
    expect(() => world.call('secret.remove', { name })).toThrow('used by service web');
    world.run(70_000);
    world.call('secret.remove', { name });
    expect(() => world.call('service.rollback')).toThrow(`NO_SECRET: there is no secret ${name}`);
  });
});

test('a crash loop soon after a change restores the same code with the earlier value', () => {
  world.deploy(named);
  world.deploy({ ...named, command: 'v2' });
  set('late');
  expect(world.finish().state).toBe('succeeded');
  for (let second = 0; second < 120 && world.status.deployment.cause !== 'rollback'; second++) {
    for (const process of world.running) world.crash(process);
    world.run(1_000);
  }
  expect(world.finish().state).toBe('rolledBack');
  expect(listRunning()).toEqual(['v2 PASSWORD=one']);
  expect(listProblems()).toHaveLength(1);
  rollBack();
  expect(listRunning()).toEqual(['v1 PASSWORD=late']);
});

test('a failed deployment says that it has not replaced a secret that was passed by value', () => {
  world.deploy({ count: 1, secrets: { KEY: 'old' } });
  world.apply({ count: 1, secrets: { KEY: 'wrong' } });
  expect(world.finish().state).toBe('rolledBack');
  expect(listRunning()).toEqual(['v1 KEY=old']);
  expect(listProblems()[0]!.remedy).toContain('mesozoo service apply');
});

test('a secret cannot be removed while a schedule, a live task or a stopped service uses it', () => {
  const job = { ...task, namedSecrets: named.namedSecrets };
  const { taskId } = world.call('task.submit', { ...job, held: true });
  world.call('cron.add', { schedule: '@yearly', task: job });
  world.deploy(named);
  world.call('service.stop');
  failOver();
  expect(() => world.call('secret.remove', { name })).toThrow(
    'is used by service web, schedule job, task 1:',
  );
  world.call('task.kill', { taskId });
  world.call('cron.remove', { name: 'job' });
  world.call('service.remove');
  world.run(15_000);
  world.call('secret.remove', { name });
  failOver();
  expect(world.call('secret.list').secrets).toEqual([]);
  expect(() => world.call('task.retry', { taskId })).toThrow('NO_SECRET');
});
