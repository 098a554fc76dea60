/**
 * Monitors agents with pings. An agent that stops answering becomes unreachable. After a further
 * timeout it is *overdue* (removal.ts): only batch tasks may still wait for it. It is removed once
 * no attempt waits any more (unreachable-wait.ts). An *awaited* agent has launches that a new
 * leader has recovered, and has not registered with that leader yet.
 *
 * Also triggers the retransmission of unanswered launch and kill messages.
 */

import { getAgentName } from '#protocol/agents/agent-ids.ts';
import { CUT_SUSPECTED_MS } from '#protocol/agents/attachment.ts';
import type { AgentMessages, Withdrawal } from '#protocol/agents/messages.ts';
import { type AgentId, type AttemptId, getTaskId, type TaskId } from '#protocol/core/ids.ts';
import { contains, NOTHING } from '#protocol/resources/resources.ts';
import type { TaskReason } from '#protocol/tasks/task-states.ts';
import type { CommitSlicer, WeightedSteps } from '../../core/commit-slicer.ts';
import { LocalHealth } from '../../core/local-health.ts';
import type { UserStore } from '../auth/user-store.ts';
import { IDLE_TICKS } from '../config/options.ts';
import type { LaunchDispatcher } from '../launches/dispatcher.ts';
import type { LaunchLifecycle } from '../launches/lifecycle.ts';
import type { SuspectHostTracker } from '../launches/suspect-hosts.ts';
import type { Agent } from '../model/agent.ts';
import { isConnected, isOverdue, isUnhealthy } from '../model/agent.ts';
import type { Launch, TransitionDetails } from '../model/launch.ts';
import type { OfferManager } from '../offers/offer-manager.ts';
import type { AgentMessenger } from '../state/agent-messenger.ts';
import type { ClusterVersionStore } from '../state/cluster-version.ts';
import type { EventBus } from '../state/event-bus.ts';
import type { FrameworkStore } from '../state/framework-store.ts';
import type { LeaderStatus } from '../state/leader-status.ts';
import type { MaintenanceStore } from '../state/maintenance.ts';
import type { HostFailureTracker } from './host-failures.ts';
import { RemovalLimiter, type RemovalLimiterDeps } from './removal.ts';
import { listExpired, type UnreachableWaitDeps } from './unreachable-wait.ts';

/** An idle agent gets at least this many pings within the timeout. */
const IDLE_PINGS_PER_TIMEOUT = 3;

export interface LivenessMonitorDeps extends RemovalLimiterDeps, UnreachableWaitDeps {
  readonly slicer: CommitSlicer;
  readonly hostFailures: HostFailureTracker;
  readonly suspects: SuspectHostTracker;
  readonly offers: OfferManager;
  readonly eventBus: EventBus;
  readonly launchLifecycle: LaunchLifecycle;
  readonly messenger: AgentMessenger;
  readonly dispatcher: LaunchDispatcher;
  readonly frameworkStore: FrameworkStore;
  readonly maintenance: MaintenanceStore;
  readonly clusterVersion: ClusterVersionStore;
  readonly users: UserStore;
  readonly leader: LeaderStatus;
}

export class LivenessMonitor {
  private readonly deps: LivenessMonitorDeps;
  private readonly removal: RemovalLimiter;
  private readonly health: LocalHealth;
  /** The tasks with an attempt or rank on a silent agent. */
  private readonly cutOffTasks = new Set<TaskId>();
  private tickedAtMs: number;
  private resentAtMs: number;

  constructor(deps: LivenessMonitorDeps) {
    this.deps = deps;
    this.removal = new RemovalLimiter(deps);
    this.health = new LocalHealth({ factor: 10, allowanceMaxMs: deps.timing.pingTimeoutMs });
    this.tickedAtMs = deps.clock.monotonicMs();
    this.resentAtMs = this.tickedAtMs;
  }

