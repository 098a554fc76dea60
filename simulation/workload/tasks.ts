/**
 * Workload of submitted tasks: creates the masters, agents and task clients, and checks the tasks'
 * outcomes.
 */
import type { Resources } from '#protocol/resources/resources.ts';
import { isFinal } from '#protocol/tasks/task-states.ts';
import { EpochChecker } from '../checkers/epoch-fencing.ts';
import { checkTasks } from '../checkers/tasks.ts';
import type { SeededRandom } from '../core/random.ts';
import type { LoadCycle } from '../faults/load-cycle.ts';
import type { Profile } from '../faults/profile.ts';
import { type AgentNode, makeAgentNode } from '../nodes/agent.ts';
import { makeMasterNode } from '../nodes/master.ts';
import { CLUSTER, type ClusterNode, makeClientNode } from '../nodes/node.ts';
import { LaunchOracle } from '../oracles/launch-oracle.ts';
import type { LogOracle } from '../oracles/log-oracle.ts';
import { ProcessOracle } from '../oracles/process-oracle.ts';
import { TaskOracle } from '../oracles/task-oracle.ts';
import { SimulatedShutdown } from '../processes/host-shutdown.ts';
import { TaskRecords } from '../records/task-records.ts';
import type { World } from '../world/world.ts';
import { TaskClient } from './task-client.ts';
import { toBurstRequest, varyRequest } from './varied-request.ts';
import type { Workload } from './workload.ts';

export const AGENT: Resources = {
  cpus: 4,
  mem: 4096,
  disk: 10_000,
  gpus: 0,
  ports: [[31_000, 31_007]],
};
/** Interval at which the clients poll their tasks in the recovery phase. */
const PROBE_MS = 500;
/** Time that abandoned attempts may keep running after the last task has ended. */
const SETTLE_MS = 30_000;

const BURST_OPTIONS = {
  thinkMs: [100, 600],
  tasksMax: 400,
  burstSize: 50,
  mix: { submit: 3, kill: 3, repeat: 1, get: 1 },
  vary: toBurstRequest,
} as const;

/** Spreads the bursts over the operator's commands. */
const SPARSE_BURSTS = { thinkMs: [300, 1200] } as const;

/** Beside services, tasks only compete for resources. */
const BACKGROUND_OPTIONS = { thinkMs: [500, 3000], tasksMax: 8 } as const;

export interface TaskWorkloadOptions {
  readonly world: World;
  readonly logOracle: LogOracle;
  readonly profile: Profile;
  readonly loadCycle: LoadCycle;
}

export class TaskWorkload implements Workload {
  readonly records = new TaskRecords();
  readonly nodes: readonly ClusterNode[];
  readonly processes: ProcessOracle;
  /** The launches of all frameworks. */
  readonly launches: LaunchOracle;
  readonly agents: readonly AgentNode[];
  readonly shutdown: SimulatedShutdown;
  private readonly loadCycle: LoadCycle;
  private readonly isDay: boolean;
  private readonly hasBursts: boolean;
  private readonly hasServices: boolean;
  private readonly clients: readonly ClusterNode<TaskClient>[];
  private readonly world: World;
  private readonly taskOracle: TaskOracle;
  private stopped = false;
  private probedAtMs = 0;
  private endedAtMs: number | undefined;

