/** Runs the agent on fake ports. The test plays the executor on the HTTP API. */
import { hash } from 'node:crypto';
import { expect, test } from 'vitest';
import type { Http, HttpReply } from '#actors/ports/actor.ts';
import type { Inspection, WatchableActor } from '#actors/ports/inspection.ts';
import { encode } from '#protocol/core/codec.ts';
import type { AttemptId } from '#protocol/core/ids.ts';
import {
  EXECUTOR_PATH,
  type ExecutorEvent,
  executorInfo,
} from '#protocol/frameworks/executor-api.ts';
import { AgentWorld, launchMessage } from '../../testing/world.ts';

const caller = { framework_id: { value: 'fw' }, executor_id: { value: 'e' } };
const program = {
  executor_info: executorInfo.parse({ ...caller, command: { value: './executor' } }),
  framework_info: { user: '', name: 'fw', failover_timeout: 0 },
};
const membership = { executor: 'e.1' as AttemptId, executorId: 'e', isCustom: true };
const buildStatus = (value: string, state: string, uuid = `${value} ${state}`) => ({
  task_id: { value },
  state,
  source: 'SOURCE_EXECUTOR',
  uuid: hash('md5', uuid, 'base64'),
});

function started(hasHttp = true) {
  const world = new AgentWorld(hasHttp ? { http: { host: '0.0.0.0', port: 5051 } } : {});
  let httpHandler: Parameters<Http['listen']>[1];
  let cut: () => void;
  const listen: Http['listen'] = (_, handler) => {
    httpHandler = handler;
    return { close: () => undefined };
  };
  const inspected = new Set<WatchableActor>();
  const register = (actor: WatchableActor) => {
    inspected.add(actor);
    return { unregister: () => void inspected.delete(actor) };
  };
  const inspection = { active: false, register } as Partial<Inspection> as Inspection;
  world.morePorts = { http: { listen }, inspection };
  world.lead('m1', 10);
  world.restart();
  const events: ExecutorEvent[] = [];
  const launch = (id: string, group?: string[]) => {
    const order = launchMessage(id, { info: { command: undefined, data: 'eA==' } });
    world.sendFromMaster({ ...order, membership: { ...membership, group: group as AttemptId[] } });
    world.run(20);
  };
  // Launch messages may be reordered.
  launch('a.1');
  world.sendFromMaster({ ...launchMessage('e.1'), program });
  world.run(20);
  const env = world.processes.launches[0]?.env ?? {};
  /** Returns the HTTP status. */
  const call = (body: object, token = env.MESOS_EXECUTOR_AUTHENTICATION_TOKEN) => {
    let answered = 200;
    const reply: HttpReply = ({ status }) => {
      answered = status;
    };
    reply.stream = (_, { gone }) => {
      cut = gone;
      const write = (bytes: Uint8Array) => events.push(JSON.parse(String(bytes).split('\n')[1]!));
      return { waitingBytes: 0, write, end: () => undefined, abort: () => undefined };
    };
    const headers = new Map(
      Object.entries({ 'content-type': 'application/json', authorization: `Bearer ${token}` }),
    );
    const head = { method: 'POST', path: EXECUTOR_PATH, query: new Map(), headers };
    httpHandler({ ...head, body: encode({ ...caller, ...body }, 'json') }, reply);
    world.run(20);
    return answered;
  };
  return {
    world,
    env,
    events,
    launch,
    call,
    cut: () => cut(),
    countDeliveries: () => [...inspected].filter(({ kind }) => kind === 'delivery').length,
    subscribe: (subscribe = {}) => call({ type: 'SUBSCRIBE', subscribe }),
    update: (...reported: Parameters<typeof buildStatus>) =>
      call({ type: 'UPDATE', update: { status: buildStatus(...reported) } }),
    received: () => events.splice(0).map(({ type }) => type),
    last: (id: string) => world.updates(id).at(-1),
  };
}

test('an executor receives its tasks after it subscribes, and alone reports their statuses', () => {
  const { world, env, events, subscribe, update, received } = started();
  expect(env).toMatchObject({ MESOS_FRAMEWORK_ID: 'fw', MESOS_AGENT_ENDPOINT: '127.0.0.1:5051' });
  subscribe();
  expect(events[1]).toMatchObject({ launch: { task: { data: 'eA==' } } });
  expect(world.states('a.1')).toEqual([]);
  update('a.1', 'TASK_RUNNING');
  update('a.1', 'TASK_RUNNING');
  world.kill('a.1', 0);
  world.run(3_000);
  expect(received()).toEqual(['SUBSCRIBED', 'LAUNCH', 'ACKNOWLEDGED', 'ACKNOWLEDGED', 'KILL']);
  update('a.1', 'TASK_FINISHED');
  update('a.1', 'TASK_FAILED');
  expect(world.states('a.1')).toEqual(['TASK_RUNNING', 'TASK_FINISHED']);
});

test('a group arrives in one event, and its tasks end as the executor reports', () => {
  const { launch, subscribe, received, update } = started();
  subscribe();
  for (const id of ['b.1', 'c.1']) launch(id, ['b.1', 'c.1']);
  update('b.1', 'TASK_FAILED');
  expect(received()).toEqual(['SUBSCRIBED', 'LAUNCH', 'LAUNCH_GROUP', 'ACKNOWLEDGED']);
});

test('a task that is killed before the executor subscribes is never delivered', () => {
  const { world, subscribe, received, last } = started();
  world.kill('a.1', 0);
  subscribe();
  expect([received(), last('a.1')?.reason]).toEqual([
    ['SUBSCRIBED'],
    'REASON_TASK_KILLED_DURING_LAUNCH',
  ]);
});

