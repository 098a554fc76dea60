/** Validation, dry runs and configuration, on a real master. */
import { beforeEach, describe, expect, test } from 'vitest';
import { Seal } from '#actors/shared/auth/seal.ts';
import { type FakeProcess, ServiceCluster, web } from '../testing/service-cluster.ts';

let world: ServiceCluster;
beforeEach(() => {
  world = new ServiceCluster();
});

const plan = (changes: object) => world.call('service.plan', { ...web, ...changes });
const set = (value: string, more = {}) => world.call('config.set', { key: 'k', value, ...more });
const getValue = ({ launch }: FakeProcess) =>
  new Seal('system:secret').unseal(launch.info.command!.sealed!)!.variables.K;

test('a bad request is refused with its field, and changes nothing', () => {
  world.deploy();
  const cases: [object, string][] = [
    [{ name: 'Web' }, 'name'],
    [{ count: -1 }, 'count'],
    [{ command: undefined }, 'command or argv'],
    [{ retry: { attempts: 2 } }, 'retry'],
    [{ resources: {} }, 'resources.ports'],
    [{ update: { maxSurge: 0, maxUnavailable: 0 } }, 'update.maxUnavailable'],
    [{ healthCheck: {} }, 'healthCheck'],
    [{ volumes: [{ name: 'v', sizeMiB: 1 }], update: { canary: 1 } }, 'update.canary'],
    [{ volumes: [{ name: 'v'.repeat(122), sizeMiB: 1 }] }, 'too long'],
    [{ volumes: [{ name: 'v' }] }, 'NO_VOLUME'],
    [{ config: [{ key: 'k', env: 'K', onChange: 'signal' }] }, 'onChange'],
    [{ config: [{ key: 'k', file: '../x' }] }, 'file'],
    [{ config: [{ key: 'k', env: 'K' }], env: { K: '' } }, 'set twice'],
    [{ config: [{ key: 'k', env: 'K' }] }, 'NO_CONFIG_KEY'],
    [{ config: [{ key: 'k', env: 'TMPDIR' }] }, 'TMPDIR is reserved'],
    [{ config: [{ key: 'k', env: 'HOSTNAME' }] }, 'HOSTNAME is reserved'],
    [{ name: 'other' }, 'port 8080 belongs to the service web'],
    [{ listen: 5050 }, "the cluster's own servers"],
    [{ listen: 4222 }, "the cluster's own servers"],
    [{ listen: 31005 }, 'PORT_IN_USE'],
  ];
  for (const [changes, message] of cases) expect(() => world.apply(changes)).toThrow(message);
  expect(world.call('service.list').services).toMatchObject([{ name: 'web', version: 1 }]);
  expect(world.call('service.history').deployments).toHaveLength(1);
});

test('the history stays well below the size of a znode, whatever the names of variables', () => {
  const names = Array.from({ length: 20 }, (_, at) => '\x01'.repeat(200) + at);
  for (let version = 0; version <= 20; version++) {
    const env = Object.fromEntries(names.map((name) => [name, '€'.repeat(200) + version]));
    world.apply({ count: 0, env });
  }
  expect(Buffer.byteLength(JSON.stringify(world.call('service.history')))).toBeLessThan(768 * 1024);
});

describe('plan', () => {
  test('names every missing key, and creates nothing', () => {
    const config = ['a', 'b'].map((key) => ({ key, file: key }));
    expect(plan({ config })).toMatchObject({
      action: 'create',
      errors: [expect.stringContaining('key a:'), expect.stringContaining('key b:')],
    });
    expect(world.call('service.list').services).toEqual([]);
  });

  test('shows that a secret has changed, but not its value', () => {
    world.deploy({ secrets: { TOKEN: 'one' } });
    expect(plan({ secrets: { TOKEN: 'one' } }).action).toBe('none');
    const { changes, instances } = plan({ secrets: { TOKEN: 'two' } });
    expect([changes, instances.replace]).toEqual([[{ field: 'secrets' }], [0, 1, 2]]);
  });

  test('tells whether the instances and their surge fit', () => {
    const resources = { cpus: 3, ports: 1 };
    const constraints = [{ attribute: 'hostname', unique: true }];
    expect(plan({ resources, count: 4 }).capacity).toContain('only 3 of 4');
    expect(plan({ constraints, count: 4 }).capacity).toContain('only 3 of 4');
    world.deploy({ resources });
    expect(plan({ resources, command: 'v2' }).capacity).toContain('only in place of the old');
    const inPlace = { resources, command: 'v2', update: { maxUnavailable: 1 } };
    expect(plan(inPlace).fits).toBe(true);
    world.deploy(inPlace);
  });
});

