/** Drains, undrains and decommissions agents on an operator's request, and lists them. */

import type { z } from 'zod';
import { parseQualifiedName } from '#protocol/auth/owned-names.ts';
import {
  type AgentEntry,
  type AgentReplies,
  type agentRequests,
  deriveAgentState,
} from '#protocol/cluster/agent-api.ts';
import { formatVolumeList } from '#protocol/cluster/volume-usage.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import type { AgentId } from '#protocol/core/ids.ts';
import type { WorkerChannel } from '../../client/system/worker-channel.ts';
import type { CommitSlicer, WeightedSteps } from '../../core/commit-slicer.ts';
import type { Clock, Logger, TrustedClock } from '../../ports/actor.ts';
import type { CatalogPublisher } from '../agents/catalog-publisher.ts';
import type { LivenessMonitor } from '../agents/liveness.ts';
import type { MasterTiming } from '../config/options.ts';
import type { LaunchLifecycle } from '../launches/lifecycle.ts';
import type { SuspectHostTracker } from '../launches/suspect-hosts.ts';
import type { Agent } from '../model/agent.ts';
import { getKillGraceMs, getTimeLimitMs, getWarningMs, type Launch } from '../model/launch.ts';
import type { OfferManager } from '../offers/offer-manager.ts';
import type { AgentMessenger } from '../state/agent-messenger.ts';
import type { AgentRegistry } from '../state/agent-registry.ts';
import { type DrainRecord, type MaintenanceRecord, toDrainView } from '../state/maintenance.ts';
import type { VolumeMover } from '../volumes/mover.ts';
import { LeavingHosts, type LeavingHostsDeps } from './leaving-hosts.ts';

export interface AgentControllerDeps extends LeavingHostsDeps {
  readonly slicer: CommitSlicer;
  readonly clock: Clock;
  readonly trustedClock: TrustedClock;
  readonly timing: MasterTiming;
  readonly log: Logger;
  readonly agents: AgentRegistry;
  readonly launchLifecycle: LaunchLifecycle;
  readonly suspects: Pick<SuspectHostTracker, 'clear'>;
  readonly liveness: Pick<LivenessMonitor, 'withdraw' | 'remove'>;
  readonly messenger: AgentMessenger;
  readonly mover: VolumeMover;
  readonly workers: Pick<WorkerChannel, 'listAgents'>;
  readonly catalog: Pick<CatalogPublisher, 'listener'>;
  readonly offers: Pick<OfferManager, 'rescindOfAgent'>;
  readonly afterCommit: (effect: () => void) => void;
  /**
   * True while agents that lost their NATS server together with the previous leader may still be
   * reconnecting.
   */
  readonly isLeaderNew: () => boolean;
  /** A service stops its own instances, so that a drain cannot take it below its minimum. */
  readonly isServiceInstance: (attemptId: string) => boolean;
}

type Request<Name extends keyof typeof agentRequests> = z.output<(typeof agentRequests)[Name]>;

export class AgentController {
  readonly leavingHosts: LeavingHosts;
  private readonly deps: AgentControllerDeps;

  constructor(deps: AgentControllerDeps) {
    this.deps = deps;
    this.leavingHosts = new LeavingHosts(deps, this);
    deps.hosts.onDrainInherited = (agent) => this.beginDrain(agent);
  }

  /**
   * Draining again replaces the deadline and keeps the start time. Throws NO_AGENT, AGENT_GONE or
   * BAD_REQUEST.
   */
  drain({
    agentId: id,
    withinSeconds,
    ...drainOptions
  }: Request<'drain'> & Pick<DrainRecord, 'isForLeave'>): AgentReplies['drain'] {
    const { maintenance, agents, clock, log } = this.deps;
    const agentId = id as AgentId;
    const { agent, hostname } = this.requireAgent(agentId);
    this.rejectIfGone(agentId);
    const nowMs = clock.wallMs();
    maintenance.set(agentId, {
      state: 'draining',
      hostname,
      sinceMs: maintenance.getDrain(agentId)?.sinceMs ?? nowMs,
      ...(withinSeconds !== undefined && { untilMs: nowMs + withinSeconds * 1000 }),
      ...(Boolean(withinSeconds) && { backfills: true }),
      ...drainOptions,
    });
    log.info('draining agent', { agentId, withinSeconds });
    if (agent !== undefined) {
      this.beginDrain(agent);
      this.enforceDrainDeadline(agent, nowMs);
    }
    return this.describe(agentId, agents.get(agentId));
  }