  /** Starts the reregistration timeout for each agent on which a new leader has recovered active launches. */
  awaitAgents(launchesByAgent: ReadonlyMap<AgentId, Agent['attempts']>): void {
    const { agents, timing, clock } = this.deps;
    for (const [agentId, attempts] of launchesByAgent) {
      const agent = agents.getOrCreate(agentId);
      const waitMs = agent.chart.context.isRestarting
        ? timing.agentRestartTimeoutMs
        : timing.agentReregisterTimeoutMs;
      agent.attempts = attempts;
      agent.disconnectedAtMs = clock.monotonicMs();
      agent.removeAtMs = agent.disconnectedAtMs + waitMs;
    }
  }

  markAlive(agent: Agent): void {
    agent.lastSeenAtMs = this.deps.clock.monotonicMs();
  }

  tick(): void {
    const { clock, timing, agents, slicer } = this.deps;
    const nowMs = clock.monotonicMs();
    // Time during which this process was paused or disconnected does not count against the agents.
    const isCutOff = !this.deps.leader.isReachable();
    const sinceMs = nowMs - this.tickedAtMs;
    const latenessMs = Math.max(0, sinceMs - IDLE_TICKS * timing.tickMs);
    const pausedMs = isCutOff ? sinceMs : latenessMs;
    this.tickedAtMs = nowMs;
    // A late tick means that this process was paused, for example on an overloaded host. Agents on
    // the same host pause too, and would all become unreachable. So recent pauses extend the
    // timeout by about ten times their length, up to twice the usual timeout.
    this.health.record(latenessMs, nowMs);
    const timeoutMs = timing.pingTimeoutMs + this.health.getAllowanceMs(nowMs);
    for (const agent of [...agents.all()]) {
      agent.lastSeenAtMs += pausedMs;
      agent.disconnectedAtMs += pausedMs;
      agent.removeAtMs += pausedMs;
      if (!isCutOff) this.checkAgent(agent, nowMs, timeoutMs);
    }
    if (isCutOff) return;
    // `findDue` uses up the removal rate, so it must not be called for a job that is not run.
    if (!slicer.isRunning(this.removal))
      slicer.run(this.removal, this.removeEach(this.removal.findDue(nowMs)));
    if (nowMs - this.resentAtMs < timing.resendMs / 2) return;
    this.resentAtMs = nowMs;
    this.updateCutOffTasks(nowMs);
    slicer.runIfIdle(this, this.resendToAll());
  }

  /**
   * Handles a shutdown notice. The agent gets no new launches; its status updates are still
   * processed.
   */
  onStopping(agent: Agent, restarts = false): void {
    if (!agent.chart.context.isStopping) {
      this.deps.log.info('agent is stopping', { agentId: agent.id, attempts: agent.attempts.size });
      this.extendShutdown(agent);
    }
    this.deps.agents.send(agent, restarts ? 'RESTART_ANNOUNCED' : 'STOP_ANNOUNCED');
    this.withdraw(agent);
  }

  /**
   * A stopping agent repeats its notice while it waits for the instances of services to stop. Each
   * repeat restarts the time after which `checkAgent` takes the notice for stale.
   */
  extendShutdown(agent: Agent): void {
    agent.stopAnnouncedAtMs = this.deps.clock.monotonicMs();
  }

  /**
   * Handles a graceful exit. If the agent `restarts`, its attempts keep their state for as long as
   * `checkAgent` waits for it.
   */
  onLeaving(agent: Agent, restarts = false): void {
    this.deps.log.info('agent leaves', { agentId: agent.id, attempts: agent.attempts.size });
    if (agent.attempts.size === 0) {
      this.withdraw(agent);
      this.deps.eventBus.onAgentLost(agent, 'left');
      this.deps.agents.send(agent, 'LEFT');
    } else if (restarts) this.onStopping(agent, true);
    else this.loseContact(agent, 'REASON_AGENT_DISCONNECTED', 'the agent has left');
  }

  private *removeEach(due: readonly Agent[]): WeightedSteps {
    const { agents, clock } = this.deps;
    for (const agent of due) {
      // The agent may have returned since an earlier slice.
      if (agents.get(agent.id) !== agent || isConnected(agent)) continue;
      if (agent.removeAtMs > clock.monotonicMs()) continue;
      const { size } = agent.attempts;
      this.markOverdue(agent);
      yield weigh(size);
    }
    for (const agent of agents.all()) {
      if (isConnected(agent)) continue;
      // Only a request ends a wait for an awaited agent, and a new leader has many of those.
      if (agent.chart.state === 'awaited' && !agent.attempts.values().some((one) => one.isGivenUp))
        continue;
      const count = this.endExpiredWaits(agent);
      if (count > 0) yield weigh(count);
    }
  }

