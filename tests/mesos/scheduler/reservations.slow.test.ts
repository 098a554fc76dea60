/**
 * Reservations and volumes: the same rules apply to frameworks and operators, and the results
 * survive a failover.
 */
import { describe, expect, test } from 'vitest';
import type { Json } from '../http-response.ts';
import { reserved, startOperatorCluster, volume } from '../operator/calls.ts';
import { failOver, HttpFramework, scalars } from './frameworks.ts';

const operatorCalls = {
  RESERVE: 'RESERVE_RESOURCES',
  UNRESERVE: 'UNRESERVE_RESOURCES',
  CREATE: 'CREATE_VOLUMES',
  DESTROY: 'DESTROY_VOLUMES',
};

function setUp(caller: string, info: object = {}) {
  const total = { cpus: 2, mem: 1024, disk: 4096, gpus: 0, ports: [[1, 65_535]] } as const;
  const operator = startOperatorCluster({ agent: { total } });
  const { cluster, call, agent_id } = operator;
  const framework = new HttpFramework(cluster, 'web', info);
  /** Returns the error message, or an empty string on success. */
  const operate = (type: keyof typeof operatorCalls, entries: Json[]): string => {
    const payload = { [type.endsWith('RESERVE') ? 'resources' : 'volumes']: entries };
    if (caller === 'an operator') return call(operatorCalls[type], { agent_id, ...payload }).text;
    framework.accept(framework.offers, { type, id: { value: 'o' }, [type.toLowerCase()]: payload });
    const { status } = framework.received('UPDATE_OPERATION_STATUS').at(-1);
    if (status.uuid)
      framework.call('ACKNOWLEDGE_OPERATION_STATUS', { ...status, uuid: status.uuid.value });
    return status.message ?? '';
  };
  return { ...operator, framework, operate };
}

function ports(range: Json[]): Json[] {
  const reservations = [{ type: 'DYNAMIC', role: 'web' }];
  return [{ name: 'ports', type: 'RANGES', ranges: { range }, reservations }];
}

function everyOtherPort(first: number): Json[] {
  const numbers = Array.from({ length: 1000 }, (_, index) => first + 2 * index);
  return ports(numbers.map((port) => ({ begin: port, end: port })));
}

describe.each(['a framework', 'an operator'])('%s', (caller) => {
  test('reserves more ranges than fit in one call, and they survive a failover with the volumes', () => {
    const { cluster, framework, get, operate } = setUp(caller);
    expect(operate('RESERVE', [...reserved({ disk: 10 }), ...everyOtherPort(10_000)])).toBe('');
    expect(operate('RESERVE', everyOtherPort(20_000))).toBe('');
    expect(operate('CREATE', [volume(10)])).toBe('');
    const before = get('/slaves').slaves[0].reserved_resources;
    failOver(cluster, framework);
    expect(get('/slaves').slaves[0].reserved_resources).toEqual(before);
    expect(operate('DESTROY', [volume(10)])).toBe('');
  });

  test('cannot split a reservation into more ranges than its znode holds', () => {
    const { operate } = setUp(caller);
    expect(operate('RESERVE', ports([{ begin: 1, end: 65_535 }]))).toBe('');
    const errors = [1, 2, 3, 4, 5].map((at) => operate('UNRESERVE', everyOtherPort(at * 10_000)));
    expect(errors).toEqual(['', '', '', '', expect.stringContaining('bytes together')]);
    expect(operate('UNRESERVE', everyOtherPort(10_001))).toBe('');
  });

  test('gets the error messages of Mesos', () => {
    const { operate } = setUp(caller);
    const isStatic = /\(STATIC,web\)\]\):1 is not dynamically reserved$/;
    expect(operate('RESERVE', scalars({ cpus: 1 }, { role: 'web' }))).toMatch(isStatic);
    expect(operate('UNRESERVE', scalars({ cpus: 1 }))).toMatch(/:1 is not dynamically reserved$/);
    expect(operate('RESERVE', reserved({ disk: 20 }))).toBe('');
    expect(operate('CREATE', reserved({ disk: 10 }))).toMatch(/does not have DiskInfo$/);
    expect(operate('CREATE', scalars({ disk: 10 }, { disk: volume(10).disk }))).toMatch(
      /cannot be created from unreserved resources$/,
    );
    expect(operate('DESTROY', [volume(10)])).toMatch(/Persistent volumes not found$/);
    expect(operate('CREATE', [volume(10)])).toBe('');
    expect(operate('CREATE', [volume(10)])).toMatch(/Persistence ID 'data' is not unique$/);
    expect(operate('UNRESERVE', [volume(10)])).toMatch(/cannot be unreserved directly/);
  });
});

test('a framework cannot reserve or create volumes as another principal', () => {
  const { operate } = setUp('a framework', { principal: 'anna' });
  const by = (principal?: string) =>
    scalars({ disk: 10 }, { reservations: [{ type: 'DYNAMIC', role: 'web', principal }] });
  const volumeBy = (principal: string) => [
    { ...by('anna')[0], disk: { ...volume(10).disk, persistence: { id: 'data', principal } } },
  ];
  expect(operate('RESERVE', by())).toMatch(/with no principal set$/);
  expect(operate('RESERVE', by('bob'))).toMatch(/'anna', which does not match .* 'bob'$/);
  expect(operate('RESERVE', by('anna'))).toBe('');
  expect(operate('CREATE', volumeBy('bob'))).toMatch(/'anna', which does not match .* 'bob'/);
  expect(operate('CREATE', volumeBy('anna'))).toBe('');
});
