/**
 * Checks that every instance is stopped in one way, whoever stops it: after its dependents, out of
 * discovery, drained, and with its full grace period.
 */
import type { AgentNode } from '../../nodes/agent.ts';
import { getTaskId, type ServiceOracle } from '../../oracles/service-oracle.ts';
import type { VirtualProcess } from '../../processes/processes.ts';
import type { World } from '../../world/world.ts';

/** The clocks of simulated hosts drift. */
const CLOCK_TOLERANCE = 0.98;
/** The grace period begins with the request, and the signal follows its checkpoint. */
const CHECKPOINT_MS = 100;

export interface StoppingRules {
  readonly graceSeconds: number;
  /** The services that depend on this one, directly or through others. */
  readonly dependents: readonly string[];
}

/** Agents that shut down together. */
export interface ShutdownRound {
  readonly agents: readonly AgentNode[];
  readonly sinceMs: number;
  /** Without a master, an agent can only take an instance out of its own proxy. */
  readonly hasMaster: boolean;
}

export class StoppingChecker {
  round: ShutdownRound | undefined;
  private readonly world: World;
  private readonly oracle: ServiceOracle;
  private readonly agents: readonly AgentNode[];
  private readonly killed = new Set<VirtualProcess>();

  constructor(
    { world, oracle }: { readonly world: World; readonly oracle: ServiceOracle },
    agents: readonly AgentNode[],
    rules: Readonly<Record<string, StoppingRules>>,
  ) {
    this.world = world;
    this.oracle = oracle;
    this.agents = agents;
    for (const agent of agents) {
      const whenInstance = (check: (process: VirtualProcess, rules: StoppingRules) => void) => {
        return (process: VirtualProcess) => {
          const own = rules[process.spec.env.MESOZOO_SERVICE ?? ''];
          if (own !== undefined) check(process, own);
        };
      };
      agent.taskProcesses.onSignal = whenInstance((process, own) => {
        this.checkDrain(process, agent);
        this.checkOrder(process, own);
      });
      agent.taskProcesses.onKill = whenInstance((process, own) => this.checkGrace(process, own));
    }
  }

  private checkDrain(process: VirtualProcess, own: AgentNode): void {
    const taskId = getTaskId(process);
    const hasMaster = this.round?.hasMaster ?? true;
    const users = (hasMaster ? this.agents : [own])
      // The master does not wait for the proxy of another agent that is about to leave.
      .filter((agent) => agent === own || !this.round?.agents.includes(agent))
      .filter(({ proxy }) => proxy.uses(taskId))
      .map(({ name }) => `the proxy of ${name}`);
    if (hasMaster && this.oracle.listDiscovered(process.spec.env.MESOZOO_SERVICE!).includes(taskId))
      users.push('the znodes');
    if (users.length > 0)
      this.world.violations.report(
        'drained-before-signal',
        `${taskId} is signalled while it is in ${users.join(' and ')}`,
      );
  }

  private checkOrder(process: VirtualProcess, { dependents }: StoppingRules): void {
    const { round } = this;
    const isLeaving = ({ hostname }: VirtualProcess) =>
      round?.agents.some(({ name }) => name === hostname) === true;
    if (!isLeaving(process)) return;
    const running = dependents
      .flatMap((name) => this.oracle.listProcesses(name))
      .filter((one) => isLeaving(one) && one.startedMs < round!.sinceMs)
      .filter((one) => one.end === undefined && !this.killed.has(one));
    if (running.length > 0)
      this.world.violations.report(
        'dependents-stop-first',
        `${getTaskId(process)} is signalled while ${running.map(getTaskId)} still run`,
      );
  }

  private checkGrace(process: VirtualProcess, { graceSeconds }: StoppingRules): void {
    this.killed.add(process);
    const waitedMs = this.world.nowMs - process.signalledMs!;
    if (waitedMs < graceSeconds * 1000 * CLOCK_TOLERANCE - CHECKPOINT_MS)
      this.world.violations.report(
        'full-grace-period',
        `${getTaskId(process)} gets SIGKILL after ${Math.round(waitedMs)} ms of its ${graceSeconds} s`,
      );
  }
}