  private markOverdue(agent: Agent): void {
    const { agents, eventBus, clock, slicer } = this.deps;
    const wasAwaited = agent.chart.state === 'awaited';
    if (wasAwaited) eventBus.onAgentLost(agent, 'unreachable');
    agents.send(agent, 'REMOVAL_DUE');
    this.endExpiredWaits(agent);
    this.notifyFrameworks(agent);
    // An awaited agent has never passed through `loseContact`, so the attempts that still wait for
    // it are not marked as unreachable yet.
    if (!wasAwaited || agent.attempts.size === 0) return;
    const message = 'the agent has not registered with the new leader';
    const details = { atMs: clock.wallMs(), reason: 'REASON_AGENT_DISCONNECTED', message } as const;
    slicer.run(agent, this.markUnreachable(agent, details));
  }

  /** Returns the number of attempts that are lost. */
  private endExpiredWaits(agent: Agent): number {
    const { clock, log } = this.deps;
    const expired = listExpired(this.deps, agent, clock.monotonicMs());
    if (isOverdue(agent) && expired.length === agent.attempts.size) this.remove(agent);
    else if (expired.length > 0) {
      log.warn('attempts are given up', { agentId: agent.id, attempts: expired.length });
      this.markLost(expired);
    }
    return expired.length;
  }

  /**
   * When one rank of a gang is on a silent agent, the other ranks may only be cut off from it. The
   * pings tell their agents which attempts are affected (`partitioned`).
   */
  private updateCutOffTasks(nowMs: number): void {
    this.cutOffTasks.clear();
    for (const { lastSeenAtMs, attempts } of this.deps.agents.all())
      if (nowMs - lastSeenAtMs > CUT_SUSPECTED_MS)
        for (const attemptId of attempts.keys()) this.cutOffTasks.add(getTaskId(attemptId));
  }

  private listPartitioned({ attempts }: Agent): AttemptId[] {
    if (this.cutOffTasks.size === 0) return [];
    return [...attempts.keys()].filter((id) => this.cutOffTasks.has(getTaskId(id)));
  }

  private *resendToAll(): WeightedSteps {
    for (const agent of this.deps.agents.all()) {
      const count = agent.chart.state === 'active' ? this.deps.dispatcher.resend(agent) : 0;
      if (count > 0) yield count;
    }
  }

  private checkAgent(agent: Agent, nowMs: number, timeoutMs: number): void {
    const { timing } = this.deps;
    if (!isConnected(agent)) {
      if (agent.chart.state === 'unreachable') this.ping(agent, nowMs);
      return;
    }
    // The instances on an unreachable agent are replaced at once. On a busy host a restart can outlast
    // the ping timeout, and an upgrade would then restart services that have run throughout.
    const restartMs = agent.chart.context.isRestarting ? timing.agentRemoveTimeoutMs : 0;
    if (nowMs - agent.lastSeenAtMs > timeoutMs + restartMs)
      this.loseContact(agent, 'REASON_AGENT_DISCONNECTED', 'the agent does not answer pings');
    else {
      this.ping(agent, nowMs);
      if (agent.chart.state === 'registering') this.requestReregistration(agent, nowMs);
      // The agent announced its shutdown long ago, and still answers. Either its shutdown is slow,
      // or the notice came late, from its previous process, and a healthy agent would never get
      // tasks again. So we ask it to register again. If it really is stopping, it rejects our
      // launches.
      else if (
        agent.chart.value === 'stopping' &&
        nowMs - agent.stopAnnouncedAtMs > timing.agentRemoveTimeoutMs
      )
        this.requestReregistration(agent, nowMs);
    }
  }

