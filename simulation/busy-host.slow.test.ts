/**
 * A cluster on a busy host keeps its leaders, and still replaces those that fail
 * (docs/design/actors.md#busy-hosts).
 */
import { describe, expect, test } from 'vitest';
import { Cluster, type Pending, subjects } from '#actors/coord/testing/cluster.ts';
import { scaleRuns } from '#tests/long-form.ts';
import { SYSTEM_DIGEST } from './core/secret.ts';
import { startBusyHost } from './faults/kinds/busy-host.ts';
import { makeAgentNode } from './nodes/agent.ts';
import { makeMasterNode } from './nodes/master.ts';

const SEEDS = Array.from(
  { length: Number(process.env.BUSY_SEEDS ?? scaleRuns(2)) },
  (_, index) => index + 1,
);

function startCluster(seed: number) {
  const cluster = new Cluster({ seed, systemDigest: SYSTEM_DIGEST }).ready();
  const { world } = cluster;
  const masters = [1, 2].map((number) => makeMasterNode(world, number).process);
  const agent = makeAgentNode({
    world,
    number: 1,
    total: { cpus: 2, mem: 4096, disk: 4096, gpus: 0, ports: [[31000, 31009]] },
    onStart: () => undefined,
    onEnd: () => undefined,
  }).process;
  for (const process of [...masters, agent]) process.start();
  const findLeader = () =>
    masters.find((one) => one.isAlive && one.actor?.state() === 'elected.leading.serving');
  cluster.until('a master leads', () => findLeader() !== undefined);
  const client = cluster.client();
  const master = findLeader()!;
  const standby = masters.find((one) => one !== master)!;
  const coords = cluster.members.map(({ process }) => process);

  /** Submits a task every 400 ms while the host is busy, and returns the requests. */
  const runBusy = (ms: number, processes = [...coords, ...masters, agent]) => {
    const untilMs = world.nowMs + ms;
    startBusyHost(world, world.random.fork('busy'), processes, {
      usualPauseMs: 250,
      longPauseMs: ({ name }) => (name.startsWith('coord') ? 800 : 4000),
      isOver: () => world.nowMs >= untilMs,
    });
    const requests: Pending[] = [];
    while (world.nowMs < untilMs) {
      requests.push(
        client.send(subjects.endpoint('task.submit'), { name: 'one', command: 'true' }),
      );
      cluster.run(400);
    }
    cluster.run(5000);
    return requests;
  };
  /** Returns the virtual time until the condition holds. */
  const measure = (isTrue: () => boolean) => {
    const startMs = world.nowMs;
    cluster.until('the leader is replaced', isTrue);
    return world.nowMs - startMs;
  };
  const measureFailover = () => measure(() => standby.actor!.epoch() !== undefined);
  return { cluster, client, master, standby, runBusy, measure, measureFailover };
}

describe.each(SEEDS)('seed %i', (seed) => {
  test('a busy host keeps both leaders, and every request succeeds', () => {
    const { cluster, master, runBusy } = startCluster(seed);
    const getLeaders = () => [
      master.actor!.epoch(),
      cluster.leader()!.process.actor!.status()!.leaderBallot,
    ];
    const before = getLeaders();
    const requests = runBusy(30_000);
    expect(getLeaders()).toEqual(before);
    expect(requests.filter(({ reply }) => reply?.taskId === undefined)).toEqual([]);
  });

  test('a master that is alone on its busy host stays the leader', () => {
    const { master, runBusy } = startCluster(seed);
    const epoch = master.actor!.epoch();
    runBusy(20_000, [master]);
    expect(master.actor!.epoch()).toBe(epoch);
  });

  test('killed leaders are replaced as quickly as ever', () => {
    const { cluster, master, runBusy, measure, measureFailover } = startCluster(seed);
    runBusy(5000);
    master.crash('process');
    expect(measureFailover()).toBeLessThan(2600);
    cluster.leader()!.process.crash('process');
    expect(measure(() => cluster.leader() !== undefined)).toBeLessThan(400);
  });

  test('frozen leaders are replaced within the longest allowance, and their requests are answered', () => {
    const { cluster, client, master, runBusy, measure, measureFailover } = startCluster(seed);
    runBusy(5000);
    master.pause();
    const request = client.send(subjects.endpoint('task.submit'), { name: 'one', command: 'true' });
    expect(measureFailover()).toBeLessThan(10_600);
    master.resume();
    cluster.run(3000);
    expect(request.reply).toMatchObject({ state: 'TASK_QUEUED' });
    cluster.leader()!.process.pause();
    expect(measure(() => cluster.leader() !== undefined)).toBeLessThan(3500);
  });
});

test('minutes after the load, a frozen master is replaced after its plain timeout again', () => {
  const { cluster, master, runBusy, measureFailover } = startCluster(1);
  runBusy(3000);
  cluster.run(270_000);
  master.pause();
  expect(measureFailover()).toBeLessThan(2600);
});

test('a leader that runs for 0.1 s in every 2 s resigns, but only once a standby exists', () => {
  const { cluster, master, standby } = startCluster(1);
  const keepPausing = (times: number) => {
    for (let count = 0; count < times; count++) {
      master.pause();
      cluster.run(count === 0 ? 1200 : 1900);
      master.resume();
      cluster.run(100);
    }
  };
  const epoch = master.actor!.epoch();
  standby.crash('process');
  keepPausing(15);
  expect(master.actor!.epoch()).toBe(epoch);
  standby.start();
  keepPausing(10);
  expect(standby.actor!.state()).toBe('elected.leading.serving');
});
