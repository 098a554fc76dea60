import { describe, expect, test } from 'vitest';
import type { ClusterState } from '#protocol/cluster/cluster-api.ts';
import { FakeCluster } from '../../testing/fake-cluster.ts';
import { sampleMetrics } from '../../testing/metrics.ts';

describe('status', () => {
  const resources = { cpus: 4, mem: 8192, disk: 0, gpus: 0, ports: [] };
  const state = {
    cluster: 'mz',
    leader: { masterId: 'm1', epoch: 7, since: Date.now() - 65_000 },
    agents: [
      {
        agentId: 'agent-1-3e92f5d396224484-S7',
        hostname: 'vm',
        state: 'active',
        total: resources,
        available: { ...resources, cpus: 3.5 },
        used: { cpus: 0.25, mem: 100 },
        attributes: {},
        attempts: 1,
        registeredAtMs: 0,
        version: '0.1.0+a',
      },
    ],
    frameworks: [],
    problems: [],
    tasks: { TASK_RUNNING: 1, TASK_FINISHED: 5 } as ClusterState['tasks'],
    coords: [{ id: 1, role: 'leading', ballot: 257, decidedUpTo: 9, zxid: 12 }],
  } satisfies ClusterState;
  const coord = {
    ...state.coords[0]!,
    isServing: true,
    members: [1],
    observers: [],
    version: '0.1.0+c',
  };
  const metrics = sampleMetrics({
    taskSchedulingDelay: { ratio: 1.5, secondsMean: 0.05, secondsP50: 0.04, secondsP99: 2 },
  });

  test('shows masters, coords, agents, tasks and metrics', async () => {
    const cluster = new FakeCluster({ skipsWaits: true });
    cluster.coords = [coord];
    cluster.replies['cluster.state'] = () => state;
    cluster.replies['metrics.get'] = () => metrics;
    cluster.replies['znode.children'] = () => ({ children: ['json.info_0000000003', 'log_1'] });
    cluster.replies['znode.get'] = () => ({
      data: Buffer.from(
        JSON.stringify({
          id: 'm1',
          hostname: 'vm',
          port: 5050,
          version: '1.11.0',
          mesozoo_version: '0.1.0',
        }),
      ),
    });
    const { stdout, exitCode } = await cluster.run('status', '--servers');
    expect(exitCode).toBe(0);
    const brief = (await cluster.run('status')).stdout;
    expect(brief).toMatch(/^Health: healthy\nTasks: .*\n\nAGENT /);
    expect(brief).not.toContain('BALLOT');
    for (const line of [
      /^Cluster mz: m1 leads for 1m \d+s$/m,
      /^m1 +leading +vm:5050 +0\.1\.0$/m,
      /^1 +leading +257 +9 +12 +0\.1\.0\+c$/m,
      /^Health: healthy$/m,
      /^agent-1 +vm +active +3\.5 of 4 +8 GiB of 8 GiB +0\.25 cpus, 100 MiB +1 +0\.1\.0\+a$/m,
      /^Tasks: 1 running, 5 finished$/m,
      /^RAR .*cpus 12\.5 %, mem 0 %, disk -$/m,
      /^RU .*cpus 6\.3 %, mem 1\.2 %$/m,
      /^TSD .*ratio 1\.5; time to start 0\.05s on average, 0\.04s median, 2\.0s p99$/m,
      /^TSR .*80 %$/m,
    ])
      expect(stdout).toMatch(line);
  });

  test('a service that is being deployed is no problem', async () => {
    const cluster = new FakeCluster({ skipsWaits: true });
    const web = { name: 'web', state: 'deploying', ready: 0, desired: 2 };
    const db = { name: 'db', state: 'healthy', ready: 1, desired: 1 };
    cluster.replies['cluster.state'] = () => state;
    cluster.replies['znode.children'] = () => ({ children: [] });
    cluster.replies['service.list'] = () => ({ services: [db, web] });
    expect(await cluster.run('status')).toMatchObject({
      exitCode: 0,
      stdout: expect.stringContaining('Services: 1 healthy, 1 deploying\n'),
      stderr: '',
    });
  });

  test('names the services that a lost volume affects in its line', async () => {
    const cluster = new FakeCluster({ skipsWaits: true });
    const message = 'the volume data is lost';
    const down = { code: 'SERVICE_DEGRADED', severity: 'degraded', cause: 'volume/data' };
    const problems = [
      { ...down, object: 'service/db', message: 'db is down', remedy: '' },
      { ...down, object: 'service/web', message: 'web is down', remedy: '' },
      { code: 'VOLUME_LOST', severity: 'warning', object: 'volume/data', message, remedy: '' },
    ];
    cluster.replies['cluster.state'] = () => ({ ...state, problems });
    cluster.replies['znode.children'] = () => ({ children: [] });
    expect(await cluster.run('status')).toMatchObject({
      exitCode: 4,
      stdout: expect.stringContaining('Health: degraded'),
      stderr: `degraded: VOLUME_LOST volume/data\n  ${message}; affected services: db, web\n`,
    });
  });

  test('lists the masters and exits with 1 if none leads', async () => {
    const cluster = new FakeCluster({ skipsWaits: true });
    cluster.coords = [coord];
    cluster.replies['znode.children'] = () => ({ children: ['json.info_0000000003'] });
    cluster.replies['znode.get'] = () => ({
      data: Buffer.from(
        JSON.stringify({
          id: 'm1',
          hostname: 'vm',
          port: 5050,
          version: '1.11.0',
          mesozoo_version: '0.1.0',
        }),
      ),
    });
    const result = await cluster.run('status');
    expect(result.exitCode).toBe(1);
    expect(result.stdout).toMatch(/^m1 +leading/m);
    expect(result.stderr).toMatch(/no leading master/);
  });
});

test('status reports a cluster that does not respond', async () => {
  const result = await new FakeCluster({ skipsWaits: true }).run('status');
  expect(result).toEqual({
    exitCode: 1,
    stdout: 'Health: unavailable\n',
    stderr: 'mesozoo: no master or coord of the cluster "mz" responds\n',
  });
});