  /**
   * Asks the agent to register again, for example because the reply or its confirmation of the
   * epoch was lost.
   */
  private requestReregistration(agent: Agent, nowMs: number): void {
    if (nowMs - agent.reportRequestedAtMs < this.deps.timing.resendMs) return;
    agent.reportRequestedAtMs = nowMs;
    this.deps.messenger.send(agent.id, { type: 'registerAgain' });
  }

  private ping(agent: Agent, nowMs: number): void {
    const { pingIntervalMs, tickMs } = this.deps.timing;
    const ownIntervalMs = this.getPingIntervalMs(agent);
    // An unanswered ping is repeated at the usual rate, so that a few lost messages do no harm.
    const isExtended = ownIntervalMs > pingIntervalMs && agent.lastSeenAtMs >= agent.pingedAtMs;
    const intervalMs = isExtended ? ownIntervalMs - agent.pingLatenessMs : pingIntervalMs;
    const latenessMs = nowMs - agent.pingedAtMs - intervalMs;
    // Pings at the tick that is closest to the due time.
    if (latenessMs < -tickMs / 2) return;
    agent.pingedAtMs = nowMs;
    agent.pingLatenessMs = isExtended ? Math.min(latenessMs, pingIntervalMs) : 0;
    // The next ping may have to wait for an idle tick.
    const nextInMs = Math.ceil(ownIntervalMs / pingIntervalMs) * pingIntervalMs;
    const clusterVersion = this.deps.clusterVersion.current;
    const volumes = this.deps.ledger.reservations.volumesOn(agent.id);
    const sizes = volumes.map(({ id, sizeMiB }) => [id, sizeMiB]);
    const awaited = [...(agent.awaitedEnds ?? [])].flatMap(([id, hasEnded]) =>
      hasEnded ? [] : id,
    );
    const partitioned = this.listPartitioned(agent);
    this.deps.messenger.send(agent.id, {
      type: 'ping',
      hasUsers: !this.deps.users.isEmpty,
      clusterVersion,
      ...(sizes.length > 0 && { volumeSizesMiB: Object.fromEntries(sizes) }),
      ...(awaited.length > 0 && { confirmEnded: awaited }),
      ...(partitioned.length > 0 && { partitioned }),
      ...(nextInMs > pingIntervalMs && { nextInMs }),
    });
  }

  /**
   * Grows with the number of agents, unless something depends on this one. The timeout counts from
   * the agent's last message, so fewer pings never delay the detection of a loss.
   */
  private getPingIntervalMs({ chart, attempts, awaitedEnds }: Agent): number {
    const { pingIntervalMs, pingTimeoutMs, idlePingsPerSecond } = this.deps.timing;
    if (chart.state !== 'active' || chart.context.isStopping) return pingIntervalMs;
    if (attempts.size > 0 || awaitedEnds?.size) return pingIntervalMs;
    const scaledMs = (1000 * this.deps.agents.size) / idlePingsPerSecond;
    const intervalsMax = Math.floor(pingTimeoutMs / IDLE_PINGS_PER_TIMEOUT / pingIntervalMs);
    return Math.max(pingIntervalMs, Math.min(scaledMs, intervalsMax * pingIntervalMs));
  }

  private loseContact(agent: Agent, reason: TaskReason, explanation: string): void {
    const { clock, log, timing, slicer } = this.deps;
    log.warn('agent is unreachable', { agentId: agent.id, attempts: agent.attempts.size });
    this.deps.agents.send(agent, 'CONTACT_LOST');
    this.deps.hostFailures.onContactLost(agent);
    const restarts = agent.chart.context.isRestarting;
    const waitMs = restarts ? timing.agentRestartTimeoutMs : timing.agentRemoveTimeoutMs;
    const message = restarts
      ? `the agent was stopped and left the task running: waiting ${waitMs / 1000} s for it to return`
      : explanation;
    agent.disconnectedAtMs = clock.monotonicMs();
    agent.removeAtMs = agent.disconnectedAtMs + waitMs;
    this.withdraw(agent);
    // The agent's own state changes at once, because the detection of a mass failure depends on it.
    slicer.run(agent, this.markUnreachable(agent, { atMs: clock.wallMs(), reason, message }));
    this.deps.eventBus.onAgentLost(agent, 'unreachable');
  }

