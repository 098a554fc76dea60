/** Groups and custom executors, while anything happens at any moment. */
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { limits } from '../protocol/core/limits.ts';
import { WholeWay } from './testing/whole-way.ts';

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

function launch(way: WholeWay, executor: object, ...names: string[]): void {
  const tasks = names.map((value) => ({
    name: value,
    task_id: { value },
    agent_id: { value: way.agent.agentId },
    resources,
    command: { value: 'true' },
    health_check,
  }));
  way.accept([{ type: 'LAUNCH_GROUP', launch_group: { executor, task_group: { tasks } } }]);
}

function update(way: WholeWay, value: string, state: string, more = {}): void {
  const uuid = btoa(String(++updates).padStart(16));
  const status = { task_id: { value }, state, source: 'SOURCE_EXECUTOR', uuid, ...more };
  way.callAgent({ type: 'UPDATE', ...caller, update: { status } });
}

const end = ({ processes }: WholeWay, at: number, exitCode: number) =>
  processes.end(processes.running().at(at) ?? '', { kind: 'exited', exitCode });

const acts = {
  launchCustom: (way, name) => launch(way, custom, name, `${name}2`),
  launchDefault: (way, name) =>
    launch(way, { type: 'DEFAULT', executor_id: { value: 'd' } }, name, `${name}2`),
  subscribe: (way) => way.callAgent({ type: 'SUBSCRIBE', subscribe: {}, ...caller }),
  starting: (way, name) => update(way, name, 'TASK_STARTING'),
  running: (way, name) => update(way, name, 'TASK_RUNNING'),
  killing: (way, name) => update(way, name, 'TASK_KILLING'),
  finished: (way, name) => update(way, name, 'TASK_FINISHED'),
  lost: (way, name) => update(way, name, 'TASK_LOST', { reason: 'REASON_INSUFFICIENT_RESOURCES' }),
  kill: ({ framework }, value) => framework.scheduler.kill({ value }),
  shutDown: ({ framework, agent }, name) =>
    framework.scheduler.shutdown({
      agent_id: { value: agent.agentId },
      executor_id: { value: name === 'a' ? 'e' : 'd' },
    }),
  firstEnds: (way) => end(way, 0, 0),
  lastFails: (way) => end(way, -1, 1),
  checkFails: ({ processes }) => processes.insides.at(-1)?.exit({ exitCode: 1 }),
  restartAgent: (way) => way.restartAgent(),
  loseAgent: (way) => way.restartAgent(100_000),
  failOver: (way) => way.failOver(),
} satisfies Record<string, (way: WholeWay, name: string) => unknown>;

function withExecutor(...names: string[]): WholeWay {
  const way = new WholeWay();
  launch(way, custom, ...names);
  way.run(300);
  acts.subscribe(way);
  return way;
}

const step = fc.tuple(
  fc.constantFrom(...(Object.keys(acts) as (keyof typeof acts)[])),
  fc.constantFrom('a', 'b'),
  fc.constantFrom(0, 0, 1, 2, 3, 5, 8, 100, 1000),
);

test('nothing crashes, starts twice, or outlives its framework', { timeout: 600_000 }, () => {
  fc.assert(
    fc.property(fc.array(step, { maxLength: 20, size: 'max' }), (steps) => {
      const way = withExecutor('a', 'a2');
      for (const [act, name, afterMs] of steps) {
        if (afterMs < 100) way.cluster.run(afterMs);
        else way.run(afterMs);
        acts[act](way, name);
      }
      way.run(10_000);
      way.framework.scheduler.teardown();
      way.run(15_000);
      expect(way.processes.running()).toEqual([]);
      expect(way.processes.launches.length).toBe(way.processes.all.size);
      expect(way.cluster.ask('task.stats', {}).tasks).toEqual([]);
    }),
    { numRuns: 30 },
  );
});

test('many large updates that nobody acknowledges fit into messages and znodes', {
  timeout: 120_000,
}, () => {
  const names = ['a', 'b', 'c', 'd'];
  const way = withExecutor(...names);
  way.run(300);
  const labels = { labels: [] };
  const large = {
    data: 'AAAA'.repeat(limits.statusDetailsBytes / 4 - 8),
    labels,
    message: '\u0001'.repeat(2048),
  };
  for (const name of names) {
    for (let count = 0; count < 100; count++) update(way, name, 'TASK_RUNNING', large);
    update(way, name, 'TASK_FINISHED', large);
  }
  way.cluster.run(2);
  way.restartAgent();
  way.cluster.run(20_000);
  for (const { data } of way.cluster.coord.nodes.values())
    expect(data?.length ?? 0).toBeLessThanOrEqual(limits.znodeDataBytes);
  way.run(30_000);
  expect(way.framework.heard).toEqual(
    expect.arrayContaining(names.map((name) => `${name} TASK_FINISHED`)),
  );
});
