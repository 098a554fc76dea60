/**
 * Workload of lending: arrays of a revocable role fill the cpus, and then the memory and GPUs with
 * revocable attempts. Beside them a role claims its guarantee, and a service is updated. Both need
 * memory that revocable attempts hold, and at times use all cpus of their host, so that those starve.
 */
import type { MasterActor } from '#actors/master/master.ts';
import type { ServiceInput } from '#protocol/services/service-spec.ts';
import type { SubmitInput } from '#protocol/tasks/task-request.ts';
import { LendingChecker } from '../../checkers/scheduling/lending.ts';
import type { SeededRandom } from '../../core/random.ts';
import type { Profile } from '../../faults/profile.ts';
import { type AgentNode, makeAgentNode } from '../../nodes/agent.ts';
import { makeMasterNode } from '../../nodes/master.ts';
import { type ClusterNode, makeClientNode } from '../../nodes/node.ts';
import type { LogOracle } from '../../oracles/log-oracle.ts';
import { ProcessOracle } from '../../oracles/process-oracle.ts';
import { TaskOracle } from '../../oracles/task-oracle.ts';
import { taskEnvironment } from '../../records/task-records.ts';
import type { World } from '../../world/world.ts';
import { AGENT } from '../tasks.ts';
import type { Workload } from '../workload.ts';
import { type Command, CommandClient } from './command-client.ts';

const TOTAL = { ...AGENT, mem: 4096, gpus: 2 };
const SAMPLE_INTERVAL_MS = 100;
/** After a fault, agents register again, and a new leader waits for them. */
const RECOVERY_MS = 4000;
const BATCH = { role: 'batch', cpus: 17, tasksMax: 30 };

export class LendingWorkload implements Workload {
  readonly nodes: readonly ClusterNode[];
  private readonly world: World;
  private readonly random: SeededRandom;
  private readonly checker: LendingChecker;
  private readonly masters: readonly ClusterNode<MasterActor>[];
  private readonly agents: readonly AgentNode[];
  private readonly isTimed: boolean;
  private readonly queue: Command[] = [];
  private readonly maximum = { role: BATCH.role, cpus: BATCH.cpus };
  /** The leading master and the agents at the last sample. */
  private actors: readonly unknown[] = [];
  private calmSinceMs = Number.POSITIVE_INFINITY;
  private serial = 0;
  private isIssuing = true;

  constructor(world: World, logOracle: LogOracle, profile: Profile) {
    const { violations } = world;
    const processes = new ProcessOracle(violations, TOTAL);
    this.world = world;
    this.random = world.random.fork('lending');
    this.isTimed = profile.lending === 'timed';
    this.checker = new LendingChecker(violations, {
      entitled: { claimant: 'guarantee-not-delayed', services: 'instance-not-delayed' },
      maximum: this.maximum,
    });
    this.masters = Array.from({ length: profile.masters }, (_, index) =>
      makeMasterNode(world, index + 1, logOracle),
    );
    this.agents = Array.from({ length: profile.agents }, (_, index) =>
      makeAgentNode({
        world,
        number: index + 1,
        total: TOTAL,
        onStart: (process) => processes.started(process),
        onEnd: (process) => processes.ended(process),
      }),
    );
    const client = makeClientNode(world, 'user', (ports) => new CommandClient(ports, [this.queue]));
    this.nodes = [...this.masters, ...this.agents, client];
    const tasks = new TaskOracle(violations, TOTAL, {
      onCreated: (taskId, node) => this.checker.onCreated(taskId, node, world.nowMs),
      onState: (taskId, node) => this.checker.onState(taskId, node),
    });
    logOracle.onSlot((slot) => tasks.slot(slot));
    this.start();
  }

  stopIssuing(): void {
    this.isIssuing = false;
  }

  probe(): void {
    // The records of the tasks show their progress.
  }

  isDone(): boolean {
    return this.queue.length === 0 && this.describeIncomplete() === '';
  }

  describeIncomplete(): string {
    return [...this.checker.listLive(BATCH.role), ...this.checker.listLive('claimant')]
      .slice(0, 5)
      .map(({ taskId, stored }) => `${taskId} is ${stored?.state ?? 'TASK_QUEUED'}`)
      .join(', ');
  }

  check(): void {
    if (this.isTimed && !this.checker.hasLent)
      this.world.violations.report('liveness', 'no task has borrowed the idle cpus');
  }

