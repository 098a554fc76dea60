/** An operator at work on the cluster, and the checkers of what roles, bounds, constraints and drained agents promise. */
import type { Resources } from '../../protocol/resources/resources.ts';
import { checkLaunched } from '../checkers/scheduling/launched.ts';
import { checkLeader, checkObeyed } from '../checkers/scheduling/obeyed.ts';
import { Places } from '../checkers/scheduling/places.ts';
import { LOOK_MS, SettledChecker } from '../checkers/scheduling/settled.ts';
import { SchedulingTree } from '../checkers/scheduling/tree.ts';
import type { Truth } from '../checkers/truth.ts';
import type { Hours } from '../faults/hours.ts';
import type { AgentNode } from '../nodes/agent.ts';
import { CLUSTER, type ClusterNode, makeClientNode } from '../nodes/node.ts';
import type { World } from '../world.ts';
import { isLoose, OperatorClient } from './operator-client.ts';
import { type OperatorOrder, OperatorRecords } from './operator-records.ts';
import type { Workload } from './workload.ts';

/** Until a machine whose agent was given up is set up again. */
const REPLACED_MS = [2_000, 8_000] as const;

export interface OperatorsWorkloadOptions {
  readonly world: World;
  readonly truth: Truth;
  readonly hours: Hours;
  readonly agents: readonly AgentNode[];
  readonly agentTotal: Resources;
}

export class OperatorsWorkload implements Workload {
  readonly node: ClusterNode<OperatorClient>;
  private readonly options: OperatorsWorkloadOptions;
  private readonly records = new OperatorRecords();
  private readonly tree: SchedulingTree;
  private readonly settled: SettledChecker;
  private stopped = false;

  constructor(options: OperatorsWorkloadOptions) {
    const { world, truth, agents, agentTotal } = options;
    const { violations } = world;
    this.options = options;
    const places = new Places(agents, agentTotal);
    const tree = new SchedulingTree(
      () => world.nowMs,
      (launch) => checkLaunched(launch, tree, places, world.nowMs, violations),
    );
    this.tree = tree;
    truth.onSlot((slot) => tree.slot(slot));
    this.settled = new SettledChecker(tree, places, agents, violations);
    this.watch();
    const random = world.random.fork('operator');
    this.node = makeClientNode(world, 'operator', (ports, run) => {
      const client = new OperatorClient(ports, {
        cluster: CLUSTER,
        records: this.records,
        random: random.fork(run),
        agents: () => this.agents(),
        nowMs: () => world.nowMs,
        // What it has set is to be seen at work.
        rests: () => options.hours.quietForMs > 0 && random.chance(0.85),
        done: (order) => this.done(order),
        refused: ({ name, request }, message) =>
          violations.report(
            'operators-obeyed',
            `${name} ${JSON.stringify(request)} was refused: ${message}`,
          ),
      });
      if (this.stopped) client.stopIssuing();
      return client;
    });
  }

  stopIssuing(): void {
    this.stopped = true;
    this.node.process.actor?.stopIssuing();
  }

  probe(): void {
    this.node.process.actor?.probe();
  }

  isDone(): boolean {
    return this.missing() === '';
  }

  missing(): string {
    const { records } = this;
    if (records.open.length > 0)
      return `the operator was not answered: ${records.open.map(({ name }) => name).join(', ')}`;
    const isTight = ({ name, request }: OperatorOrder) => name === 'role.set' && !isLoose(request);
    if (this.agents().drained.length > 0 || [...records.orders.values()].some(isTight))
      return 'the operator has not put everything right';
    return this.node.process.actor?.word === undefined ? 'the leader has not told all' : '';
  }

  check(): void {
    const { violations } = this.options.world;
    for (const order of this.records.orders.values())
      if (order.answer !== undefined) checkObeyed(order, this.tree, violations);
    const word = this.node.process.actor?.word;
    if (word !== undefined) checkLeader(word, this.tree, violations);
  }

  private watch(): void {
    const { world, hours } = this.options;
    world.scheduler.after(LOOK_MS * 1000, () => {
      this.settled.look(world.nowMs, hours.quietForMs);
      this.watch();
    });
  }

  private agents() {
    const { maintained } = this.tree;
    const inUse = this.options.agents.flatMap(({ process }) => {
      const agentId = process.isRunning ? process.actor?.agentId : undefined;
      return agentId === undefined || maintained.has(agentId) ? [] : [agentId as string];
    });
    const drained = [...maintained]
      .filter(([, { record }]) => record.state === 'draining')
      .map(([agentId]) => agentId);
    return { inUse, drained };
  }

  private done(order: OperatorOrder): void {
    const { world } = this.options;
    checkObeyed(order, this.tree, world.violations);
    if (order.name !== 'cluster.gone') return;
    const { agentId } = order.request;
    const node = this.options.agents.find(({ process }) => process.actor?.agentId === agentId);
    if (node !== undefined)
      world.scheduler.after(world.random.fork(`${agentId}`).between(...REPLACED_MS) * 1000, () =>
        this.replace(node),
      );
  }

  /** Another machine of the same name: nothing is left of the old one. */
  private replace({ process, disk }: AgentNode): void {
    this.options.world.trace.record(process.name, 'replaced');
    process.crash('machine');
    disk?.wipe();
    process.start();
  }
}
