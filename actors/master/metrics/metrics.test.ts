/** The leader's cluster metrics, over NATS and for Prometheus. */
import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import type { Metrics } from '#protocol/cluster/cluster-api.ts';
import { limits } from '#protocol/core/limits.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import { parsePrometheus } from '#tests/support/prometheus.ts';
import { TestFramework } from '../../framework/testing/test-framework.ts';
import { formatPrometheus } from '../../shared/prometheus.ts';
import { type RunningMaster, SmallCluster } from '../testing/small-cluster.ts';

function startCluster() {
  const cluster = new SmallCluster();
  const master = cluster.master('m1');
  cluster.lead(master);
  const agent = cluster.agent('a1', master, { cpus: 4, mem: 1000, disk: 0 });
  cluster.run(100);
  return { cluster, master, agent };
}
const getMetrics = (cluster: SmallCluster) => cluster.ask('metrics.get', {}) as unknown as Metrics;
const page = ({ actor }: RunningMaster) =>
  parsePrometheus(formatPrometheus(actor.metricFamilies()));

/** Submits a task and lets it run. */
function run({ cluster, agent }: ReturnType<typeof startCluster>, queue: string, cpus: number) {
  const id = cluster.submit({ name: 'task', queue, resources: { cpus, mem: 100 } });
  cluster.run(50);
  const attemptId = cluster.attempt(id);
  agent.run(attemptId);
  cluster.run(50);
  return attemptId;
}

test('without agents every share is null: 0 ÷ 0', () => {
  const cluster = new SmallCluster();
  cluster.lead(cluster.master('m1'));
  const nothing = { cpus: null, mem: null, disk: null };
  const ratios = {
    resourceAllocationRatio: nothing,
    resourceOfferedRatio: nothing,
    resourceReservedRatio: nothing,
    resourceUtilization: { cpus: null, mem: null },
    taskSchedulingDelay: { ratio: null, secondsMean: null },
    taskSuccessRate: null,
  };
  expect(getMetrics(cluster)).toMatchObject({ ...ratios, lastMinute: ratios, lastHour: ratios });
});

test('allocations count for their role and its ancestors; offers are counted separately', () => {
  const world = startCluster();
  const { cluster, agent } = world;
  const attempts = [run(world, 'team/a', 1), run(world, 'team/b', 0.5)];
  agent.send({
    type: 'usage',
    epoch: agent.epoch,
    cpus: 1,
    memMiB: 50,
    attempts: attempts.map((attemptId) => ({ attemptId, cpuSeconds: 9, cpus: 0.5, memMiB: 25 })),
  });
  const framework = new TestFramework(cluster.world, 'f1', { id: { value: 'fw' } });
  cluster.world.runUntil(() => framework.offers.length > 0);
  const metrics = getMetrics(cluster);
  expect(metrics).toMatchObject({
    resourceAllocationRatio: { cpus: 0.375, mem: 0.2, disk: null, ports: 0 },
    resourceOfferedRatio: { cpus: 0.625, mem: 0.8 },
    resourceUtilization: { cpus: 0.25, mem: 0.05 },
    roles: {
      team: { resourceAllocationRatio: { cpus: 0.375 }, resourceUtilization: { cpus: 0.25 } },
      'team/a': { resourceAllocationRatio: { cpus: 0.25 }, resourceUtilization: { mem: 0.025 } },
      'team/b': { resourceAllocationRatio: { cpus: 0.125 }, resourceOfferedRatio: { cpus: 0 } },
      default: { resourceAllocationRatio: { cpus: 0 }, resourceOfferedRatio: { cpus: 0.625 } },
    },
    rolesLeftOut: 0,
  });
  agent.silent = true;
  cluster.run(12_000);
  expect(getMetrics(cluster)).toMatchObject({
    resourceAllocationRatio: { cpus: null },
    lastMinute: { resourceAllocationRatio: { cpus: 0.375 } },
  });
});

test('a drained agent still counts as reachable', () => {
  const world = startCluster();
  run(world, 'a', 1);
  world.cluster.ask('cluster.drain', { agentId: 'a1' });
  expect(getMetrics(world.cluster)).toMatchObject({ resourceAllocationRatio: { cpus: 0.25 } });
});

