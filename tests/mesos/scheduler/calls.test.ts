/** Scheduler calls as real frameworks send them, and rejections that no recording covers. */
import { describe, expect, test } from 'vitest';
import { limits } from '#protocol/core/limits.ts';
import { VirtualCluster } from '../virtual-cluster.ts';
import {
  group,
  HttpFramework,
  launch,
  path,
  scalars,
  task,
  withCapabilities,
} from './frameworks.ts';

function startFramework(info: object = {}) {
  const cluster = new VirtualCluster({ agents: 1 });
  const framework = new HttpFramework(cluster, 'web', info);
  return { cluster, framework, offer: framework.offers[0] };
}

test('a loosely typed task runs, and its framework can read each event on arrival', () => {
  const { framework, offer } = startFramework({
    id: { value: '.mc: wéb' },
    hostname: '',
    labels: {},
  });
  const id = 'größe 1';
  const looseTask = task(id, offer, {
    name: '/job:ps/task:0',
    slave_id: offer.agent_id,
    executor: null,
    labels: {},
    command: { value: 'true', shell: 'true', environment: {}, uris: null },
    resources: [
      { name: 'cpus', type: 'SCALAR', scalar: { value: '0.5' }, role: '*' },
      { name: 'ports', type: 'RANGES', ranges: { range: { begin: '31000', end: '31000' } } },
      { name: 'ports', type: 'RANGES', ranges: {} },
      ...scalars({ gpus: 0, mem: 32 }),
    ],
  });
  framework.accept([offer], { type: 'LAUNCH', launch: { task_infos: looseTask } });
  framework.run();
  const ip_addresses = [{ protocol: 'IPv4', ip_address: '127.0.0.1' }];
  const container_status = { network_infos: [{ ip_addresses }] };
  expect(framework.statuses(id)).toMatchObject(
    ['TASK_STARTING', 'TASK_RUNNING', 'TASK_FINISHED'].map((state) => ({
      state,
      container_status,
    })),
  );
  expect(offer.url.address).toEqual({ hostname: 'localhost', ip: '127.0.0.1', port: 5051 });
  expect(framework.stream.text).toMatch(/^[ -~\n]+$/);
  const types = framework.stream
    .events()
    .map(({ type }) => type)
    .join();
  expect(types).not.toMatch(/(SUBSCRIBED|OFFERS)(?!,HEARTBEAT)|UPDATE$/);
  for (const offer_ids of [undefined, [offer.id, offer.id]])
    expect(framework.call('DECLINE', { offer_ids }).status).toBe(202);
});

test('a framework without capabilities reserves, and is offered resources, in the pre-refinement format', () => {
  const { framework, offer } = startFramework({ roles: null, role: 'web', capabilities: null });
  const resources = scalars({ cpus: 1 }, { role: 'web', reservation: { principal: 'anna' } });
  framework.accept([offer], { type: 'RESERVE', reserve: { resources } });
  expect(framework.offers[0].resources).toContainEqual(resources[0]);
});

test('an invalid operation is skipped, and the others are applied', () => {
  const { framework, offer } = startFramework();
  const reserve = (value: string, cpus: number, role = 'web') => ({
    type: 'RESERVE',
    id: { value },
    reserve: { resources: scalars({ cpus }, { reservations: [{ type: 'DYNAMIC', role }] }) },
  });
  const operations = [
    reserve('much', 3),
    reserve('foreign', 1, 'db'),
    reserve('negative', -1),
    reserve('good', 0.5),
    reserve('good', 0.5),
  ];
  framework.accept([offer], { type: 'FLY' }, ...operations, launch(task('a', offer)));
  framework.accept([offer], reserve('late', 0.1));
  const statusLines = framework
    .received('UPDATE_OPERATION_STATUS')
    .map(({ status }) => `${status.state} ${status.message}`);
  expect(statusLines).toEqual(
    [
      /ERROR .* does not contain cpus\(allocated: web\):3$/,
      /ERROR .* role 'db'/,
      /ERROR .* value <= 0/,
      /FINISHED/,
      /ERROR .* already/,
      /ERROR .* no longer valid/,
    ].map((text) => expect.stringMatching(text)),
  );
  expect(framework.lastStatus('a').state).toBe('TASK_RUNNING');
});

