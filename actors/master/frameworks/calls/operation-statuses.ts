/**
 * What frameworks are told of operations that have an id. That one was carried out stands in the framework's znode, and is
 * repeated until it is acknowledged, by the next leader too. That one was refused is told once.
 */
import type { OperationStatus } from '../../../../protocol/frameworks/operation-api.ts';
import type { MesosResource } from '../../../../protocol/resources/entries.ts';
import type { Clock } from '../../../ports/actor.ts';
import { uuidOf } from '../../../shared/scheduler/status-uuid.ts';
import type { Cause } from '../causes.ts';
import type { Framework } from '../framework.ts';
import type { Frameworks } from '../frameworks.ts';
import type { Offer } from '../offers/offers.ts';
import type { Reserving } from './reserving.ts';

const REPEAT_MS = 10_000;
/** Of all that one framework has not acknowledged: they share a znode with its description. */
const BYTES_MAX = 64 * 1024;

type Id = OperationStatus['operation_id'];

export class OperationStatuses {
  private readonly clock: Clock;
  private readonly frameworks: Pick<Frameworks, 'changed'>;
  /** Monotonic, of those that owe an acknowledgement. */
  private readonly toldAtMs = new Map<Framework, number>();

  constructor(clock: Clock, frameworks: Pick<Frameworks, 'changed'>) {
    this.clock = clock;
    this.frameworks = frameworks;
  }

  /** Why its status could not be kept, in words. */
  problemOf({ operations }: Framework, operation: Reserving): string | undefined {
    if (operation.id === undefined) return undefined;
    if (operations.has(operation.id.value))
      return 'an operation of this id was carried out already, and its status is not acknowledged';
    if (Buffer.byteLength(JSON.stringify([operation, ...operations.values()])) > BYTES_MAX)
      return `statuses of operations may have ${BYTES_MAX} bytes together: acknowledge them first`;
    return undefined;
  }

  finished(offer: Offer, id: Id | undefined, made: readonly MesosResource[]): void {
    if (id === undefined) return;
    const { framework, agentId, role } = offer;
    const status: OperationStatus = {
      operation_id: id,
      state: 'OPERATION_FINISHED',
      converted_resources: made,
      role,
      uuid: { value: uuidOf(offer.id, framework.operations.size) },
      agent_id: { value: agentId },
    };
    framework.operations.set(id.value, status);
    this.frameworks.changed(framework);
    if (!this.toldAtMs.has(framework)) this.toldAtMs.set(framework, this.clock.monotonicMs());
    tellOperation(framework, status);
  }

  failed(framework: Framework, id: Id | undefined, message: string, cause?: Cause): void {
    if (id !== undefined)
      tellOperation(framework, { operation_id: id, state: 'OPERATION_ERROR', message }, cause);
  }

  acknowledge(framework: Framework, { operation_id, uuid }: { operation_id: Id; uuid: string }) {
    if (framework.operations.get(operation_id.value)?.uuid?.value !== uuid) return;
    framework.activity.validCalls.add('ACKNOWLEDGE_OPERATION_STATUS');
    framework.operations.delete(operation_id.value);
    this.frameworks.changed(framework);
    if (framework.operations.size === 0) this.toldAtMs.delete(framework);
  }

  /** Whatever it has not acknowledged comes again. */
  tellAll(framework: Framework): void {
    if (framework.operations.size === 0) return;
    this.toldAtMs.set(framework, this.clock.monotonicMs());
    for (const status of framework.operations.values()) tellOperation(framework, status);
  }

  tick(): void {
    for (const [framework, atMs] of this.toldAtMs)
      if (framework.stream === undefined) this.toldAtMs.delete(framework);
      else if (this.clock.monotonicMs() - atMs >= REPEAT_MS) this.tellAll(framework);
  }
}

export function tellOperation(framework: Framework, status: OperationStatus, cause?: Cause): void {
  framework.tell({ type: 'UPDATE_OPERATION_STATUS', update_operation_status: { status } }, cause);
}
