/**
 * Runs one fault under load. Znode writers and task submitters run from before the injection until
 * the cluster is healthy again, and a service is in a rolling update. Then every acknowledged write
 * and task, and the service's instances, are verified.
 */
import { uptime } from 'node:os';
import { performance } from 'node:perf_hooks';
import { setTimeout } from 'node:timers/promises';
import type { ClusterState } from '#protocol/cluster/cluster-api.ts';
import type { TaskView } from '#protocol/tasks/task-views.ts';
import { systemClock } from '#runtime/basics/clock.ts';
import { createLogger } from '#runtime/basics/log.ts';
import { systemRandom } from '#runtime/basics/random.ts';
import type { SeededRandom } from '#simulation/core/random.ts';
import { pause } from '../../cluster/harness.ts';
import { Load } from '../../cluster/load.ts';
import { Publisher } from '../../cluster/publisher.ts';
import type { ContainerCluster, ContainerExit } from '../compose/cluster.ts';
import type { Fault, InjectedFault } from '../faults/fault.ts';
import { Rollout } from '../load/rollout.ts';
import { type AgentLoss, buildRecordingCommand, checkRuns, parseRuns } from '../load/runs.ts';
import type { TimeSeries } from '../load/series.ts';
import { SessionWriters } from '../load/session-writers.ts';

const RUNS = '/runs';
const TASK_SECONDS = 0.3;
const WRITE_PAUSE_MS = 5;
const SESSION_WRITERS = 3;
const WARM_UP_MS = 1000;
const COOL_DOWN_MS = 1000;
/** How long to wait for writes and launches to resume after the fault, and for tasks to end. */
const RECOVERY_TIMEOUT_MS = 90_000;
const EFFECT_POLL_MS = 100;

export interface RoundResult {
  readonly fault: string;
  readonly victims: readonly string[];
  /** On the clock of `performance.now()`. */
  readonly injectedMs: number;
  readonly healedMs: number;
  /** The longest intervals without a successful write and without a task start. */
  readonly withoutWriteMs: number;
  readonly withoutStartMs: number;
  readonly acknowledgedWrites: number;
  readonly acknowledgedTasks: number;
  /** Whether the master epoch has changed, even if the same master was re-elected. */
  readonly masterChanged: boolean;
  /** Empty if the round has passed. */
  readonly violations: readonly string[];
}

export interface RoundOptions {
  readonly cluster: ContainerCluster;
  readonly fault: Fault;
  /** Distinguishes the rounds on one cluster. */
  readonly name: string;
  readonly random: SeededRandom;
  readonly series: TimeSeries;
  /** Heals the fault early. The checks still run. */
  readonly signal?: AbortSignal;
}

/** Rejects if the load cannot be started or the cluster does not recover. */
export async function runRound(options: RoundOptions): Promise<RoundResult> {
  const { cluster, fault, series } = options;
  const before = await cluster.waitUntilHealthy();
  series.clearTimestamps();
  const loads = await startLoads(options);
  const checkPublishes = fault.deposes === 'master' ? await startPublishing(options) : undefined;
  await Promise.all([pause(WARM_UP_MS), loads.rollout.start()]);
  const exitsBefore = cluster.exits.length;
  const injectedMs = performance.now();
  const injected = await fault.inject(cluster, options.random);
  await Promise.all([
    pauseUnlessAborted(injected.durationMs, options.signal),
    loads.rollout.resume(),
  ]);
  await waitForEffect(injected, options.signal);
  const violations = (await injected.check?.()) ?? [];
  const healedAtMs = Date.now();
  await injected.heal();
  const healedMs = performance.now();
  await withTimeout(
    loads.sessionless.waitForRecovery(healedMs),
    'writes and launches after the fault',
  );
  await cluster.waitUntilHealthy();
  await pause(COOL_DOWN_MS);
  violations.push(...((await checkPublishes?.()) ?? []));
  await withTimeout(
    loads.sessionless.waitForAcknowledged(100, 10),
    'enough writes and tasks to check',
  );
  await Promise.all([loads.sessionless.stop(), loads.sessions.stop()]);
  const gaps = series.longestGaps(injectedMs, performance.now());
  const after = await cluster.waitUntilHealthy();
  const masterChanged = after.leader.epoch !== before.leader.epoch;

  const isDeposed = {
    coord: getHighestBallot(after) > getHighestBallot(before),
    master: masterChanged,
  };
  if (fault.deposes !== undefined && !isDeposed[fault.deposes])
    violations.push(`${injected.victims[0]} is still the leader: the fault had no effect`);
  violations.push(...findUnexpectedExits(cluster.exits.slice(exitsBefore), injected));
  const found = await Promise.all([
    checkWrites(loads),
    checkTasks(options, loads.sessionless, getAgentLoss(fault, injected, healedAtMs)),
    loads.rollout.check(),
  ]);
  violations.push(...found.flat());
  const acknowledged = {
    acknowledgedWrites: loads.sessionless.acknowledgedPaths.length + loads.sessions.acknowledged,
    acknowledgedTasks: loads.sessionless.acknowledgedTasks.length,
  };
  await loads.cleanUp();
  return {
    fault: fault.name,
    victims: injected.victims,
    injectedMs,
    healedMs,
    violations,
    withoutWriteMs: gaps.writeMs,
    withoutStartMs: gaps.startMs,
    ...acknowledged,
    masterChanged,
  };
}

