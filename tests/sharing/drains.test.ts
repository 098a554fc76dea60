/** What starts on a draining agent, and what stops last, on a real master with two agents of 4 cpus. */
import { beforeEach, expect, test } from 'vitest';
import { ServiceCluster } from '#actors/framework/services/testing/service-cluster.ts';
import type { SubmitInput } from '#protocol/tasks/task-request.ts';

let world: ServiceCluster;
beforeEach(() => {
  world = new ServiceCluster([{}, {}]);
  return () => world.master.actor.invariants();
});

function submit(request: Partial<SubmitInput> = {}): string {
  const taskId = world.cluster.submit({ name: 'job', ...request });
  world.run(1_500);
  return taskId;
}
const getState = (taskId: string) => world.cluster.get(taskId).state;
const explain = (taskId: string) => world.call('task.explain', { taskId });
const drain = (withinSeconds?: number, more: object = {}) =>
  world.call('cluster.drain', { agentId: 'a1', withinSeconds, ...more });
const getAgentState = () => world.call('cluster.agents').agents[0]!.state;
const listOnFirst = () => world.running.filter(({ agent }) => agent === world.agents[0]);
const listCommands = () => listOnFirst().map(({ command }) => command);
const constraints = [{ attribute: 'agentId', equals: 'a1' }];

function finish(taskId: string): void {
  world.agents[0]!.finish(world.cluster.attempt(taskId));
  world.run(5_000);
}

test('only a task that ends before the deadline starts, and the drain leaves it its time', () => {
  expect(drain(60).state).toBe('draining');
  const [unlimited, long] = [submit({ constraints }), submit({ constraints, timeoutSeconds: 60 })];
  world.failOver();
  const request = { name: 'short', command: 'true', constraints, timeoutSeconds: 50 };
  expect(world.call('task.plan', request)).toMatchObject({ runsNow: true, agentId: 'a1' });
  const short = submit(request);
  expect(explain(long).summary).toMatch(/a1.host is draining, .* time limit ends within \d+s/);
  // The fake agent enforces no limit, like a real one whose task has started late.
  world.run(60_000);
  expect([unlimited, long, short].map(getState)).toEqual([
    'TASK_QUEUED',
    'TASK_QUEUED',
    'TASK_RUNNING',
  ]);
  finish(short);
  expect(getAgentState()).toBe('drained');
  expect(getState(submit({ constraints, timeoutSeconds: 1 }))).toBe('TASK_QUEUED');
});

test('a gang may span open and draining agents, and an earlier deadline still ends it', () => {
  drain(600);
  const gang = { ranks: 2, perAgent: 1 };
  const [long, short] = [submit({ gang }), submit({ gang, timeoutSeconds: 60 })];
  expect([long, short].map(getState)).toEqual(['TASK_QUEUED', 'TASK_RUNNING']);
  expect(explain(long).summary).toContain('is draining');
  drain(1);
  world.run(3_000);
  expect(world.running).toEqual([]);
});

test.each([
  ['has no deadline any more', () => drain()],
  ['will be marked as gone', () => drain(600, { thenGone: true })],
  [
    'is unreachable',
    () => {
      world.agents[0]!.silent = true;
      world.run(15_000);
    },
  ],
])('nothing starts on a draining agent that %s', (_, act) => {
  submit({ constraints });
  drain(600);
  act();
  expect(getState(submit({ constraints, timeoutSeconds: 1 }))).toBe('TASK_QUEUED');
});

test('resources and quotas bound what starts there', () => {
  drain(600);
  world.call('role.set', { role: 'lab', maximumPerUser: 'cpus=2' });
  const request = { constraints, timeoutSeconds: 60, array: { indices: '1-3' } };
  const capped = submit({ ...request, queue: 'lab' });
  expect(explain(`${capped}_3`).waitingFor).toBe('quota');
  expect(explain(`${submit(request)}_3`).waitingFor).toBe('resources');
  expect(listOnFirst()).toHaveLength(4);
});

test('a per-agent instance outlasts the tasks, through a failover and its own crash', () => {
  world.deploy({ count: 'per-agent' });
  const task = submit({ constraints });
  drain();
  world.run(5_000);
  world.failOver();
  world.run(5_000);
  expect(listCommands()).toEqual(['v1', 'true']);
  world.crash(listOnFirst()[0]!);
  world.run(10_000);
  expect(listCommands()).toEqual(['true', 'v1']);
  finish(task);
  expect(getAgentState()).toBe('drained');
});

test('per-agent instances stop after all other work, and do not wait for each other', () => {
  world.deploy({ count: 2 });
  for (const name of ['logs', 'cache'])
    world.apply({ name, command: name, count: 'per-agent', listen: undefined });
  submit({ constraints });
  const commands = new Map(listOnFirst().map((one) => [one.launch.attemptId, one.command]));
  drain(0);
  world.run(15_000);
  const stopped = world.agents[0]!.killed.map((id) => commands.get(id));
  expect(stopped).toEqual(['true', 'v1', 'logs', 'cache']);
});

test.each([0, 1])(
  'an update with a surge of %i reaches a draining agent after undrain',
  (maxSurge) => {
    const service = { count: 'per-agent', update: { maxSurge } } as const;
    world.deploy(service);
    drain(600);
    world.deploy({ ...service, command: 'v2' });
    expect(listCommands()).toEqual(['v1']);
    world.call('cluster.undrain', { agentId: 'a1' });
    world.run(10_000);
    expect(world.commands).toEqual(['v2', 'v2']);
  },
);