test('reservations too large for their znode are rejected, and the leader keeps running', () => {
  const { framework } = startFramework();
  for (const [key, length] of [
    ['a', 2e6],
    ['b', 1e5],
    ['c', 1e5],
  ] as const) {
    const labels = { labels: [{ key, value: 'x'.repeat(length) }] };
    const resources = scalars(
      { disk: 1 },
      { reservations: [{ type: 'DYNAMIC', role: 'web', labels }] },
    );
    framework.accept(framework.offers, { type: 'RESERVE', reserve: { resources } });
  }
  expect(framework.stream.isEnded).toBe(false);
  expect(JSON.stringify(framework.offers).match(/"key":"."/g)).toEqual(['"key":"b"']);
});

describe('refusals', () => {
  const { cluster, framework, offer } = startFramework();
  const pattern = {
    selector: { attribute_name: 'a' },
    predicate: { text_matches: { regex: '(' } },
  };

  test.each([
    ["'FrameworkInfo.role' must not be set", { role: 'a' }],
    ["'FrameworkInfo.roles' must not be set", withCapabilities()],
    ['duplicate items: { a }', { roles: ['a', 'a'] }],
    ["Role 'a/' cannot end with a slash", { roles: ['a/'] }],
    ['failover_timeout (1e+20) is invalid', { failover_timeout: 1e20 }],
    ["Changing framework's principal", { principal: 'eve' }],
    [
      'Offer constraints are not valid',
      {},
      { web: { groups: [{ attribute_constraints: [pattern] }] } },
    ],
    ['Offer constraints are not valid', {}, { web: {} }],
  ])(
    'an invalid subscription does not affect the existing one: %s',
    (text, info, role_constraints?) => {
      const { stream } = new HttpFramework(cluster, 'web', info, { role_constraints });
      expect(stream.events()).toEqual([
        { type: 'ERROR', error: { message: expect.stringContaining(text) } },
      ]);
      expect([stream.isEnded, framework.stream.isEnded]).toEqual([true, false]);
    },
  );

  const bad = (more: object = {}) => task('bad', offer, more);
  test.each([
    ["Resource 'cpus:-1' is invalid", launch(bad({ resources: scalars({ cpus: -1 }) }))],
    ['must be an unsigned integer', launch(bad({ resources: scalars({ gpus: 0.5 }) }))],
    [
      "allocated to 'db'",
      launch(bad({ resources: scalars({ cpus: 1 }, { allocation_info: { role: 'db' } }) })),
    ],
    ["Expecting 'tcp' to be set", launch(bad({ health_check: { type: 'TCP' } }))],
    ['The cpu limit must be greater', launch(bad({ limits: { cpus: { value: 0.1 } } }))],
    ['The `id` field cannot be set', { ...launch(bad()), id: { value: 'x' } }],
    ['Task has duplicate ID: bad', group([bad(), bad()])],
    ["Executor 'pod' uses no disk", group([bad()], { resources: scalars({ cpus: 1, mem: 32 }) })],
  ])('a task: %s', (text, operation) => {
    framework.accept(framework.offers, operation);
    expect(framework.lastStatus('bad')).toMatchObject({
      state: 'TASK_ERROR',
      message: expect.stringContaining(text),
    });
  });
});

test.each([
  [[], 'TASK_LOST', 'TASK_LOST'],
  [['PARTITION_AWARE'], 'TASK_DROPPED', 'TASK_GONE_BY_OPERATOR'],
])('with capabilities %j, lost tasks are reported as %s and %s', (more, dropped, gone) => {
  const { cluster, framework, offer } = startFramework(withCapabilities('MULTI_ROLE', ...more));
  for (const id of ['a', 'b']) framework.accept([offer], launch(task(id, offer)));
  cluster.request({ path: '/api/v1', body: { type: 'MARK_AGENT_GONE', mark_agent_gone: offer } });
  framework.run();
  expect([framework.lastStatus('b').state, framework.lastStatus('a').state]).toEqual([
    dropped,
    gone,
  ]);
});

test('an unacknowledged update is resent after 10 s, then after 20 s', () => {
  const { cluster, framework, offer } = startFramework();
  framework.call('ACCEPT', { offer_ids: offer.id, operations: launch(task('a', offer)) });
  cluster.run(45_000);
  const updates = framework.stream.records.filter(({ event }) => event.update);
  expect(updates.map(({ afterMs }) => Math.round(afterMs / 10_000))).toEqual([0, 1, 3]);
});