/** Each new leading coord has a greater ballot. */
function getHighestBallot({ coords }: ClusterState): number {
  return Math.max(...coords.map(({ ballot }) => ballot));
}

interface Loads {
  readonly sessionless: Load;
  readonly sessions: SessionWriters;
  readonly rollout: Rollout;
  /** Deletes what the loads have written, so that a long run does not fill the disks. */
  cleanUp(): Promise<void>;
}

async function startLoads({ cluster, name, series }: RoundOptions): Promise<Loads> {
  const client = await cluster.client(`load-${name}`);
  const { transport, close } = await cluster.transport(`sessions-${name}`);
  const ports = {
    clock: systemClock,
    random: systemRandom,
    transport,
    log: createLogger({ level: 'silent', fields: {} }),
  };
  const sessionless = await Load.start(client, {
    name,
    directory: RUNS,
    pauseMs: WRITE_PAUSE_MS,
    observer: series,
    task: (submitter, runsFile) => ({
      command: buildRecordingCommand(runsFile, TASK_SECONDS),
      // Half of the submitters allow retries of a lost attempt.
      ...(submitter % 2 === 1 && { retry: { attempts: 3 } }),
    }),
  });
  const sessions = await SessionWriters.start(ports, {
    name,
    writers: SESSION_WRITERS,
    pauseMs: WRITE_PAUSE_MS,
    observer: series,
  });
  return {
    sessionless,
    sessions,
    rollout: new Rollout(cluster, client, name),
    async cleanUp() {
      await Promise.all([sessionless.removePaths(), sessions.remove()]);
      await cluster.service('disks').run(`rm -f ${sessionless.runsFile}`);
      await Promise.all([client.close(), close()]);
    },
  };
}

/**
 * Publishes equal task requests without a reply subject, which a master's failure must not lose.
 * Each round has its own name, so the standby hears the flow from its beginning.
 * Returns the function that stops this and lists the violations.
 */
async function startPublishing({ cluster, name }: RoundOptions): Promise<() => Promise<string[]>> {
  const client = await cluster.client(`publisher-${name}`);
  const publisher = new Publisher(client, `published-${name}`, 'true');
  let isRunning = true;
  const publishing = publisher.publishWhile(() => isRunning && !client.isClosed());
  // A round that fails closes the client without a check.
  publishing.catch(() => undefined);
  return async () => {
    isRunning = false;
    await publishing;
    const tasks = await publisher.waitForTasks(RECOVERY_TIMEOUT_MS);
    const finished = tasks.filter(({ state }) => state === 'TASK_FINISHED').length;
    await client.close();
    return finished === publisher.published && finished === tasks.length
      ? []
      : [
          `${publisher.published} publishes gave ${tasks.length} tasks, of which ${finished} finished`,
        ];
  };
}

async function checkWrites({ sessionless, sessions }: Loads): Promise<string[]> {
  const missing = await sessionless.findMissingPaths();
  const violations = await sessions.check();
  if (missing.length > 0)
    violations.push(`${missing.length} acknowledged znodes are lost (${missing[0]}, …)`);
  if (sessionless.acknowledgedPaths.length === 0) violations.push('no write was acknowledged');
  return violations;
}

async function checkTasks(
  { cluster }: RoundOptions,
  load: Load,
  loss: AgentLoss | undefined,
): Promise<string[]> {
  const finals = await withTimeout(load.waitForFinalStates(), 'the end of all tasks');
  const tasks = [...finals.values()] as unknown as TaskView[];
  if (tasks.length === 0) return ['no task was acknowledged'];
  const content = await cluster.service('disks').run(`cat ${load.runsFile}`);
  const bootMs = Date.now() - uptime() * 1000;
  return checkRuns(tasks, parseRuns(content, bootMs), loss);
}

function getAgentLoss(
  fault: Fault,
  injected: InjectedFault,
  backAtMs: number,
): AgentLoss | undefined {
  const { agentTaskEndState: state } = fault;
  return state && { agent: String(injected.victims[0]), state, healedAtMs: backAtMs };
}

function findUnexpectedExits(exits: readonly ContainerExit[], injected: InjectedFault): string[] {
  return exits
    .filter((exit) => !(injected.victims.includes(exit.service) && injected.explainsExit?.(exit)))
    .map(({ service, exitCode }) => `${service} exited unexpectedly with code ${exitCode}`);
}

async function pauseUnlessAborted(ms: number, signal: AbortSignal | undefined): Promise<void> {
  try {
    await setTimeout(ms, undefined, signal && { signal: signal });
  } catch (error) {
    if (signal?.aborted !== true) throw error;
  }
}

async function waitForEffect(
  { hasTakenEffect }: InjectedFault,
  signal: AbortSignal | undefined,
): Promise<void> {
  const deadlineMs = performance.now() + RECOVERY_TIMEOUT_MS;
  while (
    (await hasTakenEffect?.()) === false &&
    performance.now() < deadlineMs &&
    signal?.aborted !== true
  )
    await pause(EFFECT_POLL_MS);
}

async function withTimeout<Result>(promise: Promise<Result>, description: string): Promise<Result> {
  const done = new AbortController();
  const late = setTimeout(RECOVERY_TIMEOUT_MS, undefined, { signal: done.signal }).then(() => {
    throw new Error(`${description}: not within ${RECOVERY_TIMEOUT_MS / 1000} s`);
  });
  // The timer rejects when it is aborted after `promise` has settled.
  late.catch(() => undefined);
  try {
    return await Promise.race([promise, late]);
  } finally {
    done.abort();
  }
}
