/**
 * Workload of two services, whose users change them while instances crash and an agent is drained.
 * After the faults, each must converge three times: as it is, after a good release, and after removal.
 */

import { treePaths } from '#protocol/znodes/paths.ts';
import { BoundsChecker } from '../../checkers/services/bounds.ts';
import { findDivergence } from '../../checkers/services/convergence.ts';
import { DiscoveryChecker } from '../../checkers/services/discovery.ts';
import { checkDrainOrder } from '../../checkers/services/drain-order.ts';
import type { SeededRandom } from '../../core/random.ts';
import { type ClusterNode, makeClientNode } from '../../nodes/node.ts';
import type { LogOracle } from '../../oracles/log-oracle.ts';
import { ServiceOracle } from '../../oracles/service-oracle.ts';
import type { World } from '../../world/world.ts';
import type { TaskWorkload } from '../tasks.ts';
import type { Workload } from '../workload.ts';
import { type Command, CommandClient } from './command-client.ts';
import { ServiceUser } from './service-user.ts';

const FIRST_PORT = 8080;
const PROBE_MS = 250;

export class ServiceWorkload implements Workload {
  readonly node: ClusterNode;
  private readonly world: World;
  private readonly tasks: TaskWorkload;
  private readonly random: SeededRandom;
  private readonly oracle: ServiceOracle;
  /** For each user: what it does next whenever its service has converged. */
  private readonly finalSteps = new Map<ServiceUser, (() => void)[]>();
  private readonly drainQueue: Command[] = [];
  private drainedHost: string | undefined;
  private isIssuing = true;
  private probedAtMs = 0;

  constructor(world: World, logOracle: LogOracle, tasks: TaskWorkload) {
    this.world = world;
    this.tasks = tasks;
    this.random = world.random.fork('service workload');
    this.oracle = new ServiceOracle(tasks.processes);
    const users = ['web', 'api'].map(
      (name, index) => new ServiceUser(name, FIRST_PORT + index, this.random.fork(name)),
    );
    const queues = [this.drainQueue, ...users.map(({ queue }) => queue)];
    this.node = makeClientNode(world, 'deployer', (ports) => new CommandClient(ports, queues));
    for (const user of users) {
      this.finalSteps.set(user, [() => user.apply('good', true), () => user.remove()]);
      this.repeat(this.random.pick([1000, 3000, 8000]), () => {
        if (this.random.chance(0.6)) this.promoteCanaries(user);
        if (user.queue.length === 0) user.changeAtRandom();
      });
    }
    if (this.random.chance(0.6)) this.repeat(12_000, () => this.toggleDrain());
    if (this.random.chance(0.4)) this.repeat(10_000, () => this.crashInstance());
    this.startCheckers(logOracle, users);
  }

  stopIssuing(): void {
    this.isIssuing = false;
  }

  probe(): void {
    if (this.world.nowMs - this.probedAtMs < PROBE_MS) return;
    this.probedAtMs = this.world.nowMs;
    for (const [user, steps] of this.finalSteps) {
      this.promoteCanaries(user);
      if (this.findDivergence(user) !== undefined) continue;
      if (steps.length === 0) this.finalSteps.delete(user);
      steps.shift()?.();
    }
    // A drain stays until the services have moved. Then tasks may need the agent.
    const hasMoved = [...this.finalSteps.values()].every(({ length }) => length < 2);
    if (hasMoved && this.drainedHost !== undefined) this.toggleDrain();
  }

  isDone(): boolean {
    return this.finalSteps.size === 0;
  }

  describeIncomplete(): string {
    return [...this.finalSteps.keys()].map((user) => this.findDivergence(user)).join('; ');
  }

  check(): void {
    if (!this.isDone())
      this.world.violations.report('service-convergence', this.describeIncomplete());
  }

  private startCheckers(logOracle: LogOracle, users: readonly ServiceUser[]): void {
    const { world, oracle } = this;
    const { agents } = this.tasks;
    const mayDrain = (hostname: string) => hostname === this.drainedHost;
    const deps = { violations: world.violations, oracle, agentCount: agents.length, mayDrain };
    const bounds = new Map(
      users.map(({ record }) => [record.name, new BoundsChecker(deps, record)]),
    );
    const discovery = new DiscoveryChecker(world, oracle, agents);
    logOracle.onSlot((slot) => {
      oracle.slot(slot, (path, instance) => {
        discovery.onZnodeChanged(path);
        if (instance === undefined) return;
        const { id, service, index, version, chart, taskId, location } = instance;
        const text = `${id} index ${index} version ${version} ${chart.value} ${taskId} ${location?.address}`;
        world.trace.record('tree', 'instance', text);
        if (chart.value === 'stopping') discovery.onStopping(taskId!);
        checkDrainOrder(instance, oracle, agents, world.violations);
        bounds.get(service)!.checkAvailability();
      });
      for (const checker of bounds.values()) checker.checkSurge();
    });
  }

  private findDivergence({ queue, record }: ServiceUser): string | undefined {
    const open = queue[0] ?? this.drainQueue[0];
    if (open !== undefined) return `${open.endpoint} is not answered`;
    return findDivergence(this.oracle, this.tasks.agents, record);
  }

  private repeat(intervalMaxMs: number, action: () => void): void {
    this.world.scheduler.after(this.random.between(0, intervalMaxMs * 1000), () => {
      if (!this.isIssuing) return;
      action();
      this.repeat(intervalMaxMs, action);
    });
  }

  private promoteCanaries(user: ServiceUser): void {
    const deployment = this.oracle.getService(user.record.name)?.deployments.at(-1);
    if (user.queue.length === 0 && deployment?.chart.value === 'awaitingPromotion') user.promote();
  }

  private toggleDrain(): void {
    if (this.drainQueue.length > 0) return;
    const [drainedId] = this.oracle.listChildren(treePaths.maintenance);
    const { name, process } = this.random.pick(this.tasks.agents);
    if (drainedId !== undefined) {
      const onAcknowledged = () => {
        this.drainedHost = undefined;
      };
      this.drainQueue.push({
        endpoint: 'cluster.undrain',
        request: { agentId: drainedId },
        onAcknowledged,
      });
    } else if (process.actor !== undefined) {
      this.drainedHost = name;
      const withinSeconds = this.random.chance(0.6) ? this.random.pick([0, 3]) : undefined;
      this.drainQueue.push({
        endpoint: 'cluster.drain',
        request: { agentId: process.actor.agentId, withinSeconds },
      });
    }
  }

  private crashInstance(): void {
    const { taskProcesses } = this.random.pick(this.tasks.agents);
    const instances = taskProcesses.running().filter(({ spec }) => spec.env.MESOZOO_SERVICE);
    if (instances.length > 0) taskProcesses.crashProcess(this.random.pick(instances));
  }
}