  constructor(options: TaskWorkloadOptions) {
    const { world, logOracle, profile, loadCycle } = options;
    this.world = world;
    const { violations } = world;
    this.taskOracle = new TaskOracle(violations, AGENT);
    this.launches = new LaunchOracle(violations, AGENT, () => world.nowMs);
    logOracle.onSlot((slot) => {
      this.taskOracle.slot(slot);
      this.launches.slot(slot);
    });
    this.processes = new ProcessOracle(violations, AGENT);
    const epochs = new EpochChecker(violations, {
      cluster: CLUSTER,
      getRun: (agent) => {
        const process = this.agents.find(({ name }) => name === agent)?.process;
        // A stopped agent is about to exit, and neither executes nor rejects messages.
        return process?.isRunning && process.actor?.state() !== 'stopped'
          ? process.runs
          : undefined;
      },
      after: (ms, run) => void world.scheduler.after(ms * 1000, run),
    });
    world.server.onSent = (from, { subject, payload }) => epochs.sent(from, subject, payload);
    world.server.onDelivered = (to, { subject, payload }) => epochs.delivered(to, subject, payload);
    const numbers = (count: number) => Array.from({ length: count }, (_, index) => index + 1);
    // A third of the runs ping their few agents like those of a large cluster (decision 97).
    const pings = world.random.fork('cluster size').pick([{}, {}, { idlePingsPerSecond: 1 }]);
    const masters = numbers(profile.masters).map((number) =>
      makeMasterNode(world, number, logOracle, { ...pings, ...profile.masterTiming }),
    );
    this.shutdown = new SimulatedShutdown(profile.agents);
    const agents = numbers(profile.agents).map(
      (number): AgentNode =>
        makeAgentNode({
          world,
          number,
          total: AGENT,
          shutdown: this.shutdown,
          onStart: (process) => {
            this.processes.started(process);
            epochs.started(process);
          },
          onEnd: (process) => this.processes.ended(process),
        }),
    );
    this.agents = agents;
    this.loadCycle = loadCycle;
    this.isDay = profile.day !== undefined;
    this.hasBursts = profile.bursts === true;
    this.hasServices = profile.services !== undefined;
    this.clients = numbers(profile.taskClients).map((number) => this.makeClient(number));
    this.nodes = [...masters, ...agents, ...this.clients];
  }

  stopIssuing(): void {
    this.stopped = true;
    for (const { process } of this.clients) process.actor?.stopIssuing();
  }

  probe(): void {
    if (this.world.nowMs - this.probedAtMs < PROBE_MS) return;
    this.probedAtMs = this.world.nowMs;
    for (const { process } of this.clients) process.actor?.probe();
  }

  isDone(): boolean {
    if (this.waiting().length > 0) return false;
    this.endedAtMs ??= this.world.nowMs;
    const elapsedMs = this.world.nowMs - this.endedAtMs;
    return elapsedMs > SETTLE_MS || this.leftRunning().length === 0;
  }

  describeIncomplete(): string {
    return this.waiting()
      .map(
        ({ key, taskId, state }) =>
          `${key} ${taskId ?? 'not acknowledged'} ${state ?? ''} (tree: ${taskId === undefined ? '' : this.taskOracle.getState(taskId)})`,
      )
      .slice(0, 5)
      .join(', ');
  }

  check(): void {
    checkTasks(this.records, this.taskOracle, this.processes, this.world.violations);
  }

  private waiting() {
    return [...this.records.byKey.values()].filter(
      ({ refused, state }) => refused === undefined && (state === undefined || !isFinal(state)),
    );
  }

  private leftRunning() {
    return this.records.acknowledged.filter(({ key }) => this.processes.listLive(key).length > 0);
  }

  /** Client options of the `day` profile: many requests in busy periods and few in quiet ones. */
  private dayOptions(random: SeededRandom) {
    return {
      thinkMs: [50, 700] as const,
      tasksMax: 150,
      mix: { submit: 12, kill: 0.5, repeat: 0.5, get: 0.5 },
      shouldSkip: () => this.loadCycle.quietForMs > 0 && random.chance(0.8),
      vary: varyRequest,
    };
  }

  private makeClient(number: number): ClusterNode<TaskClient> {
    const { world } = this;
    const name = `user${number}`;
    const random = world.random.fork(`task workload ${name}`);
    const slowestMs = random.pick([100, 300, 1000]);
    const tasksMax = random.pick([5, 15, 40]);
    return makeClientNode(world, name, (ports, run) => {
      const client = new TaskClient(ports, {
        name,
        cluster: CLUSTER,
        records: this.records,
        random: random.fork(run),
        thinkMs: [10, slowestMs],
        tasksMax,
        run,
        ...(this.hasServices && BACKGROUND_OPTIONS),
        ...(this.isDay && this.dayOptions(random.fork(`day ${run}`))),
        ...(this.hasBursts && BURST_OPTIONS),
        ...(this.hasBursts && this.isDay && SPARSE_BURSTS),
      });
      if (this.stopped) client.stopIssuing();
      return client;
    });
  }
}
