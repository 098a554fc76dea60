import { expect, test } from 'vitest';
import { SmallCluster } from '#actors/master/testing/small-cluster.ts';
import { WORKER_LABEL } from '#protocol/tasks/calls/worker-messages.ts';
import { ServiceCluster } from '../testing/service-cluster.ts';

const worker = { command: undefined, listen: undefined, count: 1, functions: ['a.ts'] };

test('only the instances of a service with functions are workers', () => {
  const services = new ServiceCluster([{}]);
  services.deploy(worker);
  const instance = services.cluster.get(services.status.instances[0]!.taskId!);
  expect(instance.request).toMatchObject({ keepsReport: true, labels: { [WORKER_LABEL]: 'true' } });
  const { taskId } = services.call('service.run', { argv: ['true'] });
  const { argv, labels, readinessCheck } = services.cluster.get(taskId).request;
  expect([argv, labels![WORKER_LABEL], readinessCheck]).toEqual([['true'], undefined, undefined]);
});

test('a definition and its changes have the fields that were written', () => {
  const services = new ServiceCluster([{}]);
  services.deploy(worker);
  services.deploy({ ...worker, concurrency: 16 });
  expect(services.started).toHaveLength(1);
  services.deploy({ ...worker, concurrency: 2 });
  expect(services.status.deployment.changes).toEqual([
    { field: 'concurrency', from: '16', to: '2' },
  ]);
  const { fields } = services.call('service.definition');
  expect(fields).toMatchObject({ functions: ['a.ts'], concurrency: 2 });
  expect(fields.argv).toBeUndefined();
});

test('fields that a worker cannot have are refused', () => {
  const services = new ServiceCluster([{}]);
  const conflicts = { command: 'x', image: 'node', sandbox: true, readinessCheck: { argv: ['x'] } };
  for (const [field, value] of Object.entries(conflicts))
    expect(() => services.apply({ ...worker, [field]: value })).toThrow(
      `"${field}" is not valid: not with functions`,
    );
  expect(() => services.apply({ concurrency: 2 })).toThrow('only with functions');
});

test('no worker is deployed before the upgrade is finalized', () => {
  const old = new SmallCluster('1.5');
  old.lead(old.master('a'));
  const refusal = old.refusal('service.apply', { name: 'jobs', functions: ['a.ts'] });
  expect(refusal.code).toBe('NOT_FINALIZED');
});
