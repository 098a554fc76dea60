/** Decodes, validates and dispatches the messages that agents send to the leading master. */

import { parseJoinedHost } from '#protocol/agents/agent-ids.ts';
import { type SingleAgentMessage, splitAgentMessage } from '#protocol/agents/batches.ts';
import {
  type AgentMessage,
  type AgentMessages,
  readAgentMessage,
} from '#protocol/agents/messages.ts';
import type { Handlers } from '#protocol/core/checks.ts';
import type { MesozooError } from '#protocol/core/errors.ts';
import type { Epoch } from '#protocol/core/ids.ts';
import type { WorkerChannel } from '../../client/system/worker-channel.ts';
import type { Delivery, Ports } from '../../ports/actor.ts';
import type { AuditLog } from '../auth/audit-log.ts';
import type { UserStore } from '../auth/user-store.ts';
import type { LaunchDispatcher } from '../launches/dispatcher.ts';
import type { ExecutorManager } from '../launches/executors.ts';
import type { StatusUpdateHandler } from '../launches/status-updates.ts';
import type { Agent } from '../model/agent.ts';
import { isConnected } from '../model/agent.ts';
import type { DirectoryProber } from '../relay/directories.ts';
import type { JoinedHostProxy } from '../relay/joined-hosts.ts';
import type { AgentRelay } from '../relay/relay.ts';
import type { AgentMessenger } from '../state/agent-messenger.ts';
import type { AgentRegistry } from '../state/agent-registry.ts';
import type { EventBus } from '../state/event-bus.ts';
import type { LeaderStatus } from '../state/leader-status.ts';
import type { MaintenanceStore } from '../state/maintenance.ts';
import type { MaintenanceSchedule } from '../state/maintenance-schedule.ts';
import type { VolumeMover } from '../volumes/mover.ts';
import type { VolumeManager } from '../volumes/volume-manager.ts';
import type { CatalogPublisher } from './catalog-publisher.ts';
import type { DuplicateDetector } from './duplicates.ts';
import type { LivenessMonitor } from './liveness.ts';
import type { RegistrationHandler } from './registration.ts';
import { validateJoinedAgentMessage } from './validation.ts';

export interface AgentInboxDeps extends Pick<Ports, 'clock' | 'log'> {
  readonly epoch: Epoch;
  readonly leader: LeaderStatus;
  readonly agents: AgentRegistry;
  readonly maintenance: MaintenanceStore;
  readonly messenger: AgentMessenger;
  readonly joinedHosts: JoinedHostProxy;
  readonly users: Pick<UserStore, 'has'>;
  readonly audit: AuditLog;
  readonly duplicates: DuplicateDetector;
  readonly liveness: LivenessMonitor;
  readonly registration: RegistrationHandler;
  readonly updates: StatusUpdateHandler;
  readonly dispatcher: LaunchDispatcher;
  readonly relay: AgentRelay;
  readonly workers: WorkerChannel;
  readonly directories: DirectoryProber;
  readonly executors: ExecutorManager;
  readonly volumes: VolumeManager;
  readonly mover: VolumeMover;
  readonly catalog: CatalogPublisher;
  readonly schedule: MaintenanceSchedule;
  readonly eventBus: EventBus;
}

/** Handlers for messages of a connected agent. */
type RegisteredHandlers = Handlers<Omit<AgentMessages, 'register' | 'statuses'>, [agent: Agent]>;

export class AgentInbox {
  private readonly deps: AgentInboxDeps;
  private readonly handlers: RegisteredHandlers;

  constructor(deps: AgentInboxDeps) {
    this.deps = deps;
    this.handlers = createHandlers(deps);
  }

  /**
   * `host` is the joined host in the subject, which NATS has authenticated. The payload is
   * untrusted.
   */
  receive({ payload }: Delivery, host?: string): void {
    let message: AgentMessage;
    try {
      message = readAgentMessage(payload);
    } catch (error) {
      const { message: reason } = error as MesozooError;
      this.deps.log.warn('malformed agent message', { error: reason, bytes: payload.length });
      return;
    }
    for (const single of splitAgentMessage(message)) this.dispatch(single, host);
  }

  private dispatch(message: SingleAgentMessage, host: string | undefined): void {
    const { eventBus, maintenance, schedule, agents, log } = this.deps;
    const error =
      parseJoinedHost(message.agentId) === host
        ? host && validateJoinedAgentMessage(message, host, agents)
        : 'the message names an agent of another host';
    if (error !== undefined) {
      eventBus.counts.add('messages dropped');
      log.warn('agent message rejected', {
        host,
        agentId: message.agentId,
        error,
      });
      return;
    }
    eventBus.agentMessages.add(message.type);
    const place = message.type === 'register' ? message.info : undefined;
    if (maintenance.isGone(message.agentId) || schedule.isAgentDown(message.agentId, place))
      this.handleFromGone(message);
    else if (message.type === 'register') this.register(message);
    else this.handleFromKnown(message);
  }

  private register(message: AgentMessages['register']): void {
    const { agentId, epoch } = message;
    // We have lost the quorum and send no pings, so our agents register again. A reply would make
    // them report that they are ready, although we can start nothing. So we stay silent.
    if (!this.deps.leader.isReachable() && this.deps.agents.isActive(agentId)) return;
    // A registration for another epoch is ignored; the agent retries.
    if (epoch === this.deps.epoch && this.deps.duplicates.admit(message))
      this.deps.registration.register(message);
  }

