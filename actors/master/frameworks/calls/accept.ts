/**
 * Handles ACCEPT and DECLINE: applies the operations to the offers in order, and releases the
 * remaining resources.
 */

import type { Clock } from '#actors/ports/actor.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import type { Operation } from '#protocol/frameworks/operation-api.ts';
import type { UserStore } from '../../auth/user-store.ts';
import type { OfferSettings } from '../../config/options.ts';
import type { Acceptance, MalformedOperation, ReservationOperation } from '../../model/calls.ts';
import type { OfferError } from '../../model/causes.ts';
import type { Framework } from '../../model/framework.ts';
import { getFilterResources, type Offer } from '../../model/offer.ts';
import type { OfferManager } from '../../offers/offer-manager.ts';
import type { OptimisticOffers } from '../../offers/optimistic-offers.ts';
import type { Ledger } from '../../scheduling/ledger/ledger.ts';
import type { VolumeManager } from '../../volumes/volume-manager.ts';
import type { OperationStatusSender } from '../operation-statuses.ts';
import type { LaunchHandler } from './launch.ts';
import { rejectAsInvalid, rejectAsLost, sendRejections, toGroupRejection } from './rejections.ts';
import { applyReservationOperation, listOperationTasks, validateOperations } from './reserve.ts';

export interface AcceptHandlerDeps {
  readonly clock: Clock;
  readonly ledger: Ledger;
  readonly offers: OfferManager;
  readonly optimisticOffers: OptimisticOffers;
  readonly volumes: VolumeManager;
  readonly users: Pick<UserStore, 'onBehalfOf'>;
  readonly launchHandler: LaunchHandler;
  readonly operations: OperationStatusSender;
  readonly settings: Pick<OfferSettings, 'refuseSeconds' | 'refuseSecondsMax'>;
}

const NOT_OPEN =
  'each must be an outstanding offer of this framework, listed once, and all for one agent and role';

export class AcceptHandler {
  private readonly deps: AcceptHandlerDeps;

  constructor(deps: AcceptHandlerDeps) {
    this.deps = deps;
  }

  /** Throws BAD_REQUEST without changing anything. */
  accept(framework: Framework, acceptance: Acceptance): void {
    const ids = acceptance.offer_ids.map(({ value }) => value);
    const offers = this.deps.offers.find(framework, ids);
    if ('kind' in offers) this.rejectAll(framework, acceptance, offers);
    else
      this.deps.optimisticOffers.withFullResources(offers, () =>
        this.applyOperations(offers, acceptance),
      );
  }

  decline(framework: Framework, ids: readonly string[], seconds?: number): void {
    for (const id of ids) {
      const offer = this.deps.offers.get(framework, id);
      // The offer may have been rescinded while the call was on its way.
      if (offer !== undefined) this.releaseOffer(offer, seconds);
    }
  }

  private applyOperations(offers: readonly Offer[], acceptance: Acceptance): void {
    const { operations = [], filters, dropsInvalid } = acceptance;
    const failure = dropsInvalid ? undefined : validateOperations(this.deps, offers, operations);
    if (failure !== undefined) throw createFieldError(failure.field, failure.message);
    const offer = this.deps.offers.merge(offers);
    for (const operation of operations) this.applyOperation(offer, operation);
    this.releaseOffer(offer, filters?.refuse_seconds);
  }

  private applyOperation(offer: Offer, operation: Operation | MalformedOperation): void {
    const { launchHandler, operations, clock } = this.deps;
    switch (operation.type) {
      case 'LAUNCH':
        for (const info of operation.launch.task_infos) launchHandler.launch(offer, [info]);
        return;
      case 'LAUNCH_GROUP':
        launchHandler.launch(offer, listOperationTasks(operation), operation.launch_group);
        return;
      case 'MALFORMED': {
        const { tasks, isGroup, message, id } = operation;
        const rejection = isGroup
          ? toGroupRejection(rejectAsInvalid(message))
          : rejectAsInvalid(message);
        sendRejections(offer.framework, tasks, rejection, clock.wallMs());
        operations.sendError(offer.framework, id, message);
        return;
      }
      default:
        this.reserve(offer, operation);
    }
  }

  private reserve(offer: Offer, operation: ReservationOperation): void {
    const { operations } = this.deps;
    const failure = validateOperations(this.deps, [offer], [operation]);
    const error = failure?.message ?? operations.validate(offer.framework, operation);
    if (error === undefined)
      operations.sendFinished(
        offer,
        operation.id,
        applyReservationOperation(this.deps, offer, operation),
      );
    else operations.sendError(offer.framework, operation.id, error, failure?.cause);
  }

  private rejectAll(
    framework: Framework,
    { offer_ids, operations = [], dropsInvalid }: Acceptance,
    error: OfferError,
  ): void {
    const tasks = operations.flatMap(listOperationTasks);
    // `dropsInvalid` is set for calls over Mesos' HTTP API, which never fail. Over NATS a call that
    // launches no task fails, because no status update of a task would report the error.
    if (!dropsInvalid && tasks.length === 0 && operations.length > 0)
      throw createFieldError('accept.offer_ids', NOT_OPEN);
    const message = `accept.offer_ids: ${NOT_OPEN}: one was used or rescinded`;
    for (const operation of operations)
      if ('id' in operation)
        this.deps.operations.sendError(framework, operation.id, message, error);
    const rejection = rejectAsLost('REASON_INVALID_OFFERS', message, error);
    sendRejections(framework, tasks, rejection, this.deps.clock.wallMs());
    // The valid offers among them are consumed anyway.
    for (const { value } of offer_ids) {
      const offer = this.deps.offers.get(framework, value);
      if (offer !== undefined) this.deps.offers.close(offer);
    }
  }

  private releaseOffer(offer: Offer, seconds = -1): void {
    const { framework, agentId, role } = offer;
    const resources = getFilterResources(offer);
    // The offer has left out resources that are lent to revocable tasks, which an ordinary task
    // could have. We filter it for at least a second, so that the next offer lists those resources.
    const secondsMin = offer.withheld.length > 0 && resources.cpus > 0 ? 1 : 0;
    this.deps.offers.close(offer);
    // An offer for a request may be in any role. Filters matter only in the framework's own roles,
    // where it gets unsolicited offers.
    if (!framework.roles.includes(role)) return;
    const { refuseSeconds, refuseSecondsMax } = this.deps.settings;
    const filterSeconds = seconds >= 0 ? Math.min(seconds, refuseSecondsMax) : refuseSeconds;
    framework.filters.add(role, agentId, resources, Math.max(secondsMin, filterSeconds));
  }
}

function createFieldError(field: string, error: string): MesozooError {
  return new MesozooError('BAD_REQUEST', `the field "${field}" is not valid: ${error}`);
}
