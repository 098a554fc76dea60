/**
 * Workload of three services that depend on each other, while their agents shut down again and
 * again: with a master, without one, or with one that dies meanwhile. Each time, all instances must
 * come back, and none may have counted as crashed.
 */
import type { ServiceInput } from '#protocol/services/service-spec.ts';
import { StoppingChecker } from '../../checkers/services/stopping.ts';
import type { SeededRandom } from '../../core/random.ts';
import { type ClusterNode, makeClientNode } from '../../nodes/node.ts';
import type { LogOracle } from '../../oracles/log-oracle.ts';
import { getTaskId, isServing, ServiceOracle } from '../../oracles/service-oracle.ts';
import { taskEnvironment } from '../../records/task-records.ts';
import type { World } from '../../world/world.ts';
import type { TaskWorkload } from '../tasks.ts';
import type { Workload } from '../workload.ts';
import { type Command, CommandClient } from './command-client.ts';

const COUNT = 2;
const POLL_MS = 500;
/** Until then, a restarted master may not have all agents back. */
const FAILOVER_MS = 12_000;
/** The grace periods are longer than the 3 s that batch tasks get at a shutdown. */
const rules = {
  db: { graceSeconds: 5, dependsOn: [], dependents: ['api', 'web'] },
  api: { graceSeconds: 4, dependsOn: ['db'], dependents: ['web'] },
  web: { graceSeconds: 4, dependsOn: ['api'], dependents: [] },
};

export class ShutdownWorkload implements Workload {
  readonly node: ClusterNode;
  private readonly world: World;
  private readonly tasks: TaskWorkload;
  private readonly random: SeededRandom;
  private readonly oracle: ServiceOracle;
  private readonly checker: StoppingChecker;
  private readonly queue: Command[];
  private isIssuing = true;
  private masterBackAtMs = 0;

  constructor(world: World, logOracle: LogOracle, tasks: TaskWorkload) {
    this.world = world;
    this.tasks = tasks;
    this.random = world.random.fork('shutdown workload');
    this.oracle = new ServiceOracle(tasks.processes);
    this.checker = new StoppingChecker({ world, oracle: this.oracle }, tasks.agents, rules);
    this.queue = Object.entries(rules).map(([name, own], at) => ({
      endpoint: 'service.apply',
      request: this.buildSpec(name, own, 8080 + at),
    }));
    this.node = makeClientNode(
      world,
      'deployer',
      (ports) => new CommandClient(ports, [this.queue]),
    );
    logOracle.onSlot((slot) =>
      this.oracle.slot(slot, (_, instance) => {
        if (instance?.chart.context.crashes)
          world.violations.report('service-convergence', `${instance.id} counts as crashed`);
      }),
    );
    this.poll();
  }

  stopIssuing(): void {
    this.isIssuing = false;
  }

  probe(): void {
    // The services recover by themselves.
  }

  isDone(): boolean {
    return this.describeIncomplete() === '';
  }

  describeIncomplete(): string {
    if (this.checker.round !== undefined) return 'agents are still shutting down';
    if (this.queue.length > 0) return `${this.queue[0]!.endpoint} is not answered`;
    const incomplete = Object.keys(rules).filter((name) => !this.isHealthy(name));
    return incomplete.map((name) => `${name} is not healthy`).join('; ');
  }

  check(): void {
    if (!this.isDone())
      this.world.violations.report('service-convergence', this.describeIncomplete());
  }

  private buildSpec(name: string, own: (typeof rules)['api' | 'db'], listen: number): ServiceInput {
    const { random } = this;
    return {
      name,
      count: COUNT,
      command: `${random.chance(0.6) ? "trap '' TERM; " : ''}sleep 0.1; listen; sleep 86400`,
      env: { [taskEnvironment.key]: name },
      resources: { cpus: 0.125, mem: 32, ports: 1 },
      listen,
      dependsOn: own.dependsOn,
      killGraceSeconds: own.graceSeconds,
      shutdown: { delaySeconds: random.pick([0, 0.2]) },
    };
  }

  private isHealthy(name: string): boolean {
    const live = this.oracle.listProcesses(name).filter(({ end }) => end === undefined);
    const isRouted = (taskId: string) => this.tasks.agents.every(({ proxy }) => proxy.uses(taskId));
    return (
      this.oracle.getService(name)?.chart.value === 'healthy' &&
      live.length === COUNT &&
      live.every((one) => isServing(one) && isRouted(getTaskId(one)))
    );
  }

  private poll(): void {
    this.afterMs(POLL_MS, () => {
      if (!this.isIssuing) return;
      if (this.isDone() && this.world.nowMs > this.masterBackAtMs) this.shutDown();
      this.poll();
    });
  }

  private shutDown(): void {
    const { random, tasks, world } = this;
    const some = tasks.agents.filter(() => random.chance(0.7));
    const agents = some.length > 0 ? some : tasks.agents;
    const masters = tasks.nodes.filter(({ kind }) => kind === 'master');
    const crashAfterMs = random.chance(0.5) ? random.pick([0, random.between(0, 6000)]) : undefined;
    const round = { agents, sinceMs: world.nowMs, hasMaster: crashAfterMs === undefined };
    this.checker.round = round;
    world.trace.record('operator', 'shutdown', `${agents.map(({ name }) => name)} ${crashAfterMs}`);
    if (crashAfterMs !== undefined)
      this.afterMs(crashAfterMs, () => {
        if (this.checker.round === round)
          for (const { process } of masters) process.crash('process');
      });
    let runningCount = agents.length;
    const onStopped = () => {
      if (--runningCount > 0) return;
      this.afterMs(POLL_MS, () => {
        tasks.shutdown.agents.clear();
        this.checker.round = undefined;
        if (!round.hasMaster) this.masterBackAtMs = world.nowMs + FAILOVER_MS;
        for (const { process } of [...masters, ...agents]) process.start();
      });
    };
    for (const { name, process } of agents) {
      tasks.shutdown.agents.add(name);
      this.afterMs(random.between(0, 1000), () => process.stop(onStopped));
    }
  }

  private afterMs(delayMs: number, action: () => void): void {
    this.world.scheduler.after(delayMs * 1000, action);
  }
}
