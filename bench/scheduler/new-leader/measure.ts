/**
 * A new leader of a large cluster: from its election until every agent has registered and a new task has run. Coord,
 * masters and nats-server are real processes; this one speaks for all agents.
 */

import type { WriteGroup } from '../../../actors/bundled.ts';
import type { CoordClient } from '../../../actors/client/contract.ts';
import { watchLeader } from '../../../actors/client/leader-watch.ts';
import { silentLog } from '../../../actors/testing/silent-log.ts';
import { DataDirectory } from '../../../cli/up/data-directory.ts';
import { openTreeSession } from '../../../cli/up/tree-session.ts';
import type { AgentId, AttemptId, Epoch, MasterId } from '../../../protocol/ids.ts';
import { treePaths } from '../../../protocol/paths.ts';
import { connectRole } from '../../../runtime/role-connection.ts';
import { pause, startCluster } from '../../../tests/cluster/harness.ts';
import { cpuTimeMs } from '../../load/cpu-time.ts';
import { taskLoad } from '../../load/task-load.ts';
import { EmulatedAgents } from './agents.ts';
import { agentIdOf, runningTask } from './records.ts';

const TASKS_PER_MULTI = 200;
const OLDEST_TASK_MS = 2 * 3_600_000;

export interface NewLeaderFigures {
  /** Of processor time. */
  readonly masterMs: number;
  readonly coordMs: number;
  /** By the clock, where NATS and the agents have the same processors. */
  readonly wallMs: number;
}

export async function measureNewLeader(
  agents: number,
  tasksPerAgent: number,
): Promise<NewLeaderFigures> {
  const cluster = await startCluster({ coords: 1, masters: 2, agents: 0 });
  const secrets = new DataDirectory(cluster.directory).secrets();
  const config = { nats: cluster.natsUrl, natsSecret: secrets.agent };
  const connected = await connectRole('agent', 'agents', config, silentLog);
  const { ports, client } = openTreeSession(connected.transport, secrets.system);
  try {
    // The first leader does not look at what is written behind its back.
    const first = await cluster.leadingMaster();
    const attempts = await fillTree(client, `system:${secrets.system}`, agents, tasksPerAgent);
    const all = new EmulatedAgents(ports, 'mz', attempts);
    const usedMs = (part: string) => cpuTimeMs([cluster.pidOf(part)!]);
    const now = () => ({
      masterMs: usedMs(first === 'master-1' ? 'master-2' : 'master-1'),
      coordMs: usedMs('coord-1'),
      wallMs: performance.now(),
    });
    await cluster.kill(first);
    const { masterId, epoch } = await successorOf(first, client);
    const from = now();
    all.leaderSeen(masterId, epoch);
    while (all.registered.size < agents) await pause(20);
    await taskLoad({ url: cluster.natsUrl, cluster: 'mz', tasks: 1, outstanding: 1 });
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

function successorOf(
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

/** What each agent runs. */
async function fillTree(
  client: CoordClient,
  digest: string,
  agents: number,
  tasksPerAgent: number,
): Promise<ReadonlyMap<AgentId, readonly AttemptId[]>> {
  const write = (operations: WriteGroup) =>
    new Promise((resolve, reject) =>
      client.request('multi', { operations: [...operations] }, (answer) =>
        answer.ok ? resolve(answer) : reject(answer.error),
      ),
    );
  const attempts = new Map<AgentId, AttemptId[]>();
  const tasks = agents * tasksPerAgent;
  const nowMs = Date.now();
  let records: WriteGroup = [];
  let before: Promise<unknown> | undefined;
  for (let order = 1; order <= tasks; order++) {
    const agentId = agentIdOf(order % agents);
    const ageMs = Math.round(OLDEST_TASK_MS * (1 - order / tasks));
    const task = runningTask(agentId, order, nowMs - ageMs, digest);
    attempts.set(agentId, [...(attempts.get(agentId) ?? []), task.attemptId]);
    records = [...records, ...task.records];
    if (order % TASKS_PER_MULTI > 0 && order < tasks) continue;
    await before;
    before = write(records);
    records = [];
  }
  await before;
  return attempts;
}
