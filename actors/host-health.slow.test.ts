/**
 * Failed GPUs and health checks (docs/design/scheduling.md#health-readings), with a real master and
 * a real agent on a fake host.
 */

import { expect, test } from 'vitest';
import type { AgentEntry } from '#protocol/cluster/agent-api.ts';
import { NOTHING } from '#protocol/resources/resources.ts';
import type { SubmitInput } from '#protocol/tasks/task-request.ts';
import type { Processes } from './ports/processes.ts';
import { formatPrometheus } from './shared/prometheus.ts';
import { EndToEndCluster } from './testing/end-to-end-cluster.ts';

const INTERVAL_MS = 11_000;
const BROKEN = '/data is not mounted';
const withGpus = (gpus: number) => ({ resources: { cpus: 0.1, gpus } });

function describeHost(gpuCount: number) {
  const all = Array.from({ length: gpuCount }, (_, index) => ({ id: `GPU-${index}`, index }));
  const total = { ...NOTHING, cpus: 2, mem: 4096, gpus: gpuCount };
  return { gpus: { all, own: all, sharedNodes: [] }, total, attributes: {} };
}

/** A task fails at once on a broken host or GPU. Otherwise it runs for MS milliseconds, or for ever. */
function createWorld(gpuCount: number) {
  const detection = { current: describeHost(gpuCount) };
  const world = new EndToEndCluster({
    ...detection.current,
    describeHost: () => detection.current,
  });
  const { cluster, processes, hostUsage: host } = world;
  world.framework.scheduler.teardown();
  host.readingMs = 300;
  host.hasHealthCheck = gpuCount === 0;
  world.restartAgent();
  world.run(4000);
  const launch = processes.launch.bind(processes);
  const exit = (sandbox: string, exitCode: number) =>
    processes.end(sandbox, { kind: 'exited', exitCode });
  processes.launch = (spec, started) => {
    launch(spec, started);
    const isBroken =
      host.checkError ||
      spec.env.NVIDIA_VISIBLE_DEVICES!.match(/GPU-\d/g)?.some((id) => !host.samples.has(id));
    if (isBroken || spec.env.MS)
      cluster.world.clock.after(Number(spec.env.MS ?? 5), () =>
        exit(spec.sandbox, isBroken ? 1 : 0),
      );
  };
  const ids: string[] = [];
  return {
    ...{ world, cluster, host, detection },
    submit(count: number, more: Partial<SubmitInput> = {}) {
      for (let index = 0; index < count; index++)
        ids.push(cluster.submit({ name: 'job', requeue: false, ...more }));
      return ids.at(-1)!;
    },
    fail: (position: number) => exit(processes.launches[position]!.sandbox, 1),
    count: (...states: string[]) =>
      states.map((state) => ids.filter((id) => cluster.get(id).state === `TASK_${state}`).length),
    getAgent: () => (cluster.ask('cluster.agents', {}).agents as AgentEntry[])[0]!,
  };
}

test('a dead GPU fails only its own task, stays withdrawn under a new leader, and returns', () => {
  const { world, cluster, host, submit, fail, count, getAgent } = createWorld(4);
  const taskId = submit(10, withGpus(1));
  world.run(1000);
  host.samples.delete('GPU-1');
  fail(1);
  world.run(3000);
  world.failOver();
  world.run(3000);
  expect(count('FAILED', 'RUNNING', 'QUEUED')).toEqual([1, 3, 6]);
  const reason = 'GPU 1 withdrawn: not listed by nvidia-smi';
  expect(getAgent()).toMatchObject({ state: 'active', fault: { scope: 'gpus', reason } });
  expect(cluster.ask('cluster.search', {}).agents).toMatchObject([{ allocated: { gpus: 3 } }]);
  expect(cluster.ask('task.explain', { taskId })).toMatchObject({
    summary: expect.stringContaining('0 available, 1 withdrawn'),
    faults: [{ hostname: 'host', reason }],
  });
  host.samples.set('GPU-1', {});
  world.run(INTERVAL_MS);
  expect([count('FAILED', 'RUNNING'), getAgent().fault]).toEqual([[1, 4], undefined]);
  // The rejected launch was no restart.
  expect(world.processes.launches.filter(({ env }) => env.MESOZOO_RESTARTS)).toEqual([]);
});

test('a task on a dead GPU keeps running, and the rest of the host stays in use', () => {
  const { world, host, submit, count } = createWorld(2);
  submit(1, withGpus(1));
  world.run(1000);
  host.samples.delete('GPU-0');
  world.run(INTERVAL_MS);
  submit(1, withGpus(1));
  submit(1);
  world.run(1000);
  expect(count('RUNNING')).toEqual([3]);
});

