/** Tests the agent's Prometheus metrics. */
import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { parsePrometheus } from '#tests/support/prometheus.ts';
import { formatPrometheus } from '../../shared/prometheus.ts';
import { AgentWorld } from '../testing/world.ts';

test('reports resources, attempts and rejections', () => {
  const world = AgentWorld.registered();
  world.acknowledges = false;
  world.launch('a.1');
  world.launch('b.1', { resources: { cpus: 99, mem: 1, disk: 0, gpus: 0, ports: [] } });
  world.sendFromMaster({ type: 'abandon', attemptId: 'c.1' as never }, { epoch: 9 });
  world.run(2_000);
  const families = parsePrometheus(formatPrometheus(world.agent.metricFamilies()));
  const value = (name: string, labels = '') =>
    families.get(`mesozoo_agent_${name}`)?.samples.get(labels);
  expect(value('registered')).toBe(1);
  expect(value('resource_capacity', '{resource="cpus"}')).toBe(4);
  expect(value('resource_allocated', '{resource="mem"}')).toBe(64);
  expect(value('resource_used', '{resource="cpus"}')).toBeGreaterThanOrEqual(0);
  expect(value('attempts', '{state="TASK_RUNNING"}')).toBe(1);
  expect(value('attempts', '{state="TASK_LOST"}')).toBe(1);
  expect(value('updates_unacknowledged')).toBeGreaterThan(0);
  expect(value('launches_rejected_total')).toBe(1);
  expect(value('master_messages_rejected_total', '{type="abandon"}')).toBe(1);

  const reference = readFileSync(
    new URL('../../../docs/reference/metrics.md', import.meta.url),
    'utf8',
  );
  const listed = [...reference.matchAll(/^\| `(mesozoo_agent_\w+)`/gm)].map(([, name]) => name!);
  const names = world.agent.metricFamilies().map(({ name }) => name);
  expect(listed.sort()).toEqual(names.filter((name) => name.startsWith('mesozoo_agent_')).sort());
});
