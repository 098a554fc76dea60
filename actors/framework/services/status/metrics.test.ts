import { expect, test } from 'vitest';
import { formatPrometheus } from '#actors/shared/prometheus.ts';
import { parsePrometheus } from '#tests/support/prometheus.ts';
import { ServiceCluster } from '../testing/service-cluster.ts';

test("the leader's metrics follow instances, restarts and deployments", () => {
  const world = new ServiceCluster();
  const read = (name: string, labels = '') =>
    parsePrometheus(formatPrometheus(world.master.actor.metricFamilies()))
      .get(`mesozoo_service_${name}`)
      ?.samples.get(`{service="web"${labels}}`);
  world.deploy();
  world.crash(world.running[0]!);
  world.run(100);
  expect([read('desired_instances'), read('ready_instances')]).toEqual([3, 2]);
  world.run(1_000);
  expect([read('ready_instances'), read('restarts_total')]).toEqual([3, 1]);
  expect(read('deployments_total', ',result="rolledBack"')).toBe(0);

  world.apply({ command: 'crash' });
  world.run(4_000);
  expect([read('deployment_in_progress'), read('crash_looping_instances')]).toEqual([1, 1]);
  const { endedAtMs } = world.finish();
  expect(read('deployment_in_progress')).toBe(0);
  for (const result of ['succeeded', 'rolledBack'])
    expect(read('deployments_total', `,result="${result}"`)).toBe(1);
  world.failOver();
  world.run(1_000);
  expect(read('last_failed_deployment_timestamp_seconds')).toBe(endedAtMs! / 1000);
});
