/**
 * Agent registration and reregistration: reconciles the attempts that an agent reports with the
 * master's launches.
 *
 * - Reported, but with no active launch: an orphan. The agent is told to abandon it, unless the
 *   record of its task awaits repair. If it has succeeded, its updates are processed first.
 * - Active, not reported, and without any status update: the launch message was lost or is in
 *   transit. It is resent with the same attempt id. That is safe: the agent checkpoints an attempt
 *   before starting it, and remembers a finished one until its last update is acknowledged, after
 *   which the launch is no longer active.
 * - Active and started, but not reported: the agent has lost its checkpoint, or the report is
 *   stale. The agent is asked to register again, and the attempt is lost if it is also missing
 *   from a report that the agent has made after the reply to the first.
 *
 * An agent that is marked as gone gets a normal reply, so that it abandons all its attempts and
 * retries rarely, but it is not added to the registry.
 */

import type { AgentMessages, AttemptReport, MasterMessages } from '#protocol/agents/messages.ts';
import type { AgentId, AttemptId, FrameworkId } from '#protocol/core/ids.ts';
import { NOTHING, subtractResources } from '#protocol/resources/resources.ts';
import { DEFAULT_ROLE } from '#protocol/resources/role-names.ts';
import { isFinal } from '#protocol/tasks/task-states.ts';
import type { SkippedRecords } from '../../client/system/skipped-records.ts';
import type { Ports } from '../../ports/actor.ts';
import type { UserStore } from '../auth/user-store.ts';
import type { MasterTiming } from '../config/options.ts';
import type { LaunchDispatcher } from '../launches/dispatcher.ts';
import type { LaunchLifecycle } from '../launches/lifecycle.ts';
import type { ObstacleTracker } from '../launches/obstacles.ts';
import { isLaunchRejection, type StatusUpdateHandler } from '../launches/status-updates.ts';
import { type Agent, isConnected } from '../model/agent.ts';
import type { Launch } from '../model/launch.ts';
import type { LaunchEventType } from '../model/launch-chart.ts';
import type { OfferManager } from '../offers/offer-manager.ts';
import type { WriteBatcher } from '../persistence/write-batcher.ts';
import type { Allocator } from '../scheduling/allocator/allocator.ts';
import type { Ledger } from '../scheduling/ledger/ledger.ts';
import type { AgentMessenger } from '../state/agent-messenger.ts';
import type { AgentRegistry } from '../state/agent-registry.ts';
import type { ClusterVersionStore } from '../state/cluster-version.ts';
import type { EventBus } from '../state/event-bus.ts';
import type { HostList } from '../state/host-list.ts';
import type { HostFailureTracker } from './host-failures.ts';

export interface RegistrationHandlerDeps extends Pick<Ports, 'clock' | 'log'> {
  readonly timing: MasterTiming;
  readonly agents: AgentRegistry;
  readonly hostFailures: HostFailureTracker;
  readonly hosts: HostList;
  readonly obstacles: ObstacleTracker;
  readonly ledger: Ledger;
  readonly allocator: Pick<Allocator, 'instances'>;
  readonly offers: OfferManager;
  readonly eventBus: EventBus;
  readonly launchLifecycle: LaunchLifecycle;
  readonly updates: StatusUpdateHandler;
  readonly messenger: AgentMessenger;
  readonly users: UserStore;
  readonly clusterVersion: ClusterVersionStore;
  readonly writes: WriteBatcher;
  readonly dispatcher: LaunchDispatcher;
  readonly skipped: SkippedRecords;
}

/** The owner of orphans' allocations, since their framework is unknown. */
const ORPHAN_OWNER = { frameworkId: 'orphans' as FrameworkId, role: DEFAULT_ROLE, user: '' };

/** With more agents than this, a new leader logs reregistrations at debug level. */
const AGENTS_LOGGED_MAX = 1000;

type Reply = Pick<MasterMessages['registered'], 'abandon' | 'serial' | 'round' | 'isRejected'>;

