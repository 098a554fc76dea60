/** Runs task groups and custom executors under random sequences of events. */

import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { limits } from '#protocol/core/limits.ts';
import { scaleRuns } from '#tests/long-form.ts';
import { EndToEndCluster } from './testing/end-to-end-cluster.ts';

const caller = { framework_id: { value: 'fw' }, executor_id: { value: 'e' } };
const resources = [{ name: 'cpus', type: 'SCALAR', scalar: { value: 0.5 } }];
const custom = { ...caller, resources, command: { value: './run' } };
const health_check = {
  type: 'COMMAND',
  command: { value: 'true' },
  delay_seconds: 0,
  grace_period_seconds: 0,
  consecutive_failures: 1,
};
let updates = 0;

function launch(cluster: EndToEndCluster, executor: object, ...names: string[]): void {
  const tasks = names.map((value) => ({
    name: value,
    task_id: { value },
    agent_id: { value: cluster.agent.agentId },
    resources,
    command: { value: 'true' },
    health_check,
  }));
  cluster.accept([{ type: 'LAUNCH_GROUP', launch_group: { executor, task_group: { tasks } } }]);
}

function update(cluster: EndToEndCluster, value: string, state: string, more = {}): void {
  const uuid = btoa(String(++updates).padStart(16));
  const status = { task_id: { value }, state, source: 'SOURCE_EXECUTOR', uuid, ...more };
  cluster.callAgent({ type: 'UPDATE', ...caller, update: { status } });
}

const end = ({ processes }: EndToEndCluster, at: number, exitCode: number) =>
  processes.end(processes.running().at(at) ?? '', { kind: 'exited', exitCode });

const acts = {
  launchCustom: (cluster, name) => launch(cluster, custom, name, `${name}2`),
  launchDefault: (cluster, name) =>
    launch(cluster, { type: 'DEFAULT', executor_id: { value: 'd' } }, name, `${name}2`),
  subscribe: (cluster) => cluster.callAgent({ type: 'SUBSCRIBE', subscribe: {}, ...caller }),
  starting: (cluster, name) => update(cluster, name, 'TASK_STARTING'),
  running: (cluster, name) => update(cluster, name, 'TASK_RUNNING'),
  killing: (cluster, name) => update(cluster, name, 'TASK_KILLING'),
  finished: (cluster, name) => update(cluster, name, 'TASK_FINISHED'),
  lost: (cluster, name) =>
    update(cluster, name, 'TASK_LOST', { reason: 'REASON_INSUFFICIENT_RESOURCES' }),
  kill: ({ framework }, value) => framework.scheduler.kill({ value }),
  shutDown: ({ framework, agent }, name) =>
    framework.scheduler.shutdown({
      agent_id: { value: agent.agentId },
      executor_id: { value: name === 'a' ? 'e' : 'd' },
    }),
  firstEnds: (cluster) => end(cluster, 0, 0),
  lastFails: (cluster) => end(cluster, -1, 1),
  checkFails: ({ processes }) => processes.execs.at(-1)?.exit({ exitCode: 1 }),
  restartAgent: (cluster) => cluster.restartAgent(),
  loseAgent: (cluster) => cluster.restartAgent(100_000),
  failOver: (cluster) => cluster.failOver(),
} satisfies Record<string, (cluster: EndToEndCluster, name: string) => unknown>;

function withExecutor(...names: string[]): EndToEndCluster {
  const cluster = new EndToEndCluster();
  launch(cluster, custom, ...names);
  cluster.run(300);
  acts.subscribe(cluster);
  return cluster;
}

const step = fc.tuple(
  fc.constantFrom(...(Object.keys(acts) as (keyof typeof acts)[])),
  fc.constantFrom('a', 'b'),
  fc.constantFrom(0, 0, 1, 2, 3, 5, 8, 100, 1000),
);

test('nothing crashes, starts twice, or outlives its framework', async () => {
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 20, size: 'max' }), (steps) => {
      const cluster = withExecutor('a', 'a2');
      for (const [act, name, afterMs] of steps) {
        if (afterMs < 100) cluster.cluster.run(afterMs);
        else cluster.run(afterMs);
        acts[act](cluster, name);
      }
      cluster.run(10_000);
      cluster.framework.scheduler.teardown();
      cluster.run(15_000);
      expect(cluster.processes.running()).toEqual([]);
      expect(cluster.processes.launches.length).toBe(cluster.processes.all.size);
      expect(cluster.cluster.ask('task.stats', {}).tasks).toEqual([]);
    }),
    { numRuns: scaleRuns(30) },
  );
});

test('many large unacknowledged updates fit into messages and znodes', () => {
  const names = ['a', 'b', 'c', 'd'];
  const cluster = withExecutor(...names);
  cluster.run(300);
  const labels = { labels: [] };
  const large = {
    data: 'AAAA'.repeat(limits.statusDetailsBytes / 4 - 8),
    labels,
    message: '\u0001'.repeat(2048),
  };
  for (const name of names) {
    for (let count = 0; count < 100; count++) update(cluster, name, 'TASK_RUNNING', large);
    update(cluster, name, 'TASK_FINISHED', large);
  }
  cluster.cluster.run(2);
  cluster.restartAgent();
  cluster.cluster.run(20_000);
  for (const { data } of cluster.cluster.coord.nodes.values())
    expect(data?.length ?? 0).toBeLessThanOrEqual(limits.znodeDataBytes);
  cluster.run(30_000);
  expect(cluster.framework.received).toEqual(
    expect.arrayContaining(names.map((name) => `${name} TASK_FINISHED`)),
  );
});
