/** The agents that the leading master knows, and which attempts each of them holds. */

import {
  type AgentInfo,
  type AgentMessages,
  ORDERS_VERSION,
} from '../../../protocol/agents/orders.ts';
import { canRunAs } from '../../../protocol/auth/accounts.ts';
import type { AgentView } from '../../../protocol/cluster/cluster-api.ts';
import type { AgentId, AttemptId } from '../../../protocol/core/ids.ts';
import type { Resources } from '../../../protocol/resources/resources.ts';
import type { Launch } from '../launches/launch.ts';
import { drainViewOf, type Maintenance } from '../operators/maintenance.ts';
import { leftOf } from '../scheduling/ledger/books.ts';
import type { Holding, Ledger } from '../scheduling/ledger/ledger.ts';
import { MeasuredSum, type MeasuredUse, NOTHING_USED, quantitiesUsed } from './measured-use.ts';

/**
 * `awaited`: attempts on it stand in the tree, it has not registered with this leader. `registering`: it has, but has
 * not yet said that it keeps the epoch. Only an `active` agent is given orders and attempts.
 */
export type AgentStanding = 'awaited' | 'registering' | 'active' | 'unreachable';

export interface Agent {
  readonly id: AgentId;
  standing: AgentStanding;
  info?: AgentInfo;
  /** GPUs and ports that programs outside the cluster use. */
  taken?: Resources | undefined;
  registeredAtMs: number;
  /** Counts its registrations with this leader. */
  registration: number;
  /** Monotonic: when it was last asked to complete its registration. */
  askedAtMs: number;
  /** Monotonic. */
  heardAtMs: number;
  pingedAtMs: number;
  /** Monotonic: when an awaited or unreachable agent is given up. */
  removeAtMs: number;
  /** It fell silent together with many others: see removal.ts. */
  vanishedWithMany: boolean;
  used: { cpus: number; mem: number };
  /** The same by role. */
  measured: MeasuredUse;
  /** Attempts whose resources it holds. */
  attempts: Map<AttemptId, Launch>;
  /**
   * Attempts of its last report that no launch has any more, and what they hold: they are given up, and until they are
   * gone nothing may be launched into their place.
   */
  readonly strays: Map<AttemptId, Holding>;
  /** How often it was asked for another report since it had no strays. */
  asked: number;
  /** Monotonic: since when it takes no launch because it stops. What operators drain is in maintenance.ts. */
  drainingSinceMs: number | undefined;
  /** Started attempts that were missing from its last report. */
  missing: ReadonlySet<AttemptId>;
}

export class Agents {
  private readonly agents = new Map<AgentId, Agent>();
  /** Of all of them. */
  readonly use = new MeasuredSum();
  private readonly ledger: Ledger;
  private readonly maintenance: Maintenance;

  constructor(ledger: Ledger, maintenance: Maintenance) {
    this.ledger = ledger;
    this.maintenance = maintenance;
  }

  get(id: AgentId): Agent | undefined {
    return this.agents.get(id);
  }

  get size(): number {
    return this.agents.size;
  }

  all(): Iterable<Agent> {
    return this.agents.values();
  }

  /** The agent of this id; a new one is awaited. */
  obtain(id: AgentId): Agent {
    let agent = this.agents.get(id);
    if (agent === undefined) {
      agent = {
        id,
        standing: 'awaited',
        registeredAtMs: 0,
        registration: 0,
        askedAtMs: 0,
        heardAtMs: 0,
        pingedAtMs: 0,
        removeAtMs: Number.POSITIVE_INFINITY,
        vanishedWithMany: false,
        used: { cpus: 0, mem: 0 },
        measured: NOTHING_USED,
        attempts: new Map(),
        strays: new Map(),
        asked: 0,
        drainingSinceMs: undefined,
        missing: new Set(),
      };
      this.agents.set(id, agent);
    }
    return agent;
  }

  remove(agent: Agent): void {
    this.use.subtract(agent.measured);
    this.agents.delete(agent.id);
    this.setRestarting(agent, false);
  }

  /** It was stopped, has left its attempts running, and has not registered since. */
  isRestarting({ id }: Agent): boolean {
    return this.maintenance.isRestarting(id);
  }