describe('configuration', () => {
  test('has versions, compare-and-set and rollback, across a failover', () => {
    expect(set('a', { ifVersion: 0 }).version).toBe(1);
    expect(set('a').version).toBe(1);
    expect(() => set('b', { ifVersion: 0 })).toThrow('BAD_VERSION');
    const once = { ifVersion: 1, idempotencyKey: 'x' };
    set('b', once);
    world.failOver();
    expect(set('b', once).version).toBe(2);
    world.call('config.rollback', { key: '/config/k' });
    const { versions } = world.call('config.history', { key: 'k' });
    expect(versions.map(({ version, value }) => version + value)).toEqual(['3a', '2b', '1a']);
    world.call('config.remove', { key: 'k' });
    world.failOver();
    expect(() => world.call('config.get', { key: 'k' })).toThrow('NO_CONFIG_KEY');
  });

  test('a value that crashes instances is rolled back, and restarts get the good one', () => {
    set('good');
    world.deploy({ config: [{ key: 'k', env: 'K' }] });
    // More versions than the history retains.
    for (let version = 0; version < 25; version++) set(`bad ${version}`);
    for (let elapsedMs = 0; elapsedMs < 10_000; elapsedMs += 100) {
      world.run(100);
      for (const one of world.running) if (getValue(one) !== 'good') world.crash(one);
    }
    expect(world.finish().state).toBe('rolledBack');
    expect(world.bounds.readyMin).toBe(3);
    world.failOver();
    world.crash(world.running[0]!);
    world.run(5_000);
    expect(world.running.map(getValue)).toEqual(['good', 'good', 'good']);
    expect(() => world.call('config.remove', { key: 'k' })).toThrow('the service web maps');
  });

  test('without its key a service keeps running, and starts instances when the key is back', () => {
    set('a');
    world.deploy({
      config: [
        { key: 'k', env: 'K' },
        { key: 'k', file: 'k', onChange: 'signal' },
      ],
    });
    world.call('config.remove', { key: 'k', force: true });
    world.crash(world.running[0]!);
    world.run(3_000);
    expect(world.running.map(getValue)).toEqual(['a', 'a']);
    expect(world.agents.flatMap(({ replacements }) => replacements)).toEqual([]);
    set('b');
    world.finish();
    expect(world.running.map(getValue)).toEqual(['b', 'b', 'b']);
  });

  test('values with which no instance could start are refused', () => {
    const large = 'x'.repeat(64 * 1024);
    const map = (key: string) =>
      Array.from({ length: 24 }, (_, at) => ({ key, file: `f${at}`, onChange: 'none' as const }));
    set('small');
    world.deploy({ config: map('k') });
    expect(() => set(large)).toThrow('the service web would map');
    expect(world.call('config.get', { key: 'k' }).value).toBe('small');
    set(large, { key: 'other' });
    expect(() => world.apply({ config: map('other') })).toThrow('PAYLOAD_TOO_LARGE');
  });

  test('files are replaced once and in place, with a signal if the service wants one', () => {
    set('a');
    world.deploy({
      config: [
        { key: 'k', file: 'one', onChange: 'signal' },
        { key: 'k', file: 'two', onChange: 'none' },
      ],
    });
    world.agents[0]!.silent = true;
    set('b');
    world.run(100);
    world.agents[0]!.silent = false;
    world.run(10_000);
    const files = [
      { path: 'one', data: 'b', signal: 'SIGHUP' },
      { path: 'two', data: 'b' },
    ];
    for (const { replacements } of world.agents)
      expect(replacements.map((one) => one.files)).toEqual([files]);
    expect(world.started).toHaveLength(3);
  });
});

test('logs returns the output of one instance', () => {
  world.deploy();
  const { instances } = world.call('service.logs', { index: 1 });
  expect(instances).toMatchObject([{ index: 1, stdout: 'hi\n' }]);
});

test('promote refuses canaries of another version than the expected one', () => {
  world.deploy();
  for (const command of ['v2', 'v3']) world.apply({ command, update: { canary: 1 } });
  world.run(10_000);
  expect(() => world.call('service.promote', { ifVersion: 2 })).toThrow('has version 3, not 2');
  expect(world.status.deployment.state).toBe('awaitingPromotion');
  expect(world.call('service.promote', { ifVersion: 3 }).changed).toBe(true);
});
