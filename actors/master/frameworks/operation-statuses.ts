/**
 * Sends status updates for offer operations that have an id. A success is stored in the framework's
 * znode and resent until it is acknowledged, also by the next leader. A failure is sent once.
 */

import type { OperationStatus } from '#protocol/frameworks/operation-api.ts';
import type { MesosResource } from '#protocol/resources/mesos-resources.ts';
import type { Clock } from '../../ports/actor.ts';
import { deriveStatusUuid } from '../../shared/scheduler/status-uuid.ts';
import type { ReservationOperation } from '../model/calls.ts';
import type { Cause } from '../model/causes.ts';
import type { Framework } from '../model/framework.ts';
import type { Offer } from '../model/offer.ts';
import type { FrameworkStore } from '../state/framework-store.ts';

const REPEAT_MS = 10_000;
/** Limit on a framework's unacknowledged statuses, which share a znode with its FrameworkInfo. */
const BYTES_MAX = 64 * 1024;

type Id = OperationStatus['operation_id'];

export class OperationStatusSender {
  private readonly clock: Clock;
  private readonly frameworks: FrameworkStore;
  /** Monotonic time of the last transmission, for frameworks with unacknowledged statuses. */
  private readonly sentAtMs = new Map<Framework, number>();

  constructor(clock: Clock, frameworks: FrameworkStore) {
    this.clock = clock;
    this.frameworks = frameworks;
  }

  /** Returns an error message if the operation's status could not be stored. */
  validate({ operations }: Framework, operation: ReservationOperation): string | undefined {
    if (operation.id === undefined) return undefined;
    if (operations.has(operation.id.value))
      return 'an operation with this id was already applied, and its status is not acknowledged';
    if (Buffer.byteLength(JSON.stringify([operation, ...operations.values()])) > BYTES_MAX)
      return `unacknowledged operation statuses are limited to ${BYTES_MAX} bytes: acknowledge them first`;
    return undefined;
  }

  sendFinished(offer: Offer, id: Id | undefined, converted: readonly MesosResource[]): void {
    if (id === undefined) return;
    const { framework, agentId, role } = offer;
    const status: OperationStatus = {
      operation_id: id,
      state: 'OPERATION_FINISHED',
      converted_resources: converted,
      role,
      uuid: { value: deriveStatusUuid(offer.id, framework.operations.size) },
      agent_id: { value: agentId },
    };
    framework.operations.set(id.value, status);
    this.frameworks.markDirty(framework);
    if (!this.sentAtMs.has(framework)) this.sentAtMs.set(framework, this.clock.monotonicMs());
    sendOperationStatus(framework, status);
  }

  sendError(framework: Framework, id: Id | undefined, message: string, cause?: Cause): void {
    if (id !== undefined)
      sendOperationStatus(
        framework,
        { operation_id: id, state: 'OPERATION_ERROR', message },
        cause,
      );
  }

  acknowledge(framework: Framework, { operation_id, uuid }: { operation_id: Id; uuid: string }) {
    if (framework.operations.get(operation_id.value)?.uuid?.value !== uuid) return;
    framework.activity.validCalls.add('ACKNOWLEDGE_OPERATION_STATUS');
    framework.operations.delete(operation_id.value);
    this.frameworks.markDirty(framework);
    if (framework.operations.size === 0) this.sentAtMs.delete(framework);
  }

  /** Resends all unacknowledged statuses. */
  resendAll(framework: Framework): void {
    if (framework.operations.size === 0) return;
    this.sentAtMs.set(framework, this.clock.monotonicMs());
    for (const status of framework.operations.values()) sendOperationStatus(framework, status);
  }

  tick(): void {
    for (const [framework, atMs] of this.sentAtMs)
      if (framework.stream === undefined) this.sentAtMs.delete(framework);
      else if (this.clock.monotonicMs() - atMs >= REPEAT_MS) this.resendAll(framework);
  }
}

export function sendOperationStatus(
  framework: Framework,
  status: OperationStatus,
  cause?: Cause,
): void {
  framework.send({ type: 'UPDATE_OPERATION_STATUS', update_operation_status: { status } }, cause);
}
