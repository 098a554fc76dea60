/** A real master with many frameworks, or with many emulated agents and their tasks. */
import { once } from 'node:events';
import { get } from 'node:http';
import { finished } from 'node:stream/promises';
import { silentLog } from '../../actors/testing/silent-log.ts';
import type { Epoch, MasterId } from '../../protocol/core/ids.ts';
import { systemClock } from '../../runtime/basics/clock.ts';
import { systemRandom } from '../../runtime/basics/random.ts';
import { connectTransport } from '../../runtime/nats/nats.ts';
import { DataDirectory } from '../../supervisor/config/data-directory.ts';
import { pause, startCluster, type TestCluster } from '../../tests/cluster/harness.ts';
import { reservePort } from '../../tests/support/nats-server.ts';
import { cpuTimeMs } from '../load/cpu-time.ts';
import type { Figure } from '../report.ts';
import { EmulatedAgents } from '../scheduler/new-leader/agents.ts';
import { agentIdOf } from '../scheduler/new-leader/records.ts';
import { HttpFramework } from './framework.ts';
import type { Probed } from './probe.ts';

const AGENTS = 1000;
const TASKS_PER_AGENT = 20;
const CALLERS = 10;
const FRAMEWORKS = 500;

interface Master {
  readonly cluster: TestCluster;
  readonly port: number;
  readonly look: (what: 'memory' | 'waits') => Promise<Probed>;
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
        none: await askState(master, 0),
        one: await askState(master, 1),
        many: await askState(master, CALLERS),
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
        `  for ${CALLERS} who ask at once`,
        all.map(({ many }) => many.cpuMs),
      ),
      {
        ...ms(
          '  longest wait of other work, in cpu time',
          all.map(({ one, many }) => Math.max(one.waitCpuMs, many.waitCpuMs)),
        ),
        goal: { atMost: 20 },
        peers: { 'nobody asks': all.map(({ none }) => none.waitCpuMs) },
      },
      ms(
        '  by the clock',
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
      values: all.map(({ held }) => held),
    },
    { ...common, what: '  resident memory', values: all.map(({ resident }) => resident) },
  ];
}

/** KB for each. */
async function subscribeMany({ port, look }: Master) {
  const frameworks = [await new HttpFramework(port).subscribe()];
  const before = await look('memory');
  while (frameworks.length <= FRAMEWORKS) {
    frameworks.push(await new HttpFramework(port).subscribe());
    // Its second connection.
    await frameworks.at(-1)!.call({ type: 'REVIVE' });
  }
  const after = await look('memory');
  for (const framework of frameworks) framework.close();
  const each = (name: keyof Probed) => (after[name] - before[name]) / FRAMEWORKS / 1000;
  return { held: each('heldBytes'), resident: each('residentBytes') };
}

async function askState({ cluster, port, look }: Master, callers: number) {
  const usedMs = () => cpuTimeMs([cluster.pidOf('master-1')!]);
  const ask = async () => {
    const [answer] = await once(get(`http://127.0.0.1:${port}/state`), 'response');
    if (answer.statusCode !== 200) throw new Error(`/state: ${answer.statusCode}`);
    await finished(answer.resume());
  };
  await pause(1000);
  await look('waits');
  const beforeMs = usedMs();
  await Promise.all(callers === 0 ? [pause(2000)] : Array.from({ length: callers }, ask));
  return { cpuMs: usedMs() - beforeMs, ...(await look('waits')) };
}

async function emulateAgents(cluster: TestCluster) {
  const connected = await connectTransport({
    url: cluster.natsUrl,
    role: 'agent',
    name: 'bench',
    log: silentLog,
    user: 'agent',
    pass: new DataDirectory(cluster.directory).loadSecrets().agent,
  });
  const agents = new EmulatedAgents(
    { clock: systemClock, random: systemRandom, log: silentLog, transport: connected.transport },
    'mz',
    new Map(Array.from({ length: AGENTS }, (_, index) => [agentIdOf(index), []])),
  );
  agents.states = ['TASK_RUNNING'];
  const { id, epoch } = (await cluster.waitUntilHealthy()).leadingMaster!;
  agents.leaderSeen(id as MasterId, epoch as Epoch);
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
  const look = async (what: string) =>
    (await (await fetch(`http://127.0.0.1:${probePort}/${what}`)).json()) as Probed;
  try {
    return await measure({ cluster, port: cluster.httpPorts.masters[0]!, look });
  } finally {
    await cluster.stop();
  }
}