  private beginDrain(agent: Agent): void {
    const { agents, liveness } = this.deps;
    agents.send(agent, 'DRAINED');
    liveness.withdraw(agent);
    agents.open(agent);
  }

  /** Also forgets that tasks have failed on the agent's host. Throws NO_AGENT, AGENT_GONE or BAD_REQUEST. */
  undrain({ agentId: id }: Request<'undrain'>): AgentReplies['undrain'] {
    const { maintenance, agents, log } = this.deps;
    const agentId = id as AgentId;
    const { agent, hostname } = this.requireAgent(agentId);
    this.rejectIfGone(agentId);
    this.leavingHosts.requireStaying(agentId);
    this.deps.suspects.clear(hostname);
    if (maintenance.getDrain(agentId) !== undefined) {
      maintenance.remove(agentId);
      log.info('undraining agent', { agentId });
      if (agent !== undefined) {
        agents.send(agent, 'UNDRAINED');
        agents.open(agent);
      }
    }
    return { ...this.describe(agentId, agent), hostname };
  }

  /**
   * Marks the agent as gone. Its attempts are lost immediately, and abandoned if it reconnects.
   * Idempotent. Throws NO_AGENT or AGENT_HAS_VOLUMES.
   */
  markGone({ agentId: id, loseVolumes, dryRun }: Request<'gone'>): AgentReplies['gone'] {
    const { maintenance, clock, log, ledger, volumes, catalog } = this.deps;
    const agentId = id as AgentId;
    const { agent, hostname } = this.requireAgent(agentId);
    if (maintenance.isGone(agentId)) return this.describe(agentId, undefined);
    const atStake = volumes.listAtStake(agentId);
    if (atStake.length > 0 && !loseVolumes)
      throw new MesozooError(
        'AGENT_HAS_VOLUMES',
        `the agent ${agentId} has ${formatVolumeList(atStake.map(({ name }) => name))}: move each with "mesozoo volume move", or to give up the data, run "mesozoo agent gone ${agentId} --lose-volumes"`,
      );
    if (dryRun) return this.describe(agentId, agent);
    const lostAttempts = agent?.attempts.size ?? 0;
    const unusedSinceMs = this.deps.trustedClock.stampMs();
    maintenance.set(agentId, { state: 'gone', hostname, sinceMs: clock.wallMs(), unusedSinceMs });
    log.warn('marking agent as gone', { agentId });
    const services = catalog.listener?.listServicesOn(agentId) ?? [];
    const lostVolumes = atStake.map((volume) => {
      volumes.markLost(volume, 'agentGone');
      const claims = volumes.listClaims(volume).map(({ service }) => service);
      return { name: parseQualifiedName(volume.name).name, owner: volume.owner, services: claims };
    });
    this.deps.mover.onAgentGone(agentId);
    if (agent !== undefined) this.evict(agent, `agent ${agentId} was marked as gone`);
    // Must come last: the ledger needs the reservations to find the agent allocations that it
    // closes.
    ledger.reservations.forget(agentId);
    return {
      ...this.describe(agentId, undefined),
      ...(lostAttempts > 0 && { lostAttempts }),
      ...(lostVolumes.length > 0 && { lostVolumes }),
      ...(services.length > 0 && { services }),
    };
  }

  /** Like `evict`, in slices. The agents get no more tasks from now on. */
  evictAll(agents: readonly Agent[], describe: (agent: Agent) => string): void {
    for (const agent of agents) this.deps.liveness.withdraw(agent);
    this.deps.slicer.run(agents, this.evictEach(agents, describe));
  }

  private *evictEach(agents: readonly Agent[], describe: (agent: Agent) => string): WeightedSteps {
    for (const agent of agents) {
      const { size } = agent.attempts;
      // The loop spans several turns, so the agent may have left or been removed meanwhile.
      if (this.deps.agents.get(agent.id) === agent) this.evict(agent, describe(agent));
      yield 1 + size;
    }
  }

  /** Removes the agent, declares its attempts lost, and tells it to abandon them. */
  private evict(agent: Agent, reason: string): void {
    const { liveness, messenger, afterCommit } = this.deps;
    const attempts = [...agent.attempts.keys(), ...agent.orphans.keys()];
    liveness.withdraw(agent);
    liveness.remove(agent, reason);
    afterCommit(() => {
      for (const attemptId of attempts) messenger.send(agent.id, { type: 'abandon', attemptId });
    });
  }