  private *markUnreachable(agent: Agent, details: TransitionDetails): WeightedSteps {
    const { agents, launchLifecycle } = this.deps;
    // This job may run some turns later, when the agent has been removed or has returned.
    if (agents.get(agent.id) !== agent || isConnected(agent)) return;
    for (const launch of [...agent.attempts.values()])
      if (launchLifecycle.accepts(launch, 'AGENT_UNREACHABLE'))
        launchLifecycle.send(launch, 'AGENT_UNREACHABLE', details);
    yield weigh(agent.attempts.size);
  }

  onPong(
    agent: Agent,
    { externallyUsed, fault, volumeUsageMiB, ended = [] }: AgentMessages['pong'],
  ): void {
    if (volumeUsageMiB !== undefined) agent.volumeUsageMiB = volumeUsageMiB;
    for (const id of ended) if (agent.awaitedEnds?.has(id)) agent.awaitedEnds.set(id, true);
    this.updateWithdrawal(agent, { externallyUsed, fault });
  }

  /** Excludes from offers what has failed, and what programs outside the cluster use. */
  private updateWithdrawal(agent: Agent, { externallyUsed, fault }: Withdrawal): void {
    // Every pong repeats these values, so we act only on a change. Offers are rescinded only if the
    // agent has less than before.
    const hasSameScope = fault?.scope === agent.fault?.scope;
    if (isUnhealthy(agent) && fault === undefined) {
      agent.repairedAtMs = this.deps.clock.wallMs();
      this.deps.suspects.onRepaired(agent.info!.hostname);
    }
    // The decoder admits further fields, which must not reach clients.
    agent.fault = fault && { scope: fault.scope, reason: fault.reason, sinceMs: fault.sinceMs };
    if (hasSameScope && JSON.stringify(externallyUsed) === JSON.stringify(agent.externallyUsed))
      return;
    if (isUnhealthy(agent) || !contains(agent.externallyUsed ?? NOTHING, externallyUsed ?? NOTHING))
      this.withdraw(agent);
    agent.externallyUsed = externallyUsed;
    this.deps.agents.open(agent);
  }

  /** Rescinds the agent's offers and stops allocating on it. */
  withdraw(agent: Agent): void {
    this.deps.offers.rescindOfAgent(agent.id);
    this.deps.ledger.close(agent.id);
  }

  /**
   * Removes the agent; its attempts are lost. An operator's action passes the message that the
   * frameworks receive.
   */
  remove(agent: Agent, explanation?: string): void {
    const { log, agents, maintenance, eventBus } = this.deps;
    log.warn('agent is removed', { agentId: agent.id, attempts: agent.attempts.size });
    const areFrameworksNotified = isOverdue(agent);
    this.markLost([...agent.attempts.values()], explanation);
    eventBus.onAgentLost(agent, 'removed');
    agents.send(agent, maintenance.isGone(agent.id) ? 'MARKED_GONE' : 'REMOVED');
    if (!areFrameworksNotified) this.notifyFrameworks(agent);
  }

  private markLost(launches: readonly Launch[], explanation?: string): void {
    const { clock, launchLifecycle } = this.deps;
    const atMs = clock.wallMs();
    for (const launch of launches) {
      const cause = launch.isGivenUp
        ? 'could not be reached to stop the task'
        : 'did not come back in time';
      const message = explanation ?? `the agent ${getAgentName(launch.agentId)} ${cause}`;
      // The bundled framework treats both reasons alike.
      const isByOperator = explanation !== undefined && !launch.framework.isBundled;
      const reason = isByOperator ? 'REASON_AGENT_REMOVED_BY_OPERATOR' : 'REASON_AGENT_REMOVED';
      launchLifecycle.send(launch, 'ATTEMPT_LOST', { atMs, reason, message });
    }
  }

  private notifyFrameworks(agent: Agent): void {
    for (const framework of this.deps.frameworkStore.all())
      framework.send({ type: 'FAILURE', failure: { agent_id: { value: agent.id } } });
  }
}

/** Each attempt changes a launch and its task. */
function weigh(attempts: number): number {
  return 1 + 2 * attempts;
}
