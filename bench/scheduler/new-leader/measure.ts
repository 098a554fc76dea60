/**
 * Measures master failover in a large cluster, from election until every agent has registered and a
 * new task has run. The coord, masters and nats-server are real processes; this process emulates
 * all agents.
 */

import type { CoordClient } from '#actors/client/contract.ts';
import { watchLeader } from '#actors/client/recipes/election.ts';
import { silentLog } from '#actors/testing/silent-log.ts';
import type { Epoch, MasterId } from '#protocol/core/ids.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import { connectRole } from '#runtime/nats/role-connection.ts';
import { DataDirectory } from '#supervisor/config/data-directory.ts';
import { openTreeSession } from '#supervisor/nats/tree-session.ts';
import { pause, startCluster } from '#tests/cluster/harness.ts';
import { cpuTimeMs } from '../../load/cpu-time.ts';
import { runTaskLoad } from '../../load/task-load.ts';
import { EmulatedAgents } from './agents.ts';
import { RunningTasks } from './running-tasks.ts';

export interface NewLeaderFigures {
  /** Cpu time. */
  readonly masterMs: number;
  readonly coordMs: number;
  /** Wall time, with NATS and the emulated agents sharing the same cpus. */
  readonly wallMs: number;
}

/**
 * `waiting`: a warm standby; 5 % of the tasks have been replaced since it last preloaded the state.
 * `started`: a newly started master without preloaded state.
 */
export type Successor = 'waiting' | 'started';

export async function measureNewLeader(
  agents: number,
  tasksPerAgent: number,
  successor: Successor,
): Promise<NewLeaderFigures> {
  const cluster = await startCluster({ coords: 1, masters: 2, agents: 0, http: true });
  const secrets = new DataDirectory(cluster.directory).loadSecrets();
  const config = { nats: cluster.natsUrl, natsSecret: secrets.agent };
  const connected = await connectRole('agent', 'agents', config, silentLog);
  const { ports, client } = openTreeSession(connected.transport, secrets.system);
  try {
    // The first leader does not notice records written directly to the tree.
    const first = await cluster.leadingMaster();
    const secondIndex = first === 'master-1' ? 1 : 0;
    const second = `master-${secondIndex + 1}`;
    if (successor === 'started') await cluster.kill(second);
    const tasks = new RunningTasks(client, `system:${secrets.system}`, agents, tasksPerAgent);
    await tasks.fill();
    if (successor === 'waiting') {
      await waitForPreload(cluster.httpPorts.masters[secondIndex]!, tasks.count);
      await tasks.replaceOldest(Math.ceil(tasks.count / 20));
    } else cluster.start(second);
    const all = new EmulatedAgents(ports, 'mz', tasks.groupByAgent());
    const readCpuMs = (processName: string) => cpuTimeMs([cluster.pidOf(processName)!]);
    const now = () => ({
      masterMs: readCpuMs(second),
      coordMs: readCpuMs('coord-1'),
      wallMs: performance.now(),
    });
    await cluster.kill(first);
    const { masterId, epoch } = await waitForSuccessor(first, client);
    const from = now();
    all.onLeaderElected(masterId, epoch);
    while (all.registered.size < agents) await pause(20);
    await runTaskLoad({ url: cluster.natsUrl, cluster: 'mz', tasks: 1, outstanding: 1 });
    const to = now();
    return {
      masterMs: to.masterMs - from.masterMs,
      coordMs: to.coordMs - from.coordMs,
      wallMs: to.wallMs - from.wallMs,
    };
  } finally {
    client.close();
    await connected.close();
    await cluster.stop();
  }
}

function waitForSuccessor(
  first: string,
  client: CoordClient,
): Promise<{ masterId: MasterId; epoch: Epoch }> {
  return new Promise((resolve) => {
    watchLeader(client, { parent: treePaths.masters, prefix: treePaths.masterPrefix }, (leader) => {
      if (leader === undefined) return;
      const masterId = JSON.parse(Buffer.from(leader.data).toString()).id as MasterId;
      if (!masterId.startsWith(first))
        resolve({ masterId, epoch: leader.czxid as number as Epoch });
    });
  });
}

async function waitForPreload(port: number, records: number): Promise<void> {
  const line = `\nmesozoo_master_preloaded_records ${records}\n`;
  while (!(await (await fetch(`http://127.0.0.1:${port}/metrics`)).text()).includes(line))
    await pause(500);
}