  private start(): void {
    const { checker, queue } = this;
    const roles = [
      { role: BATCH.role, revocable: true, maximum: `cpus=${BATCH.cpus}` },
      { role: 'claimant', guarantee: 'cpus=1,mem=1536,gpus=2', force: true },
      { role: 'services', guarantee: 'cpus=3,mem=3072', force: true },
    ];
    queue.push({ endpoint: 'role.apply', request: { roles, policy: { policy: 'capacity' } } });
    this.applyService();
    this.repeat(
      1500,
      () => checker.listLive(BATCH.role).length < BATCH.tasksMax && this.submitArray(),
    );
    this.repeat(3000, () => checker.listLive('claimant').length === 0 && this.claim());
    this.repeat(10_000, () => checker.listLive('services').length === 2 && this.applyService());
    this.repeat(15_000, () => checker.hasLent && this.changeMaximum());
    if (this.isTimed) this.sample();
  }

  /** A lower maximum ends no ordinary attempt, so it never falls below the cluster's cpus. */
  private changeMaximum(): void {
    const { maximum, random, agents } = this;
    const cpus = random.pick([agents.length * TOTAL.cpus, BATCH.cpus, BATCH.cpus]);
    maximum.cpus = Math.max(maximum.cpus, cpus);
    this.queue.push({
      endpoint: 'role.set',
      request: { role: BATCH.role, revocable: true, maximum: `cpus=${cpus}` },
      onAcknowledged: () => {
        maximum.cpus = cpus;
      },
    });
  }

  private submitArray(): void {
    const { random } = this;
    const seconds = random.pick([3, 6, 8]);
    this.submit(
      BATCH.role,
      { mem: 512, gpus: random.chance(0.2) ? 1 : 0 },
      {
        command: `trap '' TERM; use ${random.pick([0.1, 0.1, 0.3])}; sleep ${seconds}`,
        array: { indices: '1-8' },
        ...(random.chance(0.15) && { timeoutSeconds: seconds - 1 }),
      },
    );
  }

  private claim(): void {
    const isBusy = this.random.chance(0.25);
    const command = isBusy ? `use ${4 * TOTAL.cpus}; sleep 6` : 'sleep 0.5';
    this.submit('claimant', { mem: 1536, gpus: 0 }, { command });
  }

  private submit(
    role: string,
    { mem, gpus }: { mem: number; gpus: number },
    fields: Partial<SubmitInput>,
  ): void {
    const name = `${role}-${++this.serial}`;
    const request: SubmitInput = {
      name,
      idempotencyKey: name,
      queue: role,
      env: describeResources(mem, gpus),
      resources: { cpus: 1, mem, gpus, ports: this.random.pick([0, 0, 1]) },
      killGraceSeconds: 0.3,
      ...fields,
    };
    this.queue.push({ endpoint: 'task.submit', request });
  }

  private applyService(): void {
    const request: ServiceInput = {
      name: 'web',
      count: 2,
      command: 'sleep 86400',
      env: { ...describeResources(1024, 0), RELEASE: String(++this.serial) },
      queue: 'services',
      resources: { cpus: 1, mem: 1024 },
      update: { minReadySeconds: 0.2, maxSurge: 1 },
    };
    this.queue.push({
      endpoint: 'service.apply',
      request,
      refusals: ['BAD_REQUEST', 'NO_CAPACITY'],
    });
  }

  private sample(): void {
    const { nowMs, scheduler } = this.world;
    scheduler.after(SAMPLE_INTERVAL_MS * 1000, () => this.sample());
    const getActor = ({ process }: ClusterNode) => (process.isRunning ? process.actor : undefined);
    const leader = this.masters.find(
      ({ process }) => process.isRunning && process.actor?.state() === 'elected.leading.serving',
    );
    const actors = [leader && getActor(leader), ...this.agents.map(getActor)];
    if (actors.some((actor, index) => actor === undefined || actor !== this.actors[index]))
      this.calmSinceMs = nowMs + RECOVERY_MS;
    this.actors = actors;
    this.checker.checkDelays(nowMs, this.calmSinceMs);
  }

  /** Skips the action while a command is unanswered, because its tasks are not known yet. */
  private repeat(intervalMaxMs: number, action: () => void): void {
    this.world.scheduler.after(this.random.between(0, intervalMaxMs * 1000), () => {
      if (!this.isIssuing) return;
      if (this.queue.length === 0) action();
      this.repeat(intervalMaxMs, action);
    });
  }
}

function describeResources(mem: number, gpus: number): Record<string, string> {
  return {
    [taskEnvironment.cpus]: '1',
    [taskEnvironment.mem]: String(mem),
    [taskEnvironment.gpus]: String(gpus),
  };
}
