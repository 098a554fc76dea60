/**
 * Registration: what an agent reports against what the tree says.
 *
 * - Reported, but not live here: its task was decided without it. It is given up.
 * - Live in the tree, not reported, no update written: the launch never arrived, or is on its way. It is launched
 *   again under the same attempt id: the agent had not checkpointed it, so it has not run; an agent that has ended it
 *   keeps its id until the last update is acknowledged, and after that it is not live in the tree any more.
 * - Live in the tree, not reported, but started: the agent has lost it (its checkpoint is gone). A report may be old,
 *   since the network repeats and delays: the agent is asked to register again, and what is missing twice is lost.
 *
 * An agent that is gone for good is told that it is registered, so that it obeys and asks seldom: it gives up all that
 * it has, and nobody here knows it.
 */

import {
  type AgentInfo,
  type AttemptReport,
  ORDERS_VERSION,
} from '../../../protocol/agents/orders.ts';
import { DEFAULT_ROLE } from '../../../protocol/cluster/role-names.ts';
import type { AgentId, AttemptId, Epoch, FrameworkId } from '../../../protocol/core/ids.ts';
import { isFinal } from '../../../protocol/tasks/task-states.ts';
import type { Clock, Logger } from '../../ports/actor.ts';
import type { Offers } from '../frameworks/offers/offers.ts';
import type { LaunchEventType } from '../launches/chart.ts';
import type { Launch } from '../launches/launch.ts';
import type { LaunchLife } from '../launches/life.ts';
import { isRefusal, type StatusUpdates } from '../launches/updates.ts';
import type { Writes } from '../leadership/writes.ts';
import type { Chronicle } from '../metrics/recent/chronicle.ts';
import type { MasterTiming } from '../options.ts';
import type { Ledger } from '../scheduling/ledger/ledger.ts';
import type { Agent, Agents } from './agents.ts';
import type { Orders } from './orders.ts';

export interface RegistrationDeps {
  readonly clock: Clock;
  readonly log: Logger;
  readonly timing: MasterTiming;
  readonly epoch: Epoch;
  readonly agents: Agents;
  readonly ledger: Ledger;
  readonly offers: Offers;
  readonly chronicle: Chronicle;
  readonly life: LaunchLife;
  readonly updates: StatusUpdates;
  readonly orders: Orders;
  readonly hasUsers: () => boolean;
  readonly writes: Writes;
  /** Sends what the agent's attempts still need: launches that were not heard of, kills. */
  readonly orderAgain: (agent: Agent) => void;
  /** Whether the leadership is over. */
  readonly ended: () => boolean;
}

/** Of whom a stray attempt is, no launch tells any more. */
const NOBODY = { frameworkId: 'strays' as FrameworkId, role: DEFAULT_ROLE, user: '' };

/** A new leader of more does not log each that comes back to it. */
const AGENTS_TOLD_MAX = 1000;

export class Registration {
  private readonly deps: RegistrationDeps;

  constructor(deps: RegistrationDeps) {
    this.deps = deps;
  }

  register(agentId: AgentId, info: AgentInfo, attempts: readonly AttemptReport[]): void {
    const { agents, ledger, offers, clock, log } = this.deps;
    const agent = agents.obtain(agentId);
    const { hostname, version } = info;
    // One line is enough, when it is active.
    const level = agent.standing === 'awaited' ? 'debug' : 'info';
    log[level]('agent registers', { agentId, hostname, was: agent.standing });
    if (info.orders !== ORDERS_VERSION)
      log.warn('agent of another version gets no tasks', { agentId, hostname, version });
    offers.rescindOfAgent(agentId);
    ledger.close(agentId);
    agent.standing = 'registering';
    agent.info = info;
    agent.registeredAtMs = clock.wallMs();
    agent.registration += 1;
    agent.heardAtMs = clock.monotonicMs();
    agent.askedAtMs = agent.heardAtMs;
    // It was heard just now, and a new leader has better things to do than to ask thousands.
    agent.pingedAtMs = agent.heardAtMs;
    agent.removeAtMs = Number.POSITIVE_INFINITY;
    agent.vanishedWithMany = false;
    agent.drainingSinceMs = undefined;
    agents.setRestarting(agent, false);
    agents.forgetStrays(agent);
    this.deps.chronicle.agentRegistered(agent);
    const giveUp = this.takeReports(agent, attempts);
    this.missing(agent, attempts);
    this.askAgain(agent);
    this.confirm(agentId, giveUp);
  }

  /** Gone for good or down for maintenance, and here all the same. */
  turnAway(agentId: AgentId, attempts: readonly AttemptReport[]): void {
    // It asks again and again.
    const level = attempts.length > 0 ? 'warn' : 'debug';
    this.deps.log[level]('agent that is gone or down is turned away', {
      agentId,
      attempts: attempts.length,
    });
    for (const { unacknowledged } of attempts)
      for (const update of unacknowledged) this.deps.updates.receive(agentId, update);
    this.confirm(
      agentId,
      attempts.map(({ attemptId }) => attemptId),
      true,
    );
  }

