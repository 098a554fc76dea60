/**
 * Tests an idle cluster (docs/design/actors.md#idle-clusters): its background activity, and that
 * quiescence does not slow down failover.
 */
import { afterEach, describe, expect, test, vi } from 'vitest';
import { leaseRemainingMs } from '#actors/client/session/lease.ts';
import { SessionClient } from '#actors/client/session/session-client.ts';
import { CoordLog } from '#actors/coord/log/log.ts';
import { CLUSTER, Cluster, type Member, subjects } from '#actors/coord/testing/cluster.ts';
import type { HostedPorts } from '#actors/core/host.ts';
import type { Actor } from '#actors/ports/actor.ts';
import { taskBuckets } from '#protocol/znodes/paths.ts';
import { scaleRuns } from '#tests/long-form.ts';
import { SimulatedClock } from './core/clock.ts';
import { SYSTEM_DIGEST } from './core/secret.ts';
import { makeAgentNode } from './nodes/agent.ts';
import { makeMasterNode } from './nodes/master.ts';
import * as nodes from './nodes/node.ts';
import { SimulatedProcess } from './world/process.ts';

const SEEDS = Array.from(
  { length: Number(process.env.IDLE_SEEDS ?? scaleRuns(12)) },
  (_, index) => index + 1,
);

vi.mock(import('./nodes/node.ts'), { spy: true });
afterEach(() => {
  vi.restoreAllMocks();
  vi.mocked(nodes.drawClockError).mockReset();
});

/** Runs the cluster up to a random moment of quiescence. */
function comeToRest(cluster: Cluster): void {
  cluster.run(5000 + cluster.world.random.fork('rest').between(0, 1000));
}

/** Starts a cluster as `npm start` does: on one host, and so with one wall clock. */
function startAll(seed: number) {
  vi.mocked(nodes.drawClockError).mockReturnValue({ rate: 1, wallOffsetMs: 0 });
  const cluster = new Cluster({ seed, systemDigest: SYSTEM_DIGEST }).ready();
  const masters = [1, 2].map((number) => makeMasterNode(cluster.world, number).process);
  const agent = makeAgentNode({
    world: cluster.world,
    number: 1,
    total: { cpus: 2, mem: 4096, disk: 4096, gpus: 0, ports: [[31000, 31009]] },
    onStart: () => undefined,
    onEnd: () => undefined,
  });
  for (const process of [...masters, agent.process]) process.start();
  const client = cluster.client();
  const leading = () =>
    masters.find((one) => one.isRunning && one.actor?.state() === 'elected.leading.serving');
  cluster.until('a master leads', () => leading() !== undefined);
  const runTask = () => {
    const { taskId } = client.requestWithRetry(subjects.endpoint('task.submit'), {
      name: 'one',
      command: 'true',
    });
    const getState = () => client.requestWithRetry(subjects.endpoint('task.get'), { taskId }).state;
    cluster.until('a task has run', () => getState() === 'TASK_FINISHED');
  };
  runTask();
  comeToRest(cluster);
  return { cluster, leading, runTask };
}

class Sleeper implements Actor {
  readonly client: SessionClient;
  private readonly ports: HostedPorts;

  constructor(ports: HostedPorts, timeoutMs: number) {
    this.ports = ports;
    this.client = new SessionClient(ports, { cluster: CLUSTER, timeoutMs, reopen: false });
  }

  /** Whether the session's lease is valid, so that a lock would still be held. */
  get isCertain(): boolean {
    return this.certainMs > 0;
  }

  get certainMs(): number {
    return leaseRemainingMs(this.client, this.ports.clock);
  }

  start(): void {
    this.client.open();
  }

  endTurn(): void {
    // Nothing is batched.
  }

  stop(done: () => void): void {
    done();
  }
}

/**
 * Starts a quorum with one idle client. It has the shortest session timeout, which keeps the normal
 * heartbeat, or a master's, which allows the slow one.
 */
function startSleeper(seed: number, timeoutMs = seed % 2 === 0 ? 2000 : 2400) {
  const cluster = new Cluster({ seed }).ready();
  const { world } = cluster;
  const process = new SimulatedProcess<Sleeper>({
    world,
    name: 'sleeper',
    inboxPrefix: '_INBOX',
    clockError: nodes.drawClockError(world, 'sleeper'),
    create: (ports) => new Sleeper(ports, timeoutMs),
  });
  process.start();
  comeToRest(cluster);
  const sleeper = process.actor!;
  return { cluster, sleeper, holder: cluster.member(sleeper.client.member!) };
}

/** The message rate is 11 to 16.3 per second, and highest when followers own both masters' sessions. */
test.each([1, 2, 3])('an idle cluster sends few messages and fires few timers, seed %i', (seed) => {
  let timers = 0;
  const { after } = SimulatedClock.prototype;
  vi.spyOn(SimulatedClock.prototype, 'after').mockImplementation(function (
    this: SimulatedClock,
    delayMs,
    handler,
  ) {
    return after.call(this, delayMs, () => {
      timers += 1;
      handler();
    });
  });
  const { cluster } = startAll(seed);
  const messages = vi.spyOn(cluster.world.server, 'arrived');
  timers = 0;
  cluster.run(60_000);
  expect(messages.mock.calls.length / 60).toBeLessThan(16.5);
  expect(timers / 60).toBeLessThan(10);
});

