/** Measures a real master with many frameworks, or with many emulated agents and tasks. */
import { once } from 'node:events';
import { get } from 'node:http';
import { finished } from 'node:stream/promises';
import { silentLog } from '#actors/testing/silent-log.ts';
import type { Epoch, MasterId } from '#protocol/core/ids.ts';
import { systemClock } from '#runtime/basics/clock.ts';
import { systemRandom } from '#runtime/basics/random.ts';
import { connectTransport } from '#runtime/nats/nats.ts';
import { DataDirectory } from '#supervisor/config/data-directory.ts';
import { pause, startCluster, type TestCluster } from '#tests/cluster/harness.ts';
import { reservePort } from '#tests/support/nats-server.ts';
import { cpuTimeMs } from '../load/cpu-time.ts';
import type { Figure } from '../report.ts';
import { EmulatedAgents } from '../scheduler/new-leader/agents.ts';
import { buildAgentId } from '../scheduler/new-leader/records.ts';
import { HttpFramework } from './framework.ts';
import type { ProbeSample } from './probe.ts';

const AGENTS = 1000;
const TASKS_PER_AGENT = 20;
const CALLERS = 10;
const FRAMEWORKS = 500;

interface Master {
  readonly cluster: TestCluster;
  readonly port: number;
  readonly sample: (what: 'memory' | 'waits') => Promise<ProbeSample>;
}

export function measureState(rounds: number): Promise<Figure[]> {
  return withMaster(0, async (master) => {
    const agents = await emulateAgents(master.cluster);
    const framework = await new HttpFramework(master.port).subscribe();
    await framework.run({
      tasks: AGENTS * TASKS_PER_AGENT,
      outstanding: TASKS_PER_AGENT,
      state: 'TASK_RUNNING',
    });
    const all = [];
    for (let round = 0; round < rounds; round++)
      all.push({
        none: await measureStateRequests(master, 0),
        one: await measureStateRequests(master, 1),
        many: await measureStateRequests(master, CALLERS),
      });
    framework.close();
    await agents.close();
    const ms = (what: string, values: number[]): Figure => ({ what, values, unit: 'ms' });
    return [
      ms(
        '/state of 1,000 agents and 20,000 tasks: cpu time',
        all.map(({ one }) => one.cpuMs),
      ),
      ms(
        `  with ${CALLERS} concurrent callers`,
        all.map(({ many }) => many.cpuMs),
      ),
      {
        ...ms(
          '  longest event loop stall, cpu time',
          all.map(({ one, many }) => Math.max(one.waitCpuMs, many.waitCpuMs)),
        ),
        goal: { atMost: 20 },
        peers: { 'no callers': all.map(({ none }) => none.waitCpuMs) },
      },
      ms(
        '  longest event loop stall, wall time',
        all.map(({ one, many }) => Math.max(one.waitMs, many.waitMs)),
      ),
    ];
  });
}

export async function measureFrameworks(rounds: number): Promise<Figure[]> {
  const all = [];
  for (let round = 0; round < rounds; round++) all.push(await withMaster(1, subscribeMany));
  const common = { unit: 'KB', goal: { atMost: 100 } };
  return [
    {
      ...common,
      what: `each of ${FRAMEWORKS} frameworks: heap and buffers`,
      values: all.map(({ retained }) => retained),
    },
    { ...common, what: '  resident memory', values: all.map(({ resident }) => resident) },
  ];
}

/** Returns the memory per framework in KB. */
async function subscribeMany({ port, sample }: Master) {
  const frameworks = [await new HttpFramework(port).subscribe()];
  const before = await sample('memory');
  while (frameworks.length <= FRAMEWORKS) {
    frameworks.push(await new HttpFramework(port).subscribe());
    // Opens the framework's second connection.
    await frameworks.at(-1)!.call({ type: 'REVIVE' });
  }
  const after = await sample('memory');
  for (const framework of frameworks) framework.close();
  const each = (name: keyof ProbeSample) => (after[name] - before[name]) / FRAMEWORKS / 1000;
  return { retained: each('retainedBytes'), resident: each('residentBytes') };
}

async function measureStateRequests({ cluster, port, sample }: Master, callers: number) {
  const readCpuMs = () => cpuTimeMs([cluster.pidOf('master-1')!]);
  const requestState = async () => {
    const [response] = await once(get(`http://127.0.0.1:${port}/state`), 'response');
    if (response.statusCode !== 200) throw new Error(`/state: ${response.statusCode}`);
    await finished(response.resume());
  };
  await pause(1000);
  await sample('waits');
  const beforeMs = readCpuMs();
  await Promise.all(callers === 0 ? [pause(2000)] : Array.from({ length: callers }, requestState));
  return { cpuMs: readCpuMs() - beforeMs, ...(await sample('waits')) };
}

async function emulateAgents(cluster: TestCluster) {
  const connected = await connectTransport({
    url: cluster.natsUrl,
    role: 'agent',
    name: 'bench',
    log: silentLog,
    credentials: {
      kind: 'user',
      user: 'agent',
      password: new DataDirectory(cluster.directory).loadSecrets().agent,
    },
  });
  const agents = new EmulatedAgents(
    { clock: systemClock, random: systemRandom, log: silentLog, transport: connected.transport },
    'mz',
    new Map(Array.from({ length: AGENTS }, (_, index) => [buildAgentId(index), []])),
  );
  agents.states = ['TASK_RUNNING'];
  const { id, epoch } = (await cluster.waitUntilHealthy()).leadingMaster!;
  agents.onLeaderElected(id as MasterId, epoch as Epoch);
  while (agents.registered.size < AGENTS) await pause(100);
  return connected;
}

async function withMaster<Result>(
  agents: number,
  measure: (master: Master) => Promise<Result>,
): Promise<Result> {
  const probePort = await reservePort();
  const env = {
    NODE_OPTIONS: `--import=${import.meta.resolve('./probe.ts')}`,
    PROBE_PORT: `${probePort}`,
  };
  const cluster = await startCluster({ coords: 1, masters: 1, agents, http: true, env });
  const sample = async (what: string) =>
    (await (await fetch(`http://127.0.0.1:${probePort}/${what}`)).json()) as ProbeSample;
  try {
    return await measure({ cluster, port: cluster.httpPorts.masters[0]!, sample });
  } finally {
    await cluster.stop();
  }
}