  /** Rescinds the agent's outstanding offers. Throws NO_AGENT or BAD_REQUEST. */
  unreserve({ agentId: id, role }: Request<'unreserve'>): AgentReplies['unreserve'] {
    const { ledger, offers, agents, log } = this.deps;
    const agentId = id as AgentId;
    const reserved = [...ledger.reservations.on(agentId).values()];
    if (reserved.length === 0) this.requireAgent(agentId);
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
    log.info('removed reservations of role', { agentId, role });
    return this.describe(agentId, agents.get(agentId));
  }

  list({ after = '', limit }: Request<'agents'>): AgentReplies['agents'] {
    const { agents } = this.deps;
    const found = [...this.ids()].filter((id) => id > after).sort();
    return {
      agents: found.slice(0, limit).map((id) => this.describe(id, agents.get(id))),
      more: found.length > limit,
      ...(this.deps.isLeaderNew() && { mayBeIncomplete: true }),
    };
  }

  /**
   * Returns the agents that have registered with this leader, that belong to a host, that have a
   * maintenance record, or that a service or call waits for.
   */
  ids(): ReadonlySet<AgentId> {
    const { agents, hosts, maintenance, catalog } = this.deps;
    hosts.refresh();
    const ids = new Set(catalog.listener?.listAwaitedAgents() as AgentId[] | undefined);
    for (const agentId of this.deps.workers.listAgents?.() ?? []) ids.add(agentId);
    // Includes recovered agents that have tasks but have not reregistered yet.
    for (const agent of agents.all())
      if (agent.info !== undefined || agent.attempts.size > 0) ids.add(agent.id);
    for (const { agentId } of hosts.listAbsentAgents()) ids.add(agentId);
    for (const [agentId] of maintenance.all()) ids.add(agentId);
    return ids;
  }

  /** Enforces drain deadlines, and marks drained agents as gone where that was requested. */
  tick(): void {
    this.leavingHosts.tick();
    this.deps.slicer.runIfIdle(this, this.enforceDrains());
  }

  private *enforceDrains(): WeightedSteps {
    const { maintenance, agents, clock } = this.deps;
    const nowMs = clock.wallMs();
    for (const [agentId, record] of maintenance.all()) {
      if (record.state !== 'draining') continue;
      const agent = agents.get(agentId);
      if (record.thenGone && !agent?.attempts.size && !this.deps.volumes.hasUserVolumes(agentId))
        this.markGone({ agentId, loseVolumes: true });
      else if (agent !== undefined) this.enforceDrainDeadline(agent, nowMs);
      // The slicer already counts each kill as a waiting effect, so this step adds no weight.
      yield 0;
    }
  }

  private enforceDrainDeadline(agent: Agent, nowMs: number): void {
    const { maintenance, launchLifecycle } = this.deps;
    const drain = maintenance.getDrain(agent.id);
    if (drain?.untilMs === undefined) return;
    const graceMsMax = (drain.graceSecondsMax ?? Number.POSITIVE_INFINITY) * 1000;
    for (const [attemptId, launch] of [...agent.attempts]) {
      if (this.deps.isServiceInstance(attemptId)) continue;
      if (endsByOwnLimit(launch, drain)) continue;
      const graceMs = getKillGraceMs(launch);
      const warningMs = getWarningMs(launch, this.deps.timing.warningMsMax);
      const isCapped = graceMsMax < warningMs + graceMs;
      // A task with a warning signal is evicted that much before the deadline, so that it can save
      // its work. It is left until the deadline if its own time limit ends by then, or if the
      // operator's longest grace period leaves no room for the warning.
      const endsInTime =
        launch.stagedAtMs + (getTimeLimitMs(launch.info) ?? Infinity) <= drain.untilMs;
      if (nowMs < drain.untilMs - (isCapped || endsInTime ? 0 : warningMs)) continue;
      if (isCapped) launchLifecycle.shortenKill(launch, Math.min(graceMs, graceMsMax));
      launchLifecycle.evict(launch, 'REASON_AGENT_DRAINING', `the agent ${agent.id} is drained`);
    }
  }

