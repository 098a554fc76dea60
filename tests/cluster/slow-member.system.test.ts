/**
 * A coord is throttled to 1 % of a CPU: it runs for 1 ms in every 100 ms. A slow follower must not
 * delay writes. A slow leader still sends heartbeats, so no election starts; it must transfer
 * leadership.
 */
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { pause, startCluster, type TestCluster } from './harness.ts';
import { SessionLoad } from './session-load.ts';

const RUN_MS = 1;
const STOP_MS = 99;
const MEASURED_MS = 4000;
const SETTLE_MS = 1000;

let cluster: TestCluster;
beforeAll(async () => {
  cluster = await startCluster({ masters: 1, agents: 0 });
}, 120_000);
afterAll(() => cluster.stop());

/** Throttles a process until the returned function is called. */
function throttle(processName: string): () => void {
  let timer: NodeJS.Timeout;
  const stop = () => {
    cluster.signal(processName, 'SIGSTOP');
    timer = setTimeout(run, STOP_MS);
  };
  const run = () => {
    cluster.signal(processName, 'SIGCONT');
    timer = setTimeout(stop, RUN_MS);
  };
  stop();
  return () => {
    clearTimeout(timer);
    cluster.signal(processName, 'SIGCONT');
  };
}

interface Measurement {
  readonly writes: number;
  readonly p99Ms: number;
}

async function measure(load: SessionLoad): Promise<Measurement> {
  const before = load.writes.length;
  await pause(MEASURED_MS);
  const latencies = load.writes.slice(before).map(({ latencyMs }) => latencyMs);
  latencies.sort((one, other) => one - other);
  return {
    writes: latencies.length,
    p99Ms: latencies[Math.floor(latencies.length * 0.99)] ?? Number.NaN,
  };
}

/** Polls the state that the coords report about themselves. */
async function waitForNewLeader(former: number): Promise<void> {
  for (;;) {
    const states = await cluster.coordStates();
    if (states.some(({ id, role }) => role === 'leading' && id !== former)) return;
  }
}

describe('a member that is slowed down a hundredfold', () => {
  it.each([
    ['follows', false],
    ['leads', true],
  ])(
    "does not delay the other members' clients for long if it %s",
    async (role, leads) => {
      await cluster.waitUntilHealthy();
      const leader = Number((await cluster.leadingCoord()).slice(-1));
      const victim = leads ? leader : (leader % 3) + 1;
      const others = [1, 2, 3].filter((member) => member !== victim);
      const load = await SessionLoad.start(cluster, {
        parent: `/slow-${role}`,
        clientsPerMember: 4,
        natsClients: 0,
        members: others.map((member) => member - 1),
      });
      await pause(500);
      const before = await measure(load);
      const heal = throttle(`coord-${victim}`);
      let during: Measurement;
      try {
        if (leads) await waitForNewLeader(victim);
        await pause(SETTLE_MS);
        during = await measure(load);
      } finally {
        heal();
      }
      await load.stop();
      const [beforeText, duringText] = [before, during].map(
        ({ writes, p99Ms }) => `${writes} writes, p99 ${p99Ms.toFixed(1)} ms`,
      );
      console.log(`coord-${victim}, which ${role}: ${beforeText}; then ${duringText}`);

      expect(during.writes).toBeGreaterThan(before.writes / 10);
      expect(load.failures).toEqual([]);
      await load.waitUntilServing(victim);
      expect(await load.findMissingPaths()).toEqual([]);
    },
    120_000,
  );
});
