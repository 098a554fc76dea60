/** What masters order: read, obeyed where it comes from the one that leads, and handed to whom it concerns. */

import {
  type AgentMessageBody,
  type MasterOrder,
  type MasterOrders,
  readOrder,
} from '../../../protocol/agents/orders.ts';
import type { Handlers } from '../../../protocol/core/checks.ts';
import type { MesozooError } from '../../../protocol/core/errors.ts';
import type { MasterId } from '../../../protocol/core/ids.ts';
import type { PlantedBugs } from '../../core/planted.ts';
import type { Delivery, Logger } from '../../ports/actor.ts';
import type { Processes } from '../../ports/processes.ts';
import type { Attempts } from '../attempts/attempts.ts';
import type { StatusUpdates } from '../attempts/status-updates.ts';
import type { Attachments } from '../exec/attachments.ts';
import type { Execs } from '../exec/execs.ts';
import type { Output } from '../exec/output.ts';
import type { Devices } from '../resources/devices.ts';
import type { Registration } from './registration.ts';

/** A repeat of an order follows it closely. */
const SIGNALS_REMEMBERED = 256;

export interface OrdersDeps {
  readonly log: Logger;
  readonly planted: PlantedBugs;
  readonly registration: Registration;
  readonly attempts: Attempts;
  readonly devices: Devices;
  readonly updates: StatusUpdates;
  readonly output: Output;
  readonly attachments: Attachments;
  readonly execs: Execs;
  readonly processes: Processes;
  readonly say: (to: MasterId, message: AgentMessageBody) => void;
}

export class Orders {
  private readonly deps: OrdersDeps;
  private readonly handlers: Handlers<MasterOrders>;
  /** How many, by kind. */
  readonly refused = new Map<MasterOrder['type'], number>();

  constructor(deps: OrdersDeps) {
    this.deps = deps;
    this.handlers = handlersOf(deps);
  }

  receive({ payload }: Delivery): void {
    const { log, registration, planted } = this.deps;
    let order: MasterOrder;
    try {
      order = readOrder(payload);
    } catch (error) {
      const { code, message } = error as MesozooError;
      log.warn('what is not an order was ignored', { code, message });
      return;
    }
    if (registration.lifecycle.isDone()) return;
    if (registration.mayObey(order, planted.has('old-epoch-obeyed')))
      (this.handlers[order.type] as (order: MasterOrder) => void)(order);
    else {
      this.refused.set(order.type, (this.refused.get(order.type) ?? 0) + 1);
      log.debug('order not obeyed', { order: order.type, epoch: order.epoch });
    }
  }
}

function handlersOf(deps: OrdersDeps): Handlers<MasterOrders> {
  const { registration, attempts, updates, output, attachments, processes, say } = deps;
  const signalsSent: string[] = [];
  return {
    registered: (order) => registration.registered(order),
    registerAgain: () => registration.registerAgain(),
    ping: (order) => registration.ping(order),
    launch: (order) => deps.devices.launch(order),
    kill: ({ attemptId, graceMs }) => attempts.kill(attemptId, graceMs),
    giveUp: ({ attemptId }) => attempts.giveUp(attemptId),
    message: ({ attemptId, data }) => attempts.ties.custom.messageTo(attemptId, data),
    removeVolume: ({ masterId, volumeId }) =>
      attempts.ties.volumes.remove(volumeId, () =>
        say(masterId, { type: 'volumeRemoved', volumeId }),
      ),
    acknowledge: ({ attemptId, number }) => updates.acknowledge(attemptId, number),
    readOutput: ({ masterId, requestId, attemptId, stream, offset, length }) => {
      const read = output.read(attemptId, stream, offset, length);
      say(masterId, { type: 'outputRead', requestId, ...read });
    },
    follow: ({ masterId, requestId, attemptId, taskId, leaseMs, listeners }) => {
      const following = output.follow(attemptId, taskId, leaseMs, listeners);
      say(masterId, { type: 'following', requestId, ...following });
    },
    attach: ({ masterId, requestId, attemptId, visitor }) =>
      say(masterId, { type: 'attached', requestId, ...attachments.attach(attemptId, visitor) }),
    exec: (order) =>
      deps.execs.run(order, (answer) =>
        say(order.masterId, { type: 'executed', requestId: order.requestId, ...answer }),
      ),
    signal: ({ masterId, epoch, requestId, attemptId, signal, to }) => {
      const attempt = attempts.running(attemptId);
      const order = `${epoch} ${requestId}`;
      if (attempt !== undefined && !signalsSent.includes(order)) {
        if (signalsSent.push(order) > SIGNALS_REMEMBERED) signalsSent.shift();
        attempts.execution.passOn(attempt, signal, to);
      }
      say(masterId, { type: 'signalled', requestId, found: attempt !== undefined });
    },
    lookAtDirectory: ({ masterId, requestId, path, mark, account }) =>
      processes.lookAtDirectory({ path, mark, account }, (seen) =>
        say(masterId, { type: 'directorySeen', requestId, ...seen }),
      ),
  };
}