  /**
   * A gone agent still gets replies, so that it drops its finished attempts and kills the others.
   */
  private handleFromGone(message: AgentMessage): void {
    const { registration, updates, epoch, maintenance, clock } = this.deps;
    const { agentId } = message;
    if (maintenance.isGone(agentId)) maintenance.rejectedAtMs.set(agentId, clock.monotonicMs());
    if (message.type === 'status') updates.receive(agentId, message.update);
    else if (message.type === 'register' && message.epoch === epoch)
      registration.reject(agentId, message.attempts);
  }

  private handleFromKnown(message: Exclude<SingleAgentMessage, { type: 'register' }>): void {
    const { agents, messenger, liveness } = this.deps;
    const agent = agents.get(message.agentId);
    // The agent has not registered with this leader, or we have marked it as unreachable or removed
    // it since. It may not know that, so we ask it to register, unless it is exiting.
    if (agent === undefined || !isConnected(agent)) {
      this.deps.eventBus.counts.add('messages dropped');
      if (message.type !== 'leaving') messenger.send(message.agentId, { type: 'registerAgain' });
      return;
    }
    // An incarnation is an agent's data directory during one boot. Another one, such as a copied
    // disk, has registered under this id since, and we ignore the sender. It gets no pings, so it
    // will register again, and is refused then.
    if (message.incarnation !== agent.incarnation) return;
    liveness.markAlive(agent);
    const handler = this.handlers[message.type] as (message: AgentMessage, agent: Agent) => void;
    handler(message, agent);
  }
}

function createHandlers(deps: AgentInboxDeps): RegisteredHandlers {
  const { log, epoch: ours, agents, liveness, registration, updates, relay, directories } = deps;
  return {
    epochAccepted: ({ agentId, epoch, serial }) => {
      if (epoch === ours) registration.onEpochAccepted(agentId, serial);
    },
    challengeAnswered: (message, agent) => deps.duplicates.onChallengeAnswered(agent, message),
    pong: (message, agent) => liveness.onPong(agent, message),
    status: ({ agentId, update }) => updates.receive(agentId, update),
    usage: (message, agent) => {
      agents.recordUsage(agent, message);
      // The agent says that the attempt runs on lent cpus. If we have promoted it to an ordinary
      // one, the agent has missed that message, which has no reply, so we repeat it.
      for (const { attemptId, revocable } of message.attempts)
        if (revocable) deps.dispatcher.sendPromotion(agent.attempts.get(attemptId));
    },
    refused: ({ agentId, messageType, epoch }) =>
      log.warn('agent rejected a message from a stale epoch', {
        agentId,
        messageType,
        agentEpoch: epoch,
      }),
    draining: ({ epoch, instances = [] }, agent) => {
      if (epoch !== ours) return;
      liveness.onStopping(agent);
      // The agent shuts down, and names the instances of services that it runs. We answer with
      // those that their services will stop in order, so that the agent waits for them.
      const attemptIds = instances.filter(
        (id) => agent.attempts.has(id) && deps.catalog.listener?.onAgentShutdown(id),
      );
      if (attemptIds.length === 0) return;
      liveness.extendShutdown(agent);
      deps.messenger.send(agent.id, { type: 'retiring', attemptIds });
    },
    message: (message) => deps.executors.forwardToFramework(message),
    amended: ({ attemptId, revision }, agent) => {
      const launch = agent.attempts.get(attemptId);
      if (launch?.amendment?.revision === revision) launch.confirmedRevision = revision;
    },
    volumeRemoved: ({ agentId, volumeId }) => deps.volumes.onDirectoryRemoved(agentId, volumeId),
    volumesUnused: (message) => deps.mover.onUnused(message),
    copyReport: (message) => deps.mover.onCopyReport(message),
    catalogApplied: (message, agent) => {
      if (message.epoch === ours) deps.catalog.onApplied(agent, message);
    },
    filesReplaced: ({ attemptId, revision, error }, agent) => {
      if (agent.attempts.has(attemptId))
        deps.catalog.listener?.onFilesReplaced(attemptId, revision, error);
    },
    imageFetched: (message) => deps.catalog.listener?.onImageFetched(message),
    auditEvent: ({ agentId, principal, from, action, attemptId }, agent) => {
      // The event is only the agent's claim, so the audit entry names the agent.
      if (!deps.users.has(principal) || !agent.attempts.has(attemptId)) return;
      const event = { action: `agent.${action}`, target: attemptId, isFrequent: true };
      deps.audit.record({ name: principal, from: `${from} at ${agentId}` }, event);
    },
    auditRefusal: ({ agentId, user, address, route, status }) =>
      deps.audit.record(
        { name: deps.users.has(user) ? user : '(unknown)', from: `HTTP ${address} at ${agentId}` },
        { action: 'agent.http', target: route, denied: `HTTP status ${status}` },
      ),
    presence: (message, agent) => deps.joinedHosts.updatePresence(agent, message),
    leaving: ({ restarts }, agent) => {
      if (restarts) directories.onAgentRestart();
      liveness.onLeaving(agent, restarts);
    },
    callReport: (message) => deps.workers.onReport?.(message),
    outputRead: (message) => relay.onReply(message),
    following: (message) => relay.onReply(message),
    attached: (message) => relay.onReply(message),
    executed: (message) => relay.onReply(message),
    signalled: (message) => relay.onReply(message),
    volumeProbed: (message) => relay.onReply(message),
    directoryProbed: (message) => directories.onReply(message),
  };
}
