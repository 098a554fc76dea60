/** A value in a service file means what it says, and writing a default changes nothing. */
import { beforeEach, expect, test } from 'vitest';
import type { ServiceInput } from '#protocol/services/service-spec.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import { ServiceCluster, web } from './testing/service-cluster.ts';

const RECORD = `${treePaths.serviceVersions}/web-1`;
const omitting = {
  ...web,
  count: 1,
  update: { minReadySeconds: undefined },
  healthCheck: { http: {} },
};
/** Writes the numbers that a record without `format` has for `omitting`. */
const writing = {
  ...omitting,
  update: { maxSurge: 1, maxUnavailable: 0, minReadySeconds: 1 },
  shutdown: { delaySeconds: 1 },
  healthCheck: { http: {}, delaySeconds: 15, gracePeriodSeconds: 10 },
  killGraceSeconds: 3,
};
const delayed = { ...omitting, healthCheck: { http: {}, delaySeconds: 15 } };

let world: ServiceCluster;
beforeEach(() => {
  world = new ServiceCluster([{}]);
});

const readRecord = () =>
  JSON.parse(new TextDecoder().decode(world.cluster.coord.nodes.get(RECORD)!.data));
const getLaunchedCheck = () => world.running[0]!.launch.info.health_check!;

/** Changes a znode, and has a new leader read it. */
function overwrite(path: string, data: string): void {
  world.cluster.coord.write('set', { path, data });
  world.failOver();
  world.run(4_000);
}

function expectUnchanged(file: ServiceInput): void {
  expect(world.call('service.plan', file)).toMatchObject({ action: 'none', changes: [] });
  expect(world.apply(file).changed).toBe(false);
  world.run(500);
  expect([world.status.version, world.started.length]).toEqual([1, 1]);
}

test('writing the defaults makes no version, and restarts nothing', () => {
  world.call('config.set', { key: 'k', value: 'a' });
  const mapping = { key: 'k', file: 'k', onChange: 'signal' } as const;
  const volume = { name: 'data', sizeMiB: 1 };
  const file = { ...omitting, config: [mapping], volumes: [volume], traefik: {} };
  world.deploy(file);
  const defaults: Partial<ServiceInput>[] = [
    { update: { maxSurge: 'auto', maxUnavailable: 'auto', minReadySeconds: 'auto' } },
    { update: { ...file.update, maxSurge: 0 }, shutdown: { delaySeconds: 3 } },
    { shutdown: { delaySeconds: 'auto' }, killGraceSeconds: 30, killSignal: 'SIGTERM' },
    { healthCheck: { http: {}, delaySeconds: 'auto', gracePeriodSeconds: 'auto' } },
    { healthCheck: { http: { path: '/' }, delaySeconds: 0, startIntervalSeconds: 1 } },
    { readinessCheck: { http: {}, timeoutSeconds: 20, consecutiveFailures: 'auto' } },
    { config: [{ ...mapping, signal: 'SIGHUP' }], volumes: [{ ...volume, path: 'data' }] },
    { traefik: { scheme: 'http' }, dependsOn: [], labels: {}, sandbox: false, singleton: false },
  ];
  for (const fields of defaults) expectUnchanged({ ...file, ...fields });
});

test('the defaults of files, downloads and output make no version either', () => {
  const [entry, value, output] = [{ path: 'a', data: 'a' }, 'http://host/a.tgz', { stdout: 'log' }];
  const file = { ...omitting, files: [entry], uris: [value], output };
  world.deploy(file);
  const defaults: Partial<ServiceInput>[] = [
    { files: [{ ...entry, executable: false, template: false }] },
    { uris: [{ value, executable: false, extract: true, cache: false }] },
    { output: { ...output, append: false, reportsEnd: false }, limits: {} },
  ];
  for (const fields of defaults) expectUnchanged({ ...file, ...fields });
  expect(world.apply({ ...file, files: [{ ...entry, executable: true }] }).changed).toBe(true);
});

test('a plan tells a number from auto', () => {
  world.deploy(omitting);
  expect(world.call('service.plan', { ...omitting, update: { maxSurge: 1 } })).toMatchObject({
    changes: [{ field: 'update.maxSurge', from: '"auto"', to: '1' }],
    auto: expect.arrayContaining(['update.maxUnavailable', 'healthCheck.delaySeconds']),
    instances: { keep: [0] },
  });
  expect(world.call('service.plan', delayed).instances.replace).toEqual([0]);
  expect(world.status.update).toMatchObject({ maxSurge: 1, maxUnavailable: 0, minReadySeconds: 1 });
});

test.each([
  ['auto', 1],
  [1, 0],
] as const)(
  'in an outage, shutdown.delaySeconds %s stops %i instances at once',
  (delaySeconds, count) => {
    world.deploy({ count: 1, singleton: true, shutdown: { delaySeconds } });
    world.call('service.restart');
    world.run(600);
    expect(world.agents[0]!.killed).toHaveLength(count);
  },
);

test.each([
  ['omits values', omitting, { mayStopFirst: true, hasDefaultSurge: true }, {}, [0, 300, 30_000]],
  [
    'writes the same numbers',
    writing,
    { writtenDelays: ['healthDelaySeconds', 'shutdownDelaySeconds'] },
    { explicit: ['minReadySeconds', 'gracePeriodSeconds'], killGraceSeconds: 3 },
    [15, 10, 3_000],
  ],
])(
  'a record with numbers for auto is read as a file that %s',
  (_, file, marks, settings, expected) => {
    world.deploy(writing);
    const { format, ...record } = readRecord();
    record.request.healthCheck = {
      ...record.settings.healthCheck,
      startIntervalSeconds: undefined,
    };
    Object.assign(record.settings, settings, { healthCheck: undefined });
    overwrite(RECORD, JSON.stringify({ ...record, ...marks }));
    expectUnchanged(file);

    world.call('service.restart');
    world.finish();
    const { delay_seconds, grace_period_seconds } = getLaunchedCheck();
    expect([delay_seconds, grace_period_seconds, ...world.agents[0]!.graces]).toEqual(expected);
  },
);
