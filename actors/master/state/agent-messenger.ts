/**
 * Sends messages to agents (protocol/agents/messages.ts). Each carries the leader's epoch as a
 * fencing token. An agent's launches and acknowledgements leave together at the end of the turn, or
 * before any other message to it.
 */

import { type BatchItem, sendInParts, toBatch } from '#protocol/agents/batches.ts';
import type { MasterMessageBody } from '#protocol/agents/messages.ts';
import { pack } from '#protocol/core/codec.ts';
import type { AgentId, Epoch, MasterId } from '#protocol/core/ids.ts';
import type { Subjects } from '#protocol/nats/subjects.ts';
import type { TaskInfo } from '#protocol/tasks/spec/task-info.ts';
import type { Transport } from '../../ports/actor.ts';
import type { Seal } from '../../shared/auth/seal.ts';
import type { AgentRegistry } from './agent-registry.ts';

export interface AgentMessengerDeps {
  readonly transport: Transport;
  readonly subjects: Subjects;
  readonly masterId: MasterId;
  readonly epoch: Epoch;
  readonly seal: Seal;
  readonly agents: Pick<AgentRegistry, 'get'>;
}

export class AgentMessenger {
  private readonly deps: AgentMessengerDeps;
  private readonly waiting = new Map<AgentId, BatchItem[]>();

  constructor(deps: AgentMessengerDeps) {
    this.deps = deps;
  }

  send(agentId: AgentId, message: MasterMessageBody): void {
    const body =
      message.type === 'launch'
        ? { ...message, info: this.resealForAgent(agentId, message.info) }
        : message;
    if (body.type === 'launch' || body.type === 'acknowledge') {
      if (!this.waiting.has(agentId)) this.waiting.set(agentId, []);
      this.waiting.get(agentId)!.push(body);
      return;
    }
    this.flush(agentId);
    this.publish(agentId, body);
  }

  /** The only message for an incarnation other than the registered one. */
  refuse(agentId: AgentId, incarnation: string, holder: string): void {
    this.publish(agentId, { type: 'duplicate', holder }, incarnation);
  }

  endTurn(): void {
    for (const agentId of this.waiting.keys()) this.flush(agentId);
  }

  private flush(agentId: AgentId): void {
    const items = this.waiting.get(agentId);
    this.waiting.delete(agentId);
    if (items !== undefined) sendInParts(items, (part) => this.publish(agentId, toBatch(part)));
  }

  private publish(
    agentId: AgentId,
    body: MasterMessageBody,
    incarnation = this.deps.agents.get(agentId)?.incarnation,
  ): void {
    const { transport, subjects, masterId, epoch } = this.deps;
    const afterSerial = this.deps.agents.get(agentId)?.serial;
    const message = { ...body, masterId, epoch, incarnation, afterSerial };
    transport.publish(subjects.toAgent(agentId), pack(message));
  }

  private resealForAgent(agentId: AgentId, info: TaskInfo): TaskInfo {
    const { command } = info;
    const { sealed, secrets } = command ?? {};
    if (command === undefined || (sealed ?? secrets) === undefined) return info;
    const { seal } = this.deps;
    const reseal = (text: string) => seal.reseal(seal.forAgent(agentId), text);
    const rebuilt = {
      ...(sealed && { sealed: reseal(sealed) }),
      ...(secrets && { secrets: reseal(secrets) }),
    };
    return { ...info, command: { ...command, ...rebuilt } };
  }
}
