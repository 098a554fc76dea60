/**
 * Workload of two large services beside a batch queue that never runs empty: a database on one agent,
 * whose versions differ in size, and a stateless service. Both are updated while their instances crash.
 * A third service waits for the database's room, and must never get it. In half of the runs, a fourth
 * has several small instances, which crash together.
 * Like the backfill workload, it has its own masters and agents.
 */
import type { MasterActor } from '#actors/master/master.ts';
import type { ServiceInput } from '#protocol/services/service-spec.ts';
import { PlacesChecker } from '../../checkers/services/places.ts';
import type { SeededRandom } from '../../core/random.ts';
import type { Profile } from '../../faults/profile.ts';
import { type AgentNode, makeAgentNode } from '../../nodes/agent.ts';
import { makeMasterNode } from '../../nodes/master.ts';
import { type ClusterNode, makeClientNode } from '../../nodes/node.ts';
import type { LogOracle } from '../../oracles/log-oracle.ts';
import { ProcessOracle } from '../../oracles/process-oracle.ts';
import { isServing, ServiceOracle } from '../../oracles/service-oracle.ts';
import { taskEnvironment } from '../../records/task-records.ts';
import type { World } from '../../world/world.ts';
import { AGENT } from '../tasks.ts';
import type { Workload } from '../workload.ts';
import { type Command, CommandClient } from './command-client.ts';

/** The guarantee covers all instances, so that none is preempted. */
const ROLE = { role: 'services', guarantee: 'cpus=12', force: true };
/** The sizes of successive versions. The stateless service and its surge have the two agents that the database does not use. */
const CPUS = { db: [2, 4, 2, 3], web: [3] } as const;
const BATCH_SECONDS = [1.9, 3.1];
/** It fits beside no version of the database. */
const RIVAL_CPUS = 3;
/** Longer than a failover and the time in which agents register, but within the ping timeout. */
const LATE_AGENT_MS = 8000;
const SAMPLE_INTERVAL_MS = 250;
/** A new leader allocates once the agents have had time to register. */
const SETTLED_AFTER_MS = 4000;

export class FullQueueWorkload implements Workload {
  readonly nodes: readonly ClusterNode[];
  private readonly world: World;
  private readonly random: SeededRandom;
  private readonly masters: readonly ClusterNode<MasterActor>[];
  private readonly agents: readonly AgentNode[];
  private readonly oracle: ServiceOracle;
  private readonly checker: PlacesChecker;
  private readonly queue: Command[] = [];
  private leader: { readonly actor: MasterActor; readonly sinceMs: number } | undefined;
  private readonly versions = { db: 0, web: 0 };
  private isIssuing = true;
  private hasRival = false;

  constructor(world: World, logOracle: LogOracle, profile: Profile) {
    const { violations } = world;
    const processes = new ProcessOracle(violations, AGENT);
    this.world = world;
    this.random = world.random.fork('full queue');
    this.oracle = new ServiceOracle(processes);
    this.checker = new PlacesChecker({
      violations,
      oracle: this.oracle,
      listRunning: (hostname) =>
        this.agents.find(({ name }) => name === hostname)!.taskProcesses.running(),
      agentCpus: AGENT.cpus,
      database: { name: 'db', cpusMin: Math.min(...CPUS.db) },
      queuedMsMax: 2 * 1000 * Math.max(...BATCH_SECONDS),
    });
    this.masters = Array.from({ length: profile.masters }, (_, index) =>
      makeMasterNode(world, index + 1, logOracle),
    );
    this.agents = Array.from({ length: profile.agents }, (_, index) =>
      makeAgentNode({
        world,
        number: index + 1,
        total: AGENT,
        onStart: (process) => {
          processes.started(process);
          this.checker.onProcessStarted(process);
        },
        onEnd: (process) => processes.ended(process),
      }),
    );
    const client = makeClientNode(world, 'user', (ports) => new CommandClient(ports, [this.queue]));
    this.nodes = [...this.masters, ...this.agents, client];
    logOracle.onSlot((slot) =>
      this.oracle.slot(slot, (_, instance) => instance && this.checker.onInstanceChanged(instance)),
    );
    this.start();
  }

  stopIssuing(): void {
    this.isIssuing = false;
    for (const name of ['db', 'web'] as const) this.apply(name, true);
  }

  probe(): void {
    // The checks run on every sample.
  }

  isDone(): boolean {
    return this.describeIncomplete() === '';
  }

  /** The last versions must be deployed although the queue is still full. */
  describeIncomplete(): string {
    const isDeployed = (name: string) =>
      this.queue.length === 0 &&
      this.oracle.getService(name)?.deployments.at(-1)?.chart.value === 'succeeded' &&
      this.oracle.listProcesses(name).filter(isServing).length === 1;
    return ['db', 'web'].filter((name) => !isDeployed(name)).join(' and ');
  }

  check(): void {
    if (!this.isDone())
      this.world.violations.report(
        'service-convergence',
        `${this.describeIncomplete()}: not deployed`,
      );
  }