test('tasks that need a withdrawn GPU are accepted, and reserve nothing', () => {
  const { world, host, submit, count } = createWorld(2);
  host.samples.delete('GPU-0');
  world.run(INTERVAL_MS);
  submit(1, withGpus(2));
  submit(1, { ...withGpus(1), gang: { ranks: 2, perAgent: 2 } });
  world.run(INTERVAL_MS);
  submit(1, withGpus(1));
  world.run(1000);
  expect(count('RUNNING', 'QUEUED')).toEqual([1, 2]);
});

test('a GPU that appears is offered, and its task has its load and memory', () => {
  const { world, cluster, host, detection, submit } = createWorld(1);
  const taskId = submit(1, withGpus(2));
  host.samples
    .set('GPU-0', { loadPercent: 100, memMiB: 3 })
    .set('GPU-1', { loadPercent: 50, memMiB: 1 });
  detection.current = describeHost(2);
  world.run(INTERVAL_MS);
  expect(cluster.ask('task.stats', {}).tasks).toMatchObject([
    { used: { gpuLoadPercent: 75, gpuMemMiB: 4 } },
  ]);
  expect(formatPrometheus(world.agent.metricFamilies())).toContain(
    `mesozoo_agent_task_gpu_utilization_ratio{task="${taskId}",attempt="${cluster.attempt(taskId)}"} 0.75`,
  );
});

test('a reading that began before a failure admits nothing', () => {
  const { world, host, submit, fail, count } = createWorld(0);
  submit(6);
  world.run(500);
  fail(0);
  world.run(100);
  host.checkError = BROKEN;
  fail(1);
  world.run(3000);
  expect(count('FAILED', 'QUEUED')).toEqual([2, 4]);
});

test('a failing check ends nothing and starts nothing, also after a restart and a failover', () => {
  const { world, cluster, host, submit, count, getAgent } = createWorld(0);
  submit(1);
  world.run(500);
  host.checkError = BROKEN;
  host.readingMs = 3000;
  world.restartAgent();
  const taskId = submit(1);
  world.run(5000);
  world.failOver();
  world.run(3000);
  expect(count('RUNNING', 'QUEUED')).toEqual([1, 1]);
  expect(getAgent()).toMatchObject({ state: 'unhealthy', fault: { reason: BROKEN } });
  expect(cluster.ask('task.explain', { taskId }).faults).toMatchObject([{ reason: BROKEN }]);
  expect(formatPrometheus(world.agent.metricFamilies())).toContain(`reason="${BROKEN}"} 1`);
  host.checkError = undefined;
  world.run(INTERVAL_MS);
  expect(count('RUNNING')).toEqual([2]);
});

test('a series stops at its first failure', () => {
  const { world, cluster, host, submit, count } = createWorld(0);
  submit(1, { name: 'first', resources: { cpus: 2 }, env: { MS: '2000' } });
  submit(40, { requeue: true, resources: { cpus: 2 }, env: { MS: '2' } });
  cluster.world.runUntil(() => world.processes.launches.some(({ sandbox }) => /p$/.test(sandbox)));
  host.checkError = BROKEN;
  world.run(3000);
  host.checkError = undefined;
  world.run(INTERVAL_MS);
  expect(count('FAILED', 'FINISHED')).toEqual([1, 40]);
});

test('a launch that hangs returns to the queue before its time limit begins, or at a shutdown', () => {
  const { world, cluster, submit, count } = createWorld(0);
  let giveUp: () => void;
  const hanging: Partial<Processes> = {
    launch: (_, started) => {
      giveUp = () => started({ failure: 'cancelled' });
    },
    abandon: () => cluster.world.clock.soon(giveUp),
    probeDirectory: ({ kind, path }, done) =>
      cluster.world.clock.after(10_000, () => done({ obstacle: { kind, path, message: 'hangs' } })),
  };
  Object.assign(world.processes, hanging);
  const taskId = submit(1, { cwd: '/data', timeoutSeconds: 1 });
  world.run(40_000);
  expect(cluster.get(taskId)).toMatchObject({ state: 'TASK_QUEUED', attempts: 1 });
  expect(cluster.ask('cluster.state', {}).agents).toMatchObject([{ launchProblems: ['hangs'] }]);
  submit(1, { cwd: '/other' });
  world.run(1000);
  world.agent.stop(() => undefined);
  world.run(1000);
  expect(count('QUEUED')).toEqual([2]);
});