export class RegistrationHandler {
  private readonly deps: RegistrationHandlerDeps;
  /** The number of the latest registration of any agent. */
  private serial = 0;

  constructor(deps: RegistrationHandlerDeps) {
    this.deps = deps;
  }

  /**
   * A registration can arrive late, and then lacks the attempts that were launched since. So each
   * reply has a serial, and the agent returns the last one that it has seen as `afterSerial`. Every
   * report of an agent that sends none counts as current.
   */
  register(message: AgentMessages['register']): void {
    const { agentId, info, attempts, afterSerial = this.serial } = message;
    const { agents, ledger, offers, clock, log } = this.deps;
    const agent = agents.getOrCreate(agentId);
    const { hostname, version } = info;
    // For a new agent, one info line is enough; it is logged on activation.
    const level = agent.chart.state === 'awaited' ? 'debug' : 'info';
    log[level]('agent registers', { agentId, hostname, was: agent.chart.state });
    if (!agents.isCompatible(info))
      log.warn('agent runs an incompatible release and gets no tasks; upgrade it', {
        agentId,
        hostname,
        version,
      });
    // The report may change what is free on the agent, so nothing is placed there until the agent
    // has confirmed our reply (`onEpochAccepted`).
    offers.rescindOfAgent(agentId);
    ledger.close(agentId);
    const wasConnected = isConnected(agent);
    agents.send(agent, 'REGISTERED');
    agent.info = { ...info, ...this.deps.hosts.getNames(agentId, hostname) };
    agents.recordLendable(agent);
    agent.registeredAtMs = clock.wallMs();
    agent.registrationCount += 1;
    this.deps.hostFailures.onRegistered(agent, message.isNewcomer);
    agent.incarnation = message.incarnation;
    this.serial += 1;
    agent.serial = this.serial;
    agent.lastSeenAtMs = clock.monotonicMs();
    agent.reportRequestedAtMs = agent.lastSeenAtMs;
    // Delays the first ping, which saves a new leader from pinging thousands of agents at once.
    agent.pingedAtMs = agent.lastSeenAtMs;
    agent.removeAtMs = Number.POSITIVE_INFINITY;

    const knownOrphans = new Set(agent.orphans.keys());
    agents.releaseOrphans(agent);
    this.deps.eventBus.onAgentRegistered(agent);
    const abandon = this.reconcileReported(agent, attempts);
    // The agent is activated only when it confirms a reply that names all of its orphans. It
    // repeats its registration while our reply waits for a slow commit. If each repeat raised the
    // required serial, every confirmation would be out of date, so only a new orphan raises it.
    // So does the agent's return. We may have given up a launch while it was away, which it has
    // started since it made this report, after a delayed reply from before. Its confirmation of
    // that reply must not count.
    if (!wasConnected || !knownOrphans.isSupersetOf(agent.orphans))
      agent.abandonSerial = this.serial;
    this.reconcileMissing(agent, attempts, afterSerial);
    this.scheduleReportRequest(agent);
    this.deps.hosts.recordPresence(agent);
    this.confirm(agentId, { abandon, serial: this.serial, round: message.round });
  }

  /**
   * Answers the registration of an agent that is marked as gone or whose host is down for
   * maintenance.
   */
  reject(agentId: AgentId, attempts: readonly AttemptReport[]): void {
    // Such an agent retries indefinitely.
    const level = attempts.length > 0 ? 'warn' : 'debug';
    this.deps.log[level]('rejecting agent that is marked as gone or down for maintenance', {
      agentId,
      attempts: attempts.length,
    });
    for (const { unacknowledged } of attempts)
      for (const update of unacknowledged) this.deps.updates.receive(agentId, update);
    const abandon = attempts.map(({ attemptId }) => attemptId);
    this.confirm(agentId, { abandon, isRejected: true });
  }

