/**
 * Operator views beyond the recordings: submitted tasks, state after faults, and responses that are
 * built incrementally.
 */

import { expect, test } from 'vitest';
import { Snapshot } from '#actors/master/api/http/views/snapshot.ts';
import { localCaller } from '#actors/master/testing/local-caller.ts';
import { limits } from '#protocol/core/limits.ts';
import { decodeMessage, PROTOBUF_TYPE } from '#protocol/mesos/codec/codec.ts';
import { fromJson } from '#protocol/mesos/codec/json-reader.ts';
import { writeJson } from '#protocol/mesos/codec/json-writer.ts';
import type { Json } from '../http-response.ts';
import {
  failOver,
  group,
  HttpFramework,
  launch,
  scalars,
  submit,
  task,
  withCapabilities,
} from '../scheduler/frameworks.ts';
import { path, reserved, startOperatorCluster } from './calls.ts';

test('the next leader shows the same tasks and statuses, and never their environment', () => {
  const { cluster, get, call, agent_id } = startOperatorCluster();
  const stream = call('SUBSCRIBE');
  submit(cluster, 0.5, { env: { A: 'hush' }, command: 'echo hush; sleep 1000' });
  const web = new HttpFramework(cluster, 'web');
  const command = {
    value: 'sleep 1000',
    environment: { variables: [{ name: 'A', value: 'hush' }] },
  };
  const health_check = { type: 'COMMAND', command, delay_seconds: 900 };
  web.accept(web.offers, group([task('a', { agent_id }, { command, health_check })]));
  const before = get('/tasks?order=asc');
  expect(before.tasks).toMatchObject([
    { framework_id: 'tasks', name: 'job', role: '*', state: 'TASK_RUNNING' },
    { executor_id: 'pod', statuses: [{ state: 'TASK_STARTING' }, { state: 'TASK_RUNNING' }] },
  ]);
  expect(before.tasks[0].statuses.at(-1).container_status.network_infos).toHaveLength(1);
  failOver(cluster, web);
  expect(get('/tasks?order=asc')).toEqual(before);
  // A simulated host cannot run a custom executor.
  cluster.agents[0]!.process.pause();
  const executor = { executor_id: { value: 'own' }, command };
  web.accept(web.offers, launch(task('b', { agent_id }, { command: undefined, executor })));
  expect(get('/frameworks?framework_id=web').frameworks).toMatchObject([
    { executors: [{ executor_id: 'pod' }, { executor_id: 'own' }] },
  ]);
  const output = JSON.stringify([get('/state'), call('GET_STATE').text, stream.text]);
  expect(output).not.toMatch(/hush|sealed/);
});

test('an unreachable agent is removed from the state with its tasks, and is added again when it returns', () => {
  const { cluster, get, call, agent_id } = startOperatorCluster();
  const web = new HttpFramework(cluster, 'web', withCapabilities('MULTI_ROLE', 'PARTITION_AWARE'));
  web.accept(
    web.offers,
    launch(task('a', { agent_id }), task('b', { agent_id }, { resources: [] })),
  );
  const stream = call('SUBSCRIBE');
  cluster.agents[0]!.process.pause();
  web.run(11_000);
  expect(get('/state')).toMatchObject({
    slaves: [],
    unreachable_slaves: 1,
    frameworks: [{ tasks: [], unreachable_tasks: [{ id: 'a' }] }, { id: 'tasks' }],
  });
  expect(get('/metrics/snapshot')).toMatchObject({
    'master/tasks_unreachable': 1,
    'master/task_error/source_master/reason_task_invalid': 1,
    'master/frameworks/web/web/calls/accept': 1,
    'master/cpus_total': 0,
    'master/operator_event_stream_subscribers': 1,
  });
  cluster.agents[0]!.process.resume();
  web.run(3_000);
  web.stream.disconnect();
  cluster.run(500);
  const events = stream.events().filter(({ type }) => type !== 'HEARTBEAT');
  expect(events.map(({ type, task_updated }) => task_updated?.state ?? type).join(' ')).toBe(
    'SUBSCRIBED TASK_UNREACHABLE AGENT_REMOVED AGENT_ADDED TASK_RUNNING FRAMEWORK_UPDATED',
  );
});

test('a standby master reports its own metrics', () => {
  const { cluster, get } = startOperatorCluster();
  const other = cluster.masters.find((master) => master !== cluster.leader);
  const metrics = cluster.request({ path: '/metrics/snapshot?timeout=100ms' }, other).json;
  expect(metrics).toMatchObject({ 'master/elected': 0, 'master/slaves_active': 0 });
  expect(get('/metrics/snapshot')).toMatchObject({
    'master/elected': 1,
    'master/slaves_active': 1,
  });
});