test('the quorum is quiescent between rare writes', () => {
  const countMessages = (intervalMs: number) => {
    const { cluster } = startSleeper(1, 2400);
    const client = cluster.client();
    const messages = vi.spyOn(cluster.world.server, 'arrived');
    for (let write = 0; write < 20; write++) {
      client.request(subjects.znode('create'), { path: `/${write}` });
      cluster.run(intervalMs);
    }
    return messages.mock.calls.length;
  };
  expect(countMessages(900)).toBeLessThan(1.5 * countMessages(300));
});

describe('during quiescence', () => {
  test('the leader does not rescan the system znodes', () => {
    const { cluster } = startSleeper(1);
    const looks = vi.spyOn(cluster.leader()!.process.actor!.tree(), 'exists');
    cluster.run(10_000);
    expect(looks.mock.calls.length).toBeLessThan(taskBuckets.length);
  });

  test.each(SEEDS.slice(0, 4))('every coord stores its commit index, seed %i', (seed) => {
    const { cluster } = startSleeper(seed, 2400);
    const appended = vi.spyOn(CoordLog.prototype, 'append');
    cluster.client().request(subjects.znode('create'), { path: '/a' });
    cluster.run(2500);
    const slot = cluster.leader()!.process.actor!.tree().slot;
    const records = appended.mock.calls.flatMap(([batch]) => batch);
    expect(records.filter((one) => one.kind === 'decided' && one.slot === slot)).toHaveLength(3);
  });

  test.each(SEEDS)('the first write after the leader is killed is quick, seed %i', (seed) => {
    const { cluster } = startSleeper(seed);
    const client = cluster.client();
    cluster.leader()!.process.crash('process');
    const killedMs = cluster.world.nowMs;
    // Wait until NATS has noticed the closed connection.
    cluster.run(5);
    expect(client.request(subjects.znode('create'), { path: '/a' }).error).toBeUndefined();
    expect(cluster.world.nowMs - killedMs).toBeLessThan(200);
  });

  test.each(SEEDS.slice(0, 4))('a master that is killed is replaced in time, seed %i', (seed) => {
    const { cluster, leading, runTask } = startAll(seed);
    leading()!.crash('process');
    const killedMs = cluster.world.nowMs;
    cluster.until('the other one leads', () => leading() !== undefined);
    runTask();
    expect(cluster.world.nowMs - killedMs).toBeLessThan(2800);
  });

  test.each(SEEDS)(
    'agents find the next master in time although a coord died too, seed %i',
    (seed) => {
      const { cluster, leading, runTask } = startAll(seed);
      const followers = cluster.members.filter((member) => member !== cluster.leader());
      followers[seed % 2]!.process.crash('process');
      leading()!.crash('process');
      const killedMs = cluster.world.nowMs;
      cluster.until('the other one leads', () => leading() !== undefined);
      runTask();
      expect(cluster.world.nowMs - killedMs).toBeLessThan(2800);
    },
  );

  test.each(['process', 'host'] as const)(
    "nearly every short lease survives a crash of the leader's %s",
    (death) => {
      const lost = SEEDS.filter((seed) => {
        const { cluster, sleeper } = startSleeper(seed);
        cluster.leader()!.process.crash(death);
        cluster.world.runForMs(4000, () => !sleeper.isCertain);
        return !sleeper.isCertain;
      });
      expect(lost.length).toBeLessThanOrEqual(death === 'process' ? 0 : SEEDS.length / 10);
    },
  );

  test('the first ping after waking is confirmed at once, so the lease leaves time for an election', () => {
    for (const seed of SEEDS) {
      const { cluster, sleeper } = startSleeper(seed, 2400);
      cluster.client().request(subjects.znode('create'), { path: '/a' });
      let leastMs = Number.POSITIVE_INFINITY;
      cluster.world.runForMs(3000, () => {
        leastMs = Math.min(leastMs, sleeper.certainMs);
        return false;
      });
      expect(leastMs, `seed ${seed}`).toBeGreaterThan(1050);
    }
  });

  const cuts: Record<string, (cluster: Cluster, holder: string, other: string) => void> = {
    'is cut off': ({ world }, holder, other) => {
      world.server.block(holder, other);
      world.server.block(other, holder);
    },
    'cannot send': ({ world }, holder, other) => world.server.block(holder, other),
    'cannot receive': ({ world }, holder, other) => world.server.block(other, holder),
  };
  test.each(Object.keys(cuts))(
    'a client whose coord %s loses its lease before its session expires',
    (cut) => {
      for (const seed of SEEDS) {
        const { cluster, sleeper, holder } = startSleeper(seed);
        const session = sleeper.client.session!;
        const others = cluster.members.filter((member) => member !== holder);
        for (const { process } of others) {
          cuts[cut]!(cluster, holder.process.name, process.name);
          cluster.world.server.block('sleeper', process.name);
        }
        const isGoneAt = ({ process }: Member) =>
          process.actor!.tree().session(session) === undefined;
        cluster.until('the lease has expired', () => !sleeper.isCertain);
        cluster.run(100);
        expect(others.some(isGoneAt), `seed ${seed}`).toBe(false);
      }
    },
  );
});