  private start(): void {
    // Under drf, the unused part of a guarantee would be kept from the batch work.
    const policy = this.random.pick(['fcfs', 'lrf', 'capacity', 'drf']);
    this.queue.push({ endpoint: 'policy.set', request: { policy } });
    if (policy === 'capacity') this.queue.push({ endpoint: 'role.set', request: ROLE });
    if (this.random.chance(0.5)) {
      this.applyCache();
      this.repeat(40_000, () => this.crashInstances('cache', Infinity));
    }
    for (const seconds of BATCH_SECONDS) this.submitArray(seconds);
    for (const name of ['db', 'web'] as const) {
      this.apply(name, true);
      this.repeat(12_000, () => this.apply(name, this.random.chance(0.8)));
    }
    this.repeat(6000, () => this.crashInstances(this.random.pick(['db', 'db', 'web']), 1));
    this.world.scheduler.after(this.random.between(8000, 20_000) * 1000, () =>
      this.failOverWithLateAgent(),
    );
    this.sample();
  }

  private submitArray(seconds: number): void {
    const request = {
      name: 'batch',
      idempotencyKey: `batch-${seconds}`,
      command: `sleep ${seconds}`,
      array: { indices: '1-5000' },
      queue: `batch-${seconds}`.replace('.', ''),
      env: { [taskEnvironment.cpus]: '1' },
      resources: { cpus: 1, mem: 32 },
    };
    this.queue.push({ endpoint: 'task.submit', request });
  }

  private apply(name: keyof typeof CPUS, isGood: boolean): void {
    const cpus = CPUS[name][this.versions[name]++ % CPUS[name].length]!;
    const request: ServiceInput = {
      name,
      command: isGood ? 'sleep 0.1; listen; sleep 86400' : 'exit 1',
      env: {
        VERSION: String(this.versions[name]),
        [taskEnvironment.key]: name,
        [taskEnvironment.cpus]: String(cpus),
      },
      queue: ROLE.role,
      resources: { cpus, mem: 32, ports: 1 },
      readinessCheck: { tcp: {} },
      shutdown: { delaySeconds: 0.2 },
      update: { minReadySeconds: 0.2, maxSurge: name === 'db' ? 0 : 1 },
      constraints: [
        { attribute: 'hostname', [name === 'db' ? 'equals' : 'not']: this.agents[0]!.name },
      ],
    };
    this.queue.push({ endpoint: 'service.apply', request });
  }

  /** One instance fits beside the stateless service on each of its agents. */
  private applyCache(): void {
    const request: ServiceInput = {
      name: 'cache',
      count: this.agents.length - 1,
      command: 'sleep 86400',
      env: { [taskEnvironment.key]: 'cache', [taskEnvironment.cpus]: '1' },
      queue: ROLE.role,
      resources: { cpus: 1, mem: 32 },
      constraints: [
        { attribute: 'hostname', not: this.agents[0]!.name },
        { attribute: 'hostname', unique: true },
      ],
    };
    this.queue.push({ endpoint: 'service.apply', request });
  }

  private applyRival(): void {
    const request: ServiceInput = {
      name: 'rival',
      command: 'sleep 86400',
      env: { [taskEnvironment.key]: 'rival', [taskEnvironment.cpus]: String(RIVAL_CPUS) },
      queue: ROLE.role,
      resources: { cpus: RIVAL_CPUS, mem: 32 },
      constraints: [{ attribute: 'hostname', equals: this.agents[0]!.name }],
    };
    this.hasRival = true;
    this.queue.push({ endpoint: 'service.apply', request });
  }

  /**
   * The leader crashes during the database's backoff, and the next one misses its agent at first.
   * Other instances end while there is no leader.
   */
  private failOverWithLateAgent(): void {
    const { scheduler } = this.world;
    const agent = this.agents[0]!.process;
    this.crashInstances('db', 1);
    scheduler.after(200 * 1000, () => {
      const leader = this.findLeader();
      leader?.crash('process');
      this.crashInstances('cache', Infinity);
      agent.pause();
      scheduler.after(1000 * 1000, () => leader?.start());
      scheduler.after(LATE_AGENT_MS * 1000, () => agent.resume());
    });
  }

  private findLeader() {
    return this.masters.find(
      ({ process }) => process.isRunning && process.actor?.state() === 'elected.leading.serving',
    )?.process;
  }

  private crashInstances(name: string, countMax: number): void {
    const running = this.oracle.listProcesses(name).filter(({ end }) => end === undefined);
    for (const process of running.slice(0, countMax))
      this.agents.find((one) => one.name === process.hostname)!.taskProcesses.crashProcess(process);
  }

  private repeat(intervalMaxMs: number, action: () => void): void {
    this.world.scheduler.after(this.random.between(0, intervalMaxMs * 1000), () => {
      if (!this.isIssuing) return;
      action();
      this.repeat(intervalMaxMs, action);
    });
  }

  private sample(): void {
    const { scheduler, nowMs } = this.world;
    scheduler.after(SAMPLE_INTERVAL_MS * 1000, () => this.sample());
    if (!this.hasRival && this.oracle.listProcesses('db').length > 0) this.applyRival();
    const actor = this.findLeader()?.actor;
    if (actor !== this.leader?.actor) this.leader = actor && { actor, sinceMs: nowMs };
    if (nowMs < (this.leader?.sinceMs ?? nowMs) + SETTLED_AFTER_MS) this.checker.resetQueued();
    else for (const name of ['web', 'cache']) this.checker.checkQueued(name, nowMs);
  }
}