  /** The agent keeps our epoch from now on: it can be used. */
  epochAccepted(agentId: AgentId): void {
    const { agents, log } = this.deps;
    const agent = agents.get(agentId);
    if (agent?.standing !== 'registering' || agent.info === undefined) return;
    agent.standing = 'active';
    agents.open(agent);
    const { hostname } = agent.info;
    const isExpected = agent.registration === 1 && agent.attempts.size > 0;
    const level = isExpected && agents.size > AGENTS_TOLD_MAX ? 'debug' : 'info';
    log[level]('agent is active', { agentId, hostname, attempts: agent.attempts.size });
    this.deps.orderAgain(agent);
  }

  /** What the agent must give up. */
  private takeReports(agent: Agent, attempts: readonly AttemptReport[]): readonly AttemptId[] {
    const giveUp: AttemptId[] = [];
    for (const report of attempts) {
      const launch = agent.attempts.get(report.attemptId);
      if (launch === undefined) {
        giveUp.push(report.attemptId);
        if (report.state === 'TASK_STAGING' || !isFinal(report.state))
          agent.strays.set(
            report.attemptId,
            this.deps.ledger.take(agent.id, NOBODY, report.resources, 1),
          );
        continue;
      }
      this.seenAgain(launch, report);
      for (const update of report.unacknowledged) this.deps.updates.receive(agent.id, update);
    }
    return giveUp;
  }

  private seenAgain(launch: Launch, report: AttemptReport): void {
    // A refused attempt was never there again.
    if (launch.chart.value !== 'unreachable' || report.unacknowledged.some(isRefusal)) return;
    const event = returned[report.state];
    this.deps.life.send(launch, event, {
      atMs: this.deps.clock.wallMs(),
      reason: 'REASON_AGENT_REREGISTERED',
    });
  }

  private missing(agent: Agent, attempts: readonly AttemptReport[]): void {
    const reported = new Set(attempts.map((report) => report.attemptId));
    const missing = new Set<AttemptId>();
    const atMs = this.deps.clock.wallMs();
    for (const [attemptId, launch] of [...agent.attempts]) {
      if (reported.has(attemptId)) continue;
      if (launch.updateNumber === 0) {
        if (launch.chart.value === 'unreachable')
          this.deps.life.send(launch, 'ATTEMPT_STAGING', {
            atMs,
            reason: 'REASON_AGENT_REREGISTERED',
          });
      } else if (agent.missing.has(attemptId)) this.lose(agent, launch, atMs);
      else missing.add(attemptId);
    }
    agent.missing = missing;
  }

  private lose(agent: Agent, launch: Launch, atMs: number): void {
    const { attemptId } = launch;
    this.deps.log.warn('attempt unknown to its agent', { agentId: agent.id, attemptId });
    this.deps.life.send(launch, 'ATTEMPT_LOST', {
      atMs,
      reason: 'REASON_ATTEMPT_UNKNOWN',
      message: `the agent ${agent.id} does not know the attempt any more`,
    });
    this.deps.writes.afterwards(() =>
      this.deps.orders.send(agent.id, { type: 'giveUp', attemptId }),
    );
  }

  /** For another report, while this one leaves something open; ever more seldom. */
  private askAgain(agent: Agent): void {
    const { agents, clock, orders, timing } = this.deps;
    const isOpen = () => agent.missing.size > 0 || agent.strays.size > 0;
    if (!isOpen()) {
      agent.asked = 0;
      return;
    }
    const delayMs = timing.pingIntervalMs * 2 ** Math.min(agent.asked++, 5);
    const { registration } = agent;
    clock.after(delayMs, () => {
      if (this.deps.ended() || agents.get(agent.id) !== agent) return;
      if (agent.registration === registration && isOpen())
        orders.send(agent.id, { type: 'registerAgain' });
    });
  }

  private confirm(agentId: AgentId, giveUp: readonly AttemptId[], isTurnedAway = false): void {
    const { pingIntervalMs, pingTimeoutMs } = this.deps.timing;
    // What is given up must have been decided.
    this.deps.writes.afterwards(() =>
      this.deps.orders.send(agentId, {
        type: 'registered',
        pingIntervalMs,
        pingTimeoutMs,
        giveUp,
        ...(isTurnedAway && { isTurnedAway }),
        hasUsers: this.deps.hasUsers(),
      }),
    );
  }
}

/** What an unreachable attempt turned out to be; its end, if it has one, follows with the updates. */
const returned: Readonly<Record<AttemptReport['state'], LaunchEventType>> = {
  TASK_STAGING: 'ATTEMPT_STAGING',
  TASK_STARTING: 'ATTEMPT_STARTING',
  TASK_RUNNING: 'ATTEMPT_RUNNING',
  TASK_KILLING: 'ATTEMPT_RUNNING',
  TASK_FINISHED: 'ATTEMPT_RUNNING',
  TASK_FAILED: 'ATTEMPT_RUNNING',
  TASK_KILLED: 'ATTEMPT_RUNNING',
  TASK_LOST: 'ATTEMPT_RUNNING',
};