  /** The agent has stored this leader's epoch, so it can be activated. */
  onEpochAccepted(agentId: AgentId, serial = this.serial): void {
    const { agents, log } = this.deps;
    const agent = agents.get(agentId);
    // The confirmation is a duplicate, or the agent has become unreachable since it registered.
    if (agent?.chart.state !== 'registering' || agent.info === undefined) return;
    // The agent confirms an older reply, and the later one that names an orphan was lost or is
    // still on its way. If we activated the agent, it could start the orphan's replacement beside
    // the orphan, for example on the same volume. So we wait for its next confirmation.
    if (serial < agent.abandonSerial) return;
    agents.send(agent, 'EPOCH_ACCEPTED');
    agents.open(agent);
    const { hostname } = agent.info;
    const isExpected = agent.registrationCount === 1 && agent.attempts.size > 0;
    const level = isExpected && agents.size > AGENTS_LOGGED_MAX ? 'debug' : 'info';
    log[level]('agent is active', { agentId, hostname, attempts: agent.attempts.size });
    this.deps.dispatcher.resend(agent, true);
    this.deps.obstacles.onAgentActive(agentId);
  }

  /** An agent of an older release may have registered while the upgrade was being finalized. */
  closeOutdatedAgents(): void {
    const { agents, offers, ledger } = this.deps;
    for (const { id, info } of agents.all()) {
      if (info === undefined || agents.isCompatible(info)) continue;
      offers.rescindOfAgent(id);
      ledger.close(id);
    }
  }

  /** Processes the reported attempts, and returns those that the agent must abandon. */
  private reconcileReported(
    agent: Agent,
    attempts: readonly AttemptReport[],
  ): readonly AttemptId[] {
    const abandon: AttemptId[] = [];
    for (const report of attempts) {
      const launch = agent.attempts.get(report.attemptId);
      if (launch === undefined) {
        if (!this.deps.skipped.awaitsRepair(report.attemptId)) abandon.push(report.attemptId);
        // The success ends its task now, before this agent is opened and the task could start again.
        if (report.state === 'TASK_FINISHED')
          for (const update of report.unacknowledged) this.deps.updates.receive(agent.id, update);
        if (report.state !== 'TASK_STAGING' && isFinal(report.state)) continue;
        // The orphan still runs, so its resources count as allocated until it exits. If it is a
        // lost instance of a service, its place (what the service keeps for its next task) may hold
        // the very ports that the process has. So the places on this agent give up what they keep.
        this.deps.allocator.instances.places.releaseOn(agent.id);
        // The agent evicts a revocable orphan if it is in the way.
        const resources = report.revocable ? NOTHING : report.resources;
        // A late report may list an attempt that has ended, and whose ports another one has got.
        // Ports are a set, so releasing a second allocation of them would free the first too.
        const { ports } = subtractResources(resources, this.deps.ledger.sumAllocatedOn(agent.id));
        agent.orphans.set(
          report.attemptId,
          this.deps.ledger.allocate(agent.id, ORPHAN_OWNER, { ...resources, ports }, 1),
        );
        continue;
      }
      this.markReachable(launch, report);
      for (const update of report.unacknowledged) this.deps.updates.receive(agent.id, update);
    }
    return abandon;
  }

  private markReachable(launch: Launch, report: AttemptReport): void {
    // The agent was unreachable, and is back. If it has rejected the launch meanwhile, the attempt
    // never ran and must not be reported as running. Its pending update will end it.
    if (launch.chart.value !== 'unreachable' || report.unacknowledged.some(isLaunchRejection))
      return;
    const event = eventOnReturn[report.state];
    this.deps.launchLifecycle.send(launch, event, {
      atMs: this.deps.clock.wallMs(),
      reason: 'REASON_AGENT_REREGISTERED',
    });
  }

