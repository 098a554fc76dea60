/**
 * Workload of submitted tasks: creates the masters, agents and task clients, and checks the tasks'
 * outcomes.
 */

import { isDeepStrictEqual } from 'node:util';
import type { Retention } from '#actors/framework/tasks/history/options.ts';
import { limits } from '#protocol/core/limits.ts';
import type { Resources } from '#protocol/resources/resources.ts';
import { isFinal } from '#protocol/tasks/task-states.ts';
import { EpochChecker } from '../checkers/epoch-fencing.ts';
import { AgentContact } from '../checkers/tasks/agent-contact.ts';
import { EndChecker } from '../checkers/tasks/ends.ts';
import type { StoredTask } from '../checkers/tasks/stored-task.ts';
import { ReceivedSuccesses } from '../checkers/tasks/successes.ts';
import { TaskChecker } from '../checkers/tasks/task-checker.ts';
import { toWallMs } from '../core/clock.ts';
import type { SeededRandom } from '../core/random.ts';
import type { LoadCycle } from '../faults/load-cycle.ts';
import { type Profile, toleratesDelays } from '../faults/profile.ts';
import { type AgentNode, makeAgentNode } from '../nodes/agent.ts';
import { drawPolicy, makeMasterNode } from '../nodes/master.ts';
import { CLUSTER, type ClusterNode, drawClockError, makeClientNode } from '../nodes/node.ts';
import { LaunchOracle } from '../oracles/launch-oracle.ts';
import type { LogOracle } from '../oracles/log-oracle.ts';
import { ProcessOracle } from '../oracles/process-oracle.ts';
import { TaskOracle } from '../oracles/task-oracle.ts';
import { SimulatedShutdown } from '../processes/host-shutdown.ts';
import { TaskRecords } from '../records/task-records.ts';
import type { World } from '../world/world.ts';
import { Cleanup } from './task-users/cleanup.ts';
import { drawRequestMix } from './task-users/commands.ts';
import { EndConsumer } from './task-users/end-consumer.ts';
import { drawFeatureMix } from './task-users/submissions.ts';
import { TaskClient } from './task-users/task-client.ts';
import { toBurstRequest, varyRequest } from './task-users/varied-request.ts';
import type { Workload } from './workload.ts';

export const AGENT: Resources = {
  cpus: 4,
  mem: 4096,
  disk: 10_000,
  gpus: 0,
  ports: [[31_000, 31_007]],
};
/** An agent with this account cannot run the services that name another. */
const GUEST = { name: 'guest', uid: 1000 };
/** Interval at which the clients poll their tasks in the recovery phase. */
const PROBE_MS = 500;

/** The checkers of the operator and of services know only plain tasks. */
const PLAIN_MIX = { submit: 6, kill: 1, repeat: 1, get: 1 };

const BURST_OPTIONS = {
  thinkMs: [100, 600],
  tasksMax: 200,
  burstSize: 40,
  mix: { submit: 3, kill: 3, repeat: 1, get: 1 },
  vary: toBurstRequest,
} as const;

/** Spreads the bursts over the operator's commands. */
const SPARSE_BURSTS = { thinkMs: [300, 1200] } as const;

/** Beside services, tasks only compete for resources. */
const BACKGROUND_OPTIONS = { thinkMs: [500, 3000], tasksMax: 8 } as const;

