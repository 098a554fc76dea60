/** Orders to agents; each carries the epoch. What there is to be ordered: protocol/agents/orders.ts. */

import type { OrderBody } from '../../../protocol/agents/orders.ts';
import { pack } from '../../../protocol/core/codec.ts';
import type { AgentId, Epoch, MasterId } from '../../../protocol/core/ids.ts';
import type { Subjects } from '../../../protocol/nats/subjects.ts';
import type { TaskInfo } from '../../../protocol/tasks/spec/task-info.ts';
import type { Transport } from '../../ports/actor.ts';
import type { Seal } from '../../shared/auth/seal.ts';

export class Orders {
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

  send(agentId: AgentId, order: OrderBody): void {
    const { masterId, epoch } = this;
    const body =
      order.type === 'launch' ? { ...order, info: this.sealedFor(agentId, order.info) } : order;
    this.transport.publish(this.subjects.toAgent(agentId), pack({ ...body, masterId, epoch }));
  }

  private sealedFor(agentId: AgentId, info: TaskInfo): TaskInfo {
    const { command } = info;
    const { sealed, secrets } = command ?? {};
    if (command === undefined || (sealed ?? secrets) === undefined) return info;
    const pass = (text: string) => this.seal.passTo(this.seal.ofAgent(agentId), text);
    const rebuilt = {
      ...(sealed && { sealed: pass(sealed) }),
      ...(secrets && { secrets: pass(secrets) }),
    };
    return { ...info, command: { ...command, ...rebuilt } };
  }
}
