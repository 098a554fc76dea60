/**
 * The service yarn-scaler of hadoop.yaml (docs/design/tasks.md#hadoop). Each round reads YARN's
 * demand and the NodeManagers' tasks, and carries out what decide.ts returns.
 */
import { writeFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect, MesozooError, type TaskView } from 'mesozoo/client';
import { decide, type NodeManager, type Timers } from './decide.ts';
import { listOutdated, NodeTaskClient } from './node-tasks.ts';
import { type NodeUsage, YarnClient } from './yarn.ts';

const ROUND_INTERVAL_MS = 2000;

const { env } = process;
const times = {
  idleSeconds: readSeconds('IDLE_SECONDS'),
  usedIdleSeconds: readSeconds('USED_IDLE_SECONDS'),
  waitSeconds: readSeconds('WAIT_SECONDS'),
};
const yarn = new YarnClient(env.RESOURCEMANAGER_URL!);
const cluster = new NodeTaskClient(
  await connect(),
  env.MESOZOO_OWNER ?? 'local',
  env.HEAD_ADDRESS!,
);
let timers: Timers = new Map();
let lastProblem: string | undefined;

writeFileSync('ready', '');
for (;;) {
  const problem = await runRound().catch((error: Error) => {
    // Only a new process logs in again.
    if (error instanceof MesozooError && error.code === 'AUTH_FAILED') throw error;
    // Nothing is known about the time without an answer, so no NodeManager has been idle in it.
    timers = new Map();
    return error.message;
  });
  if (problem !== undefined && problem !== lastProblem) console.log(problem);
  lastProblem = problem;
  await sleep(ROUND_INTERVAL_MS);
}

/** Resolves with the reason why a NodeManager waits, if one does. */
async function runRound(): Promise<string | undefined> {
  // The tasks come first: that read waits through a failover, and would make the others stale.
  const tasks = await cluster.read();
  const obstacle = await cluster.explain(tasks);
  const nodes = await yarn.listNodes();
  const applications = await yarn.listApplications();
  const nodeManagers = tasks.live
    .filter(({ state }) => state !== 'TASK_UNREACHABLE')
    .map((task) => toNodeManager(task, nodes.get(task.taskId)));
  const decision = decide(
    { applications, nodeManagers, obstacle },
    { ...times, nodeMiB: tasks.nodeMiB },
    timers,
    performance.now(),
  );
  timers = decision.timers;

  const outdated = listOutdated(tasks).map(({ taskId }) => ({
    taskId,
    reason: 'the agents to avoid have changed',
  }));
  for (const { taskId, reason } of [...decision.stops, ...outdated]) {
    await cluster.stop(taskId);
    console.log(`stopped task ${taskId}: ${reason}`);
  }
  for (const { applicationId, reason } of decision.kills) {
    await yarn.killApplication(applicationId, reason);
    console.log(`killed ${applicationId}: ${reason}`);
  }
  for (const taskId of await cluster.start(tasks, decision.startCount))
    console.log(`submitted task ${taskId}`);
  return obstacle && `a NodeManager waits: ${obstacle.description}`;
}

function toNodeManager({ taskId, state }: TaskView, usage: NodeUsage | undefined): NodeManager {
  const unused = { taskId, usedMiB: 0, hasApplications: false };
  if (state === 'TASK_QUEUED') return { ...unused, state: 'queued' };
  if (state === 'TASK_KILLING') return { ...unused, state: 'stopping' };
  return { ...unused, ...usage, state: usage === undefined ? 'starting' : 'registered' };
}

function readSeconds(name: string): number {
  if (/^\d+$/.test(env[name] ?? '')) return Number(env[name]);
  console.error(`the variable ${name} must be a whole number of seconds, not "${env[name]}"`);
  process.exit(2);
}
