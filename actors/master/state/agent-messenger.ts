/**
 * Sends messages to agents (protocol/agents/messages.ts). Each carries the leader's epoch as a
 * fencing token.
 */

import type { MasterMessageBody } from '../../../protocol/agents/messages.ts';
import { pack } from '../../../protocol/core/codec.ts';
import type { AgentId, Epoch, MasterId } from '../../../protocol/core/ids.ts';
import type { Subjects } from '../../../protocol/nats/subjects.ts';
import type { TaskInfo } from '../../../protocol/tasks/spec/task-info.ts';
import type { Transport } from '../../ports/actor.ts';
import type { Seal } from '../../shared/auth/seal.ts';

export class AgentMessenger {
  private readonly transport: Transport;
  private readonly subjects: Subjects;
  private readonly masterId: MasterId;
  private readonly epoch: Epoch;
  private readonly seal: Seal;

  constructor(
    transport: Transport,
    subjects: Subjects,
    masterId: MasterId,
    epoch: Epoch,
    seal: Seal,
  ) {
    this.transport = transport;
    this.subjects = subjects;
    this.masterId = masterId;
    this.epoch = epoch;
    this.seal = seal;
  }

  send(agentId: AgentId, message: MasterMessageBody): void {
    const { masterId, epoch } = this;
    const body =
      message.type === 'launch'
        ? { ...message, info: this.resealForAgent(agentId, message.info) }
        : message;
    this.transport.publish(this.subjects.toAgent(agentId), pack({ ...body, masterId, epoch }));
  }

  private resealForAgent(agentId: AgentId, info: TaskInfo): TaskInfo {
    const { command } = info;
    const { sealed, secrets } = command ?? {};
    if (command === undefined || (sealed ?? secrets) === undefined) return info;
    const reseal = (text: string) => this.seal.reseal(this.seal.forAgent(agentId), text);
    const rebuilt = {
      ...(sealed && { sealed: reseal(sealed) }),
      ...(secrets && { secrets: reseal(secrets) }),
    };
    return { ...info, command: { ...command, ...rebuilt } };
  }
}
