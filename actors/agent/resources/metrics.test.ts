/** What an agent tells Prometheus. */
import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { readPrometheus } from '../../../tests/support/prometheus.ts';
import { prometheusText } from '../../shared/prometheus.ts';
import { AgentWorld } from '../testing/world.ts';

test('tells what it has, runs and refuses', () => {
  const world = AgentWorld.registered();
  world.acknowledges = false;
  world.launch('a.1');
  world.launch('b.1', { resources: { cpus: 99, mem: 1, disk: 0, gpus: 0, ports: [] } });
  world.order({ type: 'giveUp', attemptId: 'c.1' as never }, { epoch: 9 });
  world.run(2_000);
  const families = readPrometheus(prometheusText(world.agent.metricFamilies()));
  const value = (name: string, labels = '') =>
    families.get(`mesozoo_agent_${name}`)?.samples.get(labels);
  expect(value('registered')).toBe(1);
  expect(value('resource_capacity', '{resource="cpus"}')).toBe(4);
  expect(value('resource_held', '{resource="mem"}')).toBe(64);
  expect(value('resource_used', '{resource="cpus"}')).toBeGreaterThanOrEqual(0);
  expect(value('attempts', '{state="TASK_RUNNING"}')).toBe(1);
  expect(value('attempts', '{state="TASK_LOST"}')).toBe(1);
  expect(value('updates_unacknowledged')).toBeGreaterThan(0);
  expect(value('launches_refused_total')).toBe(1);
  expect(value('orders_refused_total', '{order="giveUp"}')).toBe(1);

  const guide = readFileSync(
    new URL('../../../docs/guides/who-gets-what.md', import.meta.url),
    'utf8',
  );
  const listed = [...guide.matchAll(/^\| `(mesozoo_agent_\w+)`/gm)].map(([, name]) => name!);
  expect(listed.sort()).toEqual([...families.keys()].sort());
});
