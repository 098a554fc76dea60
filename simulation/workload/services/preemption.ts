/**
 * Workload of a service without a guarantee beside a full batch queue, while two roles claim theirs:
 * one with tasks of one cpu, and one with tasks that need a whole agent. Each release of the service
 * has a `beforeDeploy`, which may fail.
 */
import type { ServiceInput } from '#protocol/services/service-spec.ts';
import { isFinal } from '#protocol/tasks/task-states.ts';
import { BeforeDeployChecker } from '../../checkers/services/before-deploy.ts';
import { PreemptionChecker } from '../../checkers/services/preemption.ts';
import type { SeededRandom } from '../../core/random.ts';
import type { Profile } from '../../faults/profile.ts';
import { makeAgentNode } from '../../nodes/agent.ts';
import { makeMasterNode } from '../../nodes/master.ts';
import { type ClusterNode, makeClientNode } from '../../nodes/node.ts';
import type { LogOracle } from '../../oracles/log-oracle.ts';
import { ProcessOracle } from '../../oracles/process-oracle.ts';
import { isServing, ServiceOracle } from '../../oracles/service-oracle.ts';
import { TaskOracle } from '../../oracles/task-oracle.ts';
import { serviceEnvironment } from '../../records/service-records.ts';
import { taskEnvironment } from '../../records/task-records.ts';
import type { World } from '../../world/world.ts';
import { AGENT } from '../tasks.ts';
import type { Workload } from '../workload.ts';
import { type Command, CommandClient } from './command-client.ts';

/** The cpus of each role's tasks, which are also its guarantee and its maximum. */
const CLAIMANTS = { small: 1, large: AGENT.cpus };
/** Each agent has two instances. With the surge and `beforeDeploy`, they leave room for a small task. */
const SERVICE = { name: 'web', count: 6, cpus: 0.5, perAgentMax: 3 };

export class PreemptionWorkload implements Workload {
  readonly nodes: readonly ClusterNode[];
  private readonly world: World;
  private readonly random: SeededRandom;
  private readonly oracle: ServiceOracle;
  private readonly queue: Command[] = [];
  private serial = 0;
  private isIssuing = true;

  constructor(world: World, logOracle: LogOracle, profile: Profile) {
    const { violations } = world;
    const processes = new ProcessOracle(violations, AGENT);
    this.world = world;
    this.random = world.random.fork('preemption');
    this.oracle = new ServiceOracle(processes);
    const largeTasks = new Set<string>();
    const tasks = new TaskOracle(violations, AGENT, {
      onCreated: (taskId, { request }) => request?.queue === 'large' && largeTasks.add(taskId),
      onState: (taskId, { state }) => isFinal(state) && largeTasks.delete(taskId),
    });
    logOracle.onSlot((slot) => tasks.slot(slot));
    const preemption = new PreemptionChecker(violations, this.oracle, () => largeTasks.size > 0);
    const beforeDeploy = new BeforeDeployChecker(violations);
    const masters = Array.from({ length: profile.masters }, (_, index) =>
      makeMasterNode(world, index + 1, logOracle),
    );
    const agents = Array.from({ length: profile.agents }, (_, index) =>
      makeAgentNode({
        world,
        number: index + 1,
        total: AGENT,
        onStart: (process) => {
          processes.started(process);
          beforeDeploy.onProcessStarted(process);
        },
        onEnd: (process) => {
          processes.ended(process);
          beforeDeploy.onProcessEnded(process);
        },
      }),
    );
    const client = makeClientNode(world, 'user', (ports) => new CommandClient(ports, [this.queue]));
    this.nodes = [...masters, ...agents, client];
    logOracle.onSlot((slot) =>
      this.oracle.slot(slot, (_, instance) => instance && preemption.onInstanceChanged(instance)),
    );
    this.start();
  }

  stopIssuing(): void {
    this.isIssuing = false;
    this.apply(true);
  }

  /** A claimant that is still queued may preempt the last `beforeDeploy`. */
  probe(): void {
    const state = this.getDeploymentState();
    if (this.queue.length === 0 && (state === 'rolledBack' || state === 'failed')) this.apply(true);
  }

  isDone(): boolean {
    const serving = this.oracle.listProcesses(SERVICE.name).filter(isServing);
    const isDeployed = this.queue.length === 0 && this.getDeploymentState() === 'succeeded';
    return isDeployed && serving.length === SERVICE.count;
  }

  describeIncomplete(): string {
    return `the last deployment of ${SERVICE.name} is ${this.getDeploymentState()}`;
  }

  check(): void {
    if (!this.isDone())
      this.world.violations.report('service-convergence', this.describeIncomplete());
  }

  private getDeploymentState() {
    return this.oracle.getService(SERVICE.name)?.deployments.at(-1)?.chart.value;
  }

  private start(): void {
    this.queue.push({ endpoint: 'policy.set', request: { policy: 'capacity' } });
    this.apply(true);
    this.submit('batch', 1, { command: 'sleep 3', array: { indices: '1-2000' } });
    for (const [role, cpus] of Object.entries(CLAIMANTS)) {
      const request = { role, guarantee: `cpus=${cpus}`, maximum: `cpus=${cpus}`, force: true };
      this.queue.push({ endpoint: 'role.set', request });
      this.repeat(3000 * cpus, () => this.submit(role, cpus, { command: 'sleep 0.5' }));
    }
    this.repeat(15_000, () => this.apply(this.random.chance(0.6)));
  }

  private submit(role: string, cpus: number, fields: object): void {
    const request = {
      name: role,
      idempotencyKey: `${role}-${++this.serial}`,
      queue: role,
      env: { [taskEnvironment.cpus]: String(cpus) },
      resources: { cpus, mem: 32 },
      ...fields,
    };
    this.queue.push({ endpoint: 'task.submit', request });
  }

  private apply(isGood: boolean): void {
    const { name, count, cpus, perAgentMax } = SERVICE;
    const request: ServiceInput = {
      name,
      count,
      command: 'sleep 0.1; listen; sleep 86400',
      beforeDeploy: { command: isGood ? 'sleep 0.3' : 'sleep 0.3; exit 1' },
      env: {
        [serviceEnvironment.release]: String(++this.serial),
        [taskEnvironment.key]: name,
        [taskEnvironment.cpus]: String(cpus),
      },
      queue: 'services',
      resources: { cpus, mem: 32, ports: 1 },
      readinessCheck: { tcp: {} },
      shutdown: { delaySeconds: 0.2 },
      update: { minReadySeconds: 0.2 },
      constraints: [{ attribute: 'hostname', atMost: perAgentMax }],
    };
    this.queue.push({ endpoint: 'service.apply', request });
  }

  private repeat(intervalMaxMs: number, action: () => void): void {
    this.world.scheduler.after(this.random.between(0, intervalMaxMs * 1000), () => {
      if (!this.isIssuing) return;
      action();
      this.repeat(intervalMaxMs, action);
    });
  }
}