  /**
   * Throws NO_AGENT. `agent` is undefined for an absent agent that we know only from its host, its
   * maintenance record, a volume or a service that waits for it. `hostname` is empty if the agent
   * has not registered with this leader, and no record has it.
   */
  private requireAgent(agentId: AgentId): { agent: Agent | undefined; hostname: string } {
    const agent = this.deps.agents.get(agentId);
    const record = this.deps.maintenance.get(agentId);
    const [volume] = this.deps.ledger.reservations.volumesOn(agentId);
    if ((agent ?? record ?? volume) === undefined && !this.ids().has(agentId))
      throw new MesozooError('NO_AGENT', `agent "${agentId}" is unknown`);
    const known = agent?.info ?? this.deps.hosts.findAgent(agentId) ?? record ?? volume;
    return { agent, hostname: known?.hostname ?? '' };
  }

  private rejectIfGone(agentId: AgentId): void {
    if (this.deps.maintenance.isGone(agentId))
      throw new MesozooError('AGENT_GONE', `agent "${agentId}" was marked as gone`);
  }

  describe(agentId: AgentId, agent: Agent | undefined): AgentEntry {
    const entry = this.describeCurrent(agentId, agent);
    const listed = this.deps.hosts.findAgent(agentId);
    // No host lists an agent that was started by hand, or that another has replaced.
    if (listed === undefined || entry.state === 'gone') return entry;
    const { host, alias, downSinceMs, hostname, attributes, total } = listed;
    const common = {
      ...entry,
      host,
      ...(alias && { alias }),
      ...(downSinceMs !== undefined && { downSinceMs }),
    };
    // An entry has no total if the agent has been removed, or has not registered with this leader.
    // We then show what its host's record last said.
    if (entry.total !== undefined) return common;
    const available = this.deps.ledger.computeFree(agentId, total);
    return { ...common, state: 'unreachable', hostname, attributes, total, available };
  }

  private describeCurrent(agentId: AgentId, agent: Agent | undefined): AgentEntry {
    const record = this.deps.maintenance.get(agentId);
    const view = agent && this.deps.agents.getView(agent);
    if (view === undefined || record?.state === 'gone')
      return buildAbsentEntry(agentId, agent, record, this.deps.clock.wallMs());
    const { hostname, total, available, attributes, attempts, drain, fault, lending } = view;
    const state = deriveAgentState(view);
    const serviceInstances = [...(drain ? agent!.attempts.keys() : [])].filter(
      this.deps.isServiceInstance,
    ).length;
    const reserved = [...this.deps.ledger.reservations.on(agentId).values()].map(
      ({ reservation, resources }) => ({ role: reservation.role, resources }),
    );
    const whyNotLending = this.deps.ledger.loans.getEstimate(agentId)?.reason;
    return {
      agentId,
      hostname,
      ip: agent!.info!.ip,
      state,
      total,
      available,
      attributes,
      attempts,
      ...(lending && { lending }),
      ...(serviceInstances > 0 && { serviceInstances }),
      ...(drain !== undefined && { drain }),
      ...(fault && { fault }),
      ...(view.launchProblems && { launchProblems: view.launchProblems }),
      ...(fault && agent!.externallyUsed && { withdrawn: agent!.externallyUsed }),
      ...(reserved.length > 0 && { reserved }),
      ...(whyNotLending !== undefined && { whyNotLending }),
    };
  }
}

/**
 * Whether the attempt was started during the drain because of its time limit. It keeps that time even
 * if its start was slow, unless it has still not started.
 */
function endsByOwnLimit({ stagedAtMs, info, chart }: Launch, drain: DrainRecord): boolean {
  if (!drain.backfills || stagedAtMs < drain.sinceMs) return false;
  if (chart.state === 'TASK_STAGING' || chart.state === 'TASK_STARTING') return false;
  return stagedAtMs + (getTimeLimitMs(info) ?? Infinity) <= drain.untilMs!;
}

/** Describes an agent that has not registered with this leader, or is gone. */
function buildAbsentEntry(
  agentId: AgentId,
  agent: Agent | undefined,
  record: MaintenanceRecord | undefined,
  nowMs: number,
): AgentEntry {
  const attempts = agent?.attempts.size ?? 0;
  const common = { agentId, hostname: record?.hostname ?? '', attributes: {}, attempts };
  if (record?.state === 'gone') return { ...common, state: 'gone', goneSinceMs: record.sinceMs };
  if (record === undefined) return { ...common, state: 'unreachable' };
  const drain = toDrainView(record, nowMs);
  const state = attempts > 0 || drain.acceptsTasks ? 'unreachable' : 'drained';
  return { ...common, state, drain };
}
