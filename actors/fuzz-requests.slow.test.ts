/**
 * Fuzzes requests with one unusual value each, from the API to the process, and through a restart
 * of master and agent.
 */

import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { encode } from '#protocol/core/codec.ts';
import { scaleRuns } from '#tests/long-form.ts';
import { EndToEndCluster } from './testing/end-to-end-cluster.ts';

type Step = readonly [api: string, request: unknown];

const scalar = (name: string, value: number) => ({ name, type: 'SCALAR', scalar: { value } });
const reserved = { ...scalar('disk', 64), reservations: [{ type: 'DYNAMIC', role: 'db' }] };
const volume = {
  ...reserved,
  disk: { persistence: { id: 'v' }, volume: { container_path: 'data', mode: 'RW' } },
};
const ports = { name: 'ports', type: 'RANGES', ranges: { range: [{ begin: 31000, end: 31001 }] } };
const times = { delay_seconds: 0, interval_seconds: 1, timeout_seconds: 1 };
const caller = { framework_id: { value: 'fw' }, executor_id: { value: 'e' } };
const task = (value: string, more: object = {}) => ({
  name: value,
  task_id: { value },
  agent_id: { value: 'AGENT' },
  resources: [scalar('cpus', 1), scalar('mem', 32)],
  command: { value: 'true' },
  ...more,
});
const withVolume = (executor: object, tasks: readonly object[]) => [
  { type: 'RESERVE', reserve: { resources: [reserved] } },
  { type: 'CREATE', create: { volumes: [volume] } },
  {
    type: 'LAUNCH_GROUP',
    launch_group: {
      executor: { ...caller, resources: [volume], ...executor },
      task_group: { tasks },
    },
  },
];
const status = {
  task_id: { value: 'a' },
  state: 'TASK_RUNNING',
  healthy: true,
  source: 'SOURCE_EXECUTOR',
  uuid: btoa('x'.repeat(16)),
  message: 'm',
  data: 'eA==',
  reason: 'REASON_TASK_INVALID',
  labels: { labels: [{ key: 'k', value: 'v' }] },
};
const shared = { type: 'SANDBOX_PATH', sandbox_path: { type: 'PARENT', path: 'data' } };

const scenarios: Record<string, readonly Step[]> = {
  'a task request': [
    ['volume.create', { name: 'v', sizeMiB: 10 }],
    [
      'task.submit',
      {
        name: 't',
        command: 'true',
        image: 'debian',
        volumes: [{ name: 'v', path: 'data' }],
        resources: { cpus: 1, mem: 32, disk: 10, ports: 1 },
        limits: { cpus: 2, mem: 64, processes: 10 },
        uris: [{ value: 'http://host/a.tgz', outputFile: 'b.tgz', cache: true }, '/file'],
        container: {
          network: 'bridge',
          entrypoint: 'sh',
          publish: [{ port: 80 }],
          mounts: [{ source: '/a', target: '/b' }],
          parameters: [{ key: 'env', value: 'A=b' }],
        },
        healthCheck: { http: { port: 'PORT0', path: '/' }, delaySeconds: 0, timeoutSeconds: 1 },
        readinessCheck: { argv: ['true'], delaySeconds: 0, intervalSeconds: 1 },
      },
    ],
    ['task.exec', { taskId: 'TASK', argv: ['id'], env: { A: 'b' }, stdin: 'x', timeoutSeconds: 1 }],
    [
      'task.exec',
      { taskId: 'TASK', command: 'sh', stream: true, terminal: { rows: 1, columns: 1 } },
    ],
    ['task.stats', { taskId: 'TASK', limit: 1 }],
    ['volume.remove', { name: 'v' }],
  ],
  'a group': [
    [
      'accept',
      withVolume({ type: 'DEFAULT' }, [
        task('a', {
          resources: [ports],
          limits: { cpus: { value: 2 }, mem: { value: 64 } },
          container: {
            docker: {
              image: 'debian',
              network: 'BRIDGE',
              port_mappings: [{ host_port: 31000, container_port: 80 }],
            },
            volumes: [{ container_path: 'in', source: shared }],
          },
          health_check: { type: 'HTTP', http: { port: 80, path: '/' }, ...times },
        }),
        task('b', {
          check: { type: 'COMMAND', command: { command: { value: 'true' } }, ...times },
          kill_policy: { grace_period: { nanoseconds: 1e9 } },
        }),
      ]),
    ],
  ],
  'a custom executor': [
    [
      'accept',
      withVolume(
        { type: 'CUSTOM', command: { value: './run', uris: [{ value: '/run' }] }, data: 'eA==' },
        [task('a'), task('b')],
      ),
    ],
    ['executor', { type: 'SUBSCRIBE', ...caller, subscribe: {} }],
    ['executor', { type: 'UPDATE', ...caller, update: { status } }],
    ['executor', { type: 'MESSAGE', ...caller, message: { data: 'eA==' } }],
    [
      'executor',
      { type: 'SUBSCRIBE', ...caller, subscribe: { unacknowledged_updates: [{ status }] } },
    ],
  ],
};