  setRestarting({ id }: Agent, isRestarting: boolean): void {
    this.maintenance.setRestarting(id, isRestarting);
  }

  /** What it has is handed out, unless it stops, an operator drains it, or it would not understand what to launch. */
  open({ id, standing, info, taken, drainingSinceMs }: Agent): void {
    if (standing !== 'active' || info?.orders !== ORDERS_VERSION) return;
    const { hostname, attributes, account } = info;
    const total = withoutTaken(info, taken);
    const agent = { agentId: id, hostname, attributes, total, account, taken };
    if (drainingSinceMs !== undefined || this.maintenance.get(id) !== undefined)
      this.ledger.locate(agent);
    else this.ledger.open(agent);
  }

  /** Whether there are agents, and all run as other accounts than this one or root. */
  noneRunsAs(account: string): boolean {
    for (const { info } of this.agents.values()) if (canRunAs(info?.account, account)) return false;
    return this.agents.size > 0;
  }

  isActive(id: AgentId): boolean {
    return this.agents.get(id)?.standing === 'active';
  }

  /** Whether all that are known can be used: none is waited for, and there are some. */
  areThere(): boolean {
    for (const { standing } of this.agents.values()) if (standing !== 'active') return false;
    return this.agents.size > 0;
  }

  /** What an agent tells of its attempts from time to time. */
  measured(agent: Agent, { cpus, memMiB, attempts }: AgentMessages['usage']): void {
    const sum = new MeasuredSum();
    for (const attempt of attempts) {
      const launch = agent.attempts.get(attempt.attemptId);
      if (launch !== undefined) launch.measured = attempt;
      const role = launch?.holdings[0]?.account.role;
      if (role === undefined) continue;
      const used = quantitiesUsed(attempt.cpus ?? 0, attempt.memMiB);
      sum.add({ all: {}, byRole: new Map([[role, used]]) });
    }
    this.use.subtract(agent.measured);
    agent.used = { cpus, mem: memMiB };
    agent.measured = { all: quantitiesUsed(cpus, memMiB), byRole: sum.byRole };
    this.use.add(agent.measured);
  }

  assign(agentId: AgentId, attemptId: AttemptId, launch: Launch): void {
    this.obtain(agentId).attempts.set(attemptId, launch);
  }

  unassign(agentId: AgentId, attemptId: AttemptId): void {
    this.agents.get(agentId)?.attempts.delete(attemptId);
  }

  /** The agent itself says that it is gone. */
  strayEnded(agentId: AgentId, attemptId: AttemptId): void {
    const agent = this.agents.get(agentId);
    const holding = agent?.strays.get(attemptId);
    if (agent === undefined || holding === undefined) return;
    agent.strays.delete(attemptId);
    this.ledger.give(holding);
  }

  /** Before another report tells them again. */
  forgetStrays(agent: Agent): void {
    for (const attemptId of [...agent.strays.keys()]) this.strayEnded(agent.id, attemptId);
  }

  /** Those that have registered with this leader. */
  views(): AgentView[] {
    return [...this.agents.values()]
      .map((agent) => this.viewOf(agent))
      .filter((view) => view !== undefined);
  }

  countDrained(): number {
    return [...this.agents.keys()].filter((id) => this.maintenance.drainOf(id) !== undefined)
      .length;
  }

  /** Undefined for one that has not registered with this leader. */
  viewOf(agent: Agent): AgentView | undefined {
    const { id, info, standing } = agent;
    if (info === undefined || standing === 'awaited') return undefined;
    const drain = this.maintenance.drainOf(id);
    return {
      agentId: id,
      hostname: info.hostname,
      state: standing,
      total: info.total,
      available: this.ledger.leftOn(id, withoutTaken(info, agent.taken)),
      used: agent.used,
      attributes: info.attributes,
      attempts: agent.attempts.size,
      registeredAtMs: agent.registeredAtMs,
      ...(drain !== undefined && { drain: drainViewOf(drain) }),
    };
  }
}

function withoutTaken({ total }: AgentInfo, taken: Resources | undefined): Resources {
  return taken === undefined ? total : leftOf(total, taken);
}