function drawRetention(random: SeededRandom): Partial<Retention> {
  return {
    ...random.pick([{}, {}, { count: 0 }, { count: 5 }]),
    callIntervalMs: random.pick([1000, 3000]),
    segmentWasteLength: random.pick([10_000, 40_000, 1_000_000, 1_000_000]),
  };
}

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
  readonly retention: Partial<Retention> | undefined;
  readonly stateListeners: TaskOracle['stateListeners'];
  private readonly loadCycle: LoadCycle;
  private readonly isDay: boolean;
  private readonly hasBursts: boolean;
  private readonly hasServices: boolean;
  private readonly clients: readonly ClusterNode<TaskClient>[];
  private readonly world: World;
  private readonly checker: TaskChecker;
  private readonly ends: EndChecker;
  private readonly cleanup: Cleanup;
  /** No other workload uses the agents. */
  private readonly isAlone: boolean;
  private readonly archivesAll: boolean;
  private stopped = false;
  private probedAtMs = 0;

  constructor(options: TaskWorkloadOptions) {
    const { world, logOracle, profile, loadCycle } = options;
    this.world = world;
    const { violations } = world;
    this.processes = new ProcessOracle(violations, AGENT);
    this.isAlone = !(profile.framework || profile.services || profile.day);
    const successes = new ReceivedSuccesses();
    this.checker = new TaskChecker(
      violations,
      {
        records: this.records,
        processes: this.processes.byAttempt,
        agents: new AgentContact(world),
        successes: successes.attemptIds,
        isAlone: this.isAlone,
        policy: drawPolicy(world),
        nowMs: () => world.nowMs,
        earliestWallMs: () => Math.min(...clockErrors.map((error) => toWallMs(world.nowMs, error))),
        latestWallMs: () => Math.max(...clockErrors.map((error) => toWallMs(world.nowMs, error))),
      },
      world.tuning.masterLimits?.multiOperationsMax !== undefined,
    );
    this.cleanup = new Cleanup(this.checker.tasks);
    const taskOracle = new TaskOracle(violations, AGENT, this.checker);
    this.ends = new EndChecker(violations);
    this.stateListeners = taskOracle.stateListeners;
    this.stateListeners.push(this.ends);
    this.startEndConsumer();
    this.launches = new LaunchOracle(violations, AGENT, () => world.nowMs);
    logOracle.onSlot((slot) => {
      taskOracle.slot(slot);
      this.checker.endSlot();
      this.launches.slot(slot);
    });
    const epochs = new EpochChecker(violations, {
      cluster: CLUSTER,
      getIncarnation: (agent) => this.agents.find(({ name }) => name === agent)?.getIncarnation(),
      getRun: (agent) => {
        const process = this.agents.find(({ name }) => name === agent)?.process;
        // A stopped agent is about to exit, and neither executes nor rejects messages.
        return process?.isRunning && process.actor?.state() !== 'stopped'
          ? process.runs
          : undefined;
      },
      after: (ms, run) => void world.scheduler.after(ms * 1000, run),
    });
    world.server.onSent = (from, { subject, payload }) => {
      epochs.sent(from, subject, payload);
      successes.onSent(subject, payload);
    };
    world.server.onDelivered = (to, { subject, payload }) => epochs.delivered(to, subject, payload);
    const numbers = (count: number) => Array.from({ length: count }, (_, index) => index + 1);
    // A third of the runs ping their few agents like those of a large cluster
    // (docs/design/masters.md#agents-without-sessions).
    const pings = world.random.fork('cluster size').pick([{}, {}, { idlePingsPerSecond: 1 }]);
    const hasCalls = profile.services === 'functions';
    const retention =
      this.isAlone || hasCalls ? drawRetention(world.random.fork('retention')) : undefined;
    this.retention = retention;
    this.archivesAll = retention?.count === 0;
    const masters = numbers(profile.masters).map((number) =>
      makeMasterNode(world, number, logOracle, { ...pings, ...profile.masterTiming }, retention),
    );
    // Slow commits collect many changes, and messages to agents cross their reports.
    if (toleratesDelays(profile) && (!profile.services || hasCalls) && !profile.day) {
      const delayUs = world.random.fork('distance').pick([0, 10_000, 40_000]);
      for (const { name } of masters) world.server.delay(name, delayUs);
    }
    const clockErrors = masters.map(({ name }) => drawClockError(world, name));
    this.shutdown = new SimulatedShutdown(profile.agents);
    const stops = world.random.fork('stops that requeue');
    this.shutdown.drawsRequeue = () => {
      const requeues = this.isAlone && stops.chance(0.3);
      this.records.hasRequeuedAtStop ||= requeues;
      return requeues;
    };
    const agents = numbers(profile.agents).map(
      (number): AgentNode =>
        makeAgentNode({
          world,
          number,
          total: AGENT,
          account: profile.services === true && number === 1 ? GUEST : undefined,
          shutdown: this.shutdown,
          onStart: (process) => {
            this.processes.started(process);
            this.checker.onProcessStarted(process);
            epochs.started(process);
            world.events.emit(process.hostname, 'task process started');
          },
          onEnd: (process) => {
            this.processes.ended(process);
            world.events.emit(process.hostname, `task process ${process.end!.kind}`);
          },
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
    const clients = this.clients.flatMap(({ process }) => process.actor ?? []);
    if (this.findLiveTask() === undefined) for (const client of clients) client.probe();
    const idle = clients.find(({ openCalls }) => openCalls === 0);
    if (idle === undefined) return;
    this.cleanup.releaseTasks(idle);
    if (this.isAlone) this.cleanup.undrainAgents(idle);
  }

  isDone(): boolean {
    return this.listIncomplete().next().done === true;
  }

  describeIncomplete(): string {
    return [...this.listIncomplete()].slice(0, 5).join(', ');
  }

  check(): void {
    if (!this.isDone()) return;
    this.checker.endRun();
    const held = [...this.checker.tasks.values()].filter(({ node }) =>
      node.requeues?.causes.some(({ loss }) => loss === limits.lossesUntilHeld),
    );
    this.world.situations.reach('a task is held for the losses of its hosts', held.length);
    this.world.situations.reach('a user reads an archived task', this.checker.archivedReads);
  }

  private findLiveTask(): StoredTask | undefined {
    return [...this.checker.tasks.values()].find(({ hasEnded }) => !hasEnded);
  }

  /** Every task must end, and leave no process, allocation or znode behind. */
  private *listIncomplete(): Generator<string> {
    const { tasks } = this.checker;
    for (const { id, hasEnded, node } of tasks.values())
      if (!hasEnded) yield `task ${id} is ${node.chart.value}`;
    for (const { key, refused, state } of this.records.byKey.values())
      if (refused === undefined && (state === undefined || !isFinal(state)))
        yield `the user has not seen the end of ${key}`;
    for (const { id, isArchived, node } of tasks.values()) {
      if (this.archivesAll && !isArchived) yield `task ${id} is not archived`;
      if (['waiting', 'sending'].includes(node.notification?.state ?? ''))
        yield `the notification of task ${id} is not sent`;
    }
    for (const { name, taskProcesses } of this.agents)
      for (const { sandbox, spec } of taskProcesses.running())
        if (this.records.owns(spec)) yield `${sandbox} still runs on ${name}`;
    const missed = this.ends.findMissed();
    if (missed !== undefined) yield `the consumer has missed an end of task ${missed}`;
    if (this.isAlone) yield* this.listBusyAgents();
  }

  private *listBusyAgents(): Generator<string> {
    for (const { name, process, getAddress } of this.agents) {
      const entry = this.cleanup.agents?.find(({ agentId }) => agentId === process.actor?.agentId);
      if (
        entry?.state !== 'active' ||
        entry.ip !== getAddress() ||
        entry.launchProblems !== undefined ||
        entry.fault !== undefined ||
        entry.attempts > 0 ||
        !isDeepStrictEqual(entry.available, entry.total)
      )
        yield `the leader lists ${name} as ${JSON.stringify(entry)}`;
      const attempts = process.actor
        ?.metricFamilies()
        .find((family) => family.name === 'mesozoo_agent_attempts');
      if (attempts?.samples.some(({ value }) => value > 0))
        yield `${name} keeps the attempts ${JSON.stringify(attempts.samples)}`;
    }
  }

  /** Client options for the whole task API, of which each seed uses a part. */
  private drawFullOptions(random: SeededRandom) {
    const mix = { ...drawRequestMix(random), ...(!this.isAlone && { drain: 0 }) };
    return { mix, features: drawFeatureMix(random) };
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

  private startEndConsumer(): void {
    const { world, ends: checker } = this;
    const options = {
      checker,
      random: world.random.fork('ends'),
      isRecovering: () => this.stopped,
    };
    const { process } = makeClientNode(
      world,
      'consumer',
      (ports) => new EndConsumer(ports, options),
    );
    world.scheduler.after(0, () => process.start());
  }

  private makeClient(number: number): ClusterNode<TaskClient> {
    const { world } = this;
    const name = `user${number}`;
    const random = world.random.fork(`task workload ${name}`);
    const slowestMs = random.pick([200, 400, 800]);
    const tasksMax = random.pick([8, 15, 25]);
    return makeClientNode(world, name, (ports, run) => {
      const client = new TaskClient(ports, {
        name,
        records: this.records,
        listener: this.checker,
        nowMs: () => world.nowMs,
        mix: PLAIN_MIX,
        random: random.fork(run),
        thinkMs: [10, slowestMs],
        tasksMax,
        run,
        ...(!this.hasServices &&
          !this.isDay &&
          !this.hasBursts &&
          this.drawFullOptions(random.fork('mix'))),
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
