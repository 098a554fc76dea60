/**
 * Workload of a database with volumes and of a singleton. Their owner updates them, and grows and moves
 * the volumes, while directories are wiped and an agent is marked as gone. Both must run in the end.
 */
import { isMoveActive } from '#protocol/cluster/volume-usage.ts';
import type { ServiceInput } from '#protocol/services/service-spec.ts';
import { StatefulChecker } from '../../checkers/services/stateful.ts';
import type { SeededRandom } from '../../core/random.ts';
import { type ClusterNode, makeClientNode } from '../../nodes/node.ts';
import type { LogOracle } from '../../oracles/log-oracle.ts';
import { isServing, ServiceOracle } from '../../oracles/service-oracle.ts';
import { taskEnvironment } from '../../records/task-records.ts';
import type { World } from '../../world/world.ts';
import type { TaskWorkload } from '../tasks.ts';
import type { Workload } from '../workload.ts';
import { type Command, CommandClient } from './command-client.ts';

const RESOURCES = { cpus: 0.125, mem: 32, ports: 1 };
const COUNTS = { db: 2, beat: 1 } as const;
type Name = keyof typeof COUNTS;
const NAMES = Object.keys(COUNTS) as Name[];
/** It outlasts SIGTERM, so that an old process and its successor would overlap. */
const GOOD = "trap '' TERM; sleep 0.1; listen; sleep 86400";
/** Refusals that depend on the state of the agents, or that a repeated request gets. */
const REFUSALS = [
  'BAD_REQUEST',
  'NO_CAPACITY',
  'NO_SERVICE',
  'NO_VERSION',
  'NO_VOLUME',
  'NO_SPACE_FOR_VOLUME',
  'VOLUME_IN_USE',
] as const;

export class StatefulWorkload implements Workload {
  readonly node: ClusterNode;
  private readonly world: World;
  private readonly tasks: TaskWorkload;
  private readonly random: SeededRandom;
  private readonly oracle: ServiceOracle;
  private readonly checkers: Record<Name, StatefulChecker>;
  private readonly queue: Command[] = [];
  private readonly goneHosts = new Set<string>();
  private sizeMiB = 1;
  private serial = 0;
  private isIssuing = true;

  constructor(world: World, logOracle: LogOracle, tasks: TaskWorkload) {
    this.world = world;
    this.tasks = tasks;
    this.random = world.random.fork('stateful workload');
    this.oracle = new ServiceOracle(tasks.processes);
    this.node = makeClientNode(
      world,
      'deployer',
      (ports) => new CommandClient(ports, [this.queue]),
    );
    const { oracle, goneHosts } = this;
    const deps = { violations: world.violations, oracle, agents: tasks.agents, goneHosts };
    this.checkers = {
      db: new StatefulChecker(deps, 'db'),
      beat: new StatefulChecker(deps, 'beat'),
    };
    logOracle.onSlot((slot) => {
      oracle.slot(slot, () => undefined);
      for (const name of NAMES) this.checkers[name].check();
    });
    for (const { volumes } of tasks.agents)
      volumes.findPeer = (agentId) =>
        tasks.agents.find(({ process }) => process.actor?.agentId === agentId)?.volumes;
    for (const name of NAMES) this.apply(name, GOOD);
    this.actLater();
  }

  stopIssuing(): void {
    this.isIssuing = false;
  }

  probe(): void {
    if (this.queue.length > 0) return;
    this.acceptLosses();
    for (const name of NAMES) {
      const service = this.oracle.getService(name);
      const { value } = service?.deployments.at(-1)?.chart ?? {};
      if (service === undefined || value === 'failed') this.apply(name, GOOD);
    }
  }

  isDone(): boolean {
    return this.describeIncomplete() === '';
  }

  describeIncomplete(): string {
    const isRunning = (name: Name) =>
      this.oracle.getService(name)?.chart.value === 'healthy' &&
      this.oracle.listProcesses(name).filter(isServing).length === COUNTS[name];
    const open = this.queue.map(({ endpoint }) => `${endpoint} is not answered`);
    const down = NAMES.filter((name) => !isRunning(name)).map((name) => `${name} is not healthy`);
    const moving = this.oracle
      .listVolumes('volumes')
      .flatMap(({ name, move }) => (isMoveActive(move) ? `${name} is still ${move!.state}` : []));
    return [...open, ...down, ...moving].join('; ');
  }

