/** What agents tell the leading master: read, and handed to whom it concerns. */

import { machineOf } from '../../../protocol/agents/agent-ids.ts';
import {
  type AgentMessage,
  type AgentMessages,
  readAgentMessage,
} from '../../../protocol/agents/orders.ts';
import type { Handlers } from '../../../protocol/core/checks.ts';
import type { MesozooError } from '../../../protocol/core/errors.ts';
import type { Epoch } from '../../../protocol/core/ids.ts';
import type { Delivery, Logger } from '../../ports/actor.ts';
import type { Directories } from '../api/relay/directories.ts';
import type { OutputRelay } from '../api/relay/relay.ts';
import type { Audit } from '../auth/audit.ts';
import type { People } from '../auth/people.ts';
import type { Executors } from '../launches/executors/executors.ts';
import type { StatusUpdates } from '../launches/updates.ts';
import type { Chronicle } from '../metrics/recent/chronicle.ts';
import type { Maintenance } from '../operators/maintenance.ts';
import type { Schedule } from '../operators/schedule.ts';
import type { Volumes } from '../volumes/volumes.ts';
import type { Agent, Agents } from './agents.ts';
import type { Liveness } from './liveness.ts';
import type { Machines } from './machines.ts';
import type { Orders } from './orders.ts';
import type { Registration } from './registration.ts';

export interface AgentInboxDeps {
  readonly log: Logger;
  readonly epoch: Epoch;
  readonly agents: Agents;
  readonly maintenance: Maintenance;
  readonly orders: Orders;
  readonly machines: Machines;
  readonly people: Pick<People, 'has'>;
  readonly audit: Audit;
  readonly liveness: Liveness;
  readonly registration: Registration;
  readonly updates: StatusUpdates;
  readonly relay: OutputRelay;
  readonly directories: Directories;
  readonly executors: Executors;
  readonly volumes: Volumes;
  readonly schedule: Schedule;
  readonly chronicle: Chronicle;
}

/** For messages of an agent that is registered, or about to be. */
type RegisteredHandlers = Handlers<Omit<AgentMessages, 'register'>, [agent: Agent]>;

export class AgentInbox {
  private readonly deps: AgentInboxDeps;
  private readonly handlers: RegisteredHandlers;

  constructor(deps: AgentInboxDeps) {
    this.deps = deps;
    this.handlers = handlersOf(deps);
  }

  /** `machine`: the joined one that the subject names. NATS vouches for that; all else is only the sender's word. */
  receive({ payload }: Delivery, machine?: string): void {
    let message: AgentMessage;
    try {
      message = readAgentMessage(payload);
    } catch (error) {
      const { message: problem } = error as MesozooError;
      this.deps.log.warn('message is not one of an agent', { problem, bytes: payload.length });
      return;
    }
    const { chronicle, maintenance, schedule, machines, log } = this.deps;
    const problem =
      machineOf(message.agentId) === machine
        ? machine && machines.problemOf(message, machine)
        : 'it speaks for an agent of another machine';
    if (problem !== undefined) {
      chronicle.counts.add('messages dropped');
      log.warn('message of an agent refused', { machine, agentId: message.agentId, problem });
      return;
    }
    chronicle.agentMessages.add(message.type);
    const place = message.type === 'register' ? message.info : undefined;
    if (maintenance.isGone(message.agentId) || schedule.turnsAway(message.agentId, place))
      this.fromGone(message);
    else if (message.type === 'register') this.register(message);
    else this.fromKnown(message);
  }

  private register({ agentId, epoch, info, attempts }: AgentMessages['register']): void {
    // Another one is meant for a leadership of this master that is over, or one to come: the agent repeats it.
    if (epoch === this.deps.epoch) this.deps.registration.register(agentId, info, attempts);
  }

  /** So that it forgets what it has ended, and ends the rest. */
  private fromGone(message: AgentMessage): void {
    const { registration, updates, epoch } = this.deps;
    const { agentId } = message;
    if (message.type === 'status') updates.receive(agentId, message.update);
    else if (message.type === 'register' && message.epoch === epoch)
      registration.turnAway(agentId, message.attempts);
  }

  private fromKnown(message: Exclude<AgentMessage, { type: 'register' }>): void {
    const { agents, orders, liveness } = this.deps;
    const agent = agents.get(message.agentId);
    if (agent === undefined || agent.standing === 'awaited' || agent.standing === 'unreachable') {
      this.deps.chronicle.counts.add('messages dropped');
      if (message.type !== 'leaving') orders.send(message.agentId, { type: 'registerAgain' });
      return;
    }
    liveness.heard(agent);
    const handler = this.handlers[message.type] as (message: AgentMessage, agent: Agent) => void;
    handler(message, agent);
  }
}

function handlersOf(deps: AgentInboxDeps): RegisteredHandlers {
  const { log, epoch: ours, agents, liveness, registration, updates, relay, directories } = deps;
  return {
    epochAccepted: ({ agentId, epoch }) => {
      if (epoch === ours) registration.epochAccepted(agentId);
    },
    pong: ({ taken }, agent) => liveness.noteTaken(agent, taken),
    status: ({ agentId, update }) => updates.receive(agentId, update),
    usage: (message, agent) => agents.measured(agent, message),
    refused: ({ agentId, order, epoch }) =>
      log.warn('order refused by an agent', { agentId, order, newer: epoch }),
    draining: ({ epoch }, agent) => {
      if (epoch === ours) liveness.drains(agent);
    },
    message: (message) => deps.executors.messageFrom(message),
    volumeRemoved: ({ agentId, volumeId }) => deps.volumes.directoryRemoved(agentId, volumeId),
    deed: ({ agentId, who, from, what, attemptId }, agent) => {
      // It is only that agent's word, and says so.
      if (!deps.people.has(who) || !agent.attempts.has(attemptId)) return;
      const deed = { what: `agent.${what}`, target: attemptId, isFrequent: true };
      deps.audit.note({ name: who, from: `${from} at ${agentId}` }, deed);
    },
    presence: (message, agent) => deps.machines.present(agent, message),
    leaving: ({ restarts }, agent) => liveness.leaves(agent, restarts),
    outputRead: (message) => relay.answered(message),
    following: (message) => relay.answered(message),
    attached: (message) => relay.answered(message),
    executed: (message) => relay.answered(message),
    signalled: (message) => relay.answered(message),
    directorySeen: (message) => directories.answered(message),
  };
}