test('large responses are the same in JSON and protobuf', () => {
  const { cluster, call, agent_id } = startOperatorCluster();
  const web = new HttpFramework(cluster, 'web');
  const labels = { labels: [{ key: 'ü', value: 'x'.repeat(40_000) }] };
  const more = { labels, limits: { cpus: { value: 'Infinity' } } };
  const tasks = ['a', 'b'].map((id) => task(id, { agent_id }, more));
  const reserve = {
    type: 'RESERVE',
    id: { value: 'r' },
    reserve: { resources: reserved({ disk: 1 }) },
  };
  web.accept(web.offers, reserve, launch(...tasks), group([task('c', { agent_id }, { labels })]));
  const headers = { 'Content-Type': 'application/json', Accept: PROTOBUF_TYPE };
  for (const type of ['GET_STATE', 'GET_ROLES', 'GET_OPERATIONS']) {
    const { bytes } = cluster.request({ path, headers, body: { type } });
    const text = writeJson(
      'master.Response',
      decodeMessage('master.Response', bytes, PROTOBUF_TYPE),
    );
    expect(text).toBe(writeJson('master.Response', fromJson('master.Response', call(type).json)));
    expect(text).toContain(type === 'GET_STATE' ? '"Infinity"' : '"web"');
  }
});

test('under high task churn, no subscriber misses an event or gets one twice', () => {
  const { cluster, get, agent_id } = startOperatorCluster({
    masters: 1,
    master: { executor: 'noop' },
  });
  const web = new HttpFramework(cluster, 'web');
  const resources = scalars({ cpus: 0.01, mem: 1 });
  const ids = Array.from({ length: limits.completedTasks + 200 }, (_, index) => `t${index}`);
  const launchFrom = (first: number) =>
    launch(...ids.slice(first, first + 100).map((id) => task(id, { agent_id }, { resources })));
  for (let first = 0; first < ids.length - 100; first += 100)
    web.accept(web.offers, launchFrom(first));
  const subscribe = () => cluster.send({ path, body: { type: 'SUBSCRIBE' } });
  const streams = [subscribe()];
  web.call('ACCEPT', {
    offer_ids: web.offers.map(({ id }) => id),
    operations: [launchFrom(ids.length - 100)],
  });
  for (let count = 0; count < 4; count++) {
    streams.push(subscribe());
    cluster.run(2);
  }
  const listBatches = (query: string) =>
    get(`/tasks?${query}`).tasks.map(({ id }: Json) => Math.floor(id.slice(1) / 100));
  expect(listBatches('limit=-1&order=asc')).toEqual(
    ids.slice(100).map((_, at) => 1 + Math.floor(at / 100)),
  );
  web.run();
  expect(listBatches('limit=-1')).toHaveLength(limits.completedTasks);
  for (const stream of streams) {
    const seen = [
      ...stream
        .events()[0]
        .subscribed.get_state.get_tasks.tasks.flatMap(({ statuses = [] }) => statuses),
      ...stream.events('TASK_UPDATED').map(({ task_updated }) => task_updated.status),
    ];
    const delivered = ids.slice(-100).flatMap((id) => web.statuses(id));
    expect(seen.map(({ uuid }) => uuid).sort()).toEqual(delivered.map(({ uuid }) => uuid).sort());
  }
});

test('a snapshot shows tasks as they were at its first step', () => {
  const { cluster, agent_id } = startOperatorCluster();
  const web = new HttpFramework(cluster, 'web');
  web.accept(web.offers, launch(task('a', { agent_id }, { command: { value: 'sleep 2' } })));
  const steps = Snapshot.take(
    (cluster.leader.process.actor as Json).leadership.kernel,
    localCaller,
  );
  let step = steps.next();
  web.run(3_000);
  while (!step.done) step = steps.next();
  expect(web.lastStatus('a').state).toBe('TASK_FINISHED');
  expect(step.value.frameworks[0]!.allTasks().map(({ state }) => state)).toEqual(['TASK_RUNNING']);
});

test('the oldest subscriber is evicted when the limit is exceeded', () => {
  const { cluster, call, get } = startOperatorCluster({ masters: 1 });
  const oldest = call('SUBSCRIBE');
  const subscribe = () => cluster.send({ path, body: { type: 'SUBSCRIBE' } });
  const others = Array.from({ length: limits.operatorStreams }, subscribe);
  cluster.run(1_000);
  expect([oldest.isEnded, others.some(({ isEnded }) => isEnded)]).toEqual([true, false]);
  for (const stream of others) stream.disconnect();
  cluster.run(1_000);
  expect(get('/metrics/snapshot')['master/operator_event_stream_subscribers']).toBe(0);
});
