import { expect, test } from 'vitest';
import { CallCluster } from './testing/call-cluster.ts';

const cluster = new CallCluster();
for (const name of ['ada', 'bob', 'eve']) cluster.ask('user.add', { name });
const worker = cluster.addWorker({
  functions: [{ name: 'echo', callers: ['ada', 'bob'], throttle: { atOnce: 1 } }, { name: 'own' }],
});
const ask = (user: string, name: string, request: object) =>
  cluster.ask(`as.${user}.${name}`, request) as Record<string, never>;

test('only its callers see and call a function, and a plain name is their own', () => {
  const refusal = (user: string, name: string) =>
    ask(user, 'task.submit', { function: name }).error;
  expect(refusal('ada', 'echo')).toMatchObject({
    message: expect.stringMatching(/did you mean "echo@local"/),
  });
  expect(refusal('ada', 'own@local')).toMatchObject({ code: 'NO_FUNCTION' });
  expect(refusal('eve', 'echo@local')).toMatchObject({ code: 'NO_FUNCTION' });
  expect(JSON.stringify(refusal('eve', 'ech'))).not.toContain('echo');
  expect(ask('eve', 'task.functions', {}).functions).toEqual([]);
  expect(ask('ada', 'task.functions', {}).functions).toMatchObject([{ name: 'echo' }]);
  expect(JSON.stringify(ask('ada', 'task.functions', {}))).not.toContain('bob');
});

test('its callers share its throttle, cannot overtake each other, and read only their own', () => {
  worker.run = () => undefined;
  const request = { function: 'echo@local', input: 'secret' };
  const [first, second] = ['ada', 'bob'].map((user) => ask(user, 'task.submit', request).taskId!);
  cluster.run(500);
  expect(worker.started).toMatchObject([{ caller: 'ada', function: 'echo' }]);
  expect(ask('bob', 'task.submit', { ...request, priority: 1 }).error).toMatchObject({
    code: 'NOT_ALLOWED',
  });
  const error = { name: 'secret', message: 'secret' };
  const printed = { tail: 'secret', bytes: 6 };
  worker.finish(first!, { outcome: 'failed', error, progress: '"secret"', stdout: printed });
  cluster.run(100);
  worker.finish(second!, { result: '"secret"' });
  cluster.run(100);
  const reads = (user: string) => [
    ask(user, 'task.wait', { taskIds: [first, second] }),
    ask(user, 'task.list', {}),
    ask(user, 'task.search', {}),
    ask(user, 'task.ends', { after: 'oldest' }),
    ...[first, second].flatMap((taskId) =>
      ['get', 'explain', 'output'].map((name) => ask(user, `task.${name}`, { taskId })),
    ),
  ];
  expect(JSON.stringify(reads('eve'))).not.toContain('secret');
  expect(JSON.stringify(reads('ada'))).toContain('secret');
});
