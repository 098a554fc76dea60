/**
 * Pings, and what follows from silence: an agent that is not heard is unreachable, and after a further time it is
 * removed and its attempts are lost (removal.ts says when). Orders of which nothing is heard are sent again.
 */

import type { ExecutorName } from '../../../protocol/agents/orders.ts';
import { LOCAL_USER } from '../../../protocol/auth/owners.ts';
import type { AgentId } from '../../../protocol/core/ids.ts';
import { contains, NOTHING, type Resources } from '../../../protocol/resources/resources.ts';
import type { TaskReason } from '../../../protocol/tasks/task-states.ts';
import type { Clock, Logger } from '../../ports/actor.ts';
import type { SecretKeeper } from '../auth/secrets/keeper.ts';
import type { Offers } from '../frameworks/offers/offers.ts';
import type { Executors } from '../launches/executors/executors.ts';
import { killGraceMsOf, type Launch, ownerOf } from '../launches/launch.ts';
import type { LaunchLife } from '../launches/life.ts';
import type { Chronicle } from '../metrics/recent/chronicle.ts';
import { IDLE_TICKS, type MasterTiming } from '../options.ts';
import type { Ledger } from '../scheduling/ledger/ledger.ts';
import type { Agent, Agents } from './agents.ts';
import type { Orders } from './orders.ts';
import { Removal } from './removal.ts';

export interface LivenessDeps {
  readonly clock: Clock;
  readonly log: Logger;
  readonly timing: MasterTiming;
  readonly agents: Agents;
  readonly ledger: Ledger;
  readonly offers: Offers;
  readonly chronicle: Chronicle;
  readonly life: LaunchLife;
  readonly orders: Orders;
  readonly hasUsers: () => boolean;
  readonly secrets: Pick<SecretKeeper, 'withValues'>;
  readonly executor: ExecutorName;
  readonly accountOf: (owner: string) => string | undefined;
  readonly orderFields: Executors['orderFields'];
  /** Connected, and still leading as far as the clock can tell: otherwise nothing is sent and nobody is lost. */
  readonly isHeard: () => boolean;
  /** It will not come back. */
  readonly removed: (agentId: AgentId) => void;
}

export class Liveness {
  private readonly deps: LivenessDeps;
  private readonly removal: Removal;
  private tickedAtMs: number;
  private lookedAgainAtMs: number;

  constructor(deps: LivenessDeps) {
    this.deps = deps;
    this.removal = new Removal(deps);
    this.tickedAtMs = deps.clock.monotonicMs();
    this.lookedAgainAtMs = this.tickedAtMs;
  }

  heard(agent: Agent): void {
    agent.heardAtMs = this.deps.clock.monotonicMs();
  }

  tick(): void {
    const { clock, timing, agents } = this.deps;
    const nowMs = clock.monotonicMs();
    // While this process stood still or was cut off itself, agents were not silent: it did not hear them.
    const isCutOff = !this.deps.isHeard();
    const sinceMs = nowMs - this.tickedAtMs;
    const deafMs = isCutOff ? sinceMs : Math.max(0, sinceMs - IDLE_TICKS * timing.tickMs);
    this.tickedAtMs = nowMs;
    for (const agent of [...agents.all()]) {
      agent.heardAtMs += deafMs;
      agent.removeAtMs += deafMs;
      if (!isCutOff) this.lookAfter(agent, nowMs);
    }
    if (isCutOff) return;
    for (const agent of this.removal.due(nowMs)) this.remove(agent);
    if (nowMs - this.lookedAgainAtMs < timing.resendMs / 2) return;
    this.lookedAgainAtMs = nowMs;
    for (const agent of agents.all()) if (agent.standing === 'active') this.orderAgain(agent);
  }

  /** Takes no launch from now on; what it has goes on, and its updates are needed. */
  drains(agent: Agent): void {
    if (agent.standing !== 'active' && agent.standing !== 'registering') return;
    this.deps.log.info('agent drains', { agentId: agent.id, attempts: agent.attempts.size });
    agent.drainingSinceMs ??= this.deps.clock.monotonicMs();
    this.withdraw(agent);
  }

  /** Stops in good order: where it `restarts` within the time for pings, its attempts do not change their state. */
  leaves(agent: Agent, restarts = false): void {
    if (agent.standing === 'awaited') return;
    this.deps.log.info('agent leaves', { agentId: agent.id, attempts: agent.attempts.size });
    if (agent.attempts.size === 0) {
      this.withdraw(agent);
      this.deps.agents.remove(agent);
      this.deps.chronicle.agentLost(agent, 'left');
    } else if (restarts) {
      this.deps.agents.setRestarting(agent, true);
      this.drains(agent);
    } else if (agent.standing !== 'unreachable')
      this.loseContact(agent, 'REASON_AGENT_DISCONNECTED', 'the agent has left');
  }

  /** Call when the attempt is decided. One that is to be killed meanwhile is not to begin any more. */
  launch(launch: Launch): void {
    if (launch.chart.value === 'killing' || launch.executor?.type === 'DEFAULT') return;
    const { agentId, attemptId } = launch;
    if (!this.mayOrder(agentId)) return;
    launch.orderedAtMs = this.deps.clock.monotonicMs();
    const { orders, executor, orderFields, secrets } = this.deps;
    const info = secrets.withValues(launch.info);
    // It is ordered again, as if this order had been lost.
    if (info === undefined) return;
    const owner = ownerOf(launch);
    const ownerAccount = this.deps.accountOf(owner);
    const frameworkAccount = launch.framework.info.user;
    orders.send(agentId, {
      type: 'launch',
      attemptId,
      info,
      executor,
      ...(owner !== LOCAL_USER && { owner }),
      ...(ownerAccount && { ownerAccount }),
      ...(frameworkAccount && { frameworkAccount }),
      ...orderFields(launch),
    });
  }

