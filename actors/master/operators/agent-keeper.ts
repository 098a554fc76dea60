/** Agents as operators take them out of use: drained until they are undrained, or gone for good. */

import type { z } from 'zod';
import {
  type AgentEntry,
  type AgentReplies,
  type agentRequests,
  agentStateOf,
} from '../../../protocol/agents/agent-api.ts';
import { MesozooError } from '../../../protocol/core/errors.ts';
import type { AgentId } from '../../../protocol/core/ids.ts';
import type { Clock, Logger } from '../../ports/actor.ts';
import type { Agent, Agents } from '../agents/agents.ts';
import type { Liveness } from '../agents/liveness.ts';
import type { Orders } from '../agents/orders.ts';
import type { Offers } from '../frameworks/offers/offers.ts';
import { killGraceMsOf } from '../launches/launch.ts';
import type { LaunchLife } from '../launches/life.ts';
import type { Ledger } from '../scheduling/ledger/ledger.ts';
import { drainViewOf, type Maintenance, type MaintenanceRecord } from './maintenance.ts';

export interface AgentKeeperDeps {
  readonly clock: Clock;
  readonly log: Logger;
  readonly maintenance: Maintenance;
  readonly agents: Agents;
  readonly life: LaunchLife;
  readonly liveness: Pick<Liveness, 'withdraw' | 'remove'>;
  readonly orders: Orders;
  readonly ledger: Ledger;
  readonly offers: Pick<Offers, 'rescindOfAgent'>;
  readonly afterwards: (effect: () => void) => void;
  /** Agents that have lost their NATS server together with the last leader may still be on their way. */
  readonly isLeaderNew: () => boolean;
}

type Request<Name extends keyof typeof agentRequests> = z.output<(typeof agentRequests)[Name]>;

export class AgentKeeper {
  private readonly deps: AgentKeeperDeps;

  constructor(deps: AgentKeeperDeps) {
    this.deps = deps;
  }

  /** Again: another time, and it is drained since when it was. Throws NO_AGENT, AGENT_GONE, BAD_REQUEST. */
  drain({ agentId: id, withinSeconds, ...ending }: Request<'drain'>): AgentReplies['drain'] {
    const { maintenance, agents, liveness, clock, log } = this.deps;
    const agentId = id as AgentId;
    const { agent, hostname } = this.known(agentId);
    this.refuseGone(agentId);
    const nowMs = clock.wallMs();
    maintenance.set(agentId, {
      state: 'draining',
      hostname,
      sinceMs: maintenance.drainOf(agentId)?.sinceMs ?? nowMs,
      ...(withinSeconds !== undefined && { untilMs: nowMs + withinSeconds * 1000 }),
      ...ending,
    });
    log.info('operator drains an agent', { agentId, withinSeconds });
    if (agent !== undefined) {
      liveness.withdraw(agent);
      this.endWhatIsDue(agent, nowMs);
    }
    return this.entry(agentId, agents.get(agentId));
  }

  /** Of one that is not drained: changes nothing. Throws NO_AGENT, AGENT_GONE. */
  undrain({ agentId: id }: Request<'undrain'>): AgentReplies['undrain'] {
    const { maintenance, agents, log } = this.deps;
    const agentId = id as AgentId;
    const { agent, hostname } = this.known(agentId);
    this.refuseGone(agentId);
    if (maintenance.drainOf(agentId) !== undefined) {
      maintenance.remove(agentId);
      log.info('operator undrains an agent', { agentId });
      if (agent !== undefined) agents.open(agent);
    }
    return { ...this.entry(agentId, agent), hostname };
  }

  /** Its attempts are lost now, and given up whenever it is heard. Again: changes nothing. Throws NO_AGENT. */
  gone({ agentId: id }: Request<'gone'>): AgentReplies['gone'] {
    const { maintenance, clock, log, ledger } = this.deps;
    const agentId = id as AgentId;
    const { agent, hostname } = this.known(agentId);
    if (!maintenance.isGone(agentId)) {
      maintenance.set(agentId, { state: 'gone', hostname, sinceMs: clock.wallMs() });
      log.warn('operator says that an agent is gone for good', { agentId });
      if (agent !== undefined) this.expel(agent, `the agent ${agentId} is gone for good`);
      // Only now: the ledger finds the books that it closes by them.
      ledger.reservations.forget(agentId);
    }
    return this.entry(agentId, undefined);
  }

  /** Its attempts are lost, and it is told to end them. */
  expel(agent: Agent, why: string): void {
    const { liveness, orders, afterwards } = this.deps;
    const attempts = [...agent.attempts.keys(), ...agent.strays.keys()];
    liveness.withdraw(agent);
    liveness.remove(agent, why);
    afterwards(() => {
      for (const attemptId of attempts) orders.send(agent.id, { type: 'giveUp', attemptId });
    });
  }