  check(): void {
    if (!this.isDone())
      this.world.violations.report('service-convergence', this.describeIncomplete());
  }

  private actLater(): void {
    this.world.scheduler.after(this.random.between(500_000, 5_000_000), () => {
      if (!this.isIssuing) return;
      if (this.queue.length === 0) this.act();
      this.actLater();
    });
  }

  private act(): void {
    const { random } = this;
    const name = random.pick(NAMES);
    const actions = {
      update: () => this.apply(name, random.chance(0.8) ? GOOD : 'exit 1'),
      grow: () => this.apply('db', GOOD, 1),
      rollback: () => this.send('service.rollback', { name, idempotencyKey: `${++this.serial}` }),
      remove: () => this.send('service.remove', { name: 'beat' }),
      move: () => this.moveVolume(),
      cancelMove: () => this.send('volume.cancelMove', { name: this.pickVolume() }),
      wipe: () => this.wipeDirectory(),
      gone: () => this.markGone(),
      accept: () => this.acceptLosses(),
    };
    const weights = { update: 3, grow: 2, rollback: 1, remove: 0.5, wipe: 2, gone: 0.7, accept: 2 };
    actions[random.weighted({ ...weights, move: 8, cancelMove: 1.5 })!]();
  }

  /** With `addedMiB`, the instances keep their release. */
  private apply(name: Name, command: string, addedMiB = 0): void {
    this.sizeMiB += addedMiB;
    if (addedMiB === 0) this.serial += 1;
    const spec: ServiceInput = {
      name,
      count: COUNTS[name],
      command,
      env: {
        RELEASE: String(this.serial),
        [taskEnvironment.key]: name,
        [taskEnvironment.cpus]: String(RESOURCES.cpus),
        [taskEnvironment.mem]: String(RESOURCES.mem),
      },
      resources: RESOURCES,
      killGraceSeconds: 2,
      readinessCheck: { tcp: {} },
      update: { minReadySeconds: 0, deadlineSeconds: 20 },
      ...(name === 'db'
        ? { volumes: [{ name: 'data', sizeMiB: this.sizeMiB }] }
        : { singleton: true }),
    };
    this.send('service.apply', spec);
  }

  private moveVolume(): void {
    const { actor } = this.random.pick(this.tasks.agents).process;
    if (actor === undefined) return;
    const request = { name: this.pickVolume(), agentId: actor.agentId };
    // The target may be gone, so a repetition would never end.
    const refusals = [...REFUSALS, 'NO_AGENT'] as const;
    this.queue.push({ endpoint: 'volume.move', request, refusals });
  }

  private pickVolume(): string {
    return this.random.pick(['db-data-0', 'db-data-1']);
  }

  /** The process that used the directory crashes. */
  private wipeDirectory(): void {
    const { volumes, taskProcesses } = this.random.pick(this.tasks.agents);
    volumes.present.clear();
    for (const process of taskProcesses.running())
      if (process.spec.env.MESOZOO_SERVICE === 'db') taskProcesses.crashProcess(process);
  }

  /** One agent at most, so that the others can run everything. */
  private markGone(): void {
    const { name, process } = this.random.pick(this.tasks.agents);
    if (this.goneHosts.size > 0 || process.actor === undefined) return;
    const request = { agentId: process.actor.agentId, loseVolumes: true };
    this.goneHosts.add(name);
    this.queue.push({ endpoint: 'cluster.gone', request });
  }

  private acceptLosses(): void {
    for (const { name } of this.oracle.listVolumes('lost')) {
      this.checkers.db.onLossAccepted(name.split('-').at(-1)!);
      this.send('volume.accept', { name, empty: true });
    }
  }

  private send(endpoint: string, request: object): void {
    this.queue.push({ endpoint, request, refusals: REFUSALS });
  }
}