  private reconcileMissing(
    agent: Agent,
    attempts: readonly AttemptReport[],
    afterSerial: number,
  ): void {
    const reported = new Set(attempts.map((report) => report.attemptId));
    const missing = new Map<AttemptId, number>();
    const atMs = this.deps.clock.wallMs();
    for (const [attemptId, launch] of [...agent.attempts]) {
      if (reported.has(attemptId)) continue;
      const sinceSerial = agent.missing.get(attemptId) ?? this.serial;
      // Without any update, the launch message may never have arrived, and is sent again. A started
      // attempt may be missing only because this report is old. It is lost once a report lacks it
      // that the agent made after our reply to the first such report.
      if (launch.updateNumber === 0) {
        if (launch.chart.value === 'unreachable')
          this.deps.launchLifecycle.send(launch, 'ATTEMPT_STAGING', {
            atMs,
            reason: 'REASON_AGENT_REREGISTERED',
          });
      } else if (afterSerial >= sinceSerial) this.markLost(agent, launch, atMs);
      else missing.set(attemptId, sinceSerial);
    }
    agent.missing = missing;
  }

  private markLost(agent: Agent, launch: Launch, atMs: number): void {
    const { attemptId } = launch;
    this.deps.log.warn('attempt unknown to its agent', { agentId: agent.id, attemptId });
    this.deps.launchLifecycle.send(launch, 'ATTEMPT_LOST', {
      atMs,
      reason: 'REASON_ATTEMPT_UNKNOWN',
      message: `the agent ${agent.id} does not know the attempt any more`,
    });
    this.deps.writes.afterCommit(() =>
      this.deps.messenger.send(agent.id, { type: 'abandon', attemptId }),
    );
  }

  /**
   * Requests another report, with exponential backoff, while there are missing or orphaned
   * attempts.
   */
  private scheduleReportRequest(agent: Agent): void {
    const { agents, clock, messenger, timing } = this.deps;
    const isOpen = () => agent.missing.size > 0 || agent.orphans.size > 0;
    if (!isOpen()) {
      agent.reportRequests = 0;
      return;
    }
    const delayMs = timing.pingIntervalMs * 2 ** Math.min(agent.reportRequests, 5);
    const { registrationCount } = agent;
    clock.after(delayMs, () => {
      // During the delay the agent may have been removed, or have registered again, which has
      // started a timer of its own.
      if (agents.get(agent.id) !== agent) return;
      if (agent.registrationCount !== registrationCount || !isOpen()) return;
      messenger.send(agent.id, { type: 'registerAgain' });
      agent.reportRequests += 1;
      // The request may be lost.
      this.scheduleReportRequest(agent);
    });
  }

  private confirm(agentId: AgentId, reply: Reply): void {
    const { pingIntervalMs, pingTimeoutMs } = this.deps.timing;
    const getIncarnation = () => this.deps.agents.get(agentId)?.incarnation;
    const incarnation = getIncarnation();
    // The state that makes these attempts orphans must be committed before the agent kills them.
    this.deps.writes.afterCommit(() => {
      // An incarnation is one data directory during one boot. If another has registered under this
      // id during the commit, the reply would go to it, although it answers its predecessor's
      // report.
      if (getIncarnation() !== incarnation) return;
      this.deps.messenger.send(agentId, {
        type: 'registered',
        pingIntervalMs,
        pingTimeoutMs,
        ...reply,
        hasUsers: !this.deps.users.isEmpty,
        clusterVersion: this.deps.clusterVersion.current,
      });
    });
  }
}

/**
 * The event for an unreachable attempt that is reported again. A terminal state follows with its
 * status updates.
 */
const eventOnReturn: Readonly<Record<AttemptReport['state'], LaunchEventType>> = {
  TASK_STAGING: 'ATTEMPT_STAGING',
  TASK_STARTING: 'ATTEMPT_STARTING',
  TASK_RUNNING: 'ATTEMPT_RUNNING',
  TASK_KILLING: 'ATTEMPT_RUNNING',
  TASK_FINISHED: 'ATTEMPT_RUNNING',
  TASK_FAILED: 'ATTEMPT_RUNNING',
  TASK_KILLED: 'ATTEMPT_RUNNING',
  TASK_LOST: 'ATTEMPT_RUNNING',
};
