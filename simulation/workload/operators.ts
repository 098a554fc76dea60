/**
 * Workload of an operator, with the checks of quotas, constraints, guarantees and agent
 * maintenance.
 */
import { Leadership } from '#actors/master/leadership/leadership.ts';
import type { Resources } from '#protocol/resources/resources.ts';
import { AgentViews } from '../checkers/scheduling/agent-views.ts';
import { checkLaunch } from '../checkers/scheduling/launch-rules.ts';
import { checkCommandCommitted, checkLeader } from '../checkers/scheduling/operator-commands.ts';
import { SAMPLE_INTERVAL_MS, SteadyStateChecker } from '../checkers/scheduling/steady-state.ts';
import type { LoadCycle } from '../faults/load-cycle.ts';
import type { AgentNode } from '../nodes/agent.ts';
import { CLUSTER, type ClusterNode, makeClientNode } from '../nodes/node.ts';
import type { LogOracle } from '../oracles/log-oracle.ts';
import { SchedulingOracle } from '../oracles/scheduling-oracle.ts';
import { type OperatorCommand, OperatorRecords } from '../records/operator-records.ts';
import type { World } from '../world/world.ts';
import { isRelaxed, OperatorClient } from './operator-client.ts';
import type { Workload } from './workload.ts';

/** Time until the host of a gone agent is replaced. */
const REPLACED_MS = [2_000, 8_000] as const;

export interface OperatorsWorkloadOptions {
  readonly world: World;
  readonly logOracle: LogOracle;
  readonly loadCycle: LoadCycle;
  readonly nodes: readonly ClusterNode[];
  readonly agents: readonly AgentNode[];
  readonly agentTotal: Resources;
}

export class OperatorsWorkload implements Workload {
  readonly node: ClusterNode<OperatorClient>;
  private readonly options: OperatorsWorkloadOptions;
  private readonly records = new OperatorRecords();
  private readonly oracle: SchedulingOracle;
  private readonly settled: SteadyStateChecker;
  private stopped = false;
  private wasCommitting = false;

  constructor(options: OperatorsWorkloadOptions) {
    const { world, logOracle, agents, agentTotal } = options;
    const { violations } = world;
    this.options = options;
    const agentViews = new AgentViews(agents, agentTotal);
    const oracle = new SchedulingOracle(
      () => world.nowMs,
      (launch) => checkLaunch(launch, oracle, agentViews, world.nowMs, violations),
    );
    this.oracle = oracle;
    logOracle.onSlot((slot) => oracle.slot(slot));
    this.settled = new SteadyStateChecker(oracle, agentViews, agents, violations);
    this.watch();
    const random = world.random.fork('operator');
    this.node = makeClientNode(world, 'operator', (ports, run) => {
      const client = new OperatorClient(ports, {
        cluster: CLUSTER,
        records: this.records,
        random: random.fork(run),
        agents: () => this.agents(),
        nowMs: () => world.nowMs,
        // Change little in quiet periods, so that the checkers see the effect of the settings.
        shouldSkip: () => options.loadCycle.quietForMs > 0 && random.chance(0.85),
        done: (command) => this.done(command),
        refused: ({ name, request }, message) =>
          violations.report(
            'operator-commands-durable',
            `${name} ${JSON.stringify(request)} was rejected: ${message}`,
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
    return this.describeIncomplete() === '';
  }

  describeIncomplete(): string {
    const { records } = this;
    if (records.open.length > 0)
      return `unanswered operator commands: ${records.open.map(({ name }) => name).join(', ')}`;
    const isTight = ({ name, request }: OperatorCommand) =>
      name === 'role.set' && !isRelaxed(request);
    if (this.agents().drained.length > 0 || [...records.commands.values()].some(isTight))
      return 'the operator has not undrained all agents and relaxed all quotas';
    return this.node.process.actor?.leaderState === undefined
      ? 'the leader has not reported its state'
      : '';
  }

  check(): void {
    const { violations } = this.options.world;
    for (const command of this.records.commands.values())
      if (command.reply !== undefined) checkCommandCommitted(command, this.oracle, violations);
    const leaderState = this.node.process.actor?.leaderState;
    if (leaderState !== undefined) checkLeader(leaderState, this.oracle, violations);
  }

  private watch(): void {
    const { world, loadCycle } = this.options;
    world.scheduler.after(SAMPLE_INTERVAL_MS * 1000, () => {
      const isCommitting = this.isCommittingSmallMultis();
      const hasBacklog = isCommitting && this.wasCommitting;
      this.wasCommitting = isCommitting;
      this.settled.sample(world.nowMs, hasBacklog ? 0 : loadCycle.quietForMs);
      this.watch();
    });
  }

  /**
   * The checker sees only committed launches. In the seeds that split a commit into small multis,
   * slow disks and lost replies can delay those for a whole quiet period.
   */
  private isCommittingSmallMultis(): boolean {
    const { world, nodes } = this.options;
    if (world.tuning.masterLimits?.multiOperationsMax === undefined) return false;
    return nodes.some(({ process: { actor } }) => {
      const leadership = Object.values(actor ?? {}).find((field) => field instanceof Leadership);
      return leadership?.kernel.writes.canSend() === false;
    });
  }

  private agents() {
    const { maintained } = this.oracle;
    const inUse = this.options.agents.flatMap(({ process }) => {
      const agentId = process.isRunning ? process.actor?.agentId : undefined;
      return agentId === undefined || maintained.has(agentId) ? [] : [agentId as string];
    });
    const drained = [...maintained]
      .filter(([, { record }]) => record.state === 'draining')
      .map(([agentId]) => agentId);
    return { inUse, drained };
  }

  private done(command: OperatorCommand): void {
    const { world } = this.options;
    checkCommandCommitted(command, this.oracle, world.violations);
    if (command.name !== 'cluster.gone') return;
    const { agentId } = command.request;
    const node = this.options.agents.find(({ process }) => process.actor?.agentId === agentId);
    if (node !== undefined)
      world.scheduler.after(world.random.fork(`${agentId}`).between(...REPLACED_MS) * 1000, () =>
        this.replace(node),
      );
  }

  /** Replaces the host with an empty one of the same name. */
  private replace({ process, disk }: AgentNode): void {
    this.options.world.trace.record(process.name, 'replaced');
    process.crash('host');
    disk?.wipe();
    process.start();
  }
}