  /** Open offers of it are void. Throws NO_AGENT, BAD_REQUEST. */
  unreserve({ agentId: id, role }: Request<'unreserve'>): AgentReplies['unreserve'] {
    const { ledger, offers, agents, log } = this.deps;
    const agentId = id as AgentId;
    const reserved = [...ledger.reservations.on(agentId).values()];
    if (reserved.length === 0) this.known(agentId);
    if (!reserved.some(({ reservation }) => reservation.role === role))
      throw new MesozooError(
        'BAD_REQUEST',
        `the field "role" is not valid: nothing is reserved for "${role}" on the agent "${agentId}"`,
      );
    const volume = ledger.reservations.volumesOn(agentId).find((one) => one.role === role);
    if (volume !== undefined)
      throw new MesozooError(
        'BAD_REQUEST',
        `"${role}" has the volume ${volume.id} on the agent "${agentId}": remove it first`,
      );
    offers.rescindOfAgent(agentId);
    if (!ledger.unreserveAll(agentId, role))
      throw new MesozooError(
        'BAD_REQUEST',
        `tasks still use what is reserved for "${role}" on the agent "${agentId}": end them first`,
      );
    log.info('operator ends a reservation', { agentId, role });
    return this.entry(agentId, agents.get(agentId));
  }

  list({ after = '', limit }: Request<'agents'>): AgentReplies['agents'] {
    const { agents } = this.deps;
    const found = [...this.ids()].filter((id) => id > after).sort();
    return {
      agents: found.slice(0, limit).map((id) => this.entry(id, agents.get(id))),
      more: found.length > limit,
      ...(this.deps.isLeaderNew() && { mayLackSome: true }),
    };
  }

  /** Of those that have registered with this leader, or of which an operator has said something. */
  ids(): ReadonlySet<AgentId> {
    const { agents, maintenance } = this.deps;
    const ids = new Set<AgentId>();
    // Also one that this leader has not heard yet, and that has tasks by the tree.
    for (const agent of agents.all())
      if (agent.info !== undefined || agent.attempts.size > 0) ids.add(agent.id);
    for (const [agentId] of maintenance.all()) ids.add(agentId);
    return ids;
  }

  /** Ends what has had its time. */
  tick(): void {
    const { maintenance, agents, clock } = this.deps;
    const nowMs = clock.wallMs();
    for (const [agentId, record] of maintenance.all()) {
      if (record.state !== 'draining') continue;
      const agent = agents.get(agentId);
      if (record.thenGone && !agent?.attempts.size) this.gone({ agentId });
      else if (agent !== undefined) this.endWhatIsDue(agent, nowMs);
    }
  }

  private endWhatIsDue(agent: Agent, nowMs: number): void {
    const { maintenance, life } = this.deps;
    const drain = maintenance.drainOf(agent.id);
    if (drain?.untilMs === undefined || nowMs < drain.untilMs) return;
    const graceMsMax = (drain.graceSecondsMax ?? Number.POSITIVE_INFINITY) * 1000;
    for (const launch of [...agent.attempts.values()]) {
      if (graceMsMax < killGraceMsOf(launch)) life.shortenKill(launch, graceMsMax);
      if (launch.chart.context.killRequested || !life.knows(launch, 'KILL_REQUESTED')) continue;
      launch.takenBack = 'REASON_AGENT_DRAINING';
      life.send(launch, 'KILL_REQUESTED', {
        atMs: nowMs,
        reason: 'REASON_AGENT_DRAINING',
        message: `the agent ${agent.id} is drained`,
      });
    }
  }

  private known(agentId: AgentId): { agent: Agent | undefined; hostname: string } {
    const agent = this.deps.agents.get(agentId);
    const record = this.deps.maintenance.get(agentId);
    if (agent === undefined && record === undefined)
      throw new MesozooError('NO_AGENT', `there is no agent "${agentId}"`);
    return { agent, hostname: agent?.info?.hostname ?? record?.hostname ?? '' };
  }

  private refuseGone(agentId: AgentId): void {
    if (this.deps.maintenance.isGone(agentId))
      throw new MesozooError('AGENT_GONE', `the agent "${agentId}" is gone for good`);
  }

  entry(agentId: AgentId, agent: Agent | undefined): AgentEntry {
    const record = this.deps.maintenance.get(agentId);
    const view = agent && this.deps.agents.viewOf(agent);
    if (view === undefined || record?.state === 'gone') return away(agentId, agent, record);
    const { hostname, total, available, attributes, attempts, drain } = view;
    const state = agentStateOf(view);
    const reserved = [...this.deps.ledger.reservations.on(agentId).values()].map(
      ({ reservation, resources }) => ({ role: reservation.role, resources }),
    );
    return {
      agentId,
      hostname,
      state,
      total,
      available,
      attributes,
      attempts,
      ...(drain !== undefined && { drain }),
      ...(reserved.length > 0 && { reserved }),
    };
  }
}

/** It has not registered with this leader, or never will. */
function away(
  agentId: AgentId,
  agent: Agent | undefined,
  record: MaintenanceRecord | undefined,
): AgentEntry {
  const attempts = agent?.attempts.size ?? 0;
  const common = { agentId, hostname: record?.hostname ?? '', attributes: {}, attempts };
  if (record?.state === 'gone') return { ...common, state: 'gone', goneSinceMs: record.sinceMs };
  if (record === undefined) return { ...common, state: 'unreachable' };
  const state = attempts > 0 ? 'unreachable' : 'drained';
  return { ...common, state, drain: drainViewOf(record) };
}
