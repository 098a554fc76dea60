import { describe, expect, it } from 'vitest';
import { readConfig } from './config.ts';

const secrets = {
  MESOZOO_COORD_SECRET: 's_c',
  MESOZOO_MASTER_SECRET: 's_m',
  MESOZOO_AGENT_SECRET: 's_a',
  MESOZOO_SYSTEM_SECRET: 's_s',
};

describe('process options', () => {
  it('take sizes and durations with units', () => {
    const args = '--data /d --mem 4Gi --output-days 36h --fetch-seconds 5min --fetch-mib 7';
    expect(readConfig('agent', args.split(' '), secrets)).toMatchObject({
      mem: 4096,
      outputDays: 1.5,
      fetchSeconds: 300,
      fetchMib: 7,
    });
  });

  it('come from the arguments, then the environment, then defaults', () => {
    const config = readConfig('coord', ['--member', '2', '--data', '/d'], {
      ...secrets,
      MESOZOO_MEMBER: '1',
      MESOZOO_LOG_LEVEL: 'debug',
    });
    expect(config).toEqual({
      cluster: 'mz',
      httpNames: [],
      httpTls: 'required',
      nats: 'nats://127.0.0.1:4222',
      logLevel: 'debug',
      natsSecret: 's_c',
      systemSecret: 's_s',
      member: 2,
      data: '/d',
      coordsPerHost: 1,
    });
  });

  it('include the bootstrap options', () => {
    const args = ['--member', '1', '--data', '/d'];
    const bootstrap = ['--bootstrap-cluster', 'c-1', '--bootstrap-members', '1,2,3'];
    expect(readConfig('coord', [...args, ...bootstrap], secrets)).toMatchObject({
      bootstrapCluster: 'c-1',
      bootstrapMembers: [1, 2, 3],
    });
    expect(() => readConfig('coord', [...args, ...bootstrap.slice(2)], secrets)).toThrow(
      'together',
    );
  });

  it('give a master a new id at each start', () => {
    const ids = [1, 2].map(() => readConfig('master', [], secrets).id);
    expect(ids[0]).toMatch(/^[A-Za-z0-9][A-Za-z0-9_-]*-[0-9a-f]{8}$/);
    expect(ids[0]).not.toBe(ids[1]);
  });

  it("include a master's offer settings, with Mesos' defaults", () => {
    const args = [
      '--offer-timeout-seconds',
      '90',
      '--min-allocatable-resources',
      'cpus:1;mem:512|gpus:1',
    ];
    expect(readConfig('master', args, { ...secrets, MESOZOO_REFUSE_SECONDS: '7' })).toMatchObject({
      offerTimeoutSeconds: 90,
      refuseSeconds: 7,
      refuseSecondsMax: 365 * 24 * 3600,
      minAllocatableResources: [{ cpus: 1, mem: 512 }, { gpus: 1 }],
    });
    expect(readConfig('master', [], secrets).minAllocatableResources).toEqual([
      { cpus: 0.01 },
      { mem: 32 },
    ]);
  });

  it("include an agent's resources and attributes", () => {
    const args = ['--data', '/d', '--cpus', '1.5', '--ports', '31000-31099,31200-31200'];
    const config = readConfig('agent', [...args, '--attributes', 'rack:a;zone:'], secrets);
    expect(config).toMatchObject({
      cpus: 1.5,
      ports: [
        [31000, 31099],
        [31200, 31200],
      ],
      attributes: { rack: 'a', zone: '' },
    });
  });

  it.each<[string, 'coord' | 'master' | 'agent', string[], Record<string, string>]>([
    ['--member', 'coord', ['--member', '0', '--data', '/d'], secrets],
    ['--member', 'coord', ['--data', '/d'], secrets],
    ['--colour: no such argument of a coord', 'coord', ['--colour', 'x'], secrets],
    ['MESOZOO_COORD_SECRET', 'coord', ['--member', '1', '--data', '/d'], {}],
    ['--cpus', 'agent', ['--data', '/d', '--cpus', '-1'], secrets],
    ['--cpus', 'agent', ['--data', '/d', '--cpus', 'NaN'], secrets],
    ['__proto__ is reserved', 'agent', ['--data', '/d', '--attributes', '__proto__:x'], secrets],
    ['--ports', 'agent', ['--data', '/d', '--ports', '5-1'], secrets],
    ['must not overlap', 'agent', ['--data', '/d', '--ports', '10-20,30-40,20-25'], secrets],
    ['--ip', 'master', ['--id', 'm', '--ip', 'x'], secrets],
    ['--port', 'master', ['--id', 'm', '--port', '70000'], secrets],
    ['--offer-timeout-seconds', 'master', ['--offer-timeout-seconds', '0'], secrets],
    ['--offer-timeout-seconds', 'master', ['--offer-timeout-seconds', 'soon'], secrets],
    [
      '--offer-timeout-contended-seconds (2) must not be above --offer-timeout-seconds (1)',
      'master',
      ['--offer-timeout-seconds', '1'],
      secrets,
    ],
    [
      '(600) must not be above',
      'master',
      ['--refuse-seconds', '600', '--refuse-seconds-max', '60'],
      secrets,
    ],
    ['for example cpus:0.01|mem:32', 'master', ['--min-allocatable-resources', 'cpus=1'], secrets],
    ['custom resource names', 'master', ['--min-allocatable-resources', 'cpu:1'], secrets],
    ['0.001 or more', 'master', ['--min-allocatable-resources', 'cpus:0|mem:32'], secrets],
    ['"--name value"', 'master', ['--id'], secrets],
    ['environment', 'master', ['--system-secret', 'x'], secrets],
  ])('are rejected with a BAD_ARGUMENT that mentions %s', (named, kind, args, env) => {
    expect(() => readConfig(kind, args, env)).toThrow(
      expect.objectContaining({
        code: 'BAD_ARGUMENT',
        message: expect.stringContaining(named) as string,
      }) as Error,
    );
  });
});