test('the inspector forgets the delivery of a task that ends before it is sent', () => {
  const { world, subscribe, cut, countDeliveries } = started();
  subscribe();
  const order = launchMessage('b.1', { info: { command: undefined } });
  world.sendFromMaster({ ...order, membership });
  for (let ms = 0; ms < 20 && countDeliveries() === 0; ms += 1) world.run(1);
  cut();
  world.run(20);
  expect(countDeliveries()).toBe(1);
  world.kill('b.1', 0);
  world.run(20);
  expect(countDeliveries()).toBe(0);
});

test('calls are rejected if unauthenticated, before SUBSCRIBE, malformed, or when too many updates are pending', () => {
  const { call, update, subscribe, world } = started();
  expect(call({ type: 'SUBSCRIBE', subscribe: {} }, 'guessed')).toBe(401);
  expect(call({ type: 'SUBSCRIBE', subscribe: {}, executor_id: { value: 'other' } })).toBe(400);
  expect(update('a.1', 'TASK_RUNNING')).toBe(403);
  subscribe();
  expect(update('a.1', 'TASK_STAGING')).toBe(400);
  world.acknowledges = false;
  for (let count = 0; count < 100; count++) update('a.1', 'TASK_RUNNING', String(count));
  expect([update('a.1', 'TASK_RUNNING'), update('a.1', 'TASK_FINISHED')]).toEqual([503, 202]);
});

test.each([
  ['REASON_EXECUTOR_REGISTRATION_TIMEOUT', false],
  ['REASON_EXECUTOR_REREGISTRATION_TIMEOUT', true],
])('an executor that does not subscribe is killed: %s', (reason, wasThere) => {
  const { world, subscribe, cut, last } = started();
  if (wasThere && subscribe()) cut();
  for (let seconds = 0; seconds < 62; seconds++) {
    world.sendFromMaster({ type: 'ping' });
    world.run(1_000);
  }
  expect(last('a.1')).toMatchObject({ state: 'TASK_FAILED', reason });
  expect(world.processes.all.get('e.1')!.signals).toEqual(['SIGKILL']);
});

test("an executor's crash fails its tasks, and a task that arrives later is lost", () => {
  const { world, subscribe, launch, last } = started();
  subscribe();
  world.processes.end('e.1', { kind: 'exited', exitCode: 1 });
  world.run(20);
  launch('b.1');
  expect(last('a.1')).toMatchObject({ state: 'TASK_FAILED', reason: 'REASON_EXECUTOR_TERMINATED' });
  expect(last('b.1')).toMatchObject({ state: 'TASK_LOST', reason: 'REASON_EXECUTOR_TERMINATED' });
});

test('an executor receives SHUTDOWN and is killed after the grace period, and its tasks are lost', () => {
  const { world, subscribe, received, last } = started();
  subscribe();
  world.kill('e.1', 2_000);
  world.run(1_900);
  expect([received().at(-1), world.processes.all.get('e.1')!.signals]).toEqual(['SHUTDOWN', []]);
  world.run(200);
  expect(last('a.1')?.state).toBe('TASK_LOST');
});

test('an executor may use the peak memory allocation of itself and its tasks, and no more', () => {
  const { world, subscribe, last, launch, update } = started();
  subscribe();
  launch('b.1');
  update('b.1', 'TASK_FINISHED');
  // The second start reads a compacted journal.
  world.restart();
  world.restart();
  for (const [memMiB, reason] of [[192], [193, 'REASON_CONTAINER_LIMITATION_MEMORY']] as const) {
    world.processes.usages.set('e.1', { cpuSeconds: 0, memBytes: memMiB * 2 ** 20, processes: 1 });
    world.run(1_500);
    expect(last('a.1')?.reason).toBe(reason);
  }
});

test('after an agent restart an executor resends its updates and receives pending kills', () => {
  const { world, subscribe, launch, received, last } = started();
  subscribe();
  for (const id of ['b.1', 'c.1']) launch(id);
  world.restart();
  world.kill('b.1', 0);
  received();
  subscribe({
    unacknowledged_tasks: [{ name: 'b', task_id: { value: 'b.1' }, agent_id: { value: 'a' } }],
    unacknowledged_updates: [{ status: buildStatus('a.1', 'TASK_FINISHED') }],
  });
  expect(received()).toEqual(['SUBSCRIBED', 'KILL', 'ACKNOWLEDGED']);
  expect(['a.1', 'b.1', 'c.1'].map((id) => last(id)?.state)).toEqual([
    'TASK_FINISHED',
    undefined,
    'TASK_LOST',
  ]);
});

test.each([0, 1, 2, 3, 4])(
  'a task is delivered once, or lost, when the agent is killed at write %i',
  (write) => {
    const { world, subscribe, received, events } = started();
    world.storage.crashAt = world.storage.done + 1 + write;
    subscribe();
    world.restart();
    subscribe({
      unacknowledged_tasks: events.flatMap((one) =>
        one.type === 'LAUNCH' ? [one.launch.task] : [],
      ),
    });
    const outcomes = [...received().filter((type) => type === 'LAUNCH'), ...world.states('a.1')];
    expect([['LAUNCH'], ['TASK_LOST']]).toContainEqual(outcomes);
    expect(world.processes.launches).toHaveLength(1);
  },
);

test('an agent without HTTP rejects a custom executor', () => {
  expect(started(false).last('a.1')?.message).toContain('--http off');
});