const NUMBERS = [0, -1, 1e-9, 0.0004, 1.5, 65_535, 2 ** 31, 1e18, 1e308, 'Infinity'];
const TEXTS = ['', '.', '/', 'a', 'e', '__proto__', 'constructor', 'a b\n', '%', '😀'.repeat(99)];
const LONG_TEXTS = ['a'.repeat(200), 'A'.repeat(100_000), '\u0001'.repeat(60_000)];

/** Yields every variant with one value replaced, at any depth. */
function generateVariants(value: unknown): unknown[] {
  if (typeof value === 'number') return NUMBERS;
  if (typeof value === 'string') return [...TEXTS, ...LONG_TEXTS];
  if (Array.isArray(value))
    return [
      ...[[], [...value, ...value], value.toReversed()],
      ...value.flatMap((item, at) => generateVariants(item).map((odd) => value.with(at, odd))),
    ];
  if (typeof value !== 'object') return [!value];
  return Object.entries(value!).flatMap(([name, field]) =>
    [undefined, null, ...generateVariants(field)].map((odd) => ({ ...value, [name]: odd })),
  );
}

/** Returns the number of processes that were started. */
function play(steps: readonly Step[]): number {
  const harness = new EndToEndCluster();
  const { cluster, processes, framework } = harness;
  if (steps[0]![0] !== 'accept') framework.scheduler.teardown();
  harness.run(100);
  for (const [api, written] of steps) {
    const request = JSON.parse(
      JSON.stringify(written)
        .replaceAll('"AGENT"', `"${harness.agent.agentId}"`)
        .replaceAll('"TASK"', `"${cluster.events[0]?.taskId}"`),
    );
    if (api === 'accept') harness.accept(request);
    else if (api === 'executor') harness.callAgent(request);
    else cluster.send(api, encode(request, 'msgpack'));
    harness.run(300);
  }
  harness.restartAgent();
  harness.failOver();
  harness.run(2000);
  for (const sandbox of processes.running())
    processes.end(sandbox, { kind: 'exited', exitCode: 0 });
  harness.run(2000);
  expect(harness.agent.state()).toBe('registered');
  expect(cluster.ask('task.stats', {}).tasks).toEqual([]);
  return processes.launches.length;
}

test.each(Object.entries(scenarios))('nothing crashes or leaks: %s', async (_, steps) => {
  expect(play(steps)).toBeGreaterThan(0);
  const variants = steps.flatMap(([api, request], at) =>
    generateVariants(request).map((odd) => steps.with(at, [api, odd])),
  );
  await fc.assert(
    fc.property(fc.noBias(fc.constantFrom(...variants)), (variant) => void play(variant)),
    { numRuns: scaleRuns(30) },
  );
});
