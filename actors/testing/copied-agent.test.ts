/** Real agents with copies of one disk, and a real master (docs/design/hosts.md#copies). */

import { expect, test } from 'vitest';
import type { ClusterState } from '#protocol/cluster/cluster-api.ts';
import { assessHealth, findUpgradeObstacle } from '#protocol/cluster/health.ts';
import { formatProblem } from '#protocol/cluster/problems.ts';
import { inboxPrefixes } from '#protocol/nats/subjects.ts';
import { AgentActor } from '../agent/agent.ts';
import { FakeProcesses } from '../agent/testing/fake-processes.ts';
import { Host } from '../core/host.ts';
import { SmallCluster } from '../master/testing/small-cluster.ts';
import { FakeStorage } from './fake-storage.ts';

const REFUSED = [{ code: 'DUPLICATE_IDENTITY' }];

function startCluster() {
  const cluster = new SmallCluster();
  const { clock } = cluster.world;
  const master = cluster.master('m1');
  cluster.lead(master);
  let starts = 0;
  const boot = (
    incarnation: string,
    storage: FakeStorage,
    processes = new FakeProcesses(clock),
  ) => {
    const ports = { ...cluster.world.ports(`agent${++starts}`), storage, processes };
    Object.assign(ports.transport, { inbox: `${inboxPrefixes.agent}.agent${starts}` });
    const errors: unknown[] = [];
    const host = new Host(ports, {
      name: 'agent',
      defer: (run) => clock.soon(run),
      crash: (error) => errors.push(error),
    });
    let actor!: AgentActor;
    host.start((hosted) => {
      actor = new AgentActor(hosted, {
        cluster: 'mz',
        name: 'n1',
        hostname: incarnation,
        incarnation,
        version: '1',
        digest: 'system:secret',
        total: { cpus: 8, mem: 4096, disk: 4096, gpus: 0, ports: [] },
        attributes: {},
      });
      return actor;
    });
    const kill = () => {
      host.abandon();
      processes.agentCrashed();
    };
    return { ...ports, actor, errors, kill };
  };
  const original = boot('original', new FakeStorage(clock));
  cluster.run(12_000);
  const taskId = cluster.submit({ name: 'long' });
  cluster.run(1000);
  return {
    cluster,
    master,
    original,
    boot,
    bootCopy: (name = 'copy') => boot(name, original.storage.copy(new FakeStorage(clock))),
    listWarnings: () =>
      (cluster.ask('cluster.state', {}) as unknown as ClusterState).problems
        .filter(({ code }) => code === 'MASTER_WARNING')
        .map(formatProblem),
    expectRunning: (attempts: number) =>
      expect(cluster.get(taskId)).toMatchObject({ state: 'TASK_RUNNING', attempts }),
  };
}

test('a copy is refused and reported, starts nothing, and loses no task', () => {
  const { cluster, original, bootCopy, listWarnings, expectRunning } = startCluster();
  const copy = bootCopy();
  cluster.submit({ name: 'next' });
  cluster.run(1000);
  expect(copy.errors).toMatchObject(REFUSED);
  expect([original, copy].map(({ processes }) => processes.launches.length)).toEqual([2, 0]);
  expectRunning(1);
  expect(listWarnings()).toEqual([expect.stringMatching(/^agent n1 .* on original, .* on copy /)]);
  const state = cluster.ask('cluster.state', {}) as unknown as ClusterState;
  expect(assessHealth({ coords: [], hasQuorum: true, state }).status).toBe('degraded');
  expect(findUpgradeObstacle([], state)).toBeUndefined();
  cluster.run(121_000);
  expect(listWarnings()).toEqual([]);
});

test.each(['the same', 'a new'])(
  'a copy does not win with %s leader while its original reconnects',
  (leader) => {
    const { cluster, master, original, bootCopy, expectRunning } = startCluster();
    original.transport.setConnected(false);
    const copy = bootCopy();
    if (leader === 'a new') cluster.failOver(master);
    cluster.run(4000);
    original.transport.setConnected(true);
    cluster.run(5000);
    expect(copy.errors).toMatchObject(REFUSED);
    expectRunning(1);
  },
);

test('a restart needs no wait', () => {
  const { cluster, original, boot, expectRunning } = startCluster();
  original.kill();
  const restarted = boot('original', original.storage, original.processes);
  cluster.run(300);
  expect(restarted.actor.state()).toBe('registered');
  expectRunning(1);
});

test('of two that boot together, exactly one stays', () => {
  const { cluster, original, bootCopy, expectRunning } = startCluster();
  original.kill();
  const both = [bootCopy('one'), bootCopy('two')];
  cluster.run(20_000);
  expect(both.flatMap(({ errors }) => errors)).toMatchObject(REFUSED);
  expect(both.flatMap(({ processes }) => processes.launches)).toHaveLength(1);
  expectRunning(2);
});

test.each(['the same', 'a new'])(
  'a replaced agent that returns to %s leader stops its tasks and exits',
  (leader) => {
    const { cluster, master, original, bootCopy, expectRunning } = startCluster();
    original.transport.setConnected(false);
    const copy = bootCopy();
    cluster.run(20_000);
    copy.transport.setConnected(false);
    original.transport.setConnected(true);
    if (leader === 'a new') cluster.failOver(master);
    cluster.run(2000);
    copy.transport.setConnected(true);
    cluster.run(10_000);
    expect(original.errors).toMatchObject(REFUSED);
    expect([...original.processes.all.values()]).toMatchObject([{ signals: ['SIGKILL'] }]);
    expect(copy.errors).toEqual([]);
    expectRunning(2);
  },
);