test('the last minute and hour are averages, and survive a change of leader', () => {
  const world = startCluster();
  const { cluster, agent, master } = world;
  const first = run(world, 'team/a', 4);
  cluster.run(30_000);
  agent.finish(first);
  const second = run(world, 'team/b', 2);
  cluster.run(15_000);
  agent.status(second, 'TASK_FAILED', { exitCode: 1 });
  cluster.run(15_000);
  const third = run(world, 'team/b', 1);
  cluster.run(100);
  const expected = (allocated: number) => ({
    resourceAllocationRatio: { cpus: expect.closeTo(allocated, 1) as number },
    taskSuccessRate: 0.5,
    taskSchedulingDelay: { ratio: expect.closeTo(1, 2) as number },
  });
  const before = getMetrics(cluster);
  expect(before).toMatchObject({
    resourceAllocationRatio: { cpus: 0.25 },
    lastMinute: expected(37.5 / 60),
    lastHour: expected(37.5 / 60),
    roles: {
      team: { lastMinute: expected(37.5 / 60) },
      'team/a': { lastMinute: { taskSuccessRate: 1 } },
      'team/b': { lastHour: { taskSuccessRate: 0 } },
    },
  });
  const next = cluster.failOver(master);
  const after = getMetrics(cluster);
  expect(cluster.crashes).toEqual([]);
  expect(page(next).get('mesozoo_master_leading')?.samples.get('')).toBe(1);
  expect(after).toMatchObject({
    resourceAllocationRatio: { cpus: 0.25 },
    taskSuccessRate: 0.5,
    lastHour: expected(before.lastHour.resourceAllocationRatio.cpus!),
    roles: {
      team: { lastHour: expected(before.lastHour.resourceAllocationRatio.cpus!) },
      'team/a': { lastHour: { taskSuccessRate: 1 } },
    },
  });
  agent.finish(third);
  cluster.run(70_000);
  expect(getMetrics(cluster)).toMatchObject({
    lastMinute: { resourceAllocationRatio: { cpus: 0 }, taskSuccessRate: null },
  });
});

test('with too many roles, those with the largest allocations are reported', () => {
  const world = startCluster();
  const { cluster } = world;
  run(world, 'zz', 1);
  for (let number = 0; number < limits.rolesInMetrics + 9; number++)
    cluster.ask('role.set', { role: `r${number}`, weight: 2 });
  const { roles, rolesLeftOut } = getMetrics(cluster);
  expect([Object.keys(roles).length, rolesLeftOut]).toEqual([limits.rolesInMetrics, 10]);
  expect(roles.zz).toBeDefined();
});

test('Prometheus gets the same values from the leader, and no cluster metrics from a standby', () => {
  const world = startCluster();
  const { cluster, master, agent } = world;
  const other = cluster.master('m2', {
    processMetrics: () => [{ name: 'a', kind: 'gauge', value: 1 }],
  });
  const host = { id: 'a1', name: 'a', address: 'a', coords: [], masters: 0, joined: {} };
  cluster.coord.write('create', {
    path: treePaths.hostRegistry,
    data: JSON.stringify({ hosts: [host] }),
  });
  agent.finish(run(world, 'team/a', 1));
  run(world, 'team/a', 1);
  cluster.run(100);
  const families = page(master);
  const value = (name: string, labels = '') => families.get(name)?.samples.get(labels);
  expect(value('mesozoo_master_leading')).toBe(1);
  expect(value('mesozoo_host_state', '{host="a",state="up"}')).toBe(1);
  expect(value('mesozoo_agents', '{state="active"}')).toBe(1);
  expect(value('mesozoo_tasks', '{state="TASK_RUNNING"}')).toBe(1);
  expect(value('mesozoo_resource_capacity', '{resource="cpus"}')).toBe(4);
  expect(value('mesozoo_resource_offered', '{resource="mem"}')).toBe(0);
  expect(value('mesozoo_resource_allocated', '{role="team",resource="mem"}')).toBe(100);
  expect(value('mesozoo_resource_allocation_ratio', '{over="now",resource="cpus"}')).toBe(0.25);
  expect(value('mesozoo_task_success_ratio', '{role="team",over="hour"}')).toBe(1);
  expect(value('mesozoo_task_events_total', '{event="submissions"}')).toBe(2);
  const ofOther = page(other);
  expect([...ofOther.keys()]).toEqual([
    'mesozoo_master_info',
    'mesozoo_master_leading',
    'mesozoo_master_preloaded_records',
    'mesozoo_master_dropped_requests_total',
    'a',
  ]);
  expect(ofOther.get('mesozoo_master_leading')?.samples.get('')).toBe(0);

  const reference = readFileSync(
    new URL('../../../docs/reference/metrics.md', import.meta.url),
    'utf8',
  );
  const section = reference.split(/^## /m).find((text) => text.startsWith('Masters and agents'))!;
  const listed = [...section.matchAll(/^\| `(mesozoo_\w+)`/gm)].map(([, name]) => name!);
  const ofMasters = listed.filter((name) => !name.startsWith('mesozoo_agent_'));
  expect(ofMasters.sort()).toEqual([...families.keys()].sort());
});

test('the queue age is that of the oldest task that waits for resources', () => {
  const world = startCluster();
  const { cluster, master } = world;
  const getAge = () => page(master).get('mesozoo_queue_age_seconds')?.samples.get('');
  run(world, 'default', 4);
  expect(cluster.ask('task.submit', { name: 'held', command: 'true', held: true })).toHaveProperty(
    'taskId',
  );
  cluster.run(5000);
  expect(getAge()).toBe(0);
  for (const name of ['first', 'second']) {
    cluster.ask('task.submit', { name, command: 'true', resources: { cpus: 2 } });
    cluster.run(5000);
  }
  expect(getAge()).toBeCloseTo(10, 0);
});