test('acknowledgements are written in batches, and no call overtakes them', () => {
  const { cluster, framework, offer } = startFramework();
  const small = { resources: scalars({ cpus: 0.01, mem: 8 }), command: { value: 'true' } };
  const tasks = Array.from({ length: 40 }, (_, index) => task(`t${index}`, offer, small));
  framework.call('ACCEPT', { offer_ids: offer.id, operations: launch(...tasks) });
  cluster.run(2_000);
  const statuses = () => framework.stream.events('UPDATE').map(({ update }) => update.status);
  const zxid = () =>
    Number(cluster.requestNats('mz.znode.create', { path: '/mark', sequential: true }).zxid);
  const before = zxid();
  for (let index = 0; index <= 80; index++) {
    cluster.until(() => statuses().length > index);
    framework.call('ACKNOWLEDGE', statuses()[index]);
  }
  framework.call('RECONCILE', { tasks: statuses()[80] });
  cluster.run(1_000);
  expect(statuses().find(({ uuid }) => !uuid)).toMatchObject({ state: 'TASK_LOST' });
  expect(zxid() - before).toBeLessThan(20);
});

test('calls over the rate limit are delayed, not dropped', () => {
  const { cluster, framework, offer } = startFramework();
  const operations = Array(limits.callsPerSecond / 5).fill({});
  const startMs = cluster.world.nowMs;
  for (let count = 0; count < 12; count++)
    expect(framework.call('ACCEPT', { operations }).status).toBe(202);
  expect(cluster.world.nowMs - startMs).toBeGreaterThan(900);
  framework.accept([offer], launch(task('a', offer)));
  expect(framework.lastStatus('a').state).toBe('TASK_RUNNING');
});

test('of two concurrent subscriptions with one ID, one gets a failover error', () => {
  const { cluster, framework } = startFramework();
  const body = framework.buildCall('SUBSCRIBE', { framework_info: framework.info });
  const streams = [cluster.send({ path, body }), cluster.send({ path, body })];
  cluster.run(1_000);
  expect(streams.map((stream) => stream.events().at(-1).type).sort()).toEqual([
    'ERROR',
    'HEARTBEAT',
  ]);
});

test.each([0, 1, 2, 4, 8])(
  'a framework that disconnects %d ms after SUBSCRIBE keeps no offer',
  (afterMs) => {
    const { cluster, framework } = startFramework();
    const stream = cluster.send({
      path,
      body: framework.buildCall('SUBSCRIBE', { framework_info: framework.info }),
    });
    cluster.run(afterMs);
    stream.disconnect();
    framework.stream.disconnect();
    cluster.run(500);
    expect(new HttpFramework(cluster, 'other').offers).toHaveLength(1);
  },
);

test('SHUTDOWN kills only the command task whose updates name that executor', () => {
  const { framework, offer } = startFramework();
  framework.accept([offer], launch(task('a', offer), task('b', offer)), group([task('c', offer)]));
  const { agent_id, executor_id } = framework.lastStatus('a');
  framework.call('SHUTDOWN', { agent_id, executor_id });
  framework.call('SHUTDOWN', { agent_id: { value: 'other' }, executor_id: { value: 'b' } });
  framework.call('SHUTDOWN', { agent_id, executor_id: { value: 'c' } });
  framework.run();
  const states = ['a', 'b', 'c'].map((id) => framework.lastStatus(id).state);
  expect(states).toEqual(['TASK_KILLED', 'TASK_RUNNING', 'TASK_RUNNING']);
});

test('the maximum duration means no limit', () => {
  const { framework, offer } = startFramework();
  const maxDuration = { nanoseconds: '9223372036854775807' };
  const unlimited = {
    max_completion_time: maxDuration,
    kill_policy: { grace_period: maxDuration },
  };
  framework.accept(
    [offer],
    group([task('a', offer, unlimited)], { shutdown_grace_period: maxDuration }),
  );
  expect(framework.lastStatus('a').state).toBe('TASK_RUNNING');
});

test('reconciliation repeats the health that a custom executor reported', () => {
  const { cluster, framework, offer } = startFramework();
  const executor_id = { value: 'own' };
  const executor = { executor_id, command: { value: 'sleep 1000' } };
  framework.accept([offer], launch(task('a', offer, { command: undefined, executor })));
  const status = {
    task_id: { value: 'a' },
    state: 'TASK_RUNNING',
    healthy: true,
    source: 'SOURCE_EXECUTOR',
    uuid: 'zZsSDnA3Ts6XyWQ9YfG3Hw==',
  };
  for (const call of [
    framework.buildCall('SUBSCRIBE', {}),
    framework.buildCall('UPDATE', { status }),
  ]) {
    cluster.request(
      { path: '/api/v1/executor', body: { ...call, executor_id } },
      cluster.agents[0],
    );
    framework.run();
  }
  framework.call('RECONCILE', {});
  framework.run();
  expect(framework.lastStatus('a')).toMatchObject({
    reason: 'REASON_RECONCILIATION',
    healthy: true,
  });
});