  kill(launch: Launch): void {
    const { agentId, attemptId } = launch;
    if (!this.mayOrder(agentId) || launch.executor?.type === 'DEFAULT') return;
    launch.orderedAtMs = this.deps.clock.monotonicMs();
    this.deps.orders.send(agentId, { type: 'kill', attemptId, graceMs: killGraceMsOf(launch) });
  }

  /** What the agent's attempts still need, where nothing was heard of it for a while. */
  orderAgain(agent: Agent, atOnce = false): void {
    const { clock, timing } = this.deps;
    const before = clock.monotonicMs() - timing.resendMs;
    for (const launch of agent.attempts.values()) {
      if (!launch.decided) continue;
      if (!atOnce && (launch.orderedAtMs ?? before) > before) continue;
      if (launch.chart.value === 'killing') this.kill(launch);
      else if (launch.updateNumber === 0) this.launch(launch);
    }
  }

  private mayOrder(agentId: AgentId): boolean {
    return this.deps.agents.isActive(agentId) && this.deps.isHeard();
  }

  private lookAfter(agent: Agent, nowMs: number): void {
    const { timing } = this.deps;
    if (agent.standing === 'awaited' || agent.standing === 'unreachable') {
      if (agent.standing === 'unreachable') this.ping(agent, nowMs);
      return;
    }
    if (nowMs - agent.heardAtMs > timing.pingTimeoutMs)
      this.loseContact(agent, 'REASON_AGENT_DISCONNECTED', 'nothing is heard of the agent');
    else {
      this.ping(agent, nowMs);
      if (agent.standing === 'registering') this.askAgain(agent, nowMs);
      // Its word was old, or it is slow to go: as long as it drains it refuses what it is given.
      else if (nowMs - (agent.drainingSinceMs ?? nowMs) > timing.agentRemoveTimeoutMs)
        this.askAgain(agent, nowMs);
    }
  }

  /** Our answer or its own was lost: it is heard, but has not said that it keeps the epoch. */
  private askAgain(agent: Agent, nowMs: number): void {
    if (nowMs - agent.askedAtMs < this.deps.timing.resendMs) return;
    agent.askedAtMs = nowMs;
    this.deps.orders.send(agent.id, { type: 'registerAgain' });
  }

  private ping(agent: Agent, nowMs: number): void {
    const { pingIntervalMs, tickMs } = this.deps.timing;
    // At the tick that is nearest to its time.
    if (nowMs - agent.pingedAtMs < pingIntervalMs - tickMs / 2) return;
    agent.pingedAtMs = nowMs;
    this.deps.orders.send(agent.id, { type: 'ping', hasUsers: this.deps.hasUsers() });
  }

  private loseContact(agent: Agent, reason: TaskReason, why: string): void {
    const { clock, log, timing, life } = this.deps;
    log.warn('agent is unreachable', { agentId: agent.id, attempts: agent.attempts.size });
    agent.standing = 'unreachable';
    const restarts = this.deps.agents.isRestarting(agent);
    const waitMs = restarts ? timing.agentRestartTimeoutMs : timing.agentRemoveTimeoutMs;
    const message = restarts
      ? `the agent was stopped and left the task running: it is waited for ${waitMs / 1000} s`
      : why;
    agent.removeAtMs = clock.monotonicMs() + waitMs;
    this.withdraw(agent);
    const atMs = clock.wallMs();
    for (const launch of [...agent.attempts.values()])
      if (life.knows(launch, 'AGENT_UNREACHABLE'))
        life.send(launch, 'AGENT_UNREACHABLE', { atMs, reason, message });
    this.deps.chronicle.agentLost(agent, 'unreachable');
  }

  /** What programs outside the cluster use there is not offered. */
  noteTaken(agent: Agent, taken: Resources | undefined): void {
    if (JSON.stringify(taken) === JSON.stringify(agent.taken)) return;
    if (taken && !contains(agent.taken ?? NOTHING, taken)) this.withdraw(agent);
    agent.taken = taken;
    this.deps.agents.open(agent);
  }

  /** Nothing of it is offered any more. */
  withdraw(agent: Agent): void {
    this.deps.offers.rescindOfAgent(agent.id);
    this.deps.ledger.close(agent.id);
  }

  /** Its attempts are lost. `why`, where an operator has said so, is what their frameworks are told. */
  remove(agent: Agent, why?: string): void {
    const { clock, log, agents, life, removed } = this.deps;
    log.warn('agent is removed', { agentId: agent.id, attempts: agent.attempts.size });
    const atMs = clock.wallMs();
    const message = why ?? `the agent ${agent.id} did not come back`;
    for (const launch of [...agent.attempts.values()]) {
      // To a submitted task both are the same.
      const isByOperator = why !== undefined && !launch.framework.isBundled;
      const reason = isByOperator ? 'REASON_AGENT_REMOVED_BY_OPERATOR' : 'REASON_AGENT_REMOVED';
      life.send(launch, 'ATTEMPT_LOST', { atMs, reason, message });
    }
    agents.forgetStrays(agent);
    agents.remove(agent);
    this.deps.chronicle.agentLost(agent, 'removed');
    removed(agent.id);
  }
}
